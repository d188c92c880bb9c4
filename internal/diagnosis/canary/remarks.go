package canary

import (
	"github.com/lictor/lictor/internal/mesh/loadbalancer"
	"github.com/lictor/lictor/internal/model/deployment"
)

// Remarks returns the sentences that belong after the counts of a view's verdict, or after the reason why it is not judged.
func Remarks(view *deployment.View) (remarks []string) {
	v := view.Verdict
	if v.Result == deployment.NoWorse && failedShare(v.Target) > failedShare(v.Source) {
		remarks = append(remarks, "That difference may be chance, or is too small to count.")
	}
	if v.Result != deployment.NotJudged && v.Reason != "" {
		remarks = append(remarks, "Note: "+v.Reason+".")
	}
	if view.LoadBalancerNotMeasured && v.Result != deployment.Worse && v.ReasonCode != ReasonNotMeasured {
		remarks = append(remarks, "Note: "+loadbalancer.NotMeasured+".")
	}
	return remarks
}
