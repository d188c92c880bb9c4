package configdir

import (
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/term"

	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/mesh/intention"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/servicesfile"
)

// contextLines is how many unchanged lines are shown around a change: enough for the name of a source.
const contextLines = 3

// openedPrefix starts the servers' warnings about calls that a change opens. They belong to the plan.
const openedPrefix = "this change opens "

// printer writes a plan.
type printer struct {
	out   io.Writer
	color bool
}

var colors = map[byte]string{'+': "\x1b[32m", '-': "\x1b[31m", '~': "\x1b[33m", '!': "\x1b[1;31m"}

func isTerminal(env *command.Env) bool {
	file, ok := env.RawOut().(*os.File)
	return ok && term.IsTerminal(int(file.Fd()))
}

func (p printer) line(indent string, sign byte, text string) {
	start, end := "", ""
	if p.color && colors[sign] != "" {
		start, end = colors[sign], "\x1b[0m"
	}
	fmt.Fprint(p.out, indent, start)
	command.Fprintf(p.out, "%s %s", string(sign), text)
	fmt.Fprintln(p.out, end)
}

func (p printer) plan(owner string, changes []step, denied []configentry.DeniedCall) {
	counts := map[byte]int{}
	firstWith := map[string]*entry{} // by the lines of a difference
	for _, s := range changes {
		sign, title := byte('-'), s.entry().String()
		if s.wanted != nil {
			if sign, title = '~', fmt.Sprintf("%s (%s)", title, s.wanted.file); s.stored == nil {
				sign = '+'
			}
		}
		counts[sign]++

		// Sources are shown for each service, since they decide who may call it.
		lines := s.difference()
		key := fmt.Sprint(s.entry().Kind, lines)
		hasSources := s.entry().Kind == configentry.KindServiceIntentions && slices.ContainsFunc(lines, func(l diffLine) bool {
			return !strings.HasPrefix(l.text, "Mode = ")
		})
		if first := firstWith[key]; first != nil && len(lines) > 0 && !hasSources {
			title += ": the same lines as " + first.Destination().String()
			lines = nil
		} else {
			firstWith[key] = s.entry()
		}

		p.line("", sign, title)
		if sign == '~' && s.stored.owner != owner && !s.wanted.shared {
			p.line("    ", '~', fmt.Sprintf("owner changes from %q to %q", s.stored.owner, owner))
		} else if sign == '~' && s.wanted.marked && !s.stored.marked && !s.wanted.shared {
			p.line("    ", '~', "is now described by "+servicesfile.Name)
		} else if sign == '~' && !s.wanted.marked && s.stored.marked && !s.wanted.shared {
			p.line("    ", '~', "is no longer described by "+servicesfile.Name)
		}
		if s.modeSwitch != "" {
			p.line("    ", '!', s.modeSwitch)
		}
		for _, l := range lines {
			p.line("    ", l.sign, l.text)
		}
	}
	fmt.Fprintf(p.out, "\nPlan: %d to create, %d to change, %d to delete.\n", counts['+'], counts['~'], counts['-'])
	if len(denied) > 0 {
		fmt.Fprintln(p.out, "\nThese recent calls between services would be denied after the change:")
	}
	for _, c := range denied {
		source := c.Source
		if source.Peer != "" {
			source.Partition = ""
		}
		text := fmt.Sprintf("%s => %s (%s, last at %s)", intention.Origin{Peer: source.Peer}.Label(source.String()), c.Destination,
			plural.Count(c.Count, "call"), c.Last.UTC().Format(time.RFC3339))
		if c.Denied > 0 {
			text += fmt.Sprintf(", in part: %d of %s", c.Denied, plural.Count(c.Checked, "checked request"))
		} else if c.Partly {
			text += ", except requests that the intention's L7 permissions allow; how many they or a JWT requirement deny is unknown"
		}
		p.line("", '!', text)
	}
}

// steps shows the order in which changes are written.
func (p printer) steps(changes []step, steps []configentry.TxnStep) {
	fmt.Fprintf(p.out, "\nThe changes are written in %d steps, each after the proxies have the one before:\n", len(steps))
	for n, s := range steps {
		var names []string
		for _, op := range s.Ops {
			name := changes[op.OpIndex].entry().String()
			if op.Interim != nil {
				name += " (interim)"
			}
			names = append(names, name)
		}
		command.Fprintf(p.out, "  %d. %s: %s\n", n+1, s.Name, plural.List(names, maxNamed))
	}
}

// difference returns the changed lines of an entry with their context. It leaves out the kind and the name, which the title has.
func (s step) difference() (shown []diffLine) {
	var secrets []logging.Secret
	hide := func(secret logging.Secret) string { // shows only whether secrets differ
		if secrets = append(secrets, secret); !secret.Equal(secrets[0]) {
			return logging.Hidden + " (changed)"
		}
		return logging.Hidden
	}
	var texts [2][]string
	for i, e := range []*entry{s.stored, s.wanted} {
		if e != nil {
			texts[i] = fold(lictor.HCLLines(lictor.EntryObject(e.Entry), hide), s.stored != nil && s.wanted != nil)
			texts[i] = slices.DeleteFunc(texts[i], func(line string) bool {
				return strings.HasPrefix(line, "Kind = ") || line == fmt.Sprintf("Name = %q", s.entry().Name)
			})
		}
	}

	lines := diff(texts[0], texts[1])
	needsContext := make([]bool, len(lines))
	parentChanged := false
	for i, l := range lines {
		if indentation(l.text) == 0 {
			parentChanged = l.sign != ' '
		}
		needsContext[i] = l.sign != ' ' && !parentChanged
	}
	skipped := false
	for i, l := range lines {
		near := needsContext[max(0, i-contextLines):min(len(lines), i+contextLines+1)]
		if l.sign == ' ' && !slices.Contains(near, true) {
			skipped = true
			continue
		}
		if skipped && indentation(l.text) > 0 {
			shown = append(shown, diffLine{' ', "..."})
		}
		skipped = false
		shown = append(shown, l)
	}
	return shown
}
