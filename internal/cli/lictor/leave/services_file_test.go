package leave

import (
	"os"
	"strings"
	"testing"

	"github.com/lictor/lictor/test/support/tier"
)

func (s *site) describe(services ...string) {
	s.must(os.WriteFile("mesh/services.yaml", []byte("owner: shop\nservices:\n  "+strings.Join(services, "\n  ")), 0o600))
}

// The callers dial other ports than the application has, and one of two host names.
func TestLeave_ServicesFile(t *testing.T) {
	tier.In(t, "ci:long")
	s := newSite(t)
	s.describe("stock: { protocol: http, hosts: [stock.shop], ports: { admin: { protocol: http, port: 81 } } }",
		"web: { protocol: http, calls: [stock] }")
	const file = "-services-file=mesh/services.yaml"
	s.createWith("stock", application(), nil, file, "-named-port=http:8080", "-named-port=admin:8090")
	s.createWith("web", application("URL=http://stock.shop/", "ADMIN=stock:81"), nil, file)

	s.leave("", "-plan mesh", 1, "it has no name in Service Connect or Cloud Map")
	s.leave("", "-yes -service-connect shop mesh", 0, "as stock.shop:80", "as stock:81")
	s.expectDeployed("stock", `{"dnsName":"stock.shop","port":80}],"discoveryName":"stock","portName":"http"`,
		`{"dnsName":"stock","port":81}],"discoveryName":"stock-admin","portName":"admin"`)
	s.expectStopped("web web stock stock")
}

// The file gives each service a further name, which the code of a moved system need not use.
func TestLeave_ServicesFileAfterMove(t *testing.T) {
	tier.In(t, "ci:long")
	for called, wantExit := range map[string]int{"stock.shop:9090": 0, "example.com": 0, "stock:9090": 1} {
		t.Run(called, func(t *testing.T) {
			s := newSite(t)
			s.describe("stock: { protocol: http, port: 9090 }", "web: { protocol: http, calls: [stock] }")
			s.writeNames(entry("stock.shop", 9090, "stock"))
			s.createWith("stock", application(), alias("stock.shop"), calls)
			s.createWith("web", application("URL=http://"+called+"/"), inServiceConnect, calls)
			s.leave("", "-plan mesh", wantExit, "stock:9090")
		})
	}
}
