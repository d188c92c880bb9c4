package xdsserver

import (
	"github.com/lictor/lictor/internal/model/envoyconfig"
)

// sendRequestPaths sends the setting for paths when it has changed, if a dataplane collects the failure log. s.mu must be held.
func (s *stream) sendRequestPaths() error {
	if !s.failureLog {
		return nil
	}
	setting := envoyconfig.RequestPathsOff
	if logsFailures(s.snapshot.Proxy.Proxy.Config) {
		setting = envoyconfig.RequestPathsOn
	}
	if setting == s.requestPaths {
		return nil
	}
	s.requestPaths = setting
	return s.SendMsg(&response{version: setting})
}

// logsFailures reports whether a proxy with this Config records paths. A custom listener has no failure log, and its task must not report
// that no request fails.
func logsFailures(config map[string]any) bool {
	if !envoyconfig.RequestPathsEnabled(config) {
		return false
	}
	var custom struct {
		Listener string `mapstructure:"envoy_public_listener_json"`
	}
	_ = envoyconfig.Decode(config, &custom) // The builder reports an invalid value, and ignores it.
	return custom.Listener == ""
}
