package move

import (
	"fmt"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/plural"
)

func (c Config) show(all []moveProgress) error {
	if c.JSON {
		if err := command.PrintIndented(c.Env, map[string]any{"Services": all}); err != nil {
			return err
		}
	} else {
		c.showServices(all)
		c.showNext(all)
		c.showFooter(all)
	}
	if slices.ContainsFunc(all, func(p moveProgress) bool { return p.Step < enforceStep }) {
		return command.ExitCode(2)
	}
	return nil
}

func changesRule(line string) bool { return strings.HasPrefix(line, "aws ec2 ") }

// showServices prints a line for each service, and then each note once, with the services that have it.
func (c Config) showServices(all []moveProgress) {
	width := 0
	for _, p := range all {
		width = max(width, len(p.Service))
	}

	var notes []string
	services := map[string][]string{} // by note
	for _, p := range all {
		line := fmt.Sprintf("%-*s  %d %-11s  %s", width, p.Service, p.Step, p.Reached, p.Obstacle)
		command.Fprintf(c.Env.Out, "%s\n", strings.TrimSpace(line))
		for _, note := range p.Notes {
			if c.All || !slices.Contains(p.details, note) {
				notes = appendNew(notes, note)
				services[note] = append(services[note], p.Service)
			}
		}
	}
	if len(notes) > 0 {
		fmt.Fprintln(c.Env.Out)
	}
	for _, note := range notes {
		command.Fprintf(c.Env.Out, "%s: %s\n", strings.Join(services[note], ", "), note)
	}
}

// showNext prints each action once. One apply follows all edits. New names come last, since the other actions are meant for the
// present table.
func (c Config) showNext(all []moveProgress) {
	var actions []string
	for _, p := range all {
		actions = appendNew(actions, p.Next...)
	}
	rank := func(action string) int {
		words := strings.Fields(action)
		if !strings.HasPrefix(action, "lictor apply ") {
			return -1
		}
		return slices.Index([]string{"mesh", "names"}, words[len(words)-1])
	}
	slices.SortStableFunc(actions, func(a, b string) int { return rank(a) - rank(b) })
	if len(actions) > 0 {
		fmt.Fprintln(c.Env.Out, "\nNext, in this order, in the directory of the import:")
	}
	for _, action := range actions {
		command.Fprintf(c.Env.Out, "  → %s\n", action)
	}
}

func (c Config) showFooter(all []moveProgress) {
	if c.CleanUp {
		command.Fprintf(c.Env.Out, cleanUpFooter)
		return
	}
	c.showCallers(all)
	c.showHardening(all)
	if slices.ContainsFunc(all, func(p moveProgress) bool { return slices.ContainsFunc(p.Next, changesRule) }) {
		command.Fprintf(c.Env.Out, "\nChange the rules in your stacks too. A caller that was never observed would time out:\n"+
			"to go back, repeat a revocation with authorize in place of revoke.\n")
	}

	inProgress := slices.ContainsFunc(all, func(p moveProgress) bool { return p.Step < enforceStep || len(p.Next) > 0 })
	anyOpen := slices.ContainsFunc(all, func(p moveProgress) bool { return p.Step == enforceStep })
	if anyOpen && !inProgress {
		command.Fprintf(c.Env.Out, stopFooter)
	}

	enforced := countFunc(all, func(p moveProgress) bool { return p.Step >= enforceStep })
	command.Fprintf(c.Env.Out, "\n%d of %s at step %d or later.\n", enforced, plural.Count(len(all), "service"), enforceStep)
}

const stopFooter = `
No further step is known to be safe. A service can stay at step 6, where calls through the mesh have mutual TLS and intentions.
A security group also identifies a caller, so a task that leaves one loses all that admits that group, such as its database.
`

// showCallers prints the services that need another deployment.
func (c Config) showCallers(all []moveProgress) {
	var callers, unreported []string
	for _, p := range all {
		if p.Settings != nil {
			callers = append(callers, p.Service)
		} else if !p.reported {
			unreported = append(unreported, p.Service)
		}
	}
	switch {
	case len(callers) == 0:
	case len(unreported) > 0:
		command.Fprintf(c.Env.Out, "\nThese observed callers have to change: %s. Others may have to, since they are not observed yet: %s.\n",
			strings.Join(callers, ", "), inspect.FirstItems(unreported))
	default:
		command.Fprintf(c.Env.Out, "\nOnly the observed callers have to change: %s.\n", strings.Join(callers, ", "))
	}
}

// showHardening prints what name ports cost, if a service is to get some.
func (c Config) showHardening(all []moveProgress) {
	asksForPorts := func(p moveProgress) bool { return strings.Contains(strings.Join(p.Next, "\n"), "name_ports = ") }
	if slices.ContainsFunc(all, asksForPorts) {
		command.Fprintf(c.Env.Out, "\nWith name_ports the sidecar starts as root, with a writable root file system. To keep a definition "+
			"hardened,\ngive it upstreams = [\"SERVICE:9191\"] instead, and let the application call localhost:9191.\n")
	}
}
