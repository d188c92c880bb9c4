//go:build ci || release

package diagnosis

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/lasting"
)

const (
	overviewPath = "/v1/operator/attention"
	alarmPath    = "/v1/operator/lasting-errors"
	mapPath      = "/v1/connect/problems"
	unfoldedPath = mapPath + "?effects"
)

func pagePath(service string) string { return "/v1/connect/instances/" + service }

func explainPath(f *flow) string {
	return "/v1/connect/explain?source=" + f.from + "&destination=" + f.to
}

// reader is a user of a server's HTTP API.
type reader struct {
	server *server
	token  string
}

func (w *world) admin() reader { return reader{w.leader, routestest.Management} }

func (r reader) get(path string) []byte {
	response := r.server.Call("GET", path, "", "X-Consul-Token: "+r.token)
	if response.Code != http.StatusOK {
		r.server.T.Fatalf("GET %s: %d %s", path, response.Code, response.Body)
	}
	return response.Body.Bytes()
}

func read[T any](r reader, path string) (response T) {
	if err := json.Unmarshal(r.get(path), &response); err != nil {
		r.server.T.Fatalf("GET %s: %v", path, err)
	}
	return response
}

// overview returns the current findings of all kinds, from top to bottom.
func (r reader) overview() (all findings) {
	for _, concern := range read[[]struct{ Items findings }](r, overviewPath) {
		all = append(all, concern.Items...)
	}
	return all
}

func (r reader) alarm() lasting.Report { return read[lasting.Report](r, alarmPath) }

// problems returns the findings of a service's page or of an explanation.
func (r reader) problems(path string) findings {
	return read[struct{ Problems findings }](r, path).Problems
}

// explanation is the response of explain.
type explanation struct {
	Problems findings
	Stages   []stage
}

type stage struct{ Name, Result string }

// denies reports whether the intentions deny the call. That stage then stands for the findings about denied calls.
func (e *explanation) denies() bool {
	return slices.Contains(e.Stages, stage{Name: "intentions", Result: "bad"})
}

// serviceOf returns the name of the service that an alarm is about.
func serviceOf(e lasting.Error) string { return strings.TrimPrefix(e.Subject, "service ") }

// findings are those of one response.
type findings []finding.Finding

func (all findings) where(keep func(finding.Finding) bool) findings {
	return slices.DeleteFunc(slices.Clone(all), func(f finding.Finding) bool { return !keep(f) })
}

func (all findings) errors() findings {
	return all.where(func(f finding.Finding) bool { return f.Severity == finding.Error })
}

func (all findings) callErrors() findings {
	return all.errors().where(func(f finding.Finding) bool { return isAboutCalls(f.Code) })
}

func isAboutCalls(code finding.Code) bool { return code.Definition().Group == "calls" }

func (all findings) about(service string) findings {
	return all.where(func(f finding.Finding) bool { return f.Name == service })
}

// effects returns the outlines that the findings list.
func (all findings) effects() (effects findings) {
	for _, f := range all {
		for _, e := range f.Effects {
			effects = append(effects, finding.Finding{
				Code: e.Code, Severity: e.Severity, Subject: e.Subject, Source: e.Source, LoadBalancer: e.LoadBalancer,
				Headline: e.Headline, Since: e.Since,
			})
		}
	}
	return effects
}

func (all findings) withEffects() findings { return slices.Concat(all, all.effects()) }

// since returns the earliest start, or zero if no finding has one.
func (all findings) since() (earliest time.Time) {
	for _, f := range all {
		if !f.Since.IsZero() && (earliest.IsZero() || f.Since.Before(earliest)) {
			earliest = f.Since
		}
	}
	return earliest
}

// without returns the findings for which others has none with the same key.
func (all findings) without(others findings, key func(finding.Finding) string) findings {
	return all.where(func(f finding.Finding) bool {
		return !slices.ContainsFunc(others, func(other finding.Finding) bool { return key(other) == key(f) })
	})
}

// The keys by which findings are compared. An effect has no texts but its headline, and in a list without its cause it has another code.

func byCalls(f finding.Finding) string {
	caller := f.Source.Name
	if f.LoadBalancer {
		caller = "load balancer"
	}
	return fmt.Sprintf("%s [%s -> %s]", f.Severity, caller, f.Name)
}

func byCode(f finding.Finding) string { return byCalls(f) + " " + string(f.Code) }

func bySince(f finding.Finding) string { return byCalls(f) + " since " + f.Since.Format(time.RFC3339) }

func byTexts(f finding.Finding) string {
	return fmt.Sprintf("%s %s: %s | %s | %s | %s", bySince(f), f.Code, f.Headline, f.What, f.Remedy, f.Command)
}

func (all findings) String() string {
	if len(all) == 0 {
		return " nothing"
	}
	var text strings.Builder
	for _, f := range all {
		fmt.Fprintf(&text, "\n  %s", byTexts(f))
		for _, e := range (findings{f}).effects() {
			fmt.Fprintf(&text, "\n    effect: %s %s", bySince(e), e.Code)
		}
	}
	return text.String()
}
