package importecs

import (
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/plural"
)

// Warnings about -outside closed.
const (
	closedTooEarly = "`-outside closed` makes calls through Cloud Map fail as soon as you deploy. Import without it: step 7 closes " +
		"the old path with security groups."
	closedInVain = "`-outside closed` has no effect beside Service Connect, whose proxy calls the application at 127.0.0.1 for every " +
		"client. The service stays open until step 7 closes its security groups."
)

// toDo returns what the owner of s has to do beside adding the lines for the sidecar, with the explanations.
func (s *service) toDo() (actions, explanations []string) {
	add := func(action, explanation string) {
		actions, explanations = append(actions, action), append(explanations, explanation)
	}
	if s.earlier != nil && (s.deployed != nil || !s.imported()) {
		return nil, nil
	}
	if !s.imported() {
		return []string{"**not imported**"}, nil
	}
	if s.needsMerge() {
		add("**merge its entries**", "**Merge**: the service is "+alreadyDeployed)
	}
	if addresses := s.newAddresses(); len(addresses) > 0 {
		add("listen on "+join(addresses), "**Listen**: the proxy needs the application's old address, so the application has to move "+
			"in the same deployment. 127.0.0.1 takes a setting such as `HOST`. If it has only one such as `PORT`, import with "+
			"`-listen SERVICE=port:N` and a free port, which writes `listen = \"port:N\"`. `SERVICE=trace` needs neither, but has "+
			"limits (docs/ecs/names.md). `SERVICE=unchanged` is for a service that calls no name at that port.")
	}
	if s.closesCloudMap() {
		add("**close only at step 7**", "**Close**: "+closedTooEarly)
	}
	if ports := s.ingressCollisions(); len(ports) > 0 {
		add("**conflict** at ingress port "+join(ports), "**Ingress port**: Service Connect listens at `ingressPortOverride`, and "+
			"the mesh needs that port, so the new tasks cannot start. Callers reach another ingress port only if the security groups "+
			"allow it.")
	}
	if s.settings.TaskRole != "" {
		add("use a task role", "**Task role**: the service has none, and needs one to log in. Step 1 creates it, without permissions.")
	}
	if s.family != s.definition.Family {
		add("use the family "+s.family, "**Family**: two services share a task definition, and each needs its own.")
	}
	if len(s.unlisted) > 0 {
		add("check "+join(s.unlisted), "**Check**: its definition has this address, and calls to it would fail after the switch. The "+
			"name table has only the ports of `clientAliases`, or with Cloud Map the callee's mapped ports.")
	}
	if s.groupsFull {
		actions = append(actions, "**no room for a security group**")
	}
	if s.deployed == nil && s.ecs.hasOtherRevision() {
		actions = append(actions, "**import again after its deployment**")
	}
	return actions, explanations
}

// pointList collects the subjects of each text, so that a text is written once.
type pointList struct {
	texts    []string            // in the order of their first use
	subjects map[string][]string // by text, each with its detail
}

func (l *pointList) add(subject string, p point) {
	if l.subjects == nil {
		l.subjects = map[string][]string{}
	}
	if l.subjects[p.text] == nil {
		l.texts = append(l.texts, p.text)
	}
	if p.detail != "" {
		subject += " (" + p.detail + ")"
	}
	l.subjects[p.text] = append(l.subjects[p.text], subject)
}

// lines returns each text after its subjects. It abbreviates a list that equals allServices.
func (l *pointList) lines(allServices []string) (lines []string) {
	for _, text := range l.texts {
		subjects := join(l.subjects[text])
		if subjects == join(allServices) && len(allServices) > 1 {
			subjects = "all services"
		}
		lines = append(lines, subjects+": "+text)
	}
	return lines
}

// grouped returns each text of the services' points once, after the services that it is about.
func (m *move) grouped(points func(*service) []point) []string {
	var list pointList
	var all []string
	for _, s := range m.services {
		all = append(all, s.label)
		for _, p := range points(s) {
			list.add(s.label, p)
		}
	}
	return list.lines(all)
}

