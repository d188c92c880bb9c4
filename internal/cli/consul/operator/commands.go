// Package operator has the commands for servers, snapshots and audit logs.
package operator

import "github.com/lictor/lictor/internal/lib/command"

// Commands returns the commands of this package.
func Commands() []*command.Command { return []*command.Command{auditTrail(), operator(), snapshots()} }
