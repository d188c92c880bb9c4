package agent

import "testing"

func TestMaxShare(t *testing.T) {
	for _, tc := range []struct{ streams, servers, want int }{
		{1, 3, 1}, {2, 2, 2}, {6, 3, 3}, {9, 3, 4}, {30, 3, 11}, {300, 3, 110}, {1000, 3, 367},
	} {
		if got := maxShare(tc.streams, tc.servers); got != tc.want {
			t.Errorf("%d proxies of %d servers: %d, want %d", tc.streams, tc.servers, got, tc.want)
		}
	}
}
