package gossip

import (
	"bytes"
	"compress/lzw"
	"io"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"
)

// A message that is cut short, from whoever can send gossip, does not end the agent.
func TestAttack_MalformedGossip(t *testing.T) {
	g := start(t, "n1")
	alive := func(name string, versions []uint8) []byte {
		cfg := g.cfg
		cfg.NodeName, cfg.NodeID = name, "id-of-"+name
		return encoded(t, 4, struct { // memberlist's alive message
			Incarnation uint32
			Node        string
			Addr        []byte
			Port        uint16
			Meta        []byte
			Vsn         []uint8
		}{7, name, []byte{127, 0, 0, 1}, g.Addr().Port(), encoded(t, 255, cfg.tags().encode()), versions})
	}
	var nothing bytes.Buffer
	if err := lzw.NewWriter(&nothing, lzw.LSB, 8).Close(); err != nil {
		t.Fatal(err)
	}
	stream, err := net.Dial("tcp", g.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer stream.Close()
	compressed := encoded(t, 9, struct { // memberlist's compressed message, in LZW
		Algo uint8
		Buf  []byte
	}{0, nothing.Bytes()})
	if _, err := stream.Write(compressed); err != nil {
		t.Fatal(err)
	}
	if _, err := io.ReadAll(stream); err != nil { // until the agent closes it
		t.Log(err)
	}
	packets, err := net.Dial("udp", g.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer packets.Close()
	deadline := time.After(time.Minute)
	for {
		for _, packet := range [][]byte{alive("short", []uint8{1}), alive("other", []uint8{1, 5, 2, 2, 5, 4})} {
			if _, err := packets.Write(packet); err != nil {
				t.Fatal(err)
			}
		}
		if slices.ContainsFunc(g.serf.Memberlist().Members(), func(m *memberlist.Node) bool { return m.Name == "other" }) {
			return
		}
		select {
		case <-deadline:
			t.Fatalf("the next member was not taken\n%s", g.log)
		case <-time.After(10 * time.Millisecond):
		}
	}
}
