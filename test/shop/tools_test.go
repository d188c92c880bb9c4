//go:build linux && (ci || release)

package shop

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/test/support/workload"
)

const (
	// noticeTime is how long calls fail before the tools have to show it. Their figures are up to 20 s old.
	noticeTime = 35 * time.Second
	// forgetTime is how long the tools may show a failure: their figures cover a minute.
	forgetTime = 90 * time.Second
	// relapseTime is how much longer an error that has returned stays listed as past, by docs/operate/monitoring.md.
	relapseTime = 2 * time.Minute
)

// condition is how a pair does by its callers' counts.
type condition int

const (
	unclear condition = iota // any verdict of a tool is right
	well                     // no call has failed for forgetTime
	broken                   // a quarter of the calls have failed, in each third of noticeTime
)

func conditionOf(calls workload.Calls, now time.Time) condition {
	recent := calls.Between(now.Add(-forgetTime), time.Now()).Count()
	if recent.Failed == 0 && recent.Calls > 0 {
		return well
	}
	const part = noticeTime / 3
	for i := range time.Duration(3) {
		count := calls.Between(now.Add(-(i+1)*part), now.Add(-i*part)).Count()
		if count.Failed == 0 || 4*count.Failed < count.Calls {
			return unclear
		}
	}
	return broken
}

// finding is one of lictor doctor.
type finding struct{ Check, Code, Severity, What, Remedy string }

func (f finding) names(service string) bool {
	return regexp.MustCompile(`\b` + service + `\b`).MatchString(f.What)
}

// doctor returns the warnings and errors of lictor doctor, without those that it has had for the healthy shop.
func (s *shop) doctor(t *testing.T) []finding {
	result := s.operator.Run("lictor doctor -format json")
	var report struct{ Findings []finding }
	if err := json.Unmarshal([]byte(result.Stdout), &report); err != nil {
		t.Fatalf("lictor doctor: %v: %+v", err, result)
	}
	var found []finding
	for _, f := range report.Findings {
		if s.standing[f.What] || f.Severity == "ok" || f.Severity == "skipped" {
			continue
		}
		t.Logf("the doctor: %s %s: %s → %s", f.Severity, f.Code, f.What, f.Remedy)
		found = append(found, f)
	}
	return found
}

func errorsOf(found []finding) []finding {
	return slices.DeleteFunc(slices.Clone(found), func(f finding) bool { return f.Severity != "error" })
}

// checkHealthy checks the doctor before anything has happened.
func (s *shop) checkHealthy(t *testing.T) {
	found := s.doctor(t)
	for _, f := range found {
		s.standing[f.What] = true
	}

	var unfounded error
	for _, f := range errorsOf(found) {
		unfounded = errors.Join(unfounded, errors.New(f.What))
	}
	checkClaim(t, "the doctor has no error for the healthy shop", unfounded)
}

// checkTools compares the doctor and explain with the callers' counts.
func (s *shop) checkTools(t *testing.T, when string) {
	if len(s.mesh.Plane.Tasks()) == 0 {
		return // the tunnel ends at a server
	}
	asked := time.Now()
	found := errorsOf(s.doctor(t))
	exitCodes := s.explain(t)
	calls := s.mesh.Calls()

	var affected, affectedEarlier []string
	for _, pair := range s.pairs {
		actual := conditionOf(calls.Of(pair), asked)
		if actual != well {
			affected = append(affected, pair.From, pair.To)
		}
		if calls.Of(pair).Between(asked.Add(-forgetTime-relapseTime), asked).Count().Failed > 0 {
			affectedEarlier = append(affectedEarlier, pair.From, pair.To)
		}
		counts := fmt.Sprintf("%v calls have failed in %v", calls.Of(pair).Between(asked.Add(-noticeTime), asked).Count(), noticeTime)

		var missed error
		if actual == broken && !slices.ContainsFunc(found, func(f finding) bool { return f.names(pair.To) }) {
			missed = fmt.Errorf("%s, and no error names %s", counts, pair.To)
		}
		checkClaim(t, fmt.Sprintf("the doctor is right about %s %s it", pair, when), missed)

		if code, ok := exitCodes[pair]; ok {
			var wrong error
			if verdict := explainVerdicts[code]; verdict != unclear && actual != unclear && verdict != actual {
				wrong = fmt.Errorf("%s, and it exits with %d", counts, code)
			}
			checkClaim(t, fmt.Sprintf("explain is right about %s %s it", pair, when), wrong)
		}
	}

	var unfounded error
	for _, f := range found {
		// After a fault, an error about a server or a task can be right although no call fails.
		needsFailedCalls := f.Check == "calls" || !s.hadFault
		wasRight := strings.HasPrefix(f.What, "Last found at ") && slices.ContainsFunc(affectedEarlier, f.names)
		if needsFailedCalls && !wasRight && !slices.ContainsFunc(affected, f.names) {
			unfounded = errors.Join(unfounded, fmt.Errorf("no such call has failed: %s: %s", f.Code, f.What))
		}
	}
	checkClaim(t, "the doctor has no false error "+when+" it", unfounded)
}

// explainVerdicts has what the exit codes of consul connect explain mean.
var explainVerdicts = map[int]condition{0: well, 1: broken, 2: unclear}

// explain returns the exit code of consul connect explain for each pair in the mesh.
func (s *shop) explain(t *testing.T) map[workload.Pair]int {
	recent := s.mesh.Calls().Between(time.Now().Add(-calmTime), time.Now())
	script := "true\n"
	for _, pair := range s.pairs {
		// Without names a task with the sidecar calls past the mesh, and explain is not about those calls.
		hasNames := slices.ContainsFunc(recent, func(c workload.Call) bool { return c.From == pair.From && c.InMesh() })
		if s.inMesh(pair) && hasNames {
			script += fmt.Sprintf("code=0; consul connect explain %s %s >&2 || code=$?; echo %[1]s %[2]s $code\n", pair.From, pair.To)
		}
	}
	result := s.operator.Run(script)
	if result.Exit != 0 {
		t.Fatalf("%s: %+v", script, result)
	}

	codes := map[workload.Pair]int{}
	for line := range strings.Lines(result.Stdout) {
		var pair workload.Pair
		var code int
		if _, err := fmt.Sscan(line, &pair.From, &pair.To, &code); err != nil {
			t.Fatalf("%s: %v: %+v", script, err, result)
		}
		codes[pair] = code
	}
	return codes
}

var advisedCommand = regexp.MustCompile(`\b(aws ecs|consul intention) .*`)

// followAdvice runs the command in the remedy of the doctor's first error.
func followAdvice(t *testing.T, s *shop) {
	found := errorsOf(s.doctor(t))
	if len(found) == 0 {
		t.Fatal("the doctor has no error")
	}
	command := advisedCommand.FindString(found[0].Remedy)
	if command == "" {
		t.Fatalf("the remedy has no command: %+v", found[0])
	}
	if result := s.operator.Run(command); result.Exit != 0 {
		t.Fatalf("%s: %+v", command, result)
	}
}
