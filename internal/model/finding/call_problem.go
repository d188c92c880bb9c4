package finding

import "github.com/lictor/lictor/internal/model/configentry"

// CallProblem is a finding about calls, with the fields that responses had before `Code`.
type CallProblem struct {
	Finding
	Service configentry.Service // the called service, or the first of `Services`
	Entry   configentry.Kind    `json:",omitempty"` // the config entry that needs Envoy
	Warning bool                `json:",omitempty"` // `Severity` is "warning"
}

// envoyEntries has the kind of config entry for each code that asks for Envoy.
var envoyEntries = map[Code]configentry.Kind{
	RoutesNeedEnvoy:            configentry.KindServiceRouter,
	SlowStartNeedsEnvoy:        configentry.KindServiceResolver,
	RateLimitsNeedEnvoy:        configentry.KindServiceDefaults,
	IntentionNeedsEnvoy:        configentry.KindServiceIntentions,
	AuditedIntentionNeedsEnvoy: configentry.KindServiceIntentions,
}

// CallProblems returns findings as GET /v1/connect/problems and explain send them. The result is never nil.
func CallProblems(all []Finding) []CallProblem {
	problems := make([]CallProblem, len(all))
	for i, f := range all {
		problems[i] = CallProblem{Finding: f, Service: f.Called()[0], Entry: envoyEntries[f.Code], Warning: f.Severity != Error}
	}
	return problems
}

// FoldCallProblems returns one finding for each problem. A Consequence remains if its cause is not in the list.
func FoldCallProblems(all []CallProblem) []CallProblem {
	findings := make([]Finding, len(all))
	for i := range all {
		findings[i] = all[i].Finding
	}
	return CallProblems(Summaries(Group(findings)))
}
