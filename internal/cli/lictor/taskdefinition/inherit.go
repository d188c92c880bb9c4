package taskdefinition

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/lictor/lictor/internal/lib/taskdef"
	"github.com/lictor/lictor/internal/task/ecsconfig"
)

// inheritedVariable stores the inherited settings in mesh-init, so that a run on the output equals one on the original.
const inheritedVariable = "LICTOR_INHERITED_SETTINGS"

// inherited has the settings of a definition that ran with consul-ecs. They are the defaults of this run.
type inherited struct {
	Config        object            `json:"config"` // CONSUL_ECS_CONFIG_JSON
	Kind          string            `json:"kind"`
	Datacenter    string            `json:"datacenter,omitempty"`
	ClientMethod  string            `json:"clientMethod,omitempty"`
	RetryJoin     []string          `json:"retryJoin,omitempty"`
	ShutdownDelay string            `json:"shutdownDelay,omitempty"`
	Secrets       map[string]string `json:"secrets,omitempty"` // valueFrom by variable
	Carried       *carried          `json:"carried,omitempty"`
}

// Settings in the start-up script of consul-client.
var (
	scriptRetryJoin = regexp.MustCompile(`retry_join\s*=\s*\[((?:\s*"[^"]*"\s*,?)*)`)
	scriptMethod    = regexp.MustCompile(`-method[ =]['"]?([\w-]+)`)
	quotedText      = regexp.MustCompile(`"([^"]*)"`)
)

// readEarlier reads the settings in the mesh's containers of the input.
func (d *decorator) readEarlier(helpers []taskdef.Container) error {
	if d.Reset {
		return nil
	}
	old := inherited{Kind: dataplaneKind, Secrets: map[string]string{}}
	env, generated := map[string]string{}, false
	for _, c := range helpers {
		for _, v := range c.Environment {
			env[v.Name] = cmp.Or(env[v.Name], v.Value)
		}
		for _, s := range c.Secrets {
			old.Secrets[s.Name] = s.ValueFrom
		}
		if c.Name == consulClient {
			old.readClient(strings.Join(c.Command, " "))
		}
		generated = generated || isGeneratedProxy(c)
	}
	for _, c := range d.original.Containers {
		delay, _, _ := splitEntrypoint(c.EntryPoint)
		old.ShutdownDelay = cmp.Or(old.ShutdownDelay, delay)
	}
	if i := slices.IndexFunc(helpers, isSidecar); i >= 0 {
		return d.readSidecar(helpers[i], &old, helpers)
	}
	text := env[ecsconfig.EnvironmentVariable]
	if text == "" {
		if len(helpers) > 0 {
			d.note("cannot carry over the settings of the old consul-ecs containers, which lack %s: pass -service and -upstream",
				ecsconfig.EnvironmentVariable)
		}
		return nil
	}
	if err := json.Unmarshal([]byte(text), &old.Config); err != nil {
		return fmt.Errorf("cannot parse the variable %s of the task definition: %w; correct it, or remove it and use flags",
			ecsconfig.EnvironmentVariable, err)
	}
	if old.Config.has("consulHTTPAddr") && !old.Config.has("consulServers") {
		old.Kind = clientKind
	}
	old.Datacenter, d.earlier = env["CONSUL_DATACENTER"], &old
	switch stored := env[inheritedVariable]; {
	case d.Kind == sidecarKind:
		d.carry(&old, helpers)
	case stored != "":
		if err := json.Unmarshal([]byte(stored), &d.inherited); err != nil {
			return fmt.Errorf("cannot parse the variable %s of the task definition: %w", inheritedVariable, err)
		}
	case !generated:
		d.inherited = &old
	}
	return nil
}

// isGeneratedProxy reports whether this command wrote a container. The modules of consul-ecs set no start period.
func isGeneratedProxy(c taskdef.Container) bool {
	h := c.HealthCheck
	return h != nil && h.StartPeriod == 60 && len(h.Command) > 2 && slices.Equal(h.Command[:2], []string{"CMD", copiedBinary})
}

func (old *inherited) readClient(script string) {
	old.Kind = clientKind
	if m := scriptMethod.FindStringSubmatch(script); m != nil {
		old.ClientMethod = m[1]
	}
	if list := scriptRetryJoin.FindStringSubmatch(script); list != nil {
		for _, m := range quotedText.FindAllStringSubmatch(list[1], -1) {
			old.RetryJoin = append(old.RetryJoin, m[1])
		}
	}
}

// chooseKind sets the default kind. An application may call its agent, so only -kind removes one, or converts another mesh's containers.
func (d *decorator) chooseKind() error {
	isAgent := func(c taskdef.Container) bool { return c.Name == consulClient }
	hadAgent := slices.ContainsFunc(d.earlierHelpers, isAgent) || d.earlier != nil && d.earlier.Kind == clientKind
	switch {
	case d.Kind != "":
	case len(d.RetryJoin) > 0, hadAgent: // only an agent joins
		d.Kind = clientKind
	case len(d.earlierHelpers) == 0, slices.ContainsFunc(d.earlierHelpers, isSidecar):
		d.Kind = sidecarKind
	default:
		return errors.New("the input is a dataplane task, which this command no longer writes: add -kind sidecar to convert it")
	}
	return nil
}

