package autopilot

import "testing"

func TestOldServer(t *testing.T) {
	const floor = 164
	members := []Member{{ID: "s1"}, {ID: "s2"}, {ID: "s3"}}
	all := []string{"s1", "s2", "s3"}
	old := Stats{FormatVersion: floor - 1, Peers: all}
	for _, tc := range []struct {
		name  string
		stats map[string]Stats
		want  string
	}{
		{name: "all are stopped"},
		{name: "all are at the floor", stats: map[string]Stats{"s1": {FormatVersion: floor}, "s2": {FormatVersion: floor}}},
		{name: "one is newer", stats: map[string]Stats{"s1": {FormatVersion: floor + 1}}},
		{name: "one is old", stats: map[string]Stats{"s2": old}, want: "s2"},
		{name: "one reports no format", stats: map[string]Stats{"s3": {}}, want: "s3"},
		{name: "an unfinished upgrade", stats: map[string]Stats{"s1": {FormatVersion: floor, Peers: all}, "s2": old}, want: "s2"},
		{name: "the cluster has removed it", stats: map[string]Stats{"s1": {FormatVersion: floor, Peers: []string{"s1", "s3"}}, "s2": old}},
		{name: "only an old server has removed it",
			stats: map[string]Stats{"s1": {Peers: []string{"s3"}}, "s2": {Peers: []string{"s3"}}}, want: "s1"},
		{name: "beside another new server", stats: map[string]Stats{"s1": {FormatVersion: floor, LastContact: Never}, "s2": old}, want: "s2"},
		{
			name:  "beside an outdated configuration",
			stats: map[string]Stats{"s1": {FormatVersion: floor, LastContact: Never, Peers: []string{"s1"}}, "s2": old},
			want:  "s2",
		},
	} {
		if got, found := OldServer(members, tc.stats, floor); got.ID != tc.want || found != (tc.want != "") {
			t.Errorf("%s: OldServer() = %q, %t; want %q", tc.name, got.ID, found, tc.want)
		}
	}
}
