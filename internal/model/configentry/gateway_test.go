package configentry

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"math/big"
	"slices"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func init() {
	own, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	full[KindInlineCertificate] = certificateEntry(own, own)
	full[KindFileSystemCertificate] = `{"Kind":"file-system-certificate","Name":"shop","Certificate":"/certs/tls.crt","PrivateKey":"/certs/tls.key"}`
	full[KindIngressGateway] = `{"Kind":"ingress-gateway","Name":"door","TLS":{"Enabled":true,"SDS":{"ClusterName":"sds"},"TLSMinVersion":"TLSv1_2","TLSMaxVersion":"TLSv1_3",
		"CipherSuites":["ECDHE-ECDSA-AES128-GCM-SHA256"]},"Defaults":{"MaxConnections":1,"MaxPendingRequests":2,"MaxConcurrentRequests":3,"PassiveHealthCheck":{"MaxFailures":4}},
		"Listeners":[{"Port":8443,"Protocol":"HTTP","TLS":{"Enabled":true,"TLSMinVersion":"TLSv1_3"},"Services":[{"Name":"web","Hosts":["Shop.example","shop.example:8443","*.shop.example"],"Namespace":"n","Partition":"east",
		"TLS":{"SDS":{"CertResource":"shop"}},"RequestHeaders":{"Add":{"x":"y"}},"ResponseHeaders":{"Remove":["x"]},"MaxConnections":5,"MaxPendingRequests":6,"MaxConcurrentRequests":7,
		"PassiveHealthCheck":{"Interval":5000000000,"MaxFailures":1}},{"Name":"*"}]},{"Port":5432,"Services":[{"Name":"db"}]}]}`
	full[KindAPIGateway] = `{"Kind":"api-gateway","Name":"door","TLS":{"Enabled":true,"SDS":{"ClusterName":"sds","CertResource":"all"},"TLSMinVersion":"TLSv1_2"},"Defaults":{"MaxConnections":1},
		"ExtAuthz":{"Enabled":true},"Status":{"Conditions":[{"Type":"Accepted","Status":"True","Reason":"Accepted","Message":"m","Resource":{"Kind":"api-gateway","Name":"door","SectionName":"a"},
		"LastTransitionTime":"2026-01-02T03:04:05Z"}]},"Listeners":[{"Name":"a","Hostname":"*.shop.example","Port":8443,"Protocol":"http","MaxRequestHeadersKB":96,"TLS":{"Certificates":[
		{"Kind":"inline-certificate","Name":"c","Namespace":"n","Partition":"east"},{"Kind":"file-system-certificate","Name":"c"}],"SDS":{"CertResource":"a"},"MinVersion":"TLSv1_2","MaxVersion":"TLSv1_3",
		"CipherSuites":["ECDHE-ECDSA-AES128-GCM-SHA256"]}},{"Name":"b","Port":8443,"Protocol":"http"}]}`
	full[KindHTTPRoute] = `{"Kind":"http-route","Name":"shop","Parents":[{"Kind":"api-gateway","Name":"door","SectionName":"a"},{"Kind":"api-gateway","Name":"door","Namespace":"n","Partition":"east"}],
		"Hostnames":["shop.example"],"Rules":[{"Matches":[{"Path":{"Match":"prefix","Value":"/a"},"Method":"get","Headers":[{"Match":"exact","Name":"x","Value":"y","Invert":true},{"Match":"present","Name":"z"},
		{"Match":"suffix","Name":"x","Value":"y"},{"Match":"prefix","Name":"x","Value":"y"},{"Match":"regex","Name":"x","Value":"y+"}],"Query":[{"Match":"regex","Name":"q","Value":"a+"},{"Match":"exact","Name":"r","Value":"a"},
		{"Match":"present","Name":"s"}]},{"Path":{"Match":"exact","Value":"/b"}}],"Filters":{"Headers":[{"Add":{"x":"y"}},{"Set":{"z":"y"},"Remove":["w"]}],"URLRewrite":{"Path":"/"},
		"RetryFilter":{"NumRetries":3,"RetryOn":["5xx"],"RetryOnStatusCodes":[503],"RetryOnConnectFailure":true},"TimeoutFilter":{"RequestTimeout":5000000000,"IdleTimeout":6000000000},
		"ExtProc":[{"StatPrefix":"p","Mode":"override","Overrides":{"Processing":{"Request":{"BodyMode":"NONE"}}}}],"ExtAuthz":{"Enabled":false}},"ResponseFilters":{"Headers":[{"Remove":["x"]}]},"Services":[{"Name":"web","Weight":3,"Namespace":"n","Partition":"east",
		"Limits":{"MaxConnections":1},"Filters":{"Headers":[{"Set":{"a":"b"}}]},"ResponseFilters":{"Headers":[{"Set":{"a":"b"}}]}},{"Name":"api"}]},{"Matches":[{"Path":{"Match":"regex","Value":"/c+"}}]}]}`
	full[KindTCPRoute] = `{"Kind":"tcp-route","Name":"db","Parents":[{"Kind":"api-gateway","Name":"door","SectionName":"db"}],"Services":[{"Name":"db","Namespace":"n","Partition":"east","Limits":{"MaxConnections":1}}]}`
}

