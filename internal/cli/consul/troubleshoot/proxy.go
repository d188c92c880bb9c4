package troubleshoot

import (
	"context"
	"flag"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/lib/shellquote"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
)

func proxy() *command.Command {
	var c apiconn.Conn
	var at adminAddr
	var id, ip string
	return &command.Command{
		Name: "proxy", Short: "Check the connection from an Envoy to an upstream",
		Long: "`troubleshoot upstreams` lists the values for -upstream-envoy-id and -upstream-ip. Problems are marked with !, followed by " +
			"the cause and the fix. The exit code is 0 if all checks ran, even if they found problems.\n\n" +
			"All results come from Envoy's admin interface, except the intention check, which uses the API. For that check the token " +
			"needs service:read on both services, and intention:read on the upstream.",
		FlagError: "Failed to parse args: ",
		Flags: func(fs *flag.FlagSet) {
			c.Server(fs)
			fs.String("namespace", "", "") // accepted by all commands; the certificate of the proxy has its namespace and partition
			fs.String("partition", "", "")
			at.flag(fs)
			fs.StringVar(&id, "upstream-envoy-id", "", "`name` of an upstream in the registration of the proxy")
			fs.StringVar(&ip, "upstream-ip", "", "virtual IP `address` of an upstream, for a transparent proxy")
		},
		Run: func(ctx context.Context, env *command.Env, args []string) error {
			if err := command.NoArguments(args); err != nil {
				return err
			}
			if (id == "") == (ip == "") {
				return command.UsageErrorf("Either -upstream-envoy-id or -upstream-ip is required")
			}
			e, err := at.read(ctx)
			if err != nil {
				return err
			}
			r := &report{envoy: e}
			r.api = func(path string, query url.Values, out any) error {
				c.Partition, c.Namespace = r.source.Partition, r.source.Namespace
				_, err := c.Raw(ctx, env, apiconn.Call{Method: http.MethodGet, Path: path, Query: query}, out)
				return err
			}
			r.check(id, ip)
			fmt.Fprint(env.Out, "==> Validation\n"+r.String())
			return nil
		},
	}
}

// report checks an upstream and collects the results as text.
type report struct {
	*envoy
	strings.Builder
	source configentry.Service                                // service of the proxy; without a name if unknown
	api    func(path string, query url.Values, out any) error // sends a GET request in the partition and namespace of source

	explanation struct {
		Arrives, Unknown bool
		Result           string
		Reason, Change   string
		Problems         []finding.CallProblem
		Measured         *struct{ Succeeded uint64 }
	}
	explainErr error
}

// add adds the result of a check, followed by lines with details or solutions.
func (r *report) add(good bool, line string, below ...string) {
	mark := "!"
	if good {
		mark = "✓"
	}
	command.Fprintf(r, " %s %s\n", mark, line)
	for _, text := range below {
		command.Fprintf(r, "   -> %s\n", text)
	}
}

// check runs all checks for an upstream, in the order in which a connection depends on them.
func (r *report) check(id, ip string) {
	var found []upstream
	for _, u := range r.upstreams() {
		if u.id == id && u.ip == "" || ip != "" && u.ip == ip {
			found = append(found, u)
		}
	}
	r.certificates(time.Now())
	if r.disconnected {
		r.add(false, "Envoy has no connection to its agent", "Its configuration may be outdated. Check that the agent is running and accepts the proxy's token: `consul monitor` shows refused requests")
	}
	r.add(len(r.rejected) == 0, fmt.Sprintf("Envoy has %d rejected configurations", len(r.rejected)), r.rejected...)
	if len(found) > 0 {
		r.request(found[0].service)
	}
	r.failures(found)
	if len(found) == 0 {
		r.reportMissing(id, ip)
		return
	}
	for _, u := range found {
		r.checkUpstream(&u)
	}
	r.explain(found[0].service)
}

