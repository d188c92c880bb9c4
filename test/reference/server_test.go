//go:build ci || release

package reference

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"
	"github.com/hashicorp/consul/api"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/test/support/localserver"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// conformance sends requests to a real server, and compares them and their responses with the OpenAPI description.
type conformance struct {
	t      *testing.T
	server *localserver.Server
	client *http.Client
	token  string
	doc    *openapi3.T
	called map[*openapi3.Operation]bool
}

// strictOpenAPI returns the description, changed so that it rejects fields that it does not have.
func strictOpenAPI(t *testing.T) *openapi3.T {
	t.Helper()
	doc := loadOpenAPI(t, openAPI(t))
	for _, schema := range doc.Components.Schemas {
		schema.Value.AdditionalProperties.Has = new(bool)
	}
	return doc
}

func TestOpenAPI_RejectsOtherResponses(t *testing.T) {
	tier.In(t, "ci:long")
	responses := strictOpenAPI(t).Paths.Value("/v1/config-txn").Put.Responses
	schema := responses.Status(http.StatusConflict).Value.Content.Get("application/json").Schema.Value
	for _, tc := range []struct {
		name    string
		message object
		fits    bool
	}{
		{"as described", object{"OpIndex": 0.0, "What": "x"}, true},
		{"an unknown field", object{"OpIndex": 0.0, "What": "x", "Other": true}, false},
		{"a missing field", object{"OpIndex": 0.0}, false},
		{"another type", object{"OpIndex": "0", "What": "x"}, false},
	} {
		if err := schema.VisitJSON(object{"Errors": []any{tc.message}}); (err == nil) != tc.fits {
			t.Errorf("%s: VisitJSON() = %v, want fits = %t", tc.name, err, tc.fits)
		}
	}
}

func TestServer_MatchesReference(t *testing.T) {
	tier.In(t, "ci:long")
	c := &conformance{t: t, server: localserver.Start(t), token: localserver.Management, called: map[*openapi3.Operation]bool{}}
	var err error
	if c.client, err = api.NewHttpClient(&http.Transport{}, api.TLSConfig{CAFile: c.server.Files.CA}); err != nil {
		t.Fatal(err)
	}
	defer c.client.CloseIdleConnections()
	c.doc = strictOpenAPI(t)
	testkit.Eventually(t, "the server has a CA and accepts the token", func() bool {
		status, _ := c.send("GET", "/v1/agent/connect/ca/leaf/web", nil)
		return status == http.StatusOK
	})

	c.writeMesh()
	c.readMesh()
	c.useACLs()
	for _, route := range []string{
		"operator/attention", "operator/expirations", "operator/lasting-errors", "operator/quorum", "status/ready",
		"operator/certificate-faults",
	} {
		c.check("GET", "/v1/"+route, nil)
	}
	c.check("POST", "/v1/operator/raft/verify", nil)
	c.check("PUT", "/v1/operator/import-status", object{"TTLSeconds": 30, "Problems": []object{}})
	c.check("PUT", "/v1/operator/controller-status", object{"Cluster": "arn:aws:ecs:us-west-2:1:cluster/a", "Command": "controller"})
	const ecsCluster = "arn:aws:ecs:us-west-2:111122223333:cluster%2Fa"
	c.send("PUT", "/v1/acl/policy", object{"Name": "cross-namespace-read"})
	c.check("PUT", "/v1/controller/namespace/"+ecsCluster, object{"Name": "default"})
	c.check("PUT", "/v1/controller/node/"+ecsCluster, object{"Address": "127.0.0.1"})
	c.check("PUT", "/v1/controller/cleanup/"+ecsCluster, object{"Task": "a"})
	c.check("GET", "/v1/controller/tasks/"+ecsCluster, nil)
	c.check("PUT", "/v1/controller/deployments/"+ecsCluster, object{"Deployments": []object{}})
	c.check("PUT", "/v1/controller/load-balancers/"+ecsCluster, object{"Targets": []object{{"Ports": []int{80}, "Tasks": []string{"a"}}}})
	c.check("PUT", "/v1/controller/targets/"+ecsCluster, object{"Services": []object{{"ECSService": "web", "Desired": 2}}})
	c.check("PUT", "/v1/controller/services/"+ecsCluster, object{"Services": []object{{"Name": "web", "Desired": 2}}})
	c.check("PUT", "/v1/controller/addresses/"+ecsCluster, object{"Tasks": []object{{"Address": "127.0.0.9", "Group": "family:job"}}})
	c.check("PUT", "/v1/controller/sidecars/"+ecsCluster, object{"Tasks": object{strings.Repeat("a", 32): "127.0.0.9:20000"}})
	c.check("GET", "/v1/connect/deployments", nil)
	c.check("GET", "/v1/connect/deployments/web", nil)
	if status, text := c.send("GET", "/v1/connect/envoy/web", nil); status != http.StatusNotFound {
		t.Errorf("the Envoy of a proxy that does not run = %d %s, want 404", status, text)
	}
	c.called[c.operation("GET", "/v1/connect/envoy/web")] = true // test/integration reads a running one
	c.check("DELETE", "/v1/operator/import-status", nil)
	for name, item := range c.doc.Paths.Map() {
		for method, operation := range item.Operations() {
			if !c.called[operation] {
				t.Errorf("this test does not call %s %s", method, name)
			}
		}
	}
	c.checkMetrics()
}

