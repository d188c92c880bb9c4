// Package consul combines the groups of commands into the consul command.
package consul

import (
	"cmp"
	"slices"

	"github.com/lictor/lictor/internal/agent"
	"github.com/lictor/lictor/internal/auth/awsiam"
	"github.com/lictor/lictor/internal/cli/apiconn"
	"github.com/lictor/lictor/internal/cli/consul/acl"
	agentcmd "github.com/lictor/lictor/internal/cli/consul/agent"
	"github.com/lictor/lictor/internal/cli/consul/catalog"
	"github.com/lictor/lictor/internal/cli/consul/kv"
	"github.com/lictor/lictor/internal/cli/consul/mesh"
	"github.com/lictor/lictor/internal/cli/consul/operator"
	"github.com/lictor/lictor/internal/cli/consul/peering"
	"github.com/lictor/lictor/internal/cli/consul/tenancy"
	"github.com/lictor/lictor/internal/cli/consul/tls"
	"github.com/lictor/lictor/internal/cli/consul/troubleshoot"
	"github.com/lictor/lictor/internal/lib/command"
)

// completion is the alternative to Consul's command that changes the start-up file of a shell.
const completion = "load the output of `consul completion SHELL` in your shell"

// Root returns the consul command with all groups, followed by the extra commands.
func Root(extra ...*command.Command) *command.Command {
	all := slices.Concat(
		acl.Commands(awsiam.NewLoginToken),
		agentcmd.Commands(agent.Run),
		catalog.Commands(),
		kv.Commands(),
		mesh.Commands(),
		operator.Commands(),
		peering.Commands(),
		tenancy.Commands(),
		troubleshoot.Commands(),
		[]*command.Command{
			command.Completion("consul", func() *command.Command { return Root(extra...) }, apiconn.Complete),
			tls.Command(), command.VersionCommand(),
		},
	)
	slices.SortFunc(all, func(a, b *command.Command) int { return cmp.Compare(a.Name, b.Name) })
	return &command.Command{
		Name:  "consul",
		Short: "Run agents and manage a cluster",
		Sub:   append(all, extra...),
		Hint:  apiconn.Hint,
		Absent: map[string]string{
			"-autocomplete-install":   completion,
			"-autocomplete-uninstall": completion,
			"exec":                    "use `aws ecs execute-command` to run a command in a task, or `consul event` with `consul watch -type event`",
			"exported-services":       "use `consul services exported-services`",
			"license":                 "Lictor needs no license",
		},
	}
}
