// Package agent has the commands that run, query and control an agent.
package agent

import "github.com/lictor/lictor/internal/lib/command"

// Commands returns the commands of this package. run runs the agent.
func Commands(run runDaemon) []*command.Command {
	return []*command.Command{
		agentCommand(run), debugCommand(), forceLeave(), info(), join(), keygen(), keyring(), leave(), maint(), members(),
		monitor(), reload(), validate(),
	}
}
