package config

import (
	"maps"
	"reflect"
	"slices"
	"testing"
)

func TestFixed_SettingsWithoutReload(t *testing.T) {
	old, _ := load(t, "-data-dir", "/d", "-hcl", `datacenter = "a" log_level = "info" audit { enabled = true sink "s" { type = "file" format = "json" delivery_guarantee = "best-effort" path = "/a" } } acl { enabled = true }`)
	next, _ := load(t, "-data-dir", "/d", "-hcl", `datacenter = "b" client_addr = "127.0.0.2" log_level = "warn" ports { http = 1 } encrypt_verify_incoming = true
		dns_config { only_passing = true } audit { enabled = true sink "s" { type = "file" format = "json" delivery_guarantee = "best-effort" path = "/b" } } acl { enabled = true }`)
	var changed []string
	for _, name := range slices.Sorted(maps.Keys(next.Fixed)) {
		if now := next.Fixed[name]; now.Explicit && !reflect.DeepEqual(old.Fixed[name].Value, now.Value) {
			changed = append(changed, name)
		}
	}
	if want := []string{"audit.sink[s].path", "client_addr", "datacenter", "ports.http"}; !slices.Equal(changed, want) {
		t.Errorf("got %q, want %q", changed, want)
	}
}