func isSidecar(c taskdef.Container) bool { return c.IsSidecar() || c.Name == sidecar }

// inherit sets the settings that neither flags nor the file have from those of consul-ecs.
func (d *decorator) inherit() error {
	old := d.inherited
	if old == nil {
		return nil
	}
	var c ecsconfig.Config
	var original struct {
		Service struct{ Port *int }
		Proxy   struct{ Upstreams []ecsconfig.Upstream }
	}
	if text := rawJSON(old.Config); json.Unmarshal(text, &c) != nil || json.Unmarshal(text, &original) != nil {
		_, err := ecsconfig.Parse(text)
		return fmt.Errorf("cannot parse the variable %s of the task definition: %w", ecsconfig.EnvironmentVariable,
			cmp.Or(err, errors.New("invalid")))
	}
	d.Rollback = cmp.Or(d.Rollback, &c.Rollback)
	d.LoadBalancerPort = cmp.Or(d.LoadBalancerPort, &c.Application.LoadBalancerPort)
	if d.converting() {
		if err := d.inheritCarried(&c); err != nil {
			return err
		}
	}
	d.Service, d.Port = cmp.Or(d.Service, c.Service.Name), cmp.Or(d.Port, original.Service.Port)
	d.Namespace, d.Partition = cmp.Or(d.Namespace, c.Service.Namespace), cmp.Or(d.Partition, c.Service.Partition)
	d.PublicPort, d.readyPort = cmp.Or(d.PublicPort, c.Proxy.PublicListenerPort), c.Proxy.HealthCheckPort
	d.LogLevel, d.ShutdownDelay = cmp.Or(d.LogLevel, c.LogLevel), cmp.Or(d.ShutdownDelay, old.ShutdownDelay)
	d.Datacenter, d.ClientMethod = cmp.Or(d.Datacenter, old.Datacenter), cmp.Or(d.ClientMethod, old.ClientMethod)
	d.ServiceMethod = cmp.Or(d.ServiceMethod, c.ConsulLogin.Method)
	d.Listen, d.Outside = cmp.Or(d.Listen, c.Application.Listen), cmp.Or(d.Outside, c.Application.Outside)
	if d.NamePorts == nil {
		d.NamePorts = c.Names.Ports
	}
	if d.Tags == nil {
		d.Tags = c.Service.Tags
	}
	if d.Meta == nil {
		for _, key := range slices.Sorted(maps.Keys(c.Service.Meta)) {
			d.Meta = append(d.Meta, key+"="+c.Service.Meta[key])
		}
	}
	if d.Upstreams == nil {
		d.upstreams = original.Proxy.Upstreams
	}
	if d.Transparent == nil && d.withoutAgent() {
		d.Transparent = new(c.TransparentProxy != nil && !c.TransparentProxy.Off())
	}
	switch {
	case len(d.HealthSync) > 0:
	case len(c.Service.Checks) > 0 && !d.withoutAgent():
		d.HealthSync = []string{none} // the agent runs the checks
	default:
		d.earlierHealth = &c
	}
	d.inheritServers(&c)
	return nil
}

// inheritServers keeps the servers with their secrets, unless server_addr names other servers.
func (d *decorator) inheritServers(c *ecsconfig.Config) {
	old, addr := d.inherited, c.ConsulHTTPAddr
	if s := c.ConsulServers; addr == "" && s != nil && s.Hosts != "" && !strings.HasPrefix(s.Hosts, ecsconfig.ExecHosts) {
		scheme := "https"
		if s.HTTP.HTTPS != nil && !*s.HTTP.HTTPS {
			scheme = "http"
		}
		addr = scheme + "://" + net.JoinHostPort(strings.Trim(s.Hosts, "[]"), strconv.Itoa(cmp.Or(s.HTTP.Port, 8501)))
	}
	given, err := ecsconfig.ParseServerAddress(d.ServerAddr)
	respelled := d.Kind == sidecarKind && err == nil && given.String() == addr
	if d.ServerAddr != "" && d.ServerAddr != addr && !respelled {
		return
	}
	d.ServerAddr, d.keepServers = addr, c.ConsulServers != nil && c.ConsulServers.Hosts != "" && d.withoutAgent()
	if len(d.RetryJoin) == 0 {
		d.RetryJoin = old.RetryJoin
	}
	// A login replaces the static token of versions before 0.5.
	if d.Login == nil && (old.Secrets[ecsconfig.TokenVariable] == "" || d.converting() && old.Kind != clientKind) {
		d.Login = &c.ConsulLogin.Enabled
	}
	d.CASecret = cmp.Or(d.CASecret, old.Secrets["CONSUL_GRPC_CACERT_PEM"], old.Secrets["CONSUL_CACERT_PEM"], old.Secrets["CONSUL_CACERT"])
	d.HTTPSCASecret = cmp.Or(d.HTTPSCASecret, old.Secrets["CONSUL_HTTPS_CACERT_PEM"])
	d.GossipSecret = cmp.Or(d.GossipSecret, old.Secrets["CONSUL_GOSSIP_ENCRYPTION_KEY"])
}

