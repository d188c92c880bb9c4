package reviewapi

import (
	"encoding/json"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/go-memdb"

	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/mesh/pathrules"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/review"
	"github.com/lictor/lictor/internal/model/tenancy"
)

func (r *request) entries(kind configentry.Kind) ([]*configentry.Entry, error) {
	return listAll(r, func(ws memdb.WatchSet, s tenancy.Scope) ([]*configentry.Entry, error) {
		return r.tx.ConfigEntries(ws, kind, s)
	})
}

func fullName(s configentry.Service) string { return s.Partition + "/" + s.Namespace + "/" + s.Name }

func (r *request) checkIntentions() error {
	entries, err := r.entries(configentry.KindServiceIntentions)
	for _, e := range entries {
		to := e.Destination()
		if e.ServiceIntentions.Mode == configentry.Audit {
			r.Report(finding.DeniedCallsPass, to.String(), finding.Values{"destination": fullName(to)}, review.AuditMode)
		}
		for _, s := range e.ServiceIntentions.Sources {
			if !s.AllowsSome() || s.Name != tenancy.Wildcard && to.Name != tenancy.Wildcard {
				continue
			}
			allowed, err := json.Marshal([]any{s.Action, s.Permissions})
			if err != nil {
				return err
			}
			f := wildcardFinding(s.Service(), s.Peer+s.SamenessGroup, to)
			f.Key = string(allowed)
			r.Add(f, review.WildcardAllow)
		}
	}
	r.Examined(plural.Count(len(entries), "destination"), review.AuditMode, review.WildcardAllow)
	return err
}

// checkPathRules adds advice. A line would fail pipelines that pass today: with such a setting, or if lictor is newer than the servers.
func (r *request) checkPathRules() error {
	r.report.Advice = []review.Advice{}
	entries, err := r.entries(configentry.KindMesh)
	for _, e := range entries {
		for _, f := range pathrules.Check(e) {
			r.report.Advice = append(r.report.Advice, review.Advice{Code: f.Code, Subject: f.Name, What: f.What, Fix: f.Remedy})
		}
	}
	return err
}

// wildcardFinding returns the finding for an intention. remote is the peer or sameness group of its source, if any.
func wildcardFinding(from configentry.Service, remote string, to configentry.Service) finding.Finding {
	subject := finding.Subject{Name: from.String() + "=>" + to.String()}
	f := finding.New(finding.WildcardAllows, subject, finding.Values{"source": fullName(from), "destination": fullName(to)})
	if remote != "" {
		f.Name = from.String() + "@" + remote + "=>" + to.String()
		f.Command = "" // it cannot name that source
	}
	return f
}

func (r *request) checkDefaults() error {
	global, err := r.entries(configentry.KindProxyDefaults)
	if err != nil {
		return err
	}
	names := 0
	for _, e := range global {
		r.checkInbound(e, tenancy.Wildcard, e.ProxyDefaults.MutualTLSMode, e.ProxyDefaults.Expose)
		r.checkPermissive(qualified(e.Scope, tenancy.Wildcard), "the Config of proxy-defaults", e.ProxyDefaults.Config)
		names += len(e.ProxyDefaults.Names)
		for _, n := range e.ProxyDefaults.Names {
			if n.Fallback {
				r.Report(finding.PlaintextFallback, n.Destination(e.Partition).String(), finding.Values{
					"host": n.Name, "port": n.Port,
				}, review.Fallbacks)
			}
		}
	}
	services, err := r.entries(configentry.KindServiceDefaults)
	for _, e := range services {
		r.checkInbound(e, e.Name, e.ServiceDefaults.MutualTLSMode, e.ServiceDefaults.Expose)
	}
	r.Examined(plural.Count(names, "name"), review.Fallbacks)
	r.Examined(fmt.Sprintf("%d proxy-defaults, %d service-defaults, and the registrations", len(global), len(services)), review.PermissiveTLS)
	return err
}

