package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/review"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// driftLines are the lines of the security review about access that setup has not granted. A finding is drift if the value is true,
// and otherwise a note: setup neither writes nor replaces the tokens of agents and applications.
var driftLines = map[review.ID]bool{
	review.SetupDrift: true, review.AdminTokens: true, review.StaticTokens: false, review.LoginTokens: false,
}

// showDrift prints the findings of the security review for the file's partitions, and reports whether any is drift. No plan removes
// what an operator has added, since running tasks may depend on it.
func (f *SetupFile) showDrift(ctx context.Context, env *command.Env, c *lictor.Conn, accepted review.Acceptances) (found bool, err error) {
	client, err := c.Open(env)
	if err != nil {
		return false, err
	}
	lines, err := readReview(ctx, client)
	if err != nil {
		return false, err
	}
	if lines == nil {
		command.Fprintf(env.Err, "Note: access that was added by hand is not checked: that needs operator:read\n")
		return false, nil
	}
	outcomes, err := accepted.Apply(lines)
	if err != nil {
		return false, err
	}
	for _, o := range outcomes {
		if len(o.Flags) > 0 { // other values of the doctor can be for lines that need AWS
			command.Fprintf(env.Err, "%s\n", o.Message())
		}
	}
	caller, _, err := client.ACL().TokenReadSelf((&api.QueryOptions{}).WithContext(ctx))
	if err != nil {
		return false, fmt.Errorf("failed to read the caller's token: %w", err)
	}

	for _, l := range lines {
		isDrift, relevant := driftLines[l.ID]
		findings := slices.DeleteFunc(l.Findings, func(r review.Result) bool {
			ofServers := r.Code == finding.DefaultPolicyGrants // their configuration is not in the file
			return r.Status == review.Accepted || r.Subject == caller.AccessorID || !f.concerns(r.Partition) || ofServers
		})
		switch {
		case isDrift:
			found = showFindings(env, l.ID, findings) || found
		case relevant && len(findings) > 0:
			command.Fprintf(env.Err, "Note: lictor doctor -security has %s in the line %s\n", plural.Count(len(findings), "finding"), l.ID)
		}
	}
	return found, nil
}

// concerns reports whether the file has objects in a partition; "" stands for all.
func (f *SetupFile) concerns(partition string) bool {
	return partition == "" || partition == cmp.Or(f.Partition, tenancy.DefaultName) || partition == tenancy.DefaultName && f.hasPeople()
}

// readReview returns the lines of the security review, nil if the servers deny it.
func readReview(ctx context.Context, client *api.Client) (review.Lines, error) {
	var report review.Report
	_, err := client.Raw().Query(review.Path, &report, (&api.QueryOptions{}).WithContext(ctx))
	switch status, _ := errors.AsType[api.StatusError](err); {
	case status.Code == http.StatusForbidden:
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("failed to review the access that was added by hand: %w", err)
	case slices.Contains(report.Lines, nil) || report.Lines.Find(review.SetupDrift) == nil:
		return nil, errors.New("failed to review the access that was added by hand: the response is not a review")
	}
	return report.Lines, nil
}

func showFindings(env *command.Env, id review.ID, findings []review.Result) (found bool) {
	for _, f := range findings {
		if f.Status == review.NotChecked {
			command.Fprintf(env.Err, "Note: not checked: %s:%s: %s\n", id, f.Subject, f.What)
			continue
		}
		found = true
		command.Fprintf(env.Out, "! %s:%s\n    %s\n    → %s\n", id, f.BoundSubject(), f.What, f.Fix)
		if f.Command != "" {
			command.Fprintf(env.Out, "      %s\n", f.Command)
		}
	}
	return found
}
