package clusterdiag

import (
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/lib/shellquote"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// denial returns the code for a proxy whose last stream a server has denied, or "".
func (i *Instance) denial() finding.Code {
	switch {
	case i.StreamEnd == nil:
	case i.StreamEnd.Denial == proxycfg.PermissionMissing:
		return finding.ProxyTokenLacksPermission
	case i.StreamEnd.Denial == proxycfg.TokenInvalid && i.AuthMethodDeleted:
		return finding.ProxyAuthMethodDeleted
	case i.StreamEnd.Denial == proxycfg.TokenInvalid:
		return finding.ProxyTokenInvalid
	}
	return ""
}

// blocked reports whether a proxy is known to pass no calls. One whose new login only waits for AWS keeps its last configuration.
func (i *Instance) blocked() bool {
	denial := i.denial()
	mayLogIn := denial == finding.ProxyTokenInvalid && i.StreamEnd.AuthMethod != ""
	return denial != "" && !mayLogIn || slices.ContainsFunc(i.Critical, func(c *catalog.Check) bool { return blocksProxy(i.checkCode(c)) })
}

// runningProxies returns the proxies and gateways whose tasks do not stop.
func runningProxies(facts *Facts) (proxies []*Instance) {
	for n := range facts.Instances {
		if i := &facts.Instances[n]; i.Identity() != "" && !i.stopping(facts.Now) {
			proxies = append(proxies, i)
		}
	}
	return proxies
}

// blockedServices is true for the services all of whose proxies are blocked.
func blockedServices(facts *Facts) map[configentry.Service]bool {
	blocked := map[configentry.Service]bool{}
	for _, i := range runningProxies(facts) {
		others, known := blocked[i.service()]
		blocked[i.service()] = (others || !known) && i.blocked()
	}
	return blocked
}

// workingServices is true for the services with a proxy that has no known problem.
func workingServices(facts *Facts) map[configentry.Service]bool {
	working := map[configentry.Service]bool{}
	for _, i := range runningProxies(facts) {
		unhealthy := len(i.Critical) > 0 || len(i.ApplicationCritical) > 0 || i.NodeCritical
		disconnected := i.Stream == nil && (i.expectsStream() || i.denial() != "")
		rejected := i.Stream != nil && i.Stream.Rejection != ""
		if !unhealthy && !disconnected && !rejected {
			working[i.service()] = true
		}
	}
	return working
}

// deniedProxies reports the proxies whose streams the servers have denied, once for each service and cause. They cannot report that.
func deniedProxies(facts *Facts) (found []finding.Finding) {
	type cause struct {
		service configentry.Service
		code    finding.Code
	}
	var causes []cause
	denied, total := map[cause][]*Instance{}, map[configentry.Service]int{}
	for _, i := range runningProxies(facts) {
		total[i.service()]++
		if c := (cause{i.service(), i.denial()}); c.code != "" {
			if denied[c] == nil {
				causes = append(causes, c)
			}
			denied[c] = append(denied[c], i)
		}
	}

	blocked := blockedServices(facts)
	for _, c := range causes {
		first := slices.MinFunc(denied[c], func(a, b *Instance) int { return a.StreamEnd.Time.Compare(b.StreamEnd.Time) })
		f := finding.New(c.code, first.subject(), finding.Values{"count": len(denied[c]), "all": total[c.service]})
		f.Since = first.StreamEnd.Time
		f.Blocks = blocked[c.service]
		for _, i := range denied[c] {
			f.Tasks = append(f.Tasks, i.ID)
		}
		found = append(found, f)
	}
	return found
}

// proxyStreams reports proxies that have rejected their configuration, do not apply it, or have lost the servers.
func proxyStreams(facts *Facts) (found []finding.Finding) {
	for n := range facts.Instances {
		switch i := &facts.Instances[n]; {
		case i.Stream != nil && i.Stream.Rejection != "":
			f := i.streamFinding(finding.ProxyRejectedConfig, i.Stream.Rejection)
			f.Command = i.envoyCommand()
			found = append(found, f)
		case i.Identity() == "" || len(i.Critical) > 0 || i.NodeCritical || i.planned(facts.Now): // it gets no calls
		case i.Stream != nil && i.Stream.State == proxycfg.Stale:
			found = append(found, i.streamFinding(finding.ProxyStale, ""))
		case i.Stream == nil && facts.StreamsComplete && i.expectsStream() && i.denial() == "":
			found = append(found, i.streamFinding(finding.ProxyDisconnected, ""))
		}
	}
	return found
}

// expectsStream reports whether a proxy is known to get its configuration from these servers.
func (i *Instance) expectsStream() bool {
	return i.WasConnected || i.Meta["task-id"] != "" && !i.IsMirror()
}

func (i *Instance) streamFinding(code finding.Code, rejection string) finding.Finding {
	f := finding.New(code, i.subject(), finding.Values{"instance": i.Label(), "error": rejection})
	f.Key = i.Node + "/" + i.ID
	f.Registration = finding.Registration{Node: i.Node, Service: i.Identity(), ID: i.ID, Label: i.Label()}
	f.Tasks = []string{i.ID}
	return f
}

// envoyCommand returns the command that shows the Envoy of a task without a client agent, "" for other instances.
func (i *Instance) envoyCommand() string {
	if i.Meta["task-id"] == "" || !strings.HasPrefix(i.Node, "arn:") {
		return ""
	}
	words := []string{"consul", "troubleshoot", "envoy"}
	if i.Scope != tenancy.Default {
		words = append(words, "-partition", i.Partition, "-namespace", i.Namespace)
	}
	return shellquote.Command(append(words, shellquote.Positional(i.Identity(), catalog.ShortID(i.Meta["task-id"]))...)...)
}
