package operator

import (
	"bytes"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestProgress_OnlyForLongTransfers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var said bytes.Buffer
		p := reportProgress(&said, "Sent", strings.NewReader(strings.Repeat("x", 4000)), 4000)
		read := func(n int64) {
			if _, err := io.CopyN(io.Discard, p, n); err != nil {
				t.Fatal(err)
			}
		}
		read(1000)
		time.Sleep(progressInterval) // synthetic time
		read(1000)
		if said.Len() > 0 {
			t.Errorf("said %q", said.String())
		}
		time.Sleep(time.Second) // synthetic time
		read(1000)
		read(500)
		if said.String() != "Sent 2.9KB of 3.9KB\n" {
			t.Errorf("said %q", said.String())
		}
	})
}

func TestByteSize(t *testing.T) {
	for n, want := range map[int64]string{0: "0B", 344: "344B", 1023: "1023B", 1024: "1KB", 1741: "1.7KB", 5 << 20: "5MB", 3 << 39: "1.5TB", 1 << 62: "4194304TB"} {
		if got := byteSize(n); got != want {
			t.Errorf("%d: %s, want %s", n, got, want)
		}
	}
}