// certificates checks the leaf certificate and the CA certificates of Envoy.
func (r *report) certificates(now time.Time) {
	var wrong []string
	expired := func(c certificate) bool { return now.After(c.Until) }
	for _, held := range r.certs {
		for _, c := range held.Chain {
			whose := "a certificate"
			if id, known := c.service(); known {
				r.source = configentry.Service{Name: id.Service, Scope: id.Scope}
				whose = "the certificate of " + r.source.String()
			}
			text := ""
			switch {
			case expired(c):
				text = fmt.Sprintf("%s expired at %v, so renewal is failing: restart the proxy, and check the log of its agent", whose, c.Until)
			case now.Before(c.From):
				text = fmt.Sprintf("%s is not valid before %v: compare the clocks of this machine and the servers", whose, c.From)
			}
			if text != "" && !slices.Contains(wrong, text) {
				wrong = append(wrong, text)
			}
		}
		// After a CA rotation, the old root stays for some time. One valid root is enough.
		if len(held.CA) > 0 && !slices.ContainsFunc(held.CA, func(c certificate) bool { return !expired(c) }) {
			text := fmt.Sprintf("the mesh CA certificate expired at %v: create a new one with `consul connect ca set-config`", held.CA[0].Until)
			if !slices.Contains(wrong, text) {
				wrong = append(wrong, text)
			}
		}
	}
	switch {
	case r.source.Name == "" && len(wrong) == 0:
		r.add(false, "Envoy has no service certificate", fmt.Sprintf("Check that a proxy with the ID %s is registered with the agent, "+
			"and that its token has service:write on the service. `consul monitor` shows denied requests", r.id))
	case len(wrong) > 0:
		r.add(false, "Certificates are not valid", wrong...)
	default:
		r.add(true, "Certificates are valid")
	}
}

// failures reports failed connections to the instances of upstreams.
func (r *report) failures(to []upstream) {
	sum, where := 0, []string{}
	cause := "If the number increases, the destination's proxy is not running, or a firewall or security group blocks the connection"
	if slices.ContainsFunc(r.explanation.Problems, func(f finding.CallProblem) bool { return !f.Warning }) {
		cause = "The cause that the proxies reported is listed below"
	}
	for _, name := range r.members(to) {
		for _, h := range r.hosts[name] {
			if n := h.stat("cx_connect_fail"); n > 0 {
				sum += n
				total := plural.Count(h.stat("cx_total"), "connection")
				where = append(where, fmt.Sprintf("%s: %d of %s failed since Envoy started. %s", &h, n, total, cause))
			}
		}
	}
	r.add(sum == 0, fmt.Sprintf("Envoy has detected %d connection failure(s)", sum), where...)
}

