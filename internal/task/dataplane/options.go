package dataplane

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/lictor/lictor/internal/lib/logging"
)

// option is a setting with a flag and an environment variable.
type option struct {
	flag, variable string
	target         any // pointer to the field of Config
	usage          string
}

// variables returns the environment variables of the option. A setting with several values has numbered variables.
func (o option) variables() []string {
	if _, ok := o.target.(*map[string]string); !ok {
		return []string{o.variable}
	}
	var names []string
	for n := range 9 {
		names = append(names, o.variable+strconv.Itoa(n+1))
	}
	return names
}

func (c *Config) options() []option {
	login, prometheus := &c.Consul.Credentials.Login, &c.Telemetry.Prometheus
	return []option{
		{"mode", "DP_MODE", &c.Mode, "sidecar, the only `mode` there is"},
		{"addresses", "DP_CONSUL_ADDRESSES", &c.Consul.Addresses, "servers: a DNS `name`, an IP address, or exec=COMMAND that prints addresses"},
		{"grpc-port", "DP_CONSUL_GRPC_PORT", &c.Consul.GRPCPort, "`port` of the servers' gRPC"},
		{"server-watch-disabled", "DP_SERVER_WATCH_DISABLED", &c.Consul.ServerWatchDisabled, "do not follow which servers there are, for those behind a load balancer"},
		{"tls-disabled", "DP_TLS_DISABLED", &c.Consul.TLS.Disabled, "connect to the servers without TLS"},
		{"ca-certs", "DP_CA_CERTS", &c.Consul.TLS.CACertsPath, "`file` or directory with the CA certificates of the servers"},
		{"tls-server-name", "DP_TLS_SERVER_NAME", &c.Consul.TLS.ServerName, "`name` to find in the servers' certificates"},
		{"tls-cert", "DP_TLS_CERT", &c.Consul.TLS.CertFile, "`file` with a client certificate"},
		{"tls-key", "DP_TLS_KEY", &c.Consul.TLS.KeyFile, "`file` with its key"},
		{"tls-insecure-skip-verify", "DP_TLS_INSECURE_SKIP_VERIFY", &c.Consul.TLS.InsecureSkipVerify, "take any certificate of a server"},
		{"credential-type", "DP_CREDENTIAL_TYPE", &c.Consul.Credentials.Type, "`type` of the credentials: static or login"},
		{"static-token", "DP_CREDENTIAL_STATIC_TOKEN", &c.Consul.Credentials.Static.Token, "`secret` of a token"},
		{"login-auth-method", "DP_CREDENTIAL_LOGIN_AUTH_METHOD", &login.AuthMethod, "`name` of the auth method"},
		{"login-namespace", "DP_CREDENTIAL_LOGIN_NAMESPACE", &login.Namespace, "`namespace` of the auth method"},
		{"login-partition", "DP_CREDENTIAL_LOGIN_PARTITION", &login.Partition, "`partition` of the auth method"},
		{"login-datacenter", "DP_CREDENTIAL_LOGIN_DATACENTER", &login.Datacenter, "`datacenter` of the auth method"},
		{"login-bearer-token", "DP_CREDENTIAL_LOGIN_BEARER_TOKEN", &login.BearerToken, "bearer `token` to log in with"},
		{"login-bearer-token-path", "DP_CREDENTIAL_LOGIN_BEARER_TOKEN_PATH", &login.BearerTokenPath, "`file` with the bearer token, which is read for each login"},
		{"login-meta", "DP_CREDENTIAL_LOGIN_META", &login.Meta, "`key=value` for the token's description; repeat for more"},
		{"proxy-node-name", "DP_PROXY_NODE_NAME", &c.Proxy.NodeName, "`name` of the node that the proxy is registered with"},
		{"proxy-node-id", "DP_PROXY_NODE_ID", &c.Proxy.NodeID, "`id` of that node"},
		{"proxy-id", "DP_PROXY_ID", &c.Proxy.ID, "`id` of the proxy's instance"},
		{"proxy-id-path", "DP_PROXY_ID_PATH", &c.Proxy.IDPath, "`file` with that id"},
		{"proxy-namespace", "DP_PROXY_NAMESPACE", &c.Proxy.Namespace, "`namespace` of the proxy"},
		{"proxy-partition", "DP_PROXY_PARTITION", &c.Proxy.Partition, "`partition` of the proxy"},
		{"service-node-name", "DP_SERVICE_NODE_NAME", &c.Service.NodeName, "older `name` of -proxy-node-name"},
		{"service-node-id", "DP_SERVICE_NODE_ID", &c.Service.NodeID, "older name of -proxy-node-id, an `id`"},
		{"proxy-service-id", "DP_PROXY_SERVICE_ID", &c.Service.ServiceID, "older name of -proxy-id, an `id`"},
		{"proxy-service-id-path", "DP_PROXY_SERVICE_ID_PATH", &c.Service.ServiceIDPath, "older name of -proxy-id-path, a `file`"},
		{"service-namespace", "DP_SERVICE_NAMESPACE", &c.Service.Namespace, "older name of -proxy-namespace, a `namespace`"},
		{"service-partition", "DP_SERVICE_PARTITION", &c.Service.Partition, "older name of -proxy-partition, a `partition`"},
		{"envoy-executable-path", "DP_ENVOY_EXECUTABLE_PATH", &c.Envoy.ExecutablePath, "run this Envoy, a `file`, and not the built-in proxy"},
		{"envoy-admin-bind-address", "DP_ENVOY_ADMIN_BIND_ADDRESS", &c.Envoy.AdminBindAddress, "`address` of Envoy's own API"},
		{"envoy-admin-bind-port", "DP_ENVOY_ADMIN_BIND_PORT", &c.Envoy.AdminBindPort, "`port` of Envoy's own API"},
		{"envoy-ready-bind-address", "DP_ENVOY_READY_BIND_ADDRESS", &c.Envoy.ReadyBindAddress, "`address` that answers once the proxy is ready"},
		{"envoy-ready-bind-port", "DP_ENVOY_READY_BIND_PORT", &c.Envoy.ReadyBindPort, "`port` that answers once the proxy is ready; 0 is none"},
		{"envoy-concurrency", "DP_ENVOY_CONCURRENCY", &c.Envoy.Concurrency, "`threads` of Envoy"},
		{"envoy-drain-time-seconds", "DP_ENVOY_DRAIN_TIME", &c.Envoy.DrainTimeSeconds, "`seconds` in which connections are to end"},
		{"envoy-drain-strategy", "DP_ENVOY_DRAIN_STRATEGY", &c.Envoy.DrainStrategy, "how Envoy ends them: immediate or gradual, a `word`"},
		{"shutdown-drain-listeners", "DP_SHUTDOWN_DRAIN_LISTENERS", &c.Envoy.ShutdownDrainListenersEnabled, "take no new connections of the mesh in the shutdown's grace period"},
		{"shutdown-grace-period-seconds", "DP_SHUTDOWN_GRACE_PERIOD_SECONDS", &c.Envoy.ShutdownGracePeriodSeconds, "`seconds` between the request for a shutdown and the end"},
		{"startup-grace-period-seconds", "DP_STARTUP_GRACE_PERIOD_SECONDS", &c.Envoy.StartupGracePeriodSeconds, "maximum wait in `seconds` of a request for the start of the proxy"},
		{"graceful-addr", "DP_GRACEFUL_ADDR", &c.Envoy.GracefulAddr, "`address` of the requests about start and shutdown"},
		{"graceful-port", "DP_GRACEFUL_PORT", &c.Envoy.GracefulPort, "`port` of the requests about start and shutdown"},
		{"graceful-shutdown-path", "DP_GRACEFUL_SHUTDOWN_PATH", &c.Envoy.GracefulShutdownPath, "`path` for a shutdown request"},
		{"graceful-startup-path", "DP_GRACEFUL_STARTUP_PATH", &c.Envoy.GracefulStartupPath, "`path` that is answered once the proxy is ready"},
		{"dump-envoy-config-on-exit", "DP_DUMP_ENVOY_CONFIG_ON_EXIT", &c.Envoy.DumpEnvoyConfigOnExitEnabled, "write Envoy's configuration to the log before a shutdown"},
		{"xds-bind-addr", "DP_XDS_BIND_ADDR", &c.XDSServer.BindAddress, "`address` where Envoy finds its configuration"},
		{"xds-bind-port", "DP_XDS_BIND_PORT", &c.XDSServer.BindPort, "`port` where Envoy finds its configuration; 0 is any"},
		{"consul-dns-bind-addr", "DP_CONSUL_DNS_BIND_ADDR", &c.DNSServer.BindAddress, "`address` of the name service"},
		{"consul-dns-bind-port", "DP_CONSUL_DNS_BIND_PORT", &c.DNSServer.BindPort, "`port` of the name service; -1 is none"},
		{"telemetry-use-central-config", "DP_TELEMETRY_USE_CENTRAL_CONFIG", &c.Telemetry.UseCentralConfig, "use the telemetry settings of the proxy's central configuration"},
		{"telemetry-prom-retention-time", "DP_TELEMETRY_PROM_RETENTION_TIME", &prometheus.RetentionTime, "`time` after which a metric that stands still goes"},
		{"telemetry-prom-ca-certs-path", "DP_TELEMETRY_PROM_CA_CERTS_PATH", &prometheus.CACertsPath, "`file` or directory with the CA certificates of metrics clients"},
		{"telemetry-prom-cert-file", "DP_TELEMETRY_PROM_CERT_FILE", &prometheus.CertFile, "`file` with the server certificate for metrics clients"},
		{"telemetry-prom-key-file", "DP_TELEMETRY_PROM_KEY_FILE", &prometheus.KeyFile, "`file` with its key"},
		{"telemetry-prom-service-metrics-url", "DP_TELEMETRY_PROM_SERVICE_METRICS_URL", &prometheus.ServiceMetricsURL, "`URL` of the service's own metrics, which are added"},
		{"telemetry-prom-scrape-path", "DP_TELEMETRY_PROM_SCRAPE_PATH", &prometheus.ScrapePath, "`path` of the metrics"},
		{"telemetry-prom-merge-port", "DP_TELEMETRY_PROM_MERGE_PORT", &prometheus.MergePort, "local `port` of all metrics together"},
		{"log-level", "DP_LOG_LEVEL", &c.Logging.LogLevel, "least important `level` of messages: trace, debug, info, warn or error"},
		{"log-json", "DP_LOG_JSON", &c.Logging.LogJSON, "write the log as JSON"},
	}
}

// set parses text and stores the value.
func (o option) set(text string) (err error) {
	takes := ""
	switch to := o.target.(type) {
	case *string:
		*to = text
	case *logging.Secret:
		*to = logging.Secret(text)
	case *int:
		takes = "a whole number"
		*to, err = strconv.Atoi(text)
	case *bool:
		takes = "true or false"
		*to, err = strconv.ParseBool(text)
	case *duration:
		takes = "a duration, as in 10s or 1h30m"
		err = to.UnmarshalText([]byte(text))
	case *map[string]string:
		key, value, ok := strings.Cut(text, "=")
		if !ok {
			return fmt.Errorf("%q is not key=value", text)
		}
		if *to == nil {
			*to = map[string]string{}
		}
		(*to)[key] = value
	}
	if err != nil {
		return fmt.Errorf("%q is not %s", text, takes)
	}
	return nil
}
