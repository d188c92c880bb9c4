package config

import (
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/auth/caprovider"
	"github.com/lictor/lictor/internal/model/ca"
)

// build converts merged settings to a Config, with every default filled in, and returns warnings about values without
// an effect. Errors of single settings are collected and returned as problems.
func build(explicit values, s Sources) (Config, []string, error) {
	all := values{}
	if s.Dev {
		dev, err := devDefaults(explicit)
		if err != nil {
			return Config{}, nil, err
		}
		all = dev
	}
	all.merge(explicit)

	c := Config{Dev: s.Dev}
	var wrong problems
	var warnings []string
	for i := range fields {
		f := &fields[i]
		if f.into == nil {
			continue
		}
		if s, ok := all[f.key]; ok && f.check != nil {
			if err := f.check(s.value); err != nil {
				warnings = append(warnings, fmt.Sprintf("ignoring %s and using the default: %v", f.key, err))
				delete(all, f.key)
			}
		}
		if v, ok := valueOf(f, all); ok {
			v, err := s.Host.resolve(f.address, v)
			if err == nil {
				err = assign(f.into(&c), v)
			}
			if err != nil {
				wrong.add("%s: %v", f.key, err)
			}
		}
	}
	c.Audit.Sinks = sinks(all, &wrong)
	checkPorts(c.Ports, &wrong)
	if err := wrong.err(); err != nil {
		return c, nil, err
	}
	err := derive(&c, all, s.Host)
	return c, append(warnings, deriveDNS(&c.DNS)...), err
}

// fixed returns the settings of c that a reload does not change.
func fixed(c *Config, explicit values) map[string]Setting {
	all := map[string]Setting{}
	for i := range fields {
		f := &fields[i]
		if f.reload || f.into == nil || f.missingFeature != "" {
			continue
		}
		_, ok := explicit[f.key]
		all[f.key] = Setting{Value: stored(f.into(c)), Explicit: ok}
	}
	for key, s := range explicit {
		if s.field.inSink != nil {
			all[key] = Setting{Value: s.value, Explicit: true}
		}
	}
	return all
}

// stored returns the value at the pointer returned by field.into, or the values of several pointers.
func stored(p any) any {
	several, ok := p.([]any)
	if !ok {
		return reflect.ValueOf(p).Elem().Interface()
	}
	var all []any
	for _, p := range several {
		all = append(all, stored(p))
	}
	return all
}

// valueOf returns the value of f, or its default; ok is false if there is neither.
func valueOf(f *field, all values) (v any, ok bool) {
	if s, ok := all[f.key]; ok {
		return s.value, true
	}
	if f.def == "" {
		return nil, false
	}
	v, err := f.parse(f.def)
	if err != nil {
		panic("default of " + f.key + ": " + err.Error())
	}
	return v, true
}

// sinks builds the audit sinks, sorted by name.
func sinks(all values, wrong *problems) []AuditSink {
	byName := map[string]*AuditSink{}
	for _, key := range slices.Sorted(maps.Keys(all)) {
		s := all[key]
		if s.field.inSink == nil {
			continue
		}
		_, label, _ := strings.Cut(key, "[")
		label = label[:strings.LastIndex(label, "]")]
		if byName[label] == nil {
			byName[label] = &AuditSink{}
		}
		if err := assign(s.field.inSink(byName[label]), s.value); err != nil {
			wrong.add("%s: %v", key, err)
		}
		byName[label].Name = label
	}
	var list []AuditSink
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		list = append(list, *byName[name])
	}
	return list
}

func checkPorts(p Ports, wrong *problems) {
	for _, port := range []struct {
		name   string
		number int
	}{
		{"dns", p.DNS}, {"http", p.HTTP}, {"https", p.HTTPS}, {"grpc", p.GRPC}, {"grpc_tls", p.GRPCTLS},
		{"serf_lan", p.SerfLAN}, {"serf_wan", p.SerfWAN}, {"server", p.Server},
	} {
		if port.number < -1 || port.number > 65535 {
			wrong.add("ports.%s: invalid port: %d", port.name, port.number)
		}
	}
}

// derive fills in the defaults that depend on other settings or on the machine.
func derive(c *Config, all values, host Host) (err error) {
	unset := func(key string) bool { _, ok := all[key]; return !ok }
	if c.NodeName == "" {
		if c.NodeName, err = host.name(); err != nil {
			return err
		}
	}
	c.Datacenter = strings.ToLower(c.Datacenter)
	if c.PrimaryDatacenter = strings.ToLower(c.PrimaryDatacenter); c.PrimaryDatacenter == "" {
		c.PrimaryDatacenter = c.Datacenter
	}
	c.Partition = strings.ToLower(c.Partition)
	if err := checkIntentionPolicy(c.DefaultIntentionPolicy); err != nil {
		return err
	}
	c.Domain = strings.Trim(c.Domain, ".")
	c.UIPath = "/" + strings.Trim(c.UIPath, "/") + "/"
	for _, timeout := range []*time.Duration{&c.HTTP.ReadTimeout, &c.HTTP.WriteTimeout} {
		if *timeout == 0 {
			*timeout = -1 // unlimited
		}
	}
	if unset("leave_on_terminate") {
		c.LeaveOnTerminate = !c.Server
	}
	if unset("skip_leave_on_interrupt") {
		c.SkipLeaveOnInt = c.Server
	}
	if unset("ports.grpc_tls") {
		c.Ports.GRPCTLS = -1
		if c.Server {
			c.Ports.GRPCTLS = 8503
		}
	}
	if rpc := &c.TLS.InternalRPC; rpc.VerifyServerHostname {
		rpc.VerifyOutgoing = true
	}
	if unset("connect.ca_config") {
		if c.MeshCA, err = ca.ParseSettings(c.MeshCA.Provider, nil); err != nil {
			return err
		}
	}
	if c.MeshCA.IsExternal() {
		if _, err := caprovider.Open(c.MeshCA.Provider, c.MeshCA.External); err != nil {
			return fmt.Errorf("connect.ca_config: %w", err)
		}
	}
	c.TLS.GRPC.VerifyOutgoing = false // nothing calls out on gRPC
	if c.Dev {
		c.DataDir = ""
	}
	return nil
}

// advertise sets the advertised address: the bind address, or the machine's only private address if every address is
// bound.
func advertise(c *Config, host Host) (err error) {
	if c.AdvertiseAddr != "" {
		return nil
	}
	c.AdvertiseAddr = c.BindAddr
	if ip, bad := netip.ParseAddr(c.BindAddr); bad == nil && ip.Is4() && ip.IsUnspecified() {
		c.AdvertiseAddr, err = host.onlyPrivateIPv4()
	}
	return err
}

// ineffectiveSettings returns a line for each reason, with the given settings that have no effect.
func ineffectiveSettings(explicit values) []string {
	keys := map[string][]string{} // by missing feature
	for key, s := range explicit {
		if s.field.requestsMissing(s.value) {
			keys[s.field.missingFeature] = append(keys[s.field.missingFeature], key)
		}
	}
	var warnings []string
	for lacking, keys := range keys {
		slices.Sort(keys)
		warnings = append(warnings, "these settings are ignored because "+lacking+": "+strings.Join(keys, ", "))
	}
	slices.Sort(warnings)
	return warnings
}
