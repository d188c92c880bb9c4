package agent

import (
	"net"
	"os"
	"path/filepath"
	"testing"
)

func TestUnixSockets_Permissions(t *testing.T) {
	path := filepath.Join(t.TempDir(), "api.sock")
	l, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	for _, c := range []struct {
		sockets UnixSockets
		want    os.FileMode
		wrong   bool
	}{
		{UnixSockets{Mode: "0600"}, 0o600, false},
		{UnixSockets{Mode: "rw"}, 0o600, true},
		{UnixSockets{User: "nobody-has-this-name", Mode: "0640"}, 0o640, true},
		{UnixSockets{Group: "nobody-has-this-name", Mode: "0660"}, 0o660, true},
	} {
		err := c.sockets.apply(path)
		info, statErr := os.Stat(path)
		if statErr != nil || (err != nil) != c.wrong || info.Mode().Perm() != c.want {
			t.Errorf("%+v: %v, %v, %v", c.sockets, info.Mode(), err, statErr)
		}
	}
}
