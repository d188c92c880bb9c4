package proxyapi

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/finding"
)

// Result is the result of a stage or of the whole request.
type Result string

// The results.
const (
	Good    Result = "good"
	Bad     Result = "bad"
	Unknown Result = "unknown"
)

// The names of the stages.
const (
	StageVersion       = "version"
	StageService       = "service"
	StageGateway       = "gateway"
	StageCaller        = "caller"
	StagePeering       = "peering"
	StageRoutes        = "routes"
	StageTargets       = "targets"
	StageBetween       = "between"
	StageNormalization = "normalization"
	StageIntentions    = "intentions"
	StageObservations  = "observations"
)

// stages lists the stages of the configuration in the order in which a request passes them. Each runs as if the earlier ones were
// good, so that one answer shows all that has to change. The observations follow outside the blocking read.
var stages = []struct {
	name string
	run  func(*explainer) (Stage, error)
}{
	{StageService, (*explainer).findService},
	{StageGateway, (*explainer).enterGateway},
	{StageCaller, (*explainer).leaveCaller},
	{StagePeering, (*explainer).enterFromPeer},
	{StageRoutes, (*explainer).followRoutes},
	{StageTargets, (*explainer).selectTargets},
	{StageBetween, forEachTarget((*explainer).passGateways)},
	{StageNormalization, forEachTarget((*explainer).enterTarget)},
	{StageIntentions, forEachTarget((*explainer).authorize)},
}

// Stage is a step on the path of a request. A stage that the request does not pass has no result, and is not listed.
type Stage struct {
	// `version`, `service`, `gateway`, `caller`, `peering`, `routes`, `targets`, `between`, `normalization`, `intentions` or
	// `observations`.
	Name    string
	Result  Result           // `good`, `bad` or `unknown`
	Note    string           `json:",omitempty"` // what happens to a request that passes
	Status  int              `json:",omitempty"` // with which a proxy rejects the request
	Finding *finding.Finding `json:",omitempty"` // why the result is not good

	diverges bool // the request that later stages get is only one of several possible ones
}

// statuses has the status with which Envoy responds to an HTTP request, for the codes that determine it.
var statuses = map[finding.Code]int{
	finding.ExplainEscapedSlashRedirect:   http.StatusTemporaryRedirect,
	finding.ExplainGatewayDotSegment:      http.StatusBadRequest,
	finding.ExplainGatewayNeedsSlash:      http.StatusBadRequest,
	finding.ExplainMalformedURL:           http.StatusBadRequest,
	finding.ExplainNullInPath:             http.StatusBadRequest,
	finding.ExplainQueryWithoutType:       http.StatusBadRequest,
	finding.ExplainHiddenDotSegment:       http.StatusBadRequest,
	finding.ExplainPathSpelling:           http.StatusBadRequest, // of a gateway
	finding.ExplainLowerCaseMethod:        http.StatusBadRequest,
	finding.ExplainEscapedSlash:           http.StatusBadRequest,
	finding.ExplainUnderscoreHeader:       http.StatusBadRequest,
	finding.ExplainDotSegment:             http.StatusBadRequest,
	finding.ExplainGatewayJWTMissing:      http.StatusUnauthorized,
	finding.ExplainNoInstance:             http.StatusServiceUnavailable,
	finding.ExplainNoHealthyInstance:      http.StatusServiceUnavailable,
	finding.ExplainTerminatingGatewayDown: http.StatusServiceUnavailable,
}

func passed(note string) Stage { return Stage{Result: Good, Note: note} }

// stageOf returns the stage with a finding, which is good for nil.
func stageOf(f *finding.Finding) Stage {
	switch {
	case f == nil:
		return passed("")
	case f.Code.Definition().Unknown:
		return Stage{Result: Unknown, Finding: f}
	}
	return Stage{Result: Bad, Finding: f}
}

// notStarted reports whether the stage is unknown only because a proxy may never have been started. See decision 122.
func (s *Stage) notStarted() bool {
	return s.Finding != nil && (s.Finding.Code == finding.ProxiesNotStarted || s.Finding.Code == finding.ExplainSourceNotRunning)
}

// status returns the status of the response if the stage rejects an HTTP request, otherwise 0.
func (s *Stage) status(protocol string) int {
	if s.Finding == nil || protocol == proxycfg.TCP {
		return 0
	}
	return cmp.Or(s.Status, statuses[s.Finding.Code])
}

// change returns what would make the stage good. A command of explain's own is the complete change.
func (s *Stage) change() string {
	if s.Finding == nil {
		return ""
	}
	if s.Finding.Command != "" && s.Name != StageObservations {
		return s.Finding.Command
	}
	return s.Finding.Remedy
}