// writeMesh registers services, writes the example of every kind of config entry, and reports calls.
func (c *conformance) writeMesh() {
	for _, name := range []string{"web", "api"} {
		c.must("PUT", "/v1/agent/service/register", object{
			"Name": name, "Address": "127.0.0.1", "Port": 8080, "Meta": object{"version": "v1"}, "Check": object{"TTL": "1h"},
			"Connect": object{"SidecarService": object{"Check": object{"TTL": "1h", "Status": "passing"}}},
		})
		c.must("PUT", "/v1/agent/check/pass/service:"+name, nil)
	}
	testkit.Eventually(c.t, "the catalog has the sidecar of api", func() bool {
		_, body := c.send("GET", "/v1/health/connect/api?passing", nil)
		return bytes.Contains(body, []byte("api-sidecar-proxy"))
	})
	var ops []object
	for _, kind := range configentry.Kinds() {
		ops = append(ops, object{"Verb": "set", "Entry": example(c.t, kind)})
	}
	c.check("PUT", "/v1/config-txn", ops)
	c.checkStatus(http.StatusConflict, "PUT", "/v1/config-txn", []object{{"Verb": "check", "Index": 1, "Entry": ops[0]["Entry"]}})
	c.check("PUT", "/v1/connect/intentions/mode?destination=web", object{"Mode": "audit"})

	service := func(name string) object { return object{"Name": name, "Namespace": "default", "Partition": "default"} }
	calls := func(source string, counts object) object {
		counts["Source"], counts["Destination"], counts["Last"] = service(source), service("api"), time.Now()
		return counts
	}
	traffic := object{"Seconds": 10, "Requests": 20, "Errors": 10}
	made := calls("web", object{"Made": 20, "Traffic": traffic})
	c.check("PUT", "/v1/agent/connect/calls", object{"Service": "web", "Calls": []object{made}})
	c.check("PUT", "/v1/agent/connect/calls", object{
		"Service": "api", "Calls": []object{calls("web", object{"Allowed": 20}), calls("batch", object{"Denied": 3, "LastDenied": time.Now()})},
		"Proxy": object{"ID": "api-sidecar-proxy", "Proxy": "envoy", "Inbound": traffic},
	})
}

func (c *conformance) readMesh() {
	csr, _, err := ca.NewCSR()
	if err != nil {
		c.t.Fatal(err)
	}
	for _, target := range []string{
		"connect/explain?source=web&destination=api&method=GET&path=/orders&header=x-canary:1",
		"connect/explain?source=reports&destination=api&path=/orders&query=a%3Db&jwt",
		"connect/unreachable", "connect/problems?service=api", "connect/instances/api", "connect/requests/api",
		"connect/map?ns=*", "connect/map?most=1&group=default",
		"connect/traffic?services", "connect/traffic/history", "connect/traffic/history/api",
		"connect/intentions/observed?destination=api", "connect/intentions/suggest?over-wildcard-deny=true",
		"connect/intentions/preview?action=deny&source=web&destination=api", "connect/intentions/mode",
		"connect/intentions/denials?destination=*", "connect/intentions/default-deny",
		"health/services", "catalog/search?text=v1", "catalog/changes", "catalog/changes/api",
		"internal/service-virtual-ip/api", "internal/service-virtual-ip/unknown", "internal/services-at/127.0.0.1",
		"connect/proxies/unsynced", "agent/connect/proxy?acks=a&id=web-sidecar-proxy&csr=" + url.QueryEscape(string(csr)),
	} {
		c.check("GET", "/v1/"+target, nil)
	}
	for _, target := range []string{"task/0123456789abcdef0123456789abcdef", "service/batch"} {
		c.check("GET", "/v1/connect/revocations/"+target, nil)
		c.check("PUT", "/v1/connect/revocations/"+target, object{"Force": true, "Now": true})
	}
	c.check("GET", "/v1/connect/revocations/person/eve", nil)
	c.check("PUT", "/v1/connect/revocations/person/eve", object{"Force": true})
	c.check("GET", "/v1/connect/revocations", nil)
	c.check("PUT", "/v1/connect/silences/web", object{"Reason": "maintenance", "Duration": "1h"})
	c.check("GET", "/v1/connect/silences", nil)
	c.check("DELETE", "/v1/connect/silences/web", nil)
	c.check("DELETE", "/v1/connect/revocations/person/eve", nil)
	c.check("GET", "/v1/operator/security", nil)
	_, archive := c.send("GET", "/v1/snapshot", nil)
	c.check("PUT", "/v1/snapshot/plan", strings.NewReader(string(archive)))
	c.check("GET", "/v1/operator/backup", nil)
	c.send("PUT", "/v1/connect/ca/configuration", object{"Provider": "consul", "EndTrust": true})
	c.check("GET", "/v1/connect/ca/rotation", nil)
	c.check("PUT", "/v1/connect/ca/rotation", object{"Action": "cancel"})
	intentions := object{"Kind": "service-intentions", "Name": "api"}
	c.check("PUT", "/v1/agent/connect/proxy/ack", object{"Stream": "a", "Service": "web", "ConfigIndex": 1})
	c.check("PUT", "/v1/config-txn?dry-run=true&authorize=true&steps=true", []object{{"Verb": "delete", "Entry": intentions}})
}

