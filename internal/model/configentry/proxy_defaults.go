package configentry

// ProxyDefaults configures all proxies of a partition. `Name` must be `global`. A service's `service-defaults` and a proxy's
// registration override it.
type ProxyDefaults struct {
	// Proxy settings by key, such as `protocol`, `otel_endpoint` and `envoy_prometheus_bind_addr`. Unused keys cause a warning.
	Config map[string]any `json:",omitempty"`
	// `direct` (default), or `transparent` if iptables redirects the services' traffic to their proxies.
	Mode string `json:",omitempty"`
	// Settings of transparent proxies.
	TransparentProxy TransparentProxy
	// `strict` (default), or `permissive` to also accept plaintext connections, which bypass intentions. `permissive` needs
	// `AllowEnablingPermissiveMutualTLS` in the `mesh` entry.
	MutualTLSMode string `json:",omitempty"`
	// How services are reached from another partition.
	MeshGateway MeshGateway
	// HTTP paths that are reachable without mutual TLS. Envoy only.
	Expose Expose
	// Access logs of all proxies.
	AccessLogs *AccessLogs `json:",omitempty"`
	// Not supported. A write that adds one that can deny calls, such as `builtin/ext-authz`, is refused. Others are stored with a
	// warning, and not applied.
	EnvoyExtensions []EnvoyExtension `json:",omitempty"`
	// The order of failover targets, for resolvers without a `Policy`.
	FailoverPolicy *FailoverPolicy `json:",omitempty"`
	// Whether callers prefer instances in their own zone. `service-defaults` and `service-resolver` override it.
	PrioritizeByLocality *PrioritizeByLocality `json:",omitempty"`
	// The name table: host names at which applications call services through the mesh. At most 2,000 entries, one for each name, port
	// and `CallerNamespace`. A write without the field keeps it, and an empty value clears it.
	Names []Name `json:",omitempty" codec:",omitempty"`
}

// AccessLogs configure the access logs of proxies.
type AccessLogs struct {
	// Log each request or TCP connection. The built-in proxy writes to its own log, and ignores `Type`, `Path` and the formats.
	Enabled bool `json:",omitempty"`
	// Omit connections that match no filter chain of a listener.
	DisableListenerLogs bool `json:",omitempty"`
	// `stdout` (default), `stderr` or `file`.
	Type string `json:",omitempty"`
	// The log file. Required with `file`, refused otherwise.
	Path string `json:",omitempty"`
	// A JSON object with Envoy's format operators. Excludes `TextFormat`.
	JSONFormat string `json:",omitempty"`
	// A line with Envoy's format operators. Default: JSON.
	TextFormat string `json:",omitempty"`
}

// AllowsPlaintext reports whether e are defaults with permissive mutual TLS.
func (e *Entry) AllowsPlaintext() bool {
	return e.ServiceDefaults != nil && e.ServiceDefaults.MutualTLSMode == "permissive" ||
		e.ProxyDefaults != nil && e.ProxyDefaults.MutualTLSMode == "permissive"
}

func (d *ProxyDefaults) normalize(*Entry) { normalizeNames(d.Names) }

func (d *ProxyDefaults) check(e *Entry, wrong *problems) {
	if e.Name != GlobalName {
		wrong.add("invalid name (%q), only %q is supported", e.Name, GlobalName)
	}
	checkModes(d.Mode, d.MutualTLSMode, d.MeshGateway, wrong)
	d.TransparentProxy.check(wrong)
	d.Expose.check(wrong)
	d.AccessLogs.check(wrong)
	checkExtensions(d.EnvoyExtensions, wrong)
	d.FailoverPolicy.check("FailoverPolicy", wrong)
	d.PrioritizeByLocality.check(wrong)
	checkNames(d.Names, wrong)
	for i, n := range d.Names {
		if n.Fallback && n.Partition != "" && e.Partition != "" && n.Partition != e.Partition {
			wrong.add("Names[%d].Fallback: not supported for a service of another partition (%q)", i, n.Partition)
		}
	}
}

func (l *AccessLogs) check(wrong *problems) {
	if l == nil {
		return
	}
	wrong.oneOf("AccessLogs.Type", l.Type, "", "file", "stderr", "stdout")
	if (l.Type == "file") != (l.Path != "") {
		wrong.add("AccessLogs.Path is required for AccessLogs.Type \"file\", and not allowed for other types")
	}
	if l.JSONFormat != "" && l.TextFormat != "" {
		wrong.add("AccessLogs cannot have both JSONFormat and TextFormat")
	}
}