func (r *request) checkInbound(e *configentry.Entry, service, mode string, expose configentry.Expose) {
	subject, kind := qualified(e.Scope, service), string(e.Kind)
	if strings.EqualFold(mode, "permissive") {
		r.Report(finding.PermissiveMutualTLS, subject, finding.Values{"kind": kind}, review.PermissiveTLS)
	}
	var paths []string
	for _, p := range expose.Paths {
		paths = append(paths, describeExposed(p.Path, p.ListenerPort, p.LocalPathPort))
	}
	r.checkExposed(subject, kind, expose.Checks, paths)
}

// checkPermissive checks the Config of a proxy, in which Envoy finds the mode too.
func (r *request) checkPermissive(subject, source string, config map[string]any) {
	if strings.EqualFold(setting[string](config, "MutualTLSMode"), configentry.Permissive) {
		r.Report(finding.PermissiveMutualTLS, subject, finding.Values{"kind": source}, review.PermissiveTLS)
	}
}

func (r *request) checkExposed(subject, source string, checks bool, paths []string) {
	if checks {
		r.Report(finding.CheckPathsExposed, subject, finding.Values{"source": source}, review.ExposedPaths)
	}
	if len(paths) > 0 {
		r.Report(finding.PathsExposed, subject, finding.Values{"source": source, "paths": strings.Join(paths, ", ")}, review.ExposedPaths)
	}
}

// describeExposed names both ports, so that an acceptance ends when the path leads elsewhere.
func describeExposed(path string, listenerPort, localPort int) string {
	return fmt.Sprintf("%q of port %d at port %d", path, localPort, listenerPort)
}

// checkProxies checks the registrations of proxies, and lists them for the lines that need AWS.
func (r *request) checkProxies() error {
	instances, err := listAll(r, r.tx.Instances)
	for _, i := range instances {
		if i.Kind == "" {
			continue
		}
		p := review.Proxy{Service: qualified(i.Scope, tenancy.Fold(i.Service.Service)), TaskARN: i.Meta["task-arn"]}
		if i.Kind == catalog.KindConnectProxy {
			task := proxycfg.NewNameTask(i.Scope, &i.Proxy)
			p.Service = task.Service.String()
			for _, port := range task.Ports {
				if port != 0 && !task.Closed {
					p.Ports = append(p.Ports, port)
				}
			}
			slices.Sort(p.Ports)
		}
		defaults, _, err := r.tx.ConfigEntry(nil, configentry.KindProxyDefaults, i.PartitionRoot(), "global")
		if err != nil {
			return err
		}
		if p.MetricsPorts = metricsPorts(i.Proxy.Config); defaults != nil {
			p.MetricsPorts = append(p.MetricsPorts, metricsPorts(defaults.ProxyDefaults.Config)...)
		}
		var paths []string
		for _, path := range i.Proxy.Expose.Paths {
			paths = append(paths, describeExposed(path.Path, path.ListenerPort, path.LocalPathPort))
		}
		r.checkExposed(p.Service, "the proxy's registration", i.Proxy.Expose.Checks, paths)
		r.checkPermissive(p.Service, "the Config of the proxy's registration", i.Proxy.Config)
		r.report.Proxies = append(r.report.Proxies, p)
	}
	r.Examined("the defaults and "+plural.Count(len(r.report.Proxies), "registration"), review.ExposedPaths)
	return err
}

// metricsPorts returns the ports at which a proxy with config serves metrics to the network.
func metricsPorts(config map[string]any) (ports []int) {
	for key, value := range config {
		if !slices.Contains([]string{"envoy_prometheus_bind_addr", "envoy_stats_bind_addr"}, strings.ToLower(key)) {
			continue
		}
		host, text, _ := net.SplitHostPort(fmt.Sprint(value))
		if port, err := strconv.Atoi(text); err == nil && !net.ParseIP(host).IsLoopback() {
			ports = append(ports, port)
		}
	}
	return ports
}
