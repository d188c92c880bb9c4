//go:build linux && (ci || release)

package calls

import (
	"cmp"
	"fmt"
	"os/exec"
	"testing"

	"github.com/lictor/lictor/test/support/installed"
)

// Each of these ports belongs to a driver in testdata/libraries.
const (
	nodeDriver   = "7003"
	pythonDriver = "7004"
	javaDriver   = "7005"
	rustDriver   = "7006"
)

// clientLibrary is a library that calls each server of its protocol.
type clientLibrary struct {
	name, port string
	path       string // in the driver, if that is not the name
	rebalanced bool   // the built-in proxy moves its connections between healthy instances
}

// olderGrpcJS lacks the mark by which the built-in proxy recognizes later versions.
var olderGrpcJS = clientLibrary{name: "grpc-js-1.12", port: nodeDriver}

// client returns the library with connections that it keeps.
func (l clientLibrary) client() client {
	return client{library: library{name: l.name, port: l.port, path: cmp.Or(l.path, "/"+l.name)}, keepAlive: true}
}

// clientLibraries has the clients by protocol.
var clientLibraries = map[string][]clientLibrary{
	"http": {
		{name: "go", port: goHTTP.port, path: goHTTP.path, rebalanced: true},
		{name: "node", port: nodeHTTP.port, path: nodeHTTP.path, rebalanced: true},
		{name: "undici", port: nodeDriver, rebalanced: true},
		{name: "httpx", port: pythonDriver, rebalanced: true},
		{name: "aiohttp", port: pythonDriver, rebalanced: true},
		{name: "http.client", port: pythonDriver, rebalanced: true},
	},
	"http2": {
		{name: "httpx-http2", port: pythonDriver},
		{name: "gateway-for-curl", port: nodeDriver},
	},
	"grpc": {
		{name: "grpc-go", port: grpcGo.port, path: grpcGo.path, rebalanced: true},
		{name: "grpc-java", port: javaDriver, rebalanced: true},
		{name: "grpc-js", port: nodeDriver, rebalanced: true},
		{name: "grpcio", port: pythonDriver, rebalanced: true},
		olderGrpcJS,
		{name: "grpclib", port: pythonDriver},
		{name: "tonic", port: rustDriver},
		{name: "connect-node", port: nodeDriver},
		{name: "gateway-for-grpc-go", port: nodeDriver},
		{name: "gateway-for-grpc-js", port: nodeDriver},
	},
}

// maxInterruptions bounds the known limits: each of the two old tasks can fail the open calls of a client, and its next one.
const maxInterruptions = 4

// losesCallsAtStop reports whether a pair has a known limit when its task stops. README.md has their places in the manual.
func losesCallsAtStop(p proxy, l clientLibrary, server application) bool {
	switch {
	case p.layer7:
		return false
	case !l.rebalanced: // The client fails calls at a GOAWAY, whether it is from the proxy or from the server.
		return true
	case p.envoy: // The connection stays until the server ends it, and only grpc-go announces that in time.
		return server.name != grpcServer.name
	}
	return false
}

func libraryServers(t *testing.T) []application {
	python := installed.Tool(t, "libraries-python") + "/bin/python /srv/libraries/servers.py "
	return []application{
		goServer,
		nodeServer,
		{name: "aiohttp", protocol: "http", upstream: "1236", command: python + "aiohttp"},
		{name: "hypercorn", protocol: "http2", upstream: "1237", command: python + "hypercorn"},
		grpcServer,
		{name: "grpclib", protocol: "grpc", upstream: "1238", command: python + "grpclib"},
	}
}

// libraryDrivers returns the caller's containers by their port. Those from testdata/libraries keep each session until they exit.
func libraryDrivers(t *testing.T) map[string]string {
	jars := installed.Tool(t, "grpc-java") + "/*"
	classes := t.TempDir()
	javac := exec.CommandContext(t.Context(), "javac", "-Xlint", "-Werror", "-cp", jars, "-d", classes, "testdata/libraries/Driver.java")
	if out, err := javac.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", javac, err, out)
	}

	modules := installed.Tool(t, "libraries-node") + "/node_modules"
	return map[string]string{
		goHTTP.port:   drivers["go"],
		nodeHTTP.port: drivers["node"],
		nodeDriver:    fmt.Sprintf("NODE_PATH=%s %s /srv/libraries/driver.js", modules, installed.Tool(t, "node")),
		pythonDriver:  installed.Tool(t, "libraries-python") + "/bin/python /srv/libraries/driver.py",
		javaDriver:    fmt.Sprintf("java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Xmx128m -cp '%s:%s' Driver", classes, jars),
		rustDriver:    installed.Tool(t, "libraries-rust"),
	}
}
