package ecsconfig

import (
	"fmt"
	"testing"
)

func TestOwnPorts_Sidecar(t *testing.T) {
	for _, tc := range []struct{ port, namePorts, listen, want string }{ // own, served and kept ports
		{"6379", "6379,8080", "", "[6379] [8080] [6379]"},
		{"6379", "8080", "", "[6379] [8080] []"},
		{"6379", "", "", "[] [] []"},
		{"", "8080", "", "[] [8080] []"},
		{"8080", "8080", "loopback", "[] [8080] []"},
		{"http:8080,grpc:9090", "8080,9090", "", "[8080 9090] [] [8080 9090]"},
		{"http:8080,grpc:9090", "8080", "port:8081", "[9090] [8080] []"},
	} {
		variables := map[string]string{
			"CONSUL_HTTP_ADDR": "https://127.0.0.1:8501", "CONSUL_ECS_PORT": tc.port, "CONSUL_ECS_NAME_PORTS": tc.namePorts,
			"CONSUL_ECS_LISTEN": tc.listen,
		}
		c, err := FromSidecarEnv(func(name string) string { return variables[name] })
		if err != nil {
			t.Fatalf("%+v: %v", tc, err)
		}
		served, kept := c.SplitNamePorts()
		if got := fmt.Sprint(c.OwnPorts(), served, kept); got != tc.want {
			t.Errorf("%+v: the own, served and kept ports are %s", tc, got)
		}
	}
}
