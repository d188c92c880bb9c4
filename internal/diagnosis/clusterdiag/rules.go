// Package clusterdiag has the rules that find the problems of a cluster. A rule is a function from facts to findings, without a store,
// a clock or a network. To add one, define its code in package finding, and list its function in rules. See decision 122.
package clusterdiag

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// rules find nothing in facts that were not collected.
var rules = []func(*Facts) []finding.Finding{
	deniedLogins, unreachableIssuers, iamFallback, expiringTokens, untrustedRoles,
	differentStates, serverHealth, unsavedWrites, lastRecovery, differentVersions, plaintextRPC,
	expiringRoot, failingProvider, waitingRotation, expiringServerCertificates,
	gatewayConditions, gatewayCertificates,
	deniedProxies, proxyStreams, staleMirrors, unhealthyInstances, unhealthyNodes,
	brokenPeerings,
	auditModes, entrySettings, skippedProxyChecks, redirectsWithoutPeering,
	importProblems,
	silentControllers, failingControllers, failedTasks, taskCounts, oldSidecars,
	deploymentProblems, unreadDeployments,
}

// Find returns the findings of all rules, the most urgent first. Those about proxies and checks are for one task each: see MergeTasks.
func Find(facts *Facts) (found []finding.Finding) {
	working := workingServices(facts)
	for _, rule := range rules {
		for _, f := range rule(facts) {
			f.AllTasks = f.About == finding.AboutService && !working[configentry.Service{Name: tenancy.Fold(f.Name), Scope: f.Scope}]
			found = append(found, f)
		}
	}
	slices.SortStableFunc(found, finding.CompareUrgency)
	return found
}

func timestamp(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// firstLine returns the first line of a check's output or an error, shortened if necessary.
func firstLine(output string) string {
	line, _, _ := strings.Cut(strings.TrimSpace(output), "\n")
	if len(line) > 200 {
		line = strings.ToValidUTF8(line[:200], "") + "…"
	}
	return cmp.Or(line, "no output")
}