func (x *explainer) runStages() error {
	for _, stage := range stages {
		s, err := stage.run(x)
		if err != nil {
			return err
		}
		if s.Result != "" {
			s.Name = stage.name
			s.Status = s.status(x.called.Protocol)
			x.out.Stages = append(x.out.Stages, s)
		}
	}
	return nil
}

// forEachTarget returns a stage that runs for all targets, also those for failover. Its result is the worst of those that get requests.
func forEachTarget(run func(*explainer, *TargetExplanation) (Stage, error)) func(*explainer) (Stage, error) {
	return func(x *explainer) (Stage, error) {
		var serving []Stage
		for _, end := range x.out.Ends {
			for i := range end.Targets {
				t := &end.Targets[i]
				s, err := run(x, t)
				if err != nil {
					return Stage{}, err
				}
				if s.Result == "" {
					continue
				}
				t.stages = append(t.stages, s)
				if t.Serves && end.Share > 0 {
					serving = append(serving, s)
				}
			}
		}
		return deciding(serving), nil
	}
}

// deciding returns the first bad stage, else the first unknown one, else the first one. A finding gives way to one that hides it.
func deciding(all []Stage) Stage {
	rank := func(s Stage) int {
		switch {
		case s.Result == Good || isHidden(s.Finding, all):
			return 3
		case s.Result == Bad || s.diverges:
			return 0
		case s.notStarted():
			return 2
		}
		return 1
	}
	if len(all) == 0 {
		return Stage{}
	}
	return slices.MinFunc(all, func(a, b Stage) int { return rank(a) - rank(b) })
}

func isHidden(f *finding.Finding, all []Stage) bool {
	return slices.ContainsFunc(all, func(s Stage) bool {
		return s.Result == Bad && (slices.Contains(f.Code.Definition().Causes(), s.Finding.Code) || follows(f, s.Finding))
	})
}

// follows reports whether cause explains f.
func follows(f, cause *finding.Finding) bool {
	problems := finding.Group([]finding.Finding{*f, *cause})
	return len(problems) == 1 && problems[0].Cause.Code != f.Code
}

// decide derives the answer, and that for each target, from the stages.
func (e *Explanation) decide() {
	s := deciding(e.Stages)
	e.Result = s.Result
	e.Arrives = s.Result == Good || s.notStarted()
	e.Unknown = s.Result == Unknown && !e.Arrives
	if s.Finding != nil {
		e.Code = s.Finding.Code
		if len(s.Finding.Changes) > 0 && !e.Arrives {
			e.Changes = s.Finding.Changes
		}
	}
	if e.Arrives {
		e.Reason = joinNotes(e.Stages)
	} else {
		e.Reason = s.Finding.What
		e.Change = e.changes(&s)
	}

	for _, end := range e.Ends {
		for i := range end.Targets {
			end.Targets[i].decide()
		}
	}
}

// changes returns the change for the deciding stage, with the address and the intentions that are missing too. The address comes
// last, since it takes the calls from their old path.
func (e *Explanation) changes(decisive *Stage) string {
	if decisive.Name == StageService || decisive.diverges { // the later stages may be about another service or request
		return decisive.change()
	}
	var all []string
	add := func(s *Stage) {
		if change := s.change(); change != "" && !slices.Contains(all, change) {
			all = append(all, change)
		}
	}
	address := &Stage{}
	for i := range e.Stages {
		switch s := &e.Stages[i]; {
		case e.lacksAddress && s.Name == StageCaller:
			address = s
		case s.Name == decisive.Name, e.lacksAddress && s.Name == StageTargets && s.Result == Bad:
			add(s)
		}
	}
	for _, end := range e.Ends {
		if end.Share == 0 || len(end.Targets) == 0 {
			continue
		}
		t := cmp.Or(end.serving(), &end.Targets[0])
		if s := deciding(t.stages); s.Result == Bad && !isHidden(s.Finding, e.Stages) {
			add(&s)
		}
	}
	add(address)
	return strings.Join(all, "; ")
}

func (t *TargetExplanation) decide() {
	s := deciding(t.stages)
	t.Allowed = s.Result == Good
	t.Unknown = s.Result == Unknown
	t.Status = s.status(t.protocol)
	if !t.Allowed {
		t.WouldDeny = false
		t.Reason = s.Finding.What
		t.Change = s.change()
		return
	}
	t.Reason = joinNotes(t.stages)
	if t.protocol != proxycfg.TCP {
		t.Path = t.request.Target()
	}
}

func joinNotes(all []Stage) string {
	var notes []string
	for _, s := range all {
		if s.Note != "" {
			notes = append(notes, s.Note)
		}
	}
	return strings.Join(notes, "; ")
}