// certificateEntry returns an inline-certificate with a certificate for the key of and the private key with.
func certificateEntry(of, with crypto.Signer) string {
	template := &x509.Certificate{SerialNumber: big.NewInt(1), DNSNames: []string{"shop.example"}}
	der, err := x509.CreateCertificate(rand.Reader, template, template, of.Public(), of)
	if err != nil {
		panic(err)
	}
	key, err := x509.MarshalPKCS8PrivateKey(with)
	if err != nil {
		panic(err)
	}
	text, _ := json.Marshal(map[string]string{
		"Kind": "inline-certificate", "Name": "shop", "Certificate": string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})),
		"PrivateKey": string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})),
	})
	return string(text)
}

func TestGateways_Invalid(t *testing.T) {
	ingress := func(listener string) string {
		return `{"Kind":"ingress-gateway","Name":"g","Listeners":[` + listener + `]}`
	}
	door := func(listeners string) string {
		return `{"Kind":"api-gateway","Name":"g","Listeners":[` + listeners + `]}`
	}
	rule := func(rule string) string { return `{"Kind":"http-route","Name":"r","Rules":[` + rule + `]}` }
	for _, c := range []struct{ name, text, says string }{
		{"an ingress gateway without a name", `{"Kind":"ingress-gateway"}`, "Name is required"},
		{"a listener without a service", ingress(`{"Port":1}`), "no service declared for listener with port 1"},
		{"no port", ingress(`{"Services":[{"Name":"a"}]}`), "Listeners[0].Port must be from 1 to 65535"},
		{"a port twice", ingress(`{"Port":1,"Services":[{"Name":"a"}]},{"Port":1,"Services":[{"Name":"b"}]}`), "port 1 declared on two listeners"},
		{"an unknown protocol", ingress(`{"Port":1,"Protocol":"udp","Services":[{"Name":"a"}]}`), `invalid Listeners[0].Protocol: "udp"`},
		{"two services of TCP", ingress(`{"Port":1,"Services":[{"Name":"a"},{"Name":"b"}]}`), "only supported for L7 protocols"},
		{"all services by TCP", ingress(`{"Port":1,"Services":[{"Name":"*"}]}`), "require an HTTP listener"},
		{"a host by TCP", ingress(`{"Port":1,"Services":[{"Name":"a","Hosts":["b"]}]}`), "require an HTTP listener"},
		{"a host of all services", ingress(`{"Port":1,"Protocol":"http","Services":[{"Name":"*","Hosts":["b"]}]}`), "associating hosts to a wildcard service"},
		{"an invalid host", ingress(`{"Port":1,"Protocol":"http","Services":[{"Name":"a","Hosts":["b.*"]}]}`), `host "b.*" must be a valid DNS hostname`},
		{"a host with another port", ingress(`{"Port":1,"Protocol":"http","Services":[{"Name":"a","Hosts":["b:80"]}]}`),
			`the port in host "b:80" must match the listener's port 1`},
		{"a host used by another service with the port", ingress(`{"Port":1,"Protocol":"http","Services":[{"Name":"a","Hosts":["b"]},{"Name":"c","Hosts":["B:1"]}]}`), "hosts must be unique within a listener"},
		{"a host twice", ingress(`{"Port":1,"Protocol":"http","Services":[{"Name":"a","Hosts":["b"]},{"Name":"c","Hosts":["B"]}]}`), "hosts must be unique within a listener"},
		{"any host with TLS", ingress(`{"Port":1,"Protocol":"http","TLS":{"Enabled":true},"Services":[{"Name":"a","Hosts":["*"]}]}`), "not supported with TLS"},
		{"a service twice", ingress(`{"Port":1,"Protocol":"http","Services":[{"Name":"a"},{"Name":"A"}]}`), "is listed twice on port 1"},
		{"a duplicate service with explicit namespace",
			ingress(`{"Port":1,"Protocol":"http","Services":[{"Name":"a"},{"Name":"a","Namespace":"default"}]}`), "is listed twice on port 1"},
		{"two services with the same host", ingress(`{"Port":1,"Protocol":"http","Services":[{"Name":"a"},{"Name":"a","Partition":"east"}]}`),
			"give each its own Hosts"},
		{"a certificate from nowhere", ingress(`{"Port":1,"TLS":{"SDS":{"CertResource":"c"}},"Services":[{"Name":"a"}]}`), "CertResource needs a ClusterName"},
		{"a certificate for no host",
			ingress(`{"Port":1,"Protocol":"http","Services":[{"Name":"a","TLS":{"SDS":{"ClusterName":"s","CertResource":"c"}}}]}`),
			"requires CertResource and Hosts"},
		{"an invalid header", ingress(`{"Port":1,"Protocol":"http","Services":[{"Name":"a","RequestHeaders":{"Set":{"a b":"c"}}}]}`),
			"is not a valid HTTP header name"},

		{"a listener without a name", door(`{"Port":1}`), `listener name "" may only contain`},
		{"a name twice", door(`{"Name":"a","Port":1},{"Name":"a","Port":2}`), `multiple listeners with the name "a"`},
		{"a duplicate listener", door(`{"Name":"a","Port":1,"Protocol":"http"},{"Name":"b","Port":1,"Protocol":"http","Hostname":"*"}`), `multiple listeners on port 1 for the host "*"`},
		{"two protocols on a port", door(`{"Name":"a","Port":1,"Protocol":"http"},{"Name":"b","Port":1,"Protocol":"http2","Hostname":"b"}`),
			"must have the same protocol, and either all or none must use TLS"},
		{"a hostname for TCP without TLS", door(`{"Name":"a","Port":1,"Hostname":"a.example"}`), "Hostname requires TLS on a tcp listener"},
		{"a certificate of another kind", door(`{"Name":"a","Port":1,"TLS":{"Certificates":[{"Kind":"mesh","Name":"c"}]}}`),
			"Kind must be inline-certificate"},
		{"a maximum TLS version below the minimum", `{"Kind":"api-gateway","Name":"g","TLS":{"TLSMinVersion":"TLSv1_3"},"Listeners":[{"Name":"a","Port":1,"TLS":{"MaxVersion":"TLSv1_2"}}]}`, "is above"},
		{"headers without end", door(`{"Name":"a","Port":1,"MaxRequestHeadersKB":9000}`), "MaxRequestHeadersKB must be from 1 to 8192"},
		{"a JWT without provider", door(`{"Name":"a","Port":1,"Override":{"JWT":{}}}`), "JWT.Providers must name a jwt-provider"},

		{"a parent of another kind", `{"Kind":"http-route","Name":"r","Parents":[{"Kind":"ingress-gateway","Name":"g"}]}`,
			"Kind must be api-gateway"},
		{"a parent twice", `{"Kind":"tcp-route","Name":"r","Parents":[{"Kind":"api-gateway","Name":"g"},{"Name":"g"}]}`, "route parents must be unique"},
		{"two services of a tcp-route", `{"Kind":"tcp-route","Name":"r","Services":[{"Name":"a"},{"Name":"b"}]}`, "only supports one service"},
		{"an invalid match type", rule(`{"Matches":[{"Path":{"Match":"suffix","Value":"/a"}}]}`), `invalid Rules[0].Matches[0].Path.Match: "suffix"`},
		{"an invalid method", rule(`{"Matches":[{"Method":"BREW"}]}`), `invalid Rules[0].Matches[0].Method: "BREW"`},
		{"a path without a slash", rule(`{"Matches":[{"Path":{"Match":"exact","Value":"a"}}]}`), "doesn't start with '/'"},
		{"no expression", rule(`{"Matches":[{"Path":{"Match":"regex","Value":"("}}]}`), "not a valid regular expression"},
		{"a rewrite by a pattern", rule(`{"Filters":{"URLRewrite":{"Path":"/"}},"Matches":[{"Path":{"Match":"regex","Value":"/a+"}}]}`), "cannot make use of PrefixRewrite"},
		{"a rewrite of a share", rule(`{"Services":[{"Name":"a","Filters":{"URLRewrite":{"Path":"/"}}},{"Name":"b"}]}`),
			"cannot be set per service"},
		{"a certificate of a service", rule(`{"Services":[{"Name":"a","TLS":{"SDS":{"CertResource":"c"}}}]}`),
			"cannot set a certificate per service"},
		{"an unknown reason to try again", rule(`{"Filters":{"RetryFilter":{"RetryOn":["x"]}}}`), "invalid retry condition"},
		{"a relative file", `{"Kind":"file-system-certificate","Name":"c","Certificate":"a.crt","PrivateKey":"/a.key"}`,
			"must be an absolute path"},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, err := decodeNormalized(tenancy.Default, c.text)
			if err == nil || errs.KindOf(err) != errs.Invalid || !strings.Contains(err.Error(), c.says) {
				t.Errorf("got %v, want %s", err, c.says)
			}
		})
	}
}

