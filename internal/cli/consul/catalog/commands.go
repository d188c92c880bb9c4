// Package catalog has the commands for nodes, services, events and watches.
package catalog

import "github.com/lictor/lictor/internal/lib/command"

// Commands returns the commands of this package.
func Commands() []*command.Command {
	return []*command.Command{catalogGroup(), eventCommand(), rtt(), services(), watchCommand()}
}
