//go:build ci || release

package advice

import (
	"context"
	"fmt"
	"math"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/lictor/lictor/internal/lib/command"
)

// leaveAdvice has the lines with ! that lictor leave prints for these teams. Each follows the name and the file of its service.
var leaveAdvice = []advice{
	on(`^\w+ (\S+) .*so that it listens on 0.0.0.0:(\d+)`, func(w *world, m []string) {
		w.setVariable(m[1], "HOST", anyAddress)
		w.setVariable(m[1], "PORT", m[2])
	}),
	on(`^\w+ (\S+) .*(?:calls \w+ at|may call) (\S+) \(.*: edit the file, so that it calls (\S+)$`, func(w *world, m []string) {
		w.edit(m[1], regexp.QuoteMeta(`"`+m[2]+`"`), `"`+m[3]+`"`)
	}),
	on(`^(\w+) .*: suspend its scale-in$`, func(w *world, m []string) { w.service(m[1]).scaleInSuspended = true }),
	on(`: no name is known that takes its calls to \w+$`, nil),
	on(`which a name in Service Connect hides afterwards`, nil),
	on(`pass -service-connect NAMESPACE`, func(w *world, _ []string) { w.leaveFlags = " -service-connect " + namespace }),
}

func (w *world) setVariable(file, name, value string) {
	w.edit(file, fmt.Sprintf(`("name": %q,\s*"value": )".*"`, name), fmt.Sprintf("${1}%q", value))
}

// leave follows docs/operate/leave.md, and reports whether the team is out of the mesh. If not, the plan has stopped it.
func (w *world) leave() bool {
	const maxRuns = 40
	w.beginIncident()
	w.allow(rule{meshGroup, 0, math.MaxUint16, meshGroup})
	if !w.serversDown && len(w.names) > 0 && w.chance(2) {
		w.emptyTable()
	}
	obeyed := map[string]bool{}
	for range maxRuns {
		output, exit, disturbed := w.runLeave()
		problems := problemsOf(output)
		switch {
		case exit == 0:
			w.checkLeft()
			return true
		case disturbed:
			continue
		case len(problems) == 0:
			w.failf("lictor leave gives up")
		}
		// The operator solves one problem at a time, and relies on the next run for the others.
		solves := func(problem string) bool {
			isNew := !obeyed[problem]
			obeyed[problem] = true
			return isNew && w.obey(leaveAdvice, problem)
		}
		if !slices.ContainsFunc(problems, solves) {
			w.stopIfFailed()
			w.stop = problems[0]
			return false
		}
	}
	w.failf("the advice does not end")
	return false
}

// emptyTable is step 2.
func (w *world) emptyTable() {
	w.doing("empty the name table")
	if output, exit := w.try("lictor leave -plan -o empty -cluster prod mesh names"); exit != 0 || strings.Contains(output, "not checked") {
		return
	}
	w.put("/v1/config", object{"Kind": "proxy-defaults", "Name": "global", "Names": []name{}})
	w.readEntries()
	w.checkCalls()
}

func (w *world) beginIncident() {
	w.settle()
	w.drains = false // the target groups have no delay for which the command could allow
	w.leaving = true
	w.t.Setenv("AWS_ENDPOINT_URL", serve(w.t, http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		out.Header().Set("Connection", "close") // an idle connection would stop the virtual clock
		w.serveAWS(out, r)
	})))
	w.serversDown = w.chance(2)
	if s := pick(w, w.services...); s.stack.sidecar != nil && w.chance(5) {
		w.doing("a deployment of " + s.name + " hangs")
		s.stack.image = brokenImage
		w.beginDeployment(s)
		w.settle()
	}
}

// runLeave runs the command on a virtual clock. At times it is interrupted, or ECS starts no task until its timeout.
func (w *world) runLeave() (output string, exit int, disturbed bool) {
	line := "lictor leave -cluster prod -yes -timeout 2m" + w.leaveFlags
	switch w.random.IntN(6) {
	case 0:
		w.noCapacity = true
		line += " -timeout 5s"
	case 1, 2:
		w.requestsLeft = 10 + w.random.IntN(60)
	}
	w.doing(fmt.Sprintf("%s, with servers: %t", line, !w.serversDown))

	var out strings.Builder
	synctest.Test(w.t, func(*testing.T) {
		exit = execute(context.Background(), line+" mesh names", &command.Env{In: strings.NewReader(""), Out: &out, Err: &out})
	})
	w.t.Log(&out)
	disturbed = w.requestsLeft <= 0 || w.noCapacity && strings.Contains(out.String(), "timeout after")
	w.requestsLeft = math.MaxInt
	w.noCapacity = false
	if m := splitCycle.FindStringSubmatch(out.String()); m != nil {
		w.leftBehind = append(w.leftBehind, strings.Split(m[1], ", ")...)
	}
	w.settle()
	w.stopIfFailed()
	return out.String(), exit, disturbed
}

// splitCycle matches the error of a command that has ended between the requests that release a cycle. Nothing can make them atomic.
var splitCycle = regexp.MustCompile(`calls from the old tasks of (.*) can fail until`)

var serviceLine = regexp.MustCompile(`^[~=] (\w+) +(\S+)`)

func problemsOf(output string) (problems []string) {
	subject := ""
	for line := range strings.Lines(output) {
		if m := serviceLine.FindStringSubmatch(line); m != nil {
			subject = m[1] + " " + m[2] + " "
		}
		if text, found := strings.CutPrefix(strings.TrimSpace(line), "! "); found {
			problems = append(problems, subject+text)
		}
	}
	return problems
}

func (w *world) checkLeft() {
	w.expectAllCalls()
	for _, t := range w.tasksWhere((*task).runs) {
		if t.deployment.sidecar != nil || !t.protectedUntil.IsZero() {
			w.failf("a task of %s still has the sidecar, or is protected", t.service.name)
		}
	}
}