// members returns the clusters of upstreams. An aggregate cluster, which is used for failover, is replaced by its
// members.
func (r *report) members(all []upstream) []string {
	var names []string
	var add func(list []string)
	add = func(list []string) {
		for _, name := range list {
			if parts := r.clusters[name].Type.Config.Clusters; len(parts) > 0 {
				// The aggregate cluster is named after its first target, which is no member during its outage.
				if first, ok := strings.CutPrefix(name, "failover~"); ok {
					if _, known := r.clusters[first]; known {
						add([]string{first})
					}
				}
				add(parts)
			} else if !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
	}
	for _, u := range all {
		add(u.clusters)
	}
	return names
}

// checkUpstream checks the listener, the routes and the clusters of an upstream.
func (r *report) checkUpstream(u *upstream) {
	if u.warming {
		r.add(false, fmt.Sprintf("Listener for upstream %q is not accepting connections yet", u.id),
			"The listener is waiting for a certificate or for routes from the agent: check the agent's log")
	} else {
		r.add(true, fmt.Sprintf("Listener for upstream %q found", u.id))
	}
	if u.noRoutes {
		r.add(false, fmt.Sprintf("No route for upstream %q found", u.id),
			"Envoy has not received the routes from the agent: check the agent's log")
	} else if u.routes != "" {
		r.add(true, fmt.Sprintf("Route for upstream %q found", u.id))
	}
	for _, name := range r.members([]upstream{*u}) {
		if _, known := r.clusters[name]; !known {
			r.add(false, fmt.Sprintf("No cluster %q for upstream %q found", name, u.id),
				"Envoy has not received this cluster from the agent: check the agent's log")
			continue
		}
		r.add(true, fmt.Sprintf("Cluster %q for upstream %q found", name, u.id))
		r.endpoints(name, u.id)
	}
}

// endpoints checks whether a cluster has a healthy instance.
func (r *report) endpoints(cluster, id string) {
	var why []string
	for _, h := range r.hosts[cluster] {
		switch {
		case h.Health.Catalog == "UNHEALTHY":
			why = append(why, fmt.Sprintf("Instance %s has a critical health check: run `lictor doctor` for details", &h))
		case h.Health.Ejected:
			why = append(why, fmt.Sprintf("%s was ejected by outlier detection after too many failures", &h))
		default:
			r.add(true, fmt.Sprintf("Healthy endpoints for cluster %q for upstream %q found", cluster, id))
			return
		}
	}
	if len(why) == 0 {
		why = []string{"The upstream has no instance with a sidecar proxy, or the proxy's token cannot read any. " +
			"Check the upstream's name, and that " +
			"`consul catalog services` lists the sidecar"}
	}
	r.add(false, fmt.Sprintf("No healthy endpoints for cluster %q for upstream %q found", cluster, id), why...)
}

// reportMissing reports why an upstream has no listener.
func (r *report) reportMissing(id, ip string) {
	if id == "" {
		why, service := r.serviceWithIP(ip)
		r.add(false, fmt.Sprintf("No listener for upstream %q found", ip), why)
		r.request(service)
		r.explain(service)
		return
	}
	var names []string
	for _, u := range r.upstreams() {
		if u.ip == "" && !slices.Contains(names, u.id) {
			names = append(names, u.id)
		}
	}
	why := "Add the service to Upstreams in the proxy's registration. Envoy has these upstreams: " + strings.Join(names, ", ")
	switch {
	case slices.ContainsFunc(r.rejected, func(told string) bool { return strings.HasPrefix(told, "listener "+id+":") }):
		why = "Envoy rejected the listener, see above"
	case len(names) == 0:
		why = "The proxy's registration has no Upstreams. Add the service there, or use -upstream-ip for a transparent proxy"
	}
	r.add(false, fmt.Sprintf("No listener for upstream %q found", id), why)
}

// serviceWithIP returns the service with a virtual IP, and the reason why the transparent proxy has no listener for it.
func (r *report) serviceWithIP(ip string) (why string, service configentry.Service) {
	if at, err := netip.ParseAddr(ip); err != nil || !proxycfg.VirtualIPs.Contains(at) {
		return "The address is not the virtual IP of a service: `dig SERVICE.virtual.consul` shows the address to use", service
	}
	var services map[string][]string
	if err := r.api("/v1/catalog/services", nil, &services); err != nil {
		return "Cannot look up which service has this address: " + err.Error(), service
	}
	for name := range services {
		var has struct{ Address string }
		if r.api("/v1/internal/service-virtual-ip/"+name, nil, &has) == nil && has.Address == ip {
			service = configentry.Service{Name: name, Scope: r.source.Scope}
			if !r.transparent {
				return fmt.Sprintf("This is the address of %s, but the proxy is not transparent: set Mode = \"transparent\" in "+
					"its registration or in the service-defaults of %s", service, r.source), service
			}
			return fmt.Sprintf("This is the address of %s, but intentions deny calls from %s", service, r.source), service
		}
	}
	return "No service has this address. It may be out of date: `dig SERVICE.virtual.consul` shows a service's current virtual IP", service
}

// request requests the explanation for calls to a service.
func (r *report) request(to configentry.Service) {
	if r.source.Name == "" || to.Name == "" {
		return
	}
	whole := func(s configentry.Service) string { return s.Partition + "/" + s.Namespace + "/" + s.Name }
	r.explainErr = r.api("/v1/connect/explain", url.Values{"source": {whole(r.source)}, "destination": {whole(to)}}, &r.explanation)
}

// explain reports the result of request: intentions, routes, and the failures that proxies have reported.
func (r *report) explain(to configentry.Service) {
	if r.source.Name == "" || to.Name == "" {
		return
	}
	x, err := &r.explanation, r.explainErr
	for _, f := range x.Problems {
		if f.What != x.Reason && f.Cause != string(callstats.Unhealthy) { // the proxy and its endpoints have their own lines
			r.add(false, f.What, f.Remedy)
		}
	}
	reason := "Reason: " + x.Reason
	words := append([]string{"consul", "connect", "explain"}, shellquote.Positional(r.source.String(), to.String())...)
	more := "`" + shellquote.Command(words...) + "` shows details"
	switch {
	case err != nil:
		r.add(false, "Intentions could not be checked", err.Error(), more)
	case x.Unknown:
		r.add(false, fmt.Sprintf("It is not known whether a request from %q reaches %q", r.source, to), x.Reason, x.Change)
	case x.Arrives && x.Result == "unknown":
		r.add(false, fmt.Sprintf("A request from %q to %q is allowed, but no running proxy confirms it", r.source, to), reason, more)
	case x.Arrives && x.Measured != nil && x.Measured.Succeeded == 0:
		r.add(true, fmt.Sprintf("A request from %q reaches %q: %s. No successful call confirms that", r.source, to, x.Reason))
	case x.Arrives:
		r.add(true, fmt.Sprintf("A request from %q reaches %q: %s", r.source, to, x.Reason))
	case x.Change != "":
		r.add(false, fmt.Sprintf("A request from %q does not reach %q", r.source, to), reason, "To change it: "+x.Change, more)
	default:
		r.add(false, fmt.Sprintf("A request from %q does not reach %q", r.source, to), reason, more)
	}
}
