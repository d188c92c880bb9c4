package tenancy

import "testing"

func TestScope_Imported(t *testing.T) {
	home := Scope{Partition: "east", Namespace: "team"}
	got := home.Imported("DC2")
	if got.Peer() != "dc2" || got.Importing() != home {
		t.Errorf("%s: peer %q, importing %s", got, got.Peer(), got.Importing())
	}
	if home.Peer() != "" || home.Importing() != home {
		t.Errorf("a local scope has peer %q and is imported by %s", home.Peer(), home.Importing())
	}
	if err := ValidatePartition(got.Partition); err == nil {
		t.Error("a client can name the scope of imported objects")
	}
}
