package apitest

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"net/url"

	"github.com/lictor/lictor/internal/api/v1/caapi"
	"github.com/lictor/lictor/internal/api/v1/configapi"
	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/cluster/meshca"
	"github.com/lictor/lictor/internal/model/ca"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// MeshRoot creates a root of the mesh CA and makes it active.
func (w *World) MeshRoot() ca.Root {
	w.T.Helper()
	root := Must(ca.BuiltIn{}.NewRoot(Ctx, ca.RootSpec{Settings: ca.Settings{Config: ca.DefaultConfig(), ClusterID: MeshCluster}, Now: w.Clock}))(w.T)
	active := ""
	if old := Must(w.State.Read().ActiveCARoot(nil))(w.T); old != nil {
		active = old.ID
	}
	w.Propose(fsm.CARootSet{Root: root, IfActive: active})
	return root
}

func (w *World) AutoEncrypts() *caapi.AutoEncrypts {
	return &caapi.AutoEncrypts{
		Backend: w.Backend, Allowed: true, Datacenter: "dc1", Domain: "consul", Signers: &meshca.Signers{},
		TLS: func() ([]string, bool) { return []string{"the configured CA"}, true },
	}
}

func (w *World) SignRequest(node string) caapi.SignRequest {
	w.T.Helper()
	csr, _, err := ca.NewCSR()
	if err != nil {
		w.T.Fatal(err)
	}
	return caapi.SignRequest{CSR: string(csr), NodeName: node, Datacenter: "dc1", Scope: tenancy.Default}
}

func (w *World) CaConfigs() *caapi.CAConfigs {
	return &caapi.CAConfigs{Backend: w.Backend, Rotations: &meshca.Rotations{Signers: &meshca.Signers{Store: w.Store, Datacenter: "dc1"}}}
}

// RotateCA activates another root with an operator's key.
func (w *World) RotateCA() {
	w.T.Helper()
	key := Must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))(w.T)
	der := Must(x509.MarshalECPrivateKey(key))(w.T)
	text := pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der})
	if err := w.CaConfigs().Set(Ctx, w.Root, caapi.CAConfig{Provider: "consul", Config: map[string]any{"PrivateKey": string(text)}}); err != nil {
		w.T.Fatal(err)
	}
}

func (w *World) Roots() caapi.CARootList {
	w.T.Helper()
	return Must(caapi.ListCARoots(w.State.Read()))(w.T)
}

func (w *World) Leafs() *caapi.Leafs {
	return &caapi.Leafs{Backend: w.Backend, Signers: &meshca.Signers{}, Datacenter: "dc1"}
}

func (w *World) Connections() *configapi.ConnectAuthorizes {
	return &configapi.ConnectAuthorizes{Intentions: &configapi.Intentions{Backend: w.Backend}}
}

const MeshCluster = "0f1e2d3c-0000-4000-8000-000000000001"

// ServiceURI returns the identity of a service in the mesh of a World.
func ServiceURI(s tenancy.Scope, service string) *url.URL {
	return ca.ServiceID{TrustDomain: MeshCluster + ".consul", Datacenter: "dc1", Service: service, Scope: s}.URI()
}

// FromWeb returns a connection from the service web to target.
func FromWeb(target string) configapi.ConnectAuthorize {
	return configapi.ConnectAuthorize{Target: target, ClientCertURI: ServiceURI(tenancy.Default, "web").String(), ClientCertSerial: "09", Scope: tenancy.Default}
}
