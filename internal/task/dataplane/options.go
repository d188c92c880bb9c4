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
		{"mode", "DP_MODE", &c.Mode, "proxy `mode`; only sidecar is supported"},
		{"addresses", "DP_CONSUL_ADDRESSES", &c.Consul.Addresses,
			"DNS `name` or IP address of the servers, or exec=COMMAND to run a command that prints their addresses"},
		{"grpc-port", "DP_CONSUL_GRPC_PORT", &c.Consul.GRPCPort, "gRPC `port` of the servers"},
		{"server-watch-disabled", "DP_SERVER_WATCH_DISABLED", &c.Consul.ServerWatchDisabled,
			"do not watch the list of servers; use this if they are behind a load balancer"},
		{"tls-disabled", "DP_TLS_DISABLED", &c.Consul.TLS.Disabled, "connect to the servers without TLS"},
		{"ca-certs", "DP_CA_CERTS", &c.Consul.TLS.CACertsPath, "`file` or directory with the CA certificates of the servers"},
		{"tls-server-name", "DP_TLS_SERVER_NAME", &c.Consul.TLS.ServerName, "server `name` to verify in the servers' certificates"},
		{"tls-cert", "DP_TLS_CERT", &c.Consul.TLS.CertFile, "client certificate `file`"},
		{"tls-key", "DP_TLS_KEY", &c.Consul.TLS.KeyFile, "private key `file` for -tls-cert"},
		{"tls-insecure-skip-verify", "DP_TLS_INSECURE_SKIP_VERIFY", &c.Consul.TLS.InsecureSkipVerify,
			"do not verify the servers' certificates (insecure)"},
		{"credential-type", "DP_CREDENTIAL_TYPE", &c.Consul.Credentials.Type,
			"`type` of the credentials: \"static\" uses -static-token, \"login\" logs in to an auth method"},
		{"static-token", "DP_CREDENTIAL_STATIC_TOKEN", &c.Consul.Credentials.Static.Token,
			"ACL token `secret` for -credential-type=static"},
		{"login-auth-method", "DP_CREDENTIAL_LOGIN_AUTH_METHOD", &login.AuthMethod, "`name` of the auth method to log in to"},
		{"login-namespace", "DP_CREDENTIAL_LOGIN_NAMESPACE", &login.Namespace, "`namespace` of the auth method"},
		{"login-partition", "DP_CREDENTIAL_LOGIN_PARTITION", &login.Partition, "`partition` of the auth method"},
		{"login-datacenter", "DP_CREDENTIAL_LOGIN_DATACENTER", &login.Datacenter, "`datacenter` of the auth method"},
		{"login-bearer-token", "DP_CREDENTIAL_LOGIN_BEARER_TOKEN", &login.BearerToken, "bearer `token` to log in with"},
		{"login-bearer-token-path", "DP_CREDENTIAL_LOGIN_BEARER_TOKEN_PATH", &login.BearerTokenPath, "`file` with the bearer token, which is read for each login"},
		{"login-meta", "DP_CREDENTIAL_LOGIN_META", &login.Meta, "`key=value` metadata for the token's description; can be repeated"},
		{"proxy-node-name", "DP_PROXY_NODE_NAME", &c.Proxy.NodeName, "`name` of the node that the proxy is registered with"},
		{"proxy-node-id", "DP_PROXY_NODE_ID", &c.Proxy.NodeID, "`id` of the node that the proxy is registered with"},
		{"proxy-id", "DP_PROXY_ID", &c.Proxy.ID, "service `id` of the proxy"},
		{"proxy-id-path", "DP_PROXY_ID_PATH", &c.Proxy.IDPath, "`file` with the service ID of the proxy"},
		{"proxy-namespace", "DP_PROXY_NAMESPACE", &c.Proxy.Namespace, "`namespace` of the proxy"},
		{"proxy-partition", "DP_PROXY_PARTITION", &c.Proxy.Partition, "`partition` of the proxy"},
		{"service-node-name", "DP_SERVICE_NODE_NAME", &c.Service.NodeName, "node `name`; alias of -proxy-node-name"},
		{"service-node-id", "DP_SERVICE_NODE_ID", &c.Service.NodeID, "node `id`; alias of -proxy-node-id"},
		{"proxy-service-id", "DP_PROXY_SERVICE_ID", &c.Service.ServiceID, "service `id` of the proxy; alias of -proxy-id"},
		{"proxy-service-id-path", "DP_PROXY_SERVICE_ID_PATH", &c.Service.ServiceIDPath,
			"`file` with the service ID; alias of -proxy-id-path"},
		{"service-namespace", "DP_SERVICE_NAMESPACE", &c.Service.Namespace, "`namespace` of the proxy; alias of -proxy-namespace"},
		{"service-partition", "DP_SERVICE_PARTITION", &c.Service.Partition, "`partition` of the proxy; alias of -proxy-partition"},
		{"envoy-executable-path", "DP_ENVOY_EXECUTABLE_PATH", &c.Envoy.ExecutablePath,
			"Envoy executable `file` to run instead of the built-in proxy"},
		{"envoy-admin-bind-address", "DP_ENVOY_ADMIN_BIND_ADDRESS", &c.Envoy.AdminBindAddress, "`address` of Envoy's admin API"},
		{"envoy-admin-bind-port", "DP_ENVOY_ADMIN_BIND_PORT", &c.Envoy.AdminBindPort, "`port` of Envoy's admin API"},
		{"envoy-ready-bind-address", "DP_ENVOY_READY_BIND_ADDRESS", &c.Envoy.ReadyBindAddress,
			"`address` of the proxy's readiness endpoint"},
		{"envoy-ready-bind-port", "DP_ENVOY_READY_BIND_PORT", &c.Envoy.ReadyBindPort,
			"`port` of the proxy's readiness endpoint; 0 disables it"},
		{"envoy-concurrency", "DP_ENVOY_CONCURRENCY", &c.Envoy.Concurrency, "number of Envoy worker `threads`; 1 also limits this program"},
		{"envoy-drain-time-seconds", "DP_ENVOY_DRAIN_TIME", &c.Envoy.DrainTimeSeconds, "`seconds` that Envoy takes to drain connections"},
		{"envoy-drain-strategy", "DP_ENVOY_DRAIN_STRATEGY", &c.Envoy.DrainStrategy, "Envoy's drain `strategy`: immediate or gradual"},
		{"shutdown-drain-listeners", "DP_SHUTDOWN_DRAIN_LISTENERS", &c.Envoy.ShutdownDrainListenersEnabled,
			"reject new inbound mesh connections during the shutdown grace period"},
		{"shutdown-grace-period-seconds", "DP_SHUTDOWN_GRACE_PERIOD_SECONDS", &c.Envoy.ShutdownGracePeriodSeconds,
			"`seconds` that the proxy keeps running after a shutdown request"},
		{"startup-grace-period-seconds", "DP_STARTUP_GRACE_PERIOD_SECONDS", &c.Envoy.StartupGracePeriodSeconds,
			"maximum `seconds` that a request to -graceful-startup-path waits for the proxy"},
		{"graceful-addr", "DP_GRACEFUL_ADDR", &c.Envoy.GracefulAddr, "`address` of the graceful startup and shutdown endpoints"},
		{"graceful-port", "DP_GRACEFUL_PORT", &c.Envoy.GracefulPort, "`port` of the graceful startup and shutdown endpoints"},
		{"graceful-shutdown-path", "DP_GRACEFUL_SHUTDOWN_PATH", &c.Envoy.GracefulShutdownPath,
			"HTTP `path` that starts a graceful shutdown"},
		{"graceful-startup-path", "DP_GRACEFUL_STARTUP_PATH", &c.Envoy.GracefulStartupPath,
			"HTTP `path` that responds once the proxy is ready"},
		{"dump-envoy-config-on-exit", "DP_DUMP_ENVOY_CONFIG_ON_EXIT", &c.Envoy.DumpEnvoyConfigOnExitEnabled,
			"ignored; accepted for compatibility with consul-dataplane"},
		{"xds-bind-addr", "DP_XDS_BIND_ADDR", &c.XDSServer.BindAddress, "`address` of the local xDS server for Envoy"},
		{"xds-bind-port", "DP_XDS_BIND_PORT", &c.XDSServer.BindPort, "`port` of the local xDS server for Envoy; 0 picks a free port"},
		{"consul-dns-bind-addr", "DP_CONSUL_DNS_BIND_ADDR", &c.DNSServer.BindAddress, "`address` of the local DNS server"},
		{"consul-dns-bind-port", "DP_CONSUL_DNS_BIND_PORT", &c.DNSServer.BindPort, "`port` of the local DNS server; -1 disables it"},
		{"telemetry-use-central-config", "DP_TELEMETRY_USE_CENTRAL_CONFIG", &c.Telemetry.UseCentralConfig,
			"apply the Envoy bootstrap settings (metrics, tracing) from proxy-defaults and the proxy's registration"},
		{"telemetry-prom-retention-time", "DP_TELEMETRY_PROM_RETENTION_TIME", &prometheus.RetentionTime,
			"ignored; a `time` is accepted for compatibility with consul-dataplane"},
		{"telemetry-prom-ca-certs-path", "DP_TELEMETRY_PROM_CA_CERTS_PATH", &prometheus.CACertsPath,
			"ignored, so metrics clients are not verified; a `file` is accepted for compatibility with consul-dataplane"},
		{"telemetry-prom-cert-file", "DP_TELEMETRY_PROM_CERT_FILE", &prometheus.CertFile,
			"certificate `file` for serving Prometheus metrics over HTTPS; requires Envoy"},
		{"telemetry-prom-key-file", "DP_TELEMETRY_PROM_KEY_FILE", &prometheus.KeyFile, "private key `file` for -telemetry-prom-cert-file"},
		{"telemetry-prom-service-metrics-url", "DP_TELEMETRY_PROM_SERVICE_METRICS_URL", &prometheus.ServiceMetricsURL,
			"ignored, so the service's metrics are not merged; a `URL` is accepted for compatibility with consul-dataplane"},
		{"telemetry-prom-scrape-path", "DP_TELEMETRY_PROM_SCRAPE_PATH", &prometheus.ScrapePath,
			"HTTP `path` that serves Prometheus metrics"},
		{"telemetry-prom-merge-port", "DP_TELEMETRY_PROM_MERGE_PORT", &prometheus.MergePort,
			"ignored; a `port` is accepted for compatibility with consul-dataplane"},
		{"log-level", "DP_LOG_LEVEL", &c.Logging.LogLevel, "log `level`: trace, debug, info, warn or error"},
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
		takes = "an integer"
		*to, err = strconv.Atoi(text)
	case *bool:
		takes = "true or false"
		*to, err = strconv.ParseBool(text)
	case *duration:
		takes = "a duration such as 10s or 1h30m"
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