// useACLs logs in with a JWT, and uses the token.
func (c *conformance) useACLs() {
	key, bearer := signedJWT(c.t)
	public, err := x509.MarshalPKIXPublicKey(key)
	if err != nil {
		c.t.Fatal(err)
	}
	policy := c.must("PUT", "/v1/acl/policy", object{"Name": "keys", "Rules": `key_prefix "" { policy = "read" } operator = "read"`})
	c.must("PUT", "/v1/acl/auth-method", object{"Name": "jwt", "Type": "jwt", "MaxTokenTTL": "1h", "Config": object{
		"JWTValidationPubKeys": []string{string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: public}))},
		"JWTSupportedAlgs":     []string{"ES256"}, "BoundAudiences": []string{"lictor"},
	}})
	c.must("PUT", "/v1/acl/binding-rule", object{"AuthMethod": "jwt", "BindType": "policy", "BindName": "keys"})
	login := object{"AuthMethod": "jwt", "BearerToken": bearer}
	token := c.must("POST", "/v1/acl/login", login)
	accessor, _ := token["AccessorID"].(string)

	c.token, _ = token["SecretID"].(string)
	c.send("GET", "/v1/kv/a", nil)
	c.send("PUT", "/v1/kv/a", "denied")
	for _, method := range []string{"POST", "PUT"} {
		c.check(method, "/v1/acl/token/renew", nil)
	}
	c.token = localserver.Management
	for _, method := range []string{"POST", "PUT"} {
		c.check(method, "/v1/acl/login/explain", login)
	}
	c.check("GET", "/v1/acl/login-tasks", nil)
	c.check("GET", "/v1/acl/login-proof/00000000-0000-0000-0000-000000000002?nonce=1", nil)
	c.check("GET", "/v1/acl/login-audience/jwt", nil)
	c.check("POST", "/v1/acl/explain", object{"AccessorID": accessor, "Resource": "key", "Access": "read", "Segment": "a"})
	c.check("GET", "/v1/acl/uses?accessor="+accessor, nil)
	c.check("GET", "/v1/acl/token/"+accessor+"/suggestion", nil)
	policyID, _ := policy["ID"].(string)
	c.check("POST", "/v1/acl/policy-preview/"+policyID, object{"Rules": `operator = "read"`})

	_, otherBearer := signedJWT(c.t)
	_, denial, _ := c.exchange("POST", "/v1/acl/login", object{"AuthMethod": "jwt", "BearerToken": otherBearer})
	c.check("GET", "/v1/acl/login/"+denial.Get("X-Lictor-Login-Id"), nil)
}

// checkMetrics fails for a metric or a label of the server that the reference does not have.
func (c *conformance) checkMetrics() {
	_, text := c.send("GET", "/v1/agent/metrics?format=prometheus", nil)
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(bytes.NewReader(text))
	if err != nil || len(families) < 100 {
		c.t.Fatalf("the server has %d metrics: %v", len(families), err)
	}
	described, _ := readMetrics(c.t)
	for name, family := range families {
		name, ours := strings.CutPrefix(name, "consul_")
		kind := strings.ToLower(family.GetType().String())
		switch m := findMetric(described, name, kind); {
		case ours && m == nil:
			c.t.Errorf("the %s %s has no description in %s", kind, name, metricsFile)
		case ours && m.kind != "various":
			for _, label := range family.GetMetric()[0].GetLabel() {
				if !slices.Contains(m.labels, label.GetName()) {
					c.t.Errorf("%s lacks the label %s of %s", metricsFile, label.GetName(), name)
				}
			}
		}
	}
}