func TestInlineCertificate_KeyMismatch(t *testing.T) {
	curve := func(c elliptic.Curve) crypto.Signer {
		key, err := ecdsa.GenerateKey(c, rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		return key
	}
	ofRSA := func(bits int) crypto.Signer {
		key, err := rsa.GenerateKey(rand.Reader, bits)
		if err != nil {
			t.Fatal(err)
		}
		return key
	}
	own := curve(elliptic.P256())
	locked := func(begin string) string {
		kind, _, _ := strings.Cut(begin, "-")
		before, _, _ := strings.Cut(certificateEntry(own, own), `"PrivateKey":`)
		return before + `"PrivateKey":"-----BEGIN ` + begin + `\nAAAA\n-----END ` + kind + `-----\n"}`
	}
	for _, c := range []struct {
		name, text, says string
	}{
		{"a pair", certificateEntry(own, own), ""},
		{"the key of another certificate", certificateEntry(own, curve(elliptic.P256())), "PrivateKey does not match Certificate"},
		{"the key of another algorithm", certificateEntry(own, ofRSA(2048)), "PrivateKey does not match Certificate"},
		{"no key", `{"Kind":"inline-certificate","Name":"c"}`, "Certificate is not PEM"},
		{"the names of files", `{"Kind":"inline-certificate","Name":"c","Certificate":"/tls.crt","PrivateKey":"/tls.key"}`,
			"Certificate is not PEM: expected the content of a PEM file"},
		{"a byte order mark", strings.Replace(certificateEntry(own, own), `"-----BEGIN CERT`, "\"\uFEFF-----BEGIN CERT", 1), "no byte order mark"},
		{"a key with a passphrase", locked("ENCRYPTED PRIVATE KEY-----"), "openssl pkey"},
		{"a key with a passphrase in the old form", locked(`RSA PRIVATE KEY-----\nProc-Type: 4,ENCRYPTED\nDEK-Info: AES-128-CBC,00\n`), "openssl pkey"},
		{"a key that is too short", func() string { key := ofRSA(1024); return certificateEntry(key, key) }(), "must be from 2048 to 8192, not 1024"},
		{"a curve without support in proxies", func() string { key := curve(elliptic.P224()); return certificateEntry(key, key) }(), "P-224"},
		{"a text without end", `{"Kind":"inline-certificate","Name":"c","PrivateKey":"` + strings.Repeat("x", maxPEM+1) + `"}`, "must not be longer than"},
	} {
		e, err := decodeNormalized(tenancy.Default, c.text)
		if c.says == "" && err != nil || c.says != "" && (err == nil || !strings.Contains(err.Error(), c.says)) {
			t.Errorf("%s: %v", c.name, err)
		}
		if err != nil && strings.Contains(err.Error(), "PRIVATE KEY") {
			t.Errorf("%s: the key is in %v", c.name, err)
		}
		if c.says == "" && (e.Redacted().InlineCertificate.PrivateKey != "" || e.InlineCertificate.PrivateKey == "") {
			t.Error("the key is shown, or is gone")
		}
	}
}

func TestGateways_Warnings(t *testing.T) {
	for kind, want := range map[Kind][]string{
		KindAPIGateway: {"ExtAuthz", "TLS.Enabled", "Listeners[0].TLS.SDS"},
		KindHTTPRoute:  {"Rules[0].Filters.ExtProc", "Rules[0].Filters.ExtAuthz", "Rules[0].Services[1].Weight"},
	} {
		e, err := DecodeJSON([]byte(full[kind]))
		if err != nil {
			t.Fatal(err)
		}
		got := Warnings(e)
		if !slices.EqualFunc(got, want, func(said, field string) bool { return strings.HasPrefix(said, field+" ") }) {
			t.Errorf("%s: %q", kind, got)
		}
	}
}
