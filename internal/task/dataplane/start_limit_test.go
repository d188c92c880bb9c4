package dataplane

import (
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/internal/task/tasktest"
)

// The login over HTTPS may work while a security group blocks the gRPC port.
func TestStartLimit_GRPCPortClosed(t *testing.T) {
	ports, err := freeport.Take(1)
	if err != nil {
		t.Fatal(err)
	}
	config := Defaults()
	config.Consul.Addresses, config.Consul.GRPCPort, config.Consul.TLS.Disabled = "127.0.0.1", ports[0], true
	config.Envoy.GracefulPort = noPort
	env := map[string]string{"ECS_CONTAINER_METADATA_URI_V4": tasktest.New(t).URL + "/meta", "CONSUL_ECS_START_TIMEOUT": "1s"}
	log, _ := logTo(t)
	d, err := newStandalone(config, envWith(env), log)
	if err != nil {
		t.Fatal(err)
	}
	if err := d.run(t.Context(), nil); err == nil || !strings.Contains(err.Error(), "the task has not started") {
		t.Errorf("run() = %v, want the end of the start", err)
	}
}
