package canary

import (
	"strings"

	"github.com/lictor/lictor/internal/model/deployment"
)

// legacyWording is how releases up to 0.6.0, which have no codes, store and recognize reasons. It is stored data, and never changes.
var legacyWording = wording{
	reasons: map[deployment.ReasonCode]string{
		ReasonNoSetting:    "the new tasks do not have rollback",
		ReasonNoTasks:      "no new task is registered",
		ReasonFirst:        "no earlier revision runs",
		ReasonRollingBack:  "the deployment was stopped",
		ReasonServices:     "its tasks belong to several mesh services",
		ReasonProtocol:     "the proxies see connections, but no requests",
		ReasonFewCalls:     "too few calls",
		ReasonOutage:       "both revisions fail many calls",
		ReasonLate:         "the new revision has begun to fail since the old one last had enough calls to compare with",
		ReasonUnsure:       "the new revision fails more often, but that may be chance or a short burst",
		ReasonMoreFailures: "the new revision fails more often, though not enough for a rollback",
		ReasonNoSuccesses:  "the new revision responds with client errors or redirects where the old one succeeded",
		ReasonNotRestored:  "the service's usual successes have vanished, and the new revision responds with client errors or redirects",
		ReasonNotMeasured:  "the load balancer's calls are not measured",
		ReasonNoBaseline:   "the old tasks do not measure the load balancer's calls",
		ReasonNotCompared:  "the leader has not compared the revisions",
		reasonMesh:         "the counts are the mesh's calls, and the load balancer's are no worse either",
	},
	reservation:    "the load balancer's calls are not judged: ",
	ofLoadBalancer: "the counts are the load balancer's calls",
}

// FromLegacy derives ReasonCode and OfLoadBalancer for a verdict that has only the Reason of a release up to 0.6.0. Other verdicts
// are unchanged. Each verdict from the state or from a server has to pass through it.
func FromLegacy(v deployment.Verdict) deployment.Verdict {
	if v.HasCodes() {
		return v
	}

	text, ofLoadBalancer := strings.CutSuffix(v.Reason, legacyWording.ofLoadBalancer)
	v.OfLoadBalancer = ofLoadBalancer
	text = strings.TrimSuffix(text, "; ")
	text = strings.TrimPrefix(text, legacyWording.reservation)
	for code, reason := range legacyWording.reasons {
		if text == reason {
			v.ReasonCode = code
		}
	}
	return v
}
