//go:build ci || release

package upgrade

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/auth/awsiam"
	"github.com/lictor/lictor/internal/dev/agentproc"
	"github.com/lictor/lictor/internal/dev/freeport"
	"github.com/lictor/lictor/internal/lib/apiclient"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/test/support/cluster"
	"github.com/lictor/lictor/test/support/installed"
	"github.com/lictor/lictor/test/support/tier"
)

const (
	unknownID = "7e57ab1e-0000-4000-8000-000000000001"
	noSTS     = "http://127.0.0.1:1" // logins fail before the server calls it
)

// misleadingNames are names that a user may choose, and that occur in errors with another cause.
var misleadingNames = []string{
	"ACL not found", "x: ACL not found", "ACL not found: servers came back without this token", "primary-dc-down",
	"Throttling", "rate limit exceeded", "enterprise", `Namespace "x" does not exist`,
}

// The errors of the last release and of this commit have the same codes.
func TestReasons_WithRelease(t *testing.T) {
	tier.In(t, "ci:upgrade")
	t.Parallel()
	for name, binary := range map[string]string{"current": currentBinary(), "released": lastBinary(t)} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startPair(t, binary, binary)
			checkSameCauses(t, clientOf(c.Clients[0]))
			checkReasons(t, c)
			checkDisabledFeatures(t, binary)
		})
	}
}

func TestReasons_WithConsul(t *testing.T) {
	tier.In(t, "ci:upgrade")
	t.Parallel()
	consul := installed.Tool(t, "consul")
	admin := startDev(t, consul, map[string]any{
		"enabled": true, "default_policy": "deny", "tokens": map[string]string{"master": cluster.Management},
	})
	admin.awaitWritable(t)
	checkCommonReasons(t, admin)
	checkDisabledFeatures(t, consul)
}

// startPair starts a server and a client agent.
func startPair(t *testing.T, server, clientAgent string) *cluster.Cluster {
	t.Helper()
	c, err := cluster.New(cluster.Config{Dir: t.TempDir(), Binary: server, Servers: 1, Clients: 1})
	must(t, err)
	t.Cleanup(c.Close)
	c.Clients[0].Use(clientAgent)
	must(t, c.Start())
	clientOf(c.Clients[0]).awaitWritable(t)
	return c
}

// startDev starts a server without a mesh, and without connections to other machines.
func startDev(t *testing.T, binary string, acl map[string]any) client {
	t.Helper()
	ports, err := freeport.Take(3)
	must(t, err)
	listeners := map[string]int{"http": ports[0], "server": ports[1], "serf_lan": ports[2], "serf_wan": -1, "dns": -1, "grpc": -1}
	if binary != installed.Find("consul") {
		listeners["grpc_tls"] = -1
	}
	config, err := json.Marshal(map[string]any{
		"bind_addr": "127.0.0.1", "client_addr": "127.0.0.1", "disable_update_check": true, "acl": acl, "ports": listeners,
		"connect": map[string]bool{"enabled": false},
	})
	must(t, err)
	file := filepath.Join(t.TempDir(), "config.json")
	must(t, os.WriteFile(file, config, 0o600))
	p := &agentproc.Process{Cmd: exec.Command(binary, "agent", "-dev", "-config-file", file)}
	must(t, p.Start())
	t.Cleanup(func() {
		if p.Kill(); t.Failed() {
			t.Logf("%s printed:\n%s", binary, p.Log())
		}
	})
	return client{addr: fmt.Sprint("127.0.0.1:", ports[0]), token: cluster.Management}
}

// hasReason returns an error unless err has the code.
func hasReason(err error, want reason.Code) error {
	if reason.Is(err, want) {
		return nil
	}
	return errors.Join(fmt.Errorf("reason = %q, want %s", reason.Of(err), want), err)
}

// wantReason sends a request that has to fail with a code, and returns the metadata.
func (c client) wantReason(t *testing.T, want reason.Code, method, path, body string) reason.Metadata {
	t.Helper()
	_, err := c.do(method, path, body)
	if wrong := hasReason(err, want); wrong != nil {
		t.Errorf("%s %s: %v", method, path, wrong)
	}
	return reason.MetadataOf(err)
}

// newToken returns a client with a new token, and the token's accessor ID. fields is the token in JSON.
func (c client) newToken(t *testing.T, fields string) (_ client, accessor string) {
	t.Helper()
	var token api.ACLToken
	must(t, c.call(http.MethodPut, "acl/token", fields, &token))
	return client{addr: c.addr, token: token.SecretID}, token.AccessorID
}