// omissions returns a line for everything that was not imported: parts of the input, services and names.
func (m *move) omissions() []string {
	var oldPath []string
	if len(m.oldPath) > 0 {
		oldPath = []string{"these names stay on the old path, so their callers have to keep it: " + join(m.oldPath)}
	}
	return slices.Concat(m.notes, oldPath, m.grouped(func(s *service) []point {
		if !s.imported() && s.earlier != nil {
			return []point{{text: "imported earlier, but not checked again: " + s.problem}}
		}
		if !s.imported() && s.usesInstanceNetwork() {
			return []point{{text: "not imported: " + s.problem}, {text: newInterface}}
		}
		if !s.imported() {
			return []point{{text: "not imported: " + s.problem}}
		}
		return s.leftOut
	}))
}

// totals returns the result in a sentence. It has no total if the input can have had more services.
func (m *move) totals() string {
	imported, deployable := m.imported(), 0
	for _, s := range imported {
		if actions, _ := s.toDo(); len(actions) == 0 {
			deployable++
		}
	}
	if m.incomplete {
		return fmt.Sprintf("Parts of the input were not read, so services can be missing. Imported: %d, %d of them can be deployed.",
			len(imported), deployable)
	}
	total := plural.Count(len(m.services), "service")
	if m.partial {
		total = plural.Count(len(m.services), "selected service")
	}
	return fmt.Sprintf("Imported %d of %s, %d of them can be deployed.", len(imported), total, deployable)
}

// warnings returns the points of s that the command prints.
func (s *service) warnings() []point {
	if !s.imported() {
		return nil
	}
	points := slices.DeleteFunc(slices.Clone(s.points), func(p point) bool { return !p.warning })
	if s.needsMerge() {
		points = append(points, point{text: alreadyDeployed})
	}
	if s.closesCloudMap() {
		points = append(points, point{text: closedTooEarly})
	}
	if len(s.unlisted) > 0 {
		const text = "Calls to this address would fail after the switch, since the name table lacks the port."
		points = append(points, point{text: text, detail: join(s.unlisted)})
	}
	return points
}

func (m *move) summarize(w io.Writer) {
	for _, line := range slices.Concat(m.omissions(), m.grouped((*service).warnings)) {
		command.Fprintf(w, "%s\n", line)
	}
	if count := len(m.monitoring.Dependents); count > 0 {
		command.Fprintf(w, "The report lists %d of your alarms and scaling policies, which can lose their data in steps 3 and 4.\n", count)
	}
	command.Fprintf(w, "%s Not observed yet: read %s.\n", m.totals(), filepath.Join(m.out, reportFile))
}

// report returns README.md.
func (m *move) report() ([]byte, error) {
	var table pointList
	var explanations []string
	for _, s := range m.services {
		actions, more := s.toDo()
		if s.imported() && s.deployed == nil {
			actions = append(actions, "not observed yet")
		} else if s.earlier != nil {
			actions = append(actions, "imported earlier")
		}
		subject := s.label
		if s.name != s.label {
			subject += " (as " + s.name + ")"
		}
		table.add(subject, point{text: strings.Join(actions, "; ")})
		explanations = append(explanations, more...)
	}

	type row struct{ Services, ToDo string }
	var rows []row
	for _, text := range table.texts {
		rows = append(rows, row{Services: join(table.subjects[text]), ToDo: text})
	}
	differences := m.grouped(func(s *service) []point {
		if !s.imported() {
			return nil
		}
		return s.points
	})
	return render(reportFile, map[string]any{
		"Totals": m.totals(), "Rows": rows, "Explanations": unique(explanations), "Omissions": m.omissions(), "Differences": differences,
		"Pipeline": m.tool == pipeline, "Extension": extensions[m.tool], "LogsIn": m.logsIn(), "AllGetNames": m.allGetNames(),
		"Monitoring": m.monitoring, "Unchecked": strings.Join(m.monitoring.Unchecked, " and "), "Counterparts": m.monitoring.lines(),
		"Offered": settingsFor(m.tool), "Apply": m.applyCommands(),
	})
}

// oneLine joins the lines of a text. A semicolon separates them, unless a line ends with punctuation.
func oneLine(text string) string {
	var lines []string
	for line := range strings.Lines(text) {
		words := strings.Fields(line)
		if len(words) == 0 {
			continue
		}
		if last := len(lines) - 1; last >= 0 && strings.TrimRight(lines[last], ".,:;") == lines[last] {
			lines[last] += ";"
		}
		lines = append(lines, strings.Join(words, " "))
	}
	return strings.Join(lines, " ")
}
