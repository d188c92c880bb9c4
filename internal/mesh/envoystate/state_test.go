package envoystate

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
)

func TestRedact_HidesValues(t *testing.T) {
	for _, text := range []string{
		"cause: private_key {\n inline_string: \"a\\\"SECRET\"\n}", `cause {"value":"SECRET"}`, `cause inline_bytes: "SECRET...(truncated)`,
		"-----BEGIN EC PRIVATE KEY-----\nSECRET\n-----END EC PRIVATE KEY----- cause", "cause -----BEGIN PRIVATE KEY-----\nSECRET",
		"https://u:SECRET@host/keys?k=SECRET cause", "https://host/keys?k=SECRET cause", strings.Repeat(`value: "SECRET" `, 500) + "cause",
	} {
		if got := Redact(text); strings.Contains(got, "SECRET") || !strings.Contains(got, "cause") || len(got) > maxError+10 {
			t.Errorf("Redact(%q) = %q, want the cause without the secret", text, got)
		}
	}
}

func TestEncode_FitsIntoMessage(t *testing.T) {
	text := State{Clusters: slices.Repeat([]Cluster{{Name: strings.Repeat("a", 1000)}}, 2000)}.Encode()
	var got State
	if err := json.Unmarshal(text, &got); err != nil || len(text) > maxEncoded || !got.Truncated || len(got.Clusters) == 0 {
		t.Errorf("Encode() has %d bytes and %d clusters, %v, want a truncated list", len(text), len(got.Clusters), err)
	}
}
