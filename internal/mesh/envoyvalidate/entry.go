package envoyvalidate

import (
	"fmt"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/mesh/accessvalidate"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/envoyconfig"
)

// Entry returns errs.Invalid for settings that Envoy would reject.
func Entry(e *configentry.Entry) error { return checkEntry(e, anyFields) }

// EntryFields is Entry, and also rejects fields that are unknown to the generated types of Envoy's API.
func EntryFields(e *configentry.Entry) error { return checkEntry(e, knownFields) }

func checkEntry(e *configentry.Entry, options protojson.UnmarshalOptions) error {
	switch {
	case e.ServiceIntentions != nil, e.JWTProvider != nil:
		return accessvalidate.Entry(e)
	case e.ProxyDefaults != nil:
		return proxyDefaults(e.ProxyDefaults, options)
	case e.ServiceDefaults != nil:
		return serviceDefaults(e.ServiceDefaults, options)
	}
	return e.CheckHeaders()
}

func proxyDefaults(d *configentry.ProxyDefaults, options protojson.UnmarshalOptions) error {
	if err := checkConfig(d.Config, options); err != nil {
		return errs.Errorf(errs.Invalid, "Config: %w", err)
	}
	return accessLogs(d.AccessLogs)
}

func accessLogs(l *configentry.AccessLogs) error {
	if l == nil {
		return nil
	}
	if _, err := AccessLog(envoyconfig.AccessLogs(*l)); err != nil {
		return errs.Errorf(errs.Invalid, "AccessLogs: %w", err)
	}
	return nil
}

func serviceDefaults(d *configentry.ServiceDefaults, options protojson.UnmarshalOptions) error {
	if err := rateLimits(d.RateLimits); err != nil {
		return err
	}
	if err := accessLogs(d.AccessLogs); err != nil {
		return err
	}
	if d.UpstreamConfig == nil {
		return nil
	}
	if u := d.UpstreamConfig.Defaults; u != nil {
		if err := upstream(u, options); err != nil {
			return errs.Errorf(errs.Invalid, "UpstreamConfig.Defaults: %w", err)
		}
	}
	for i := range d.UpstreamConfig.Overrides {
		if err := upstream(&d.UpstreamConfig.Overrides[i], options); err != nil {
			return errs.Errorf(errs.Invalid, "UpstreamConfig.Overrides[%d]: %w", i, err)
		}
	}
	return nil
}

func upstream(u *configentry.UpstreamConfig, options protojson.UnmarshalOptions) error {
	return checkUpstream(map[string]any{"envoy_listener_json": u.EnvoyListenerJSON, "envoy_cluster_json": u.EnvoyClusterJSON}, options)
}

func rateLimits(l *configentry.RateLimits) error {
	if l == nil {
		return nil
	}
	all := l.InstanceLevel
	if err := checkRate(all.RequestsPerSecond, all.RequestsMaxBurst); err != nil {
		return errs.Errorf(errs.Invalid, "RateLimits.InstanceLevel: %w", err)
	}
	for i, r := range all.Routes {
		at := fmt.Sprintf("RateLimits.InstanceLevel.Routes[%d]", i)
		given := 0
		for _, path := range []string{r.PathExact, r.PathPrefix, r.PathRegex} {
			if path != "" {
				given++
			}
		}
		if given != 1 || r.RequestsPerSecond == 0 {
			return errs.Errorf(errs.Invalid, "%s: requires RequestsPerSecond and one of PathExact, PathPrefix or PathRegex", at)
		}
		if _, err := envoyconfig.RE2Pattern(r.PathRegex); err != nil {
			return errs.Errorf(errs.Invalid, "%s.PathRegex: %w", at, err)
		}
		if err := checkRate(r.RequestsPerSecond, r.RequestsMaxBurst); err != nil {
			return errs.Errorf(errs.Invalid, "%s: %w", at, err)
		}
	}
	return nil
}

func checkRate(perSecond, burst int) error {
	if burst > 0 && burst < perSecond {
		return fmt.Errorf("RequestsMaxBurst %d is less than RequestsPerSecond %d: set it to at least that value, or omit it", burst, perSecond)
	}
	if burst > 0 && perSecond == 0 {
		return fmt.Errorf("RequestsMaxBurst needs RequestsPerSecond")
	}
	return nil
}
