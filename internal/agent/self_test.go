package agent

import (
	"encoding/json"
	"slices"
	"testing"

	"github.com/lictor/lictor/internal/agent/config"
)

// Nomad needs these fields for DNS and the service mesh.
func TestSelf_DebugConfigForNomad(t *testing.T) {
	cfg := &config.Config{ClientAddrs: []string{"127.0.0.1"}, Ports: config.Ports{DNS: 8600, GRPC: 8502, GRPCTLS: 8503}}
	got := debugConfig(cfg)
	want := []string{"tcp://127.0.0.1:8600", "udp://127.0.0.1:8600"}
	if !slices.Equal(got["DNSAddrs"].([]string), want) || got["DNSPort"] != 8600 || got["ConnectEnabled"] != cfg.MeshEnabled() || got["GRPCPort"] != 8502 || got["GRPCTLSPort"] != 8503 {
		t.Errorf("got %v", got)
	}
	cfg.Ports.DNS = -1
	if text, err := json.Marshal(debugConfig(cfg)["DNSAddrs"]); err != nil || string(text) != "[]" {
		t.Errorf("without DNS: %s, %v", text, err)
	}
}
