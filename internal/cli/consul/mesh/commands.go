// Package mesh has the commands for the service mesh: config entries, intentions, the CA, proxies.
package mesh

import "github.com/lictor/lictor/internal/lib/command"

// Commands returns the commands of this package.
func Commands() []*command.Command {
	return []*command.Command{configGroup(), connect(), intention()}
}
