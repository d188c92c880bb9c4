package xds

import (
	gotls "crypto/tls"
	"crypto/x509"
	"net/http"
	"testing"

	listener "github.com/envoyproxy/go-control-plane/envoy/config/listener/v3"
	tls "github.com/envoyproxy/go-control-plane/envoy/extensions/transport_sockets/tls/v3"

	"github.com/lictor/lictor/test/support/realenvoy"
	"github.com/lictor/lictor/test/support/testkit"
	"github.com/lictor/lictor/test/support/tier"
)

// Envoy does not check the expiry of the client's certificate in a resumed session.
func TestEnvoyListeners_NoResumption(t *testing.T) {
	tier.In(t, "ci:envoy")
	realenvoy.Path(t)
	all, err := build(shop(allowed), Version{})
	if err != nil {
		t.Fatal(err)
	}
	l, settings := &listener.Listener{}, &tls.DownstreamTlsContext{}
	unpack(t, all[Listener]["public_listener:0.0.0.0:21000"], l)
	chain := l.FilterChains[0] // certificates and routes would come over xDS
	chain.Filters = []*listener.Filter{responder(t, &Part{Snapshot: shop()}, &HTTPFilters{})}
	unpack(t, Resource{Body: chain.TransportSocket.GetTypedConfig()}, settings)
	chainPEM, keyPEM := testkit.PEM(t, testkit.Certificate(t, x509.Certificate{DNSNames: []string{"shop.example"}}, nil))
	settings.RequireClientCertificate = nil
	settings.CommonTlsContext = &tls.CommonTlsContext{
		TlsCertificates: []*tls.TlsCertificate{{CertificateChain: inlineString(chainPEM), PrivateKey: inlineString(keyPEM)}},
	}
	if chain.TransportSocket, err = TransportSocket(settings); err != nil {
		t.Fatal(err)
	}
	address := running(t, l)

	for _, version := range []uint16{gotls.VersionTLS12, gotls.VersionTLS13} {
		config := &gotls.Config{InsecureSkipVerify: true, MaxVersion: version, ClientSessionCache: gotls.NewLRUClientSessionCache(1)}
		client := http.Client{Transport: &http.Transport{TLSClientConfig: config, DisableKeepAlives: true}, Timeout: callTimeout}
		for range 2 {
			response, err := client.Get("https://" + address)
			if err != nil {
				t.Fatal(err)
			}
			_ = response.Body.Close()
			if response.TLS.DidResume {
				t.Errorf("SAFETY: a session of %s was resumed", gotls.VersionName(version))
			}
		}
	}
}
