package config

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
)

// devSettings are the defaults with -dev.
const devSettings = `
bind_addr = "127.0.0.1"
bootstrap = true
connect { enabled = true }
disable_anonymous_signature = true
disable_keyring_file = true
enable_debug = true
log_level = "DEBUG"
ports { grpc = 8502 grpc_tls = 8503 }
server = true
ui_config { enabled = true }
`

// devDefaults returns devSettings without the values that contradict an explicit setting.
func devDefaults(explicit values) (values, error) {
	defaults, _, err := parse("-dev", "hcl", []byte(devSettings))
	if err != nil {
		return nil, err
	}
	if explicit["server"].value == false {
		delete(defaults, "bootstrap")
	}

	disabled, _, err := parse("-dev", "hcl", []byte("ports { grpc = -1 grpc_tls = -1 }"))
	if err != nil {
		return nil, err
	}
	for port, other := range map[string]string{"ports.grpc": "ports.grpc_tls", "ports.grpc_tls": "ports.grpc"} {
		if explicit[other].value == defaults[port].value {
			defaults[port] = disabled[port]
		}
	}
	return defaults, nil
}

// explainDevRole adds to an error about the agent's role that -dev has chosen it.
func explainDevRole(err error, c *Config, explicit values) error {
	if _, chosen := explicit["server"]; err == nil || !c.Dev || chosen {
		return err
	}
	return fmt.Errorf("%w (-dev starts a server unless server = false is set)", err)
}

// devWarnings returns the settings that do not have their usual effect with -dev.
func devWarnings(c *Config, explicit values) (warnings []string) {
	if !c.Dev {
		return nil
	}
	if c.BootstrapExpect > 1 {
		warnings = append(warnings,
			fmt.Sprintf("bootstrap_expect = %d has no effect with -dev: the server does not wait for others", c.BootstrapExpect))
	}
	if _, bound := explicit["bind_addr"]; !bound && c.SerfLANAddr == "" && slices.ContainsFunc(c.RetryJoin, isRemote) {
		warnings = append(warnings, "-dev binds to 127.0.0.1, so agents on other machines or in other containers cannot reach this one: "+
			"set bind_addr, or CONSUL_BIND_INTERFACE in the container image")
	}
	return warnings
}

// isRemote reports whether an entry of retry_join may name another machine.
func isRemote(entry string) bool {
	if host, _, err := net.SplitHostPort(entry); err == nil {
		entry = host
	}
	ip, _ := netip.ParseAddr(entry) // a name is no loopback address
	return entry != "localhost" && !ip.IsLoopback()
}