// checkCommonReasons checks the errors that Consul has too.
func checkCommonReasons(t *testing.T, admin client) {
	t.Helper()
	stranger := client{addr: admin.addr, token: unknownID}
	stranger.wantReason(t, reason.TokenNotFound, "PUT", "kv/x", "x")
	stranger.wantReason(t, reason.TokenNotFound, "GET", "acl/token/self", "")
	stranger.wantReason(t, reason.TokenNotFound, "GET", "agent/self", "")
	admin.wantReason(t, reason.ACLObjectNotFound, "GET", "acl/token/"+unknownID, "")
	admin.wantReason(t, reason.ACLObjectNotFound, "GET", "acl/policy/"+unknownID, "")
	client{addr: admin.addr}.wantReason(t, reason.ACLObjectNotFound, "POST", "acl/login", `{"AuthMethod": "missing", "BearerToken": "x"}`)
	admin.wantReason(t, reason.Unsupported, "GET", "config/unknown-kind", "")
	admin.wantReason(t, reason.Unsupported, "PUT", "config", `{"Kind": "unknown-kind", "Name": "web"}`)
	admin.wantReason(t, reason.ServiceNotRegistered, "PUT", "catalog/register",
		`{"Node": "n", "Address": "127.0.0.1", "Check": {"CheckID": "c", "Name": "c", "ServiceID": "missing"}}`)
	admin.wantReason(t, reason.IndexStale, "PUT", "txn", `[{"KV": {"Verb": "cas", "Key": "_probe", "Index": 1}}]`)

	weak, _ := admin.newToken(t, `{"ServiceIdentities": [{"ServiceName": "web"}]}`)
	for _, name := range misleadingNames {
		if err := weak.put("kv/"+url.PathEscape(name), "x"); !reason.Is(err, reason.Denied, reason.PermissionMissing) {
			t.Errorf("a denied write of the key %q has the reason %s: %v", name, reason.Of(err), err)
		}
		if err := admin.put("acl/policy", fmt.Sprintf(`{"Name": %q}`, name+" !")); !reason.Is(err, reason.Invalid, reason.Internal) {
			t.Errorf("the invalid policy name %q has the reason %s: %v", name, reason.Of(err), err)
		}
	}
}

// checkSameCauses checks that a cause has one code in all operations. Nothing matches the texts of these errors.
func checkSameCauses(t *testing.T, admin client) {
	t.Helper()
	for _, kind := range []string{"token", "policy", "role", "binding-rule", "auth-method"} {
		path := "acl/" + kind + "/" + unknownID
		admin.wantReason(t, reason.ACLObjectNotFound, "GET", path, "")
		admin.wantReason(t, reason.ACLObjectNotFound, "DELETE", path, "")
		if kind != "auth-method" { // which PUT creates
			admin.wantReason(t, reason.ACLObjectNotFound, "PUT", path, "{}")
		}
	}
	must(t, admin.put("kv/stored", "x"))
	for _, verb := range []string{"cas", "delete-cas", "check-index"} {
		admin.wantReason(t, reason.IndexStale, "PUT", "txn", fmt.Sprintf(`[{"KV": {"Verb": %q, "Key": "stored", "Index": 1}}]`, verb))
	}
	weak, _ := admin.newToken(t, `{"ServiceIdentities": [{"ServiceName": "web"}]}`)
	got := weak.wantReason(t, reason.PermissionMissing, "PUT", "txn", `[{"KV": {"Verb": "set", "Key": "stored"}}]`)
	if want := weak.wantReason(t, reason.PermissionMissing, "PUT", "kv/stored", "x"); !maps.Equal(got, want) {
		t.Errorf("the metadata of a denied transaction = %v, want %v", got, want)
	}
}

