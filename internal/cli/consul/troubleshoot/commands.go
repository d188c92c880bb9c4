// Package troubleshoot has the commands that diagnose connections between services.
package troubleshoot

import "github.com/lictor/lictor/internal/lib/command"

// Commands returns the commands of this package.
func Commands() []*command.Command {
	return []*command.Command{{
		Name: "troubleshoot", Short: "Diagnose why a service cannot call another",
		Sub: []*command.Command{envoyCommand(), ports(), proxy(), upstreams()},
	}}
}
