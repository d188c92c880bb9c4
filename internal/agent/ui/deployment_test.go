package ui_test

import (
	"strings"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/diagnosis/canary"
	"github.com/lictor/lictor/internal/model/deployment"
	"github.com/lictor/lictor/test/support/browser"
)

const paymentsPage = "service?name=payments"

// deploy registers tasks of three revisions, and returns a deployment from the second to the third.
func (s *site) deploy() deployment.View {
	for n, revision := range []string{"7", "41", "41", "42"} {
		s.addTask("payments", n, revision)
	}
	v := deployment.View{Rollback: true, Probation: true}
	v.Cluster = "arn:aws:ecs:eu-west-1:123456789012:cluster/shop"
	v.Observation = deployment.Observation{
		ECSService: "payments", ID: "d-1", Strategy: deployment.BlueGreen, Status: deployment.InProgress, Stage: "BAKE_TIME",
		Started: s.now.Add(-3 * time.Minute), Target: "ecs-svc/2", Weighted: true,
		Revisions: []deployment.Revision{
			{ID: "ecs-svc/1", TaskDefinition: "payments:41"}, {ID: "ecs-svc/2", TaskDefinition: "payments:42", Weight: 100},
		},
	}
	v.Verdict = canary.WithReasonText(deployment.Verdict{Result: deployment.NotJudged, ReasonCode: canary.ReasonFewCalls})
	v.Traffic = []deployment.Traffic{
		{
			Revision: "ecs-svc/1", Healthy: 2, Share: 90,
			Figures: deployment.Figures{Measured: true, Counts: deployment.Counts{Calls: 900}, P95: 12},
		},
		{
			Revision: "ecs-svc/2", Healthy: 1, Share: 10,
			Figures: deployment.Figures{Measured: true, Counts: deployment.Counts{Calls: 100, Failed: 60}, P95: 1500},
		},
	}
	return v
}

func condemn(v *deployment.View) {
	v.Verdict = deployment.Verdict{Result: deployment.Worse, At: v.Started, Target: v.Traffic[1].Counts, Source: v.Traffic[0].Counts}
	v.Withdrawn = []string{v.Target}
	v.Probation = false
	v.Traffic = []deployment.Traffic{v.Traffic[0], v.Traffic[1]}
	v.Traffic[0].Share = 100
	v.Traffic[1].Share = 0
}

func TestService_Deployment(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	running := s.deploy()
	end := func(v *deployment.View, status deployment.Status) {
		v.Deployment = v.End(status, s.now.Add(-5*time.Minute))
	}
	for name, c := range map[string]struct {
		change func(*deployment.View)
		texts  []string
	}{
		"on probation": {func(*deployment.View) {}, []string{
			"Blue/green, stage BAKE_TIME", "Started 3 minutes ago", "Not judged so far Reason: too few calls.", "On probation",
			"payments:41 old 90% 0% in AWS 2 900 0 12 ms payments:42 new 10% 100% in AWS 1 100 60 (60%) 1.5 s 7 – 1 0 – –",
		}},
		"rolling": {func(v *deployment.View) { v.Strategy = deployment.Rolling }, []string{"payments:42 new 10% 1 100"}},
		"withdrawn": {condemn, []string{
			"Worse 60 of 100 calls to the new revision failed, and 0 of 900 to earlier ones", "payments:42 new withdrawn 0% 100% in AWS",
		}},
		"rolled back": {func(v *deployment.View) {
			condemn(v)
			end(v, deployment.RolledBack)
		}, []string{": rolled back.", "Ended 5 minutes ago", "Worse 60 of 100", "41 – 2 0"}},
		"finished although worse": {func(v *deployment.View) {
			condemn(v)
			end(v, deployment.Successful)
		}, []string{"deploy the earlier revision again"}},
		"finished without rollback": {func(v *deployment.View) {
			v.Verdict = canary.WithReasonText(deployment.Verdict{Result: deployment.NotJudged, ReasonCode: canary.ReasonNoSetting})
			v.Rollback = false
			end(v, deployment.Successful)
		}, []string{"Not judged Reason: the new tasks do not have rollback"}},
		"fails customers": {func(v *deployment.View) {
			condemn(v)
			v.Verdict.OfLoadBalancer = true
			v.Verdict = canary.WithReasonText(v.Verdict)
			v.Traffic[1].LoadBalancer = new(v.Traffic[1].Figures)
			v.Traffic[1].Figures = deployment.Figures{}
		}, []string{
			"Note: the counts are the load balancer's calls.", "The load balancer goes on calling",
			"in AWS 1 0 – – payments:42 from the load balancer – – 100 60 (60%) 1.5 s",
		}},
		"not measured": {func(v *deployment.View) {
			v.Verdict = deployment.Verdict{Result: deployment.NoWorse}
			v.LoadBalancerNotMeasured = true
		}, []string{"No worse so far", "Note: the load balancer's calls are not measured."}},
		"fails more often": {func(v *deployment.View) {
			v.Verdict.ReasonCode = canary.ReasonMoreFailures
			v.Verdict = canary.WithReasonText(v.Verdict)
			v.Verdict.Target, v.Verdict.Source = deployment.Counts{Calls: 475, Failed: 18}, deployment.Counts{Calls: 1464}
		}, []string{"not enough for a rollback. 18 of 475 calls to the new revision failed, and 0 of 1464"}},
		"without a controller": {func(v *deployment.View) { v.Stale = true }, []string{"has stopped reporting"}},
		"not followed":         {func(v *deployment.View) { v.Ignored = true }, []string{"follow_deployments is false"}},
	} {
		v := running
		c.change(&v)
		s.deployments.Store(&[]deployment.View{v})
		page := s.get("/ui/" + paymentsPage)
		t.Run(name, func(t *testing.T) {
			expectText(t, page, c.texts...)
			if got := strings.Count(page.Body.String(), "By revision"); got != 1 {
				t.Errorf("the page has %d comparisons by revision, want 1", got)
			}
		})
	}
}

func testDeployment(s *site, w *browser.Window, ui string) {
	running := s.deploy()
	s.deployments.Store(&[]deployment.View{running})
	enter(w, ui, routestest.Management)
	w.Go(ui + paymentsPage)
	w.WaitForText("On probation")

	worse := running
	condemn(&worse)
	worse.StopError = `<img src=x onerror="window.broken=1">`
	worse.ECSService = "payments-arm"
	s.deployments.Store(&[]deployment.View{worse, running})
	w.WaitForText("cannot stop the deployment: <img src=x")
	v := newViewer(s.t, w)
	v.check("deployment")
	v.finish()
}

func TestService_StoppingTask(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	cluster := s.deploy().Cluster
	s.Must("PUT", "/v1/controller/deployments/"+cluster, `{"Stopping": ["`+taskID("payments", 1)+`"]}`, nil)
	expectPage(t, s.get("/ui/"+paymentsPage), 200, "ECS is stopping it")
}