// mergeInherited adds the inherited parts of the configuration that have no flag to a generated one.
func (d *decorator) mergeInherited(generated json.RawMessage) (json.RawMessage, error) {
	if d.inherited == nil {
		return generated, nil
	}
	var config object
	if err := json.Unmarshal(generated, &config); err != nil {
		return nil, err
	}
	skipped := []string{"name", "port", "tags", "meta", "namespace", "partition", "publicListenerPort", "upstreams", "enabled", "method"}
	if d.withoutAgent() {
		skipped = append(skipped, "checks", "extraLoginFlags")
	} else {
		skipped = append(skipped, "networkResilienceConfig", "healthCheckPort")
	}
	if len(d.HealthSync) > 0 {
		skipped = append(skipped, "checks")
	}
	if d.Ports != nil {
		skipped = append(skipped, "ports")
	}
	if d.ServerID != "" {
		skipped = append(skipped, "serverIdHeaderValue")
	}
	if d.Partition != "" && d.inherited.text("service", "partition") != d.Partition {
		skipped = append(skipped, "extraLoginFlags") // they name the old partition
	}
	for _, key := range []string{"service", "proxy", "consulLogin", "transparentProxy"} {
		if !config.has(key) || key == "transparentProxy" && !d.transparent() {
			continue
		}
		var section, old object
		if err := errors.Join(config.get(key, &section), d.inherited.Config.get(key, &old)); err != nil {
			return nil, err
		}
		wasTransparent := key == "transparentProxy" && old.index("enabled") >= 0 && string(old[old.index("enabled")].value) == "true"
		for _, m := range old {
			// false can differ from the default, as for includeEntity.
			if !slices.Contains(skipped, m.key) && (!isEmpty(m.value) || string(m.value) == "false" || wasTransparent && m.key == "consulDNS") {
				section.set(m.key, m.value)
			}
		}
		config.set(key, section)
	}
	if d.keepServers {
		var servers, grpc object
		if err := errors.Join(d.inherited.Config.get("consulServers", &servers), servers.get("grpc", &grpc)); err != nil {
			return nil, err
		}
		if d.GRPCPort != 0 {
			grpc.set("port", d.GRPCPort)
			servers.set("grpc", grpc)
		}
		config.set("consulServers", servers)
	}
	return rawJSON(config), nil
}

// text returns a string in a section of the configuration, "" if there is none.
func (old *inherited) text(section, key string) string {
	var o object
	_ = old.Config.get(section, &o) // other types count as empty
	return o.text(key)
}

// noteChanges compares a new configuration with that of the input.
func (d *decorator) noteChanges(config json.RawMessage) {
	if d.earlier == nil {
		return
	}
	before, after := flatten(rawJSON(d.earlier.Config)), flatten(config)
	if after["proxy.publicListenerPort"] == nil {
		after["proxy.publicListenerPort"] = float64(ecsconfig.DefaultPublicPort)
	}
	if !d.withoutAgent() || after["proxy.healthCheckPort"] == nil {
		after["proxy.healthCheckPort"] = float64(defaultReadyPort)
	}
	var kept []string
	for _, path := range slices.Sorted(maps.Keys(before)) {
		was, is := before[path], after[path]
		switch {
		case path == "bootstrapDir" && d.converting():
		case reflect.DeepEqual(was, is):
			kept = append(kept, path)
		case strings.HasSuffix(path, "extraLoginFlags"), strings.HasSuffix(path, "checks"): // they can contain secrets
			d.note("removed the setting %s from the existing task definition", path)
		case is == nil:
			d.note("the consul-ecs setting %s was %.300s and is now unset", path, rawJSON(was))
		default:
			d.note("changed %s from %.300s to %.300s", path, rawJSON(was), rawJSON(is))
		}
	}
	if d.converting() {
		d.noteCarried()
	} else if d.inherited != nil {
		d.note("kept these consul-ecs settings from the input task definition (-kind %s): %s", d.Kind, strings.Join(kept, ", "))
	}
	for _, name := range slices.Sorted(maps.Keys(d.earlier.Secrets)) {
		used := slices.ContainsFunc(d.secrets(), func(s secretSetting) bool { return s.value == d.earlier.Secrets[name] })
		if !used && !d.carriesVariable(name) {
			d.note("the secret %s is no longer used: only the previous mesh containers of this task definition needed it", name)
		}
	}
	if d.earlier.ShutdownDelay != "" && d.delay == 0 {
		d.note("the shutdown delay was %s and is now unset", d.earlier.ShutdownDelay)
	}
}

// flatten returns the non-empty values of a configuration by their path, such as service.name.
func flatten(config json.RawMessage) map[string]any {
	var tree any
	_ = json.Unmarshal(config, &tree) // it was encoded here
	values := map[string]any{}
	sections, _ := prune(tree).(map[string]any)
	for key, value := range sections {
		section, nested := value.(map[string]any)
		if !nested {
			values[key] = value
		}
		for name, value := range section {
			values[key+"."+name] = value
		}
	}
	return values
}
