package proxystream

import (
	"encoding/json"
	"testing"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
)

func common(addresses ...string) *proxycfg.Common {
	s := &proxycfg.Snapshot{Upstreams: make([]proxycfg.Upstream, 1)}
	for _, address := range addresses {
		s.Upstreams[0].Endpoints = append(s.Upstreams[0].Endpoints, proxycfg.Endpoint{Address: address})
	}
	return proxycfg.NewCommon(s)
}

func TestEncoder_SharesDifferences(t *testing.T) {
	var encoders Encoders
	t.Cleanup(func() {
		if n := encoders.differences.Len(); n != 0 {
			t.Errorf("%d differences are cached after the last stream, want 0", n)
		}
	})
	before, after := common("127.0.0.1"), common("127.0.0.1", "127.0.0.2")
	var messages []json.RawMessage
	for _, id := range []string{"a", "b"} {
		encoder := encoders.Open(true)
		t.Cleanup(encoder.Close)
		encode, registered := encoder.Encode, &catalog.Service{ID: id}
		if first := before.OfInstance(registered); encode(first) != any(first) {
			t.Fatal("the first message is not the snapshot")
		}
		message, ok := encode(after.OfInstance(registered)).(json.RawMessage)
		if !ok {
			t.Fatal("a new endpoint is sent as a whole snapshot")
		}
		messages = append(messages, message)
	}
	if &messages[0][0] != &messages[1][0] {
		t.Error("each stream has encoded the difference")
	}
}

func TestEncoder_WholeSnapshots(t *testing.T) {
	for _, tc := range []struct {
		name        string
		differences bool
		change      func(*proxycfg.Snapshot)
		whole       bool
	}{
		{"endpoints", true, func(*proxycfg.Snapshot) {}, false},
		{"retained endpoints", true, func(s *proxycfg.Snapshot) { s.Common = nil }, false},
		{"a client without differences", false, func(*proxycfg.Snapshot) {}, true},
		{"leaf", true, func(s *proxycfg.Snapshot) { s.Leaf.Chain = "new" }, true},
		{"port", true, func(s *proxycfg.Snapshot) { s.Proxy.Port = 1 }, true},
		{"service ID", true, func(s *proxycfg.Snapshot) { s.Proxy.Proxy.DestinationServiceID = "new" }, true},
		{"rules", true, func(s *proxycfg.Snapshot) { s.DefaultAllow, s.Common.DefaultAllow = true, true }, true},
	} {
		encode := new(Encoders).Open(tc.differences).Encode
		encode(common().OfInstance(&catalog.Service{}))
		next := common("127.0.0.1").OfInstance(&catalog.Service{})
		tc.change(next)
		if _, whole := encode(next).(*proxycfg.Snapshot); whole != tc.whole {
			t.Errorf("%s: whole snapshot = %t, want %t", tc.name, whole, tc.whole)
		}
	}
}