// send returns the status and the body of a response; for a stream, its first line.
func (c *conformance) send(method, target string, body any) (int, []byte) {
	c.t.Helper()
	status, _, text := c.exchange(method, target, body)
	return status, text
}

func (c *conformance) exchange(method, target string, body any) (status int, header http.Header, text []byte) {
	c.t.Helper()
	sent, isBinary := body.(io.Reader)
	if body != nil && !isBinary {
		sent = strings.NewReader(indented(c.t, body))
	}
	req, err := http.NewRequestWithContext(c.t.Context(), method, c.server.URL()+target, sent)
	if err != nil {
		c.t.Fatal(err)
	}
	req.Header.Set("X-Consul-Token", c.token)
	resp, err := c.client.Do(req)
	if err != nil {
		c.t.Fatal(err)
	}
	defer resp.Body.Close()
	if resp.Header.Get("Content-Type") == "application/x-ndjson" {
		err = json.NewDecoder(resp.Body).Decode((*json.RawMessage)(&text))
	} else {
		text, err = io.ReadAll(resp.Body)
	}
	if err != nil {
		c.t.Fatal(err)
	}
	return resp.StatusCode, resp.Header, text
}

// must calls one of Consul's routes, and returns the object in the response, if any.
func (c *conformance) must(method, target string, body any) object {
	c.t.Helper()
	status, text := c.send(method, target, body)
	var result object
	if status != http.StatusOK || len(text) > 0 && json.Unmarshal(text, &result) != nil {
		c.t.Fatalf("%s %s: %d %s", method, target, status, text)
	}
	return result
}

func (c *conformance) check(method, target string, body any) {
	c.t.Helper()
	c.checkStatus(http.StatusOK, method, target, body)
}

// checkStatus calls one of our routes, and validates the parameters and both bodies.
func (c *conformance) checkStatus(want int, method, target string, body any) {
	c.t.Helper()
	u, err := url.Parse(target)
	if err != nil {
		c.t.Fatal(err)
	}
	operation := c.operation(method, u.EscapedPath())
	c.called[operation] = true
	for name := range u.Query() {
		if operation.Parameters.GetByInAndName("query", name) == nil {
			c.t.Errorf("%s %s: the parameter %s is not described", method, u.Path, name)
		}
	}
	if _, isBinary := body.(io.Reader); body != nil && !isBinary {
		c.validate("the request to "+u.Path, operation.RequestBody.Value.Content.Get("application/json"), []byte(indented(c.t, body)))
	}
	status, header, text := c.exchange(method, target, body)
	if status != want {
		c.t.Errorf("%s %s: status %d, want %d: %s", method, u.Path, status, want, text)
		return
	}
	described := operation.Responses.Value(strconv.Itoa(status)).Value.Content
	c.validate("the response of "+u.Path, described.Get(header.Get("Content-Type")), text)
}

func (c *conformance) operation(method, path string) *openapi3.Operation {
	c.t.Helper()
	for _, pattern := range c.doc.Paths.InMatchingOrder() {
		matches := slices.EqualFunc(strings.Split(pattern, "/"), strings.Split(path, "/"), func(want, got string) bool {
			return want == got || strings.HasPrefix(want, "{")
		})
		if operation := c.doc.Paths.Value(pattern).GetOperation(method); matches && operation != nil {
			return operation
		}
	}
	c.t.Fatalf("%s %s is not described", method, path)
	return nil
}

func (c *conformance) validate(what string, described *openapi3.MediaType, text []byte) {
	c.t.Helper()
	var value any
	if err := json.Unmarshal(text, &value); err != nil || described == nil {
		c.t.Fatalf("%s is not JSON of a described media type: %v", what, err)
	}
	if err := described.Schema.Value.VisitJSON(value); err != nil {
		c.t.Errorf("%s does not fit its schema: %v", what, err)
	}
}

// signedJWT returns a valid token, and the public key of its new signer.
func signedJWT(t *testing.T) (publicKey any, token string) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: key}, nil)
	if err != nil {
		t.Fatal(err)
	}
	now, expiry := jwt.NewNumericDate(time.Now()), jwt.NewNumericDate(time.Now().Add(time.Hour))
	claims := jwt.Claims{Subject: "web", Audience: jwt.Audience{"lictor"}, IssuedAt: now, NotBefore: now, Expiry: expiry}
	if token, err = jwt.Signed(signer).Claims(claims).Serialize(); err != nil {
		t.Fatal(err)
	}
	return key.Public(), token
}
