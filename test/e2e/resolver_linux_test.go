package e2e

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/test/support/tier"
)

// glibc resolves names with an agent on port 53, and through systemd-resolved, configured as in the manual.
func TestDNS_SystemResolvers(t *testing.T) {
	tier.In(t, "release:tasks")
	t.Parallel()
	for _, c := range []struct{ name, program, config, nameserver string }{
		{"glibc", "getent", `ports { dns = 53 }`, "127.0.0.1"},
		{"systemd-resolved", "systemd-resolved", `ports { dns = 8600 }`, "127.0.0.53"},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newTransparent(t, c.config, "getent", c.program)
			if c.program != "getent" {
				w.run(serverHost, exec.Command("unshare", "--mount", "sh", "-c", `mount --bind "$0" /etc/resolv.conf && mount -t tmpfs none /run &&
mkdir -p /run/systemd/resolve /run/systemd/resolved.conf.d &&
printf '[Resolve]\nDNS=127.0.0.1:8600\nDomains=~consul\nDNSSEC=no\nLLMNR=no\nMulticastDNS=no\n' >/run/systemd/resolved.conf.d/consul.conf &&
chown -R `+applicationUser+` /run/systemd &&
exec setpriv --reuid `+applicationUser+` --clear-groups --inh-caps +net_bind_service,+net_raw,+setpcap --ambient-caps +net_bind_service,+net_raw,+setpcap systemd-resolved`,
					w.resolver("127.0.0.1")))
			}
			if _, err := w.api.Catalog().Register(&api.CatalogRegistration{Node: "n", Address: "10.1.0.1", Service: &api.AgentService{Service: "web", Port: 80}}, nil); err != nil {
				t.Fatal(err)
			}
			for name, want := range map[string]string{"web.service.consul": "10.1.0.1", "n.node.consul": "10.1.0.1", "nobody.service.consul": ""} {
				w.until(name+" is "+want, func() error {
					out, err := w.as(serverHost, c.nameserver, "getent", "ahostsv4", name)
					found, _, _ := strings.Cut(out, " ")
					if found == want && (err == nil) == (want != "") {
						return nil
					}
					return fmt.Errorf("%q, %w", out, err)
				})
			}
		})
	}
}
