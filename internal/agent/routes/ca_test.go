package routes_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/api/v1/caapi"
	"github.com/lictor/lictor/internal/cluster/serverport"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func TestConnectRoutes_Leaf(t *testing.T) {
	w := routestest.NewWorld(t)
	mesh := w.API.CA.Agent.(*routestest.FakeMesh)
	token := w.Token("web", `service "web" { policy = "write" }`)
	for _, hit := range []bool{false, true} {
		mesh.Hit = hit
		rec := w.Call(http.MethodGet, "/v1/agent/connect/ca/leaf/web?index=7&wait=3s", "", "X-Consul-Token: "+token)
		cache, age := "MISS", ""
		if hit {
			cache, age = "HIT", "90"
		}
		if rec.Code != http.StatusOK || rec.Header().Get("X-Cache") != cache || rec.Header().Get("Age") != age || rec.Header().Get("X-Consul-Index") != "41" {
			t.Errorf("%d %v %s", rec.Code, rec.Header(), rec.Body)
		}
		if !strings.HasPrefix(rec.Body.String(), `{"SerialNumber":"09","CertPEM":"-----BEGIN","PrivateKeyPEM":"-----BEGIN EC PRIVATE KEY","Service":"web","ServiceURI":"spiffe://`) {
			t.Errorf("got %s", rec.Body)
		}
	}
	if q := mesh.LastRead; q.MinIndex != 7 || q.MaxWait != 3*time.Second || q.Service != "web" || q.Token.Reveal() != token {
		t.Errorf("asked %+v", q)
	}
	if rec := w.Call(http.MethodGet, "/v1/agent/connect/ca/leaf/web?ns=team", "", routestest.AsManagement); rec.Code != http.StatusOK || mesh.LastRead.Namespace != "team" {
		t.Errorf("%d, asked in %v", rec.Code, mesh.LastRead.Scope)
	}
}

func TestConnectRoutes_CAConfigPublishedClient(t *testing.T) {
	w := routestest.NewWorld(t)
	w.MeshRoot()
	connect := w.Client(routestest.Management).Connect()
	c, _, err := connect.CAGetConfig(nil)
	if err != nil || c.Provider != "consul" {
		t.Fatalf("got %+v, %v", c, err)
	}
	c.Config["LeafCertTTL"], c.Config["RootCertTTL"] = "2h", 11*8760*time.Hour
	if _, err := connect.CASetConfig(c, nil); err != nil {
		t.Fatal(err)
	}
	if c, _, err = connect.CAGetConfig(nil); err != nil {
		t.Fatal(err)
	}
	parsed, err := api.ParseConsulCAConfig(c.Config)
	if err != nil || parsed.LeafCertTTL != 2*time.Hour || parsed.RootCertTTL != 11*8760*time.Hour || c.ModifyIndex == 0 {
		t.Errorf("got %+v of %+v, %v", parsed, c, err)
	}
	c.Config["PrivateKeyBits"] = 384
	if _, err := connect.CASetConfig(c, nil); err != nil {
		t.Fatal(err)
	}
	list, _, err := connect.CARoots(nil)
	if err != nil || len(list.Roots) != 2 {
		t.Errorf("after a rotation: %+v, %v", list, err)
	}
	for body, want := range map[string]string{
		`{"Provider":"bogus"}`: `400 could not initialize provider: unknown CA provider "bogus"`,
		`{"Provider":"consul","Config":{"LeafCertTTL":"1s"}}`: "400 error configuring provider: " +
			"leaf cert TTL must be greater or equal than 1h0m0s",
		`{"Provider":"consul","Config":{"A":1,"A":2}}`:          "400 Request decode failed: json: duplicate key",
		`{"Provider":"consul","Surprise":1}`:                    "400 Request decode failed: json: unknown field",
		`{"provider":"consul","config":{"leaf_cert_ttl":"3h"}}`: "200 ",
		`{"Provider":"consul","Config":{"PrivateKey":"` + "not" +
			`"}}`: "400 error configuring provider: private key: expected exactly one PEM block",
		`{"Provider":"consul","Config":{"PrivateKeyType":"quantum"}}`:    `400 error configuring provider: private key type must be "ec" or "rsa"`,
		`{"Provider":"consul","Config":{"IntermediateCertTTL":"100h"}}`:  "400 error configuring provider: intermediate cert TTL must be",
		`{"Provider":"consul","Config":{"cluster_id":"something-else"}}`: "400 error configuring provider: the cluster ID cannot be changed",
	} {
		rec := w.Call(http.MethodPut, "/v1/connect/ca/configuration", body, routestest.AsManagement)
		if got := fmt.Sprint(rec.Code, " ", rec.Body); !strings.HasPrefix(got, want) {
			t.Errorf("%s: %s", body, got)
		}
	}
}

