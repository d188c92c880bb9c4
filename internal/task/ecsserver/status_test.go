package ecsserver

import (
	"crypto/x509"
	"net/http"
	"testing"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/task/tasktest"
	"github.com/lictor/lictor/test/support/testkit"
)

func TestStatus_CertificateDays(t *testing.T) {
	in := func(days time.Duration) time.Time { return time.Now().Add(days*day + 4*time.Hour) }
	renews, fails := signingServer{Until: in(4)}, signingServer{Until: in(4), Error: "denied"}
	serverCA, _ := testkit.PEM(t, testkit.Certificate(t, x509.Certificate{NotAfter: in(89)}, nil))
	for _, tc := range []struct {
		name    string
		root    time.Time
		servers []signingServer
		want    int
	}{
		{name: "no mesh", want: 89},
		{name: "the root expires in four hours", root: in(0), servers: []signingServer{renews}, want: 0},
		{name: "the root has expired", root: in(-3), servers: []signingServer{renews}, want: -2},
		{name: "one server renews its intermediate", root: in(3000), servers: []signingServer{fails, renews}, want: 89},
		{name: "no server renews its intermediate", root: in(3000), servers: []signingServer{fails, {}}, want: 4},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w := tasktest.New(t)
			w.Answer = func(r *http.Request, _ string) (int, any) {
				switch {
				case tc.root.IsZero():
					return http.StatusInternalServerError, "the mesh is off"
				case r.URL.Path == "/v1/connect/ca/roots":
					return http.StatusOK, object{"Roots": []object{{"NotAfter": in(1)}, {"NotAfter": tc.root, "Active": true}}}
				}
				return http.StatusOK, signingStatus{SignsUntil: in(4), Servers: tc.servers}
			}
			client, err := api.NewClient(&api.Config{Address: w.URL})
			if err != nil {
				t.Fatal(err)
			}
			p := &plane{agent: &agent{client: client}}
			p.credentials.Store(&credentials{caCert: []byte(serverCA)})

			line := status{CertificateDays: p.certificateDays(t.Context())}
			p.addSigning(t.Context(), &line)
			if line.CertificateDays != tc.want {
				t.Errorf("CertificateDays = %d, want %d", line.CertificateDays, tc.want)
			}
		})
	}
}
