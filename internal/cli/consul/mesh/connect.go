package mesh

import (
	"cmp"
	"flag"

	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/mesh/redirect"
)

// connect has the consul connect commands.
func connect() *command.Command {
	return &command.Command{
		Name: "connect", Short: "Manage the service mesh and run its proxies",
		Sub: []*command.Command{
			connectCA(), connectEnvoy(execEnvoy), connectExplain(), connectExpose(), connectProxy(), connectRedirect(redirect.Apply),
		},
	}
}

// proxyRef has the flags that select a proxy.
type proxyRef struct{ proxyID, sidecarFor string }

func (r *proxyRef) flags(fs *flag.FlagSet) {
	fs.StringVar(&r.proxyID, "proxy-id", "", "service `ID` of the proxy on the local agent (env: CONNECT_PROXY_ID)")
	fs.StringVar(&r.sidecarFor, "sidecar-for", "",
		"run the sidecar of the service with this `ID`, which must have exactly one sidecar (env: CONNECT_SIDECAR_FOR)")
}

// orEnv reads environment variables for flags that are not set.
func (r *proxyRef) orEnv(env *command.Env) {
	r.proxyID = cmp.Or(r.proxyID, env.Getenv("CONNECT_PROXY_ID"))
	r.sidecarFor = cmp.Or(r.sidecarFor, env.Getenv("CONNECT_SIDECAR_FOR"))
}