// The server port signs leaf certificates for agents only, with the token of the agent's client.
func TestConnectRoutes_SignForAgents(t *testing.T) {
	w, _, port := routestest.NewPort(t)
	root := w.MeshRoot()
	token := w.Token("web", `service "web" { policy = "write" }`)
	sign := func(kind serverport.Kind, service string) *httptest.ResponseRecorder {
		id := ca.ServiceID{TrustDomain: root.TrustDomain, Datacenter: "dc1", Service: service, Scope: tenancy.Default}
		csr, _, err := ca.NewCSR(id.URI())
		if err != nil {
			t.Fatal(err)
		}
		body, err := json.Marshal(caapi.LeafRequest{CSR: string(csr)})
		if err != nil {
			t.Fatal(err)
		}
		req := routestest.OnPort(httptest.NewRequest(http.MethodPost, "/internal/connect/sign", strings.NewReader(string(body))), kind)
		req.Header.Set("X-Consul-Token", token)
		rec := httptest.NewRecorder()
		port.ServeHTTP(rec, req)
		return rec
	}
	if rec := sign(serverport.Agent, "web"); rec.Code != http.StatusOK || !strings.Contains(rec.Body.String(), "BEGIN CERTIFICATE") {
		t.Errorf("for an agent: %d %s", rec.Code, rec.Body)
	}
	if rec := sign(serverport.Agent, "db"); rec.Code != http.StatusForbidden {
		t.Errorf("for another service: %d %s", rec.Code, rec.Body)
	}
	if rec := sign(serverport.Unidentified, "web"); rec.Code != http.StatusForbidden {
		t.Errorf("for no agent: %d %s", rec.Code, rec.Body)
	}
}

func TestConnectRoutes_CARoots(t *testing.T) {
	w := routestest.NewWorld(t)
	root := w.MeshRoot()
	for _, path := range []string{"/v1/connect/ca/roots", "/v1/agent/connect/ca/roots"} {
		rec := w.Call(http.MethodGet, path, "")
		if rec.Code != http.StatusOK || !strings.Contains(rec.Body.String(), root.ID) {
			t.Errorf("%s: %d %s", path, rec.Code, rec.Body)
		}
		if hit := strings.Contains(path, "agent"); (rec.Header().Get("X-Cache") == "HIT") != hit {
			t.Errorf("%s: headers %v", path, rec.Header())
		}
		if rec.Header().Get("X-Consul-Index") == "1" {
			t.Errorf("%s: headers %v", path, rec.Header())
		}
		rec = w.Call(http.MethodGet, path+"?pem=true", "")
		if rec.Body.String() != root.RootCert || rec.Header().Get("Content-Type") != "application/pem-certificate-chain" {
			t.Errorf("%s as PEM: %v %s", path, rec.Header(), rec.Body)
		}
	}
}

func TestConnectRoutes_CARootsPublishedClient(t *testing.T) {
	w := routestest.NewWorld(t)
	root := w.MeshRoot()
	c := w.Client("")
	list, meta, err := c.Connect().CARoots(&api.QueryOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if list.ActiveRootID != root.ID || list.TrustDomain != root.TrustDomain || len(list.Roots) != 1 || meta.LastIndex < 2 {
		t.Fatalf("got %+v, %+v", list, meta)
	}
	got := list.Roots[0]
	if got.RootCertPEM != root.RootCert || !got.Active || got.NotAfter == nil || got.Name != "Consul CA Primary Cert" {
		t.Errorf("got %+v", got)
	}
}

func TestCVE_2020_28053_RootKeyHidden(t *testing.T) {
	w := routestest.NewWorld(t)
	key := w.MeshRoot().PrivateKey.Reveal()
	line := strings.Split(key, "\n")[1]
	for _, row := range routestest.Routes {
		if row.Method != http.MethodGet {
			continue
		}
		rec := w.Call(row.Method, routestest.Parts.Replace(row.Path), "", "X-Consul-Token: "+routestest.Management)
		leaf := row.Operation == "agent.connect.ca.leaf" // every response has another private key
		if body := rec.Body.String(); strings.Contains(body, "PRIVATE KEY") && !leaf || strings.Contains(body, line) {
			t.Errorf("%s shows the key", row.Path)
		}
	}
}