// checkReasons checks the errors of a server and of the client agent that forwards them, and kills the server.
func checkReasons(t *testing.T, c *cluster.Cluster) {
	t.Helper()
	admin := clientOf(c.Clients[0])
	checkCommonReasons(t, admin)
	checkDenials(t, admin)
	checkIAMOptions(t, admin)
	admin.wantReason(t, reason.ScopeNotFound, "PUT", "catalog/register?ns=later",
		`{"Node": "n", "Address": "127.0.0.1", "Service": {"Service": "web"}}`)
	admin.wantReason(t, reason.InvalidID, "GET", "connect/intentions/a-later-route", "")
	if err := hasReason(sendHalfBody(t, c.Servers[0].HTTP), reason.BodyUnreadable); err != nil {
		t.Errorf("an incomplete body: %v", err)
	}

	snapshot, err := admin.do("GET", "snapshot", "")
	must(t, err)
	await(t, "a lost token", func() error { // it counts as deleted if the agent has not subscribed to ACL changes yet
		lost, _ := admin.newToken(t, `{"ServiceIdentities": [{"ServiceName": "web"}]}`)
		must(t, lost.get("agent/services", new(any)))
		must(t, admin.put("snapshot", string(snapshot)))
		await(t, "an unknown token", func() error {
			if err = lost.get("agent/services", new(any)); !reason.TokenUnknown(err) {
				return errors.Join(errors.New("the agent still knows it"), err)
			}
			return nil
		})
		return hasReason(err, reason.TokenLost)
	})

	c.Servers[0].Kill()
	unverified := client{addr: admin.addr, token: "7e57ab1e-0000-4000-8000-000000000002"}
	await(t, "a token without servers", func() error { return hasReason(unverified.get("agent/self", new(any)), reason.TokenUnverified) })
}

// checkDenials checks the metadata of a missing permission.
func checkDenials(t *testing.T, admin client) {
	t.Helper()
	must(t, admin.put("namespace", `{"Name": "team"}`))
	weak, accessor := admin.newToken(t, `{"ServiceIdentities": [{"ServiceName": "web"}]}`)
	for _, name := range misleadingNames {
		got := weak.wantReason(t, reason.PermissionMissing, "PUT", "kv/"+url.PathEscape(name)+"?ns=team", "x")
		want := reason.Metadata{reason.Accessor: accessor, reason.Permission: "key:write", reason.Name: name, reason.Namespace: "team"}
		if fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("metadata = %v, want %v", got, want)
		}
	}
}

// checkIAMOptions logs in without the options that an auth method requires.
func checkIAMOptions(t *testing.T, admin client) {
	t.Helper()
	bearer, err := awsiam.NewBearerToken(t.Context(),
		awsiam.BearerInput{Region: "us-east-1", STSEndpoint: noSTS, AccessKeyID: "AKIAEXAMPLE", SecretAccessKey: "example"})
	must(t, err)
	for name, tc := range map[string]struct {
		setting string
		want    reason.Code
	}{
		"entity":    {`"EnableIAMEntityDetails": true`, reason.IAMEntityMissing},
		"server-id": {`"ServerIDHeaderValue": "x"`, reason.IAMServerIDMissing},
	} {
		must(t, admin.put("acl/auth-method", fmt.Sprintf(`{"Name": %q, "Type": "aws-iam", "Config": {"STSEndpoint": %q, "IAMEndpoint": %[2]q,
			"BoundIAMPrincipalARNs": ["arn:aws:iam::111122223333:role/web"], %s}}`, name, noSTS, tc.setting)))
		login, err := json.Marshal(api.ACLLoginParams{AuthMethod: name, BearerToken: bearer.Reveal()})
		must(t, err)
		client{addr: admin.addr}.wantReason(t, tc.want, "POST", "acl/login", string(login))
	}
}

// sendHalfBody returns the response to a request whose body ends early.
func sendHalfBody(t *testing.T, addr string) error {
	t.Helper()
	conn, err := net.Dial("tcp", addr)
	must(t, err)
	defer conn.Close()
	_, err = fmt.Fprintf(conn, "PUT /v1/catalog/register HTTP/1.1\r\nHost: %s\r\nX-Consul-Token: %s\r\nContent-Length: 9\r\n\r\n{",
		addr, cluster.Management)
	must(t, errors.Join(err, conn.(*net.TCPConn).CloseWrite()))
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	must(t, err)
	defer response.Body.Close()
	return apiclient.ReadError(response)
}

func checkDisabledFeatures(t *testing.T, binary string) {
	t.Helper()
	admin := startDev(t, binary, map[string]any{"enabled": false})
	await(t, "ACLs are disabled", func() error { return hasReason(admin.get("acl/tokens", new(any)), reason.ACLsDisabled) })
	await(t, "the mesh is disabled", func() error { return hasReason(admin.get("connect/ca/roots", new(any)), reason.Unsupported) })
}
