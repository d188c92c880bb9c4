package security

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/lictor/doctor/facts"
	"github.com/lictor/lictor/internal/cli/lictor/doctor/inspect"
	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/finding"
	"github.com/lictor/lictor/internal/model/review"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/internal/task/aclsetup"
)

var methodLines = []review.ID{
	review.LoginBinding, review.LoginReplay, review.LoginExpiry, review.LoginExceptions, review.TrustedRoles, review.SharedRoles,
	review.AssumeRole,
}

// weaknessLines has the line and the finding for each weakness.
var weaknessLines = map[aclsetup.WeaknessKind]struct {
	id   review.ID
	code finding.Code
}{
	aclsetup.Unbound:     {review.LoginBinding, finding.LoginsUnbound},
	aclsetup.Replayable:  {review.LoginReplay, finding.LoginsReplayable},
	aclsetup.NoExpiry:    {review.LoginExpiry, finding.LoginsNeverExpire},
	aclsetup.WeakerRoles: {review.LoginExceptions, finding.LoginsWeakerForRoles},
}

// reviewMethods completes the lines about auth methods.
func reviewMethods(f *facts.Facts, report *review.Report) {
	n := 0
	listings := map[string][]listing{}
	for _, partition := range report.Partitions {
		methods, err := f.Review.Methods[partition].Get()
		for _, method := range methods {
			m, readErr := method.Get()
			if m != nil {
				n++
				readErr = reviewMethod(report.Lines, m, listings)
			}
			err = errors.Join(err, readErr)
		}
		if err != nil {
			report.Lines.Report(finding.AuthMethodsNotReviewed, "partition "+partition, finding.Values{
				"error": inspect.Describe(err),
			}, methodLines...)
		}
	}
	for _, list := range listings {
		reviewListings(report.Lines, list)
	}
	report.Lines.Examined(plural.Count(n, "auth method"), methodLines...)
}

// listing is the entry of a role in the list of an auth method.
type listing struct {
	taskrole.Entry
	method string
}

// reviewListings reports a role that has several services in its listings together.
func reviewListings(lines review.Lines, listings []listing) {
	var methods, services []string
	for _, l := range listings {
		methods = append(methods, l.method)
		for _, s := range l.Services {
			services = append(services, s.String())
		}
	}
	if services = inspect.Unique(services); len(services) > 1 {
		lines.Report(finding.RoleListedForSeveral, listings[0].Role.Name, finding.Values{
			"method": strings.Join(methods, " or "), "services": fmt.Sprintf("%q", services),
		}, review.SharedRoles)
	}
}

// reviewMethod adds the findings of an auth method, and its entries to the listings of each role.
func reviewMethod(lines review.Lines, m *api.ACLAuthMethod, listings map[string][]listing) error {
	scope, err := tenancy.Parse(m.Partition, m.Namespace)
	if err != nil {
		return err
	}
	name := configentry.Service{Name: m.Name, Scope: scope}.String()
	terms, err := (&authmethod.Method{MaxTokenTTL: m.MaxTokenTTL, Config: m.Config}).LoginPolicy()
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	if lifetime := max(m.MaxTokenTTL, terms.MaxTokenLifetime); lifetime > review.MaxLifetime {
		lines.Report(finding.LoginsLastTooLong, name, finding.Values{"days": fmt.Sprintf("%.0f", lifetime.Hours()/24)}, review.LoginExpiry)
	}
	if m.Type != "aws-iam" {
		if m.MaxTokenTTL == 0 {
			lines.Report(finding.ExternalLoginsNeverExpire, name, finding.Values{
				"method": m.Name, "partition": scope.Partition, "namespace": scope.Namespace,
			}, review.LoginExpiry)
		}
		return nil
	}
	var config struct {
		BoundIAMPrincipalARNs []string
		TaskRoles             map[string]taskrole.Trust
		Others                map[string]any `mapstructure:",remain"`
	}
	if err := authmethod.DecodeConfig(m.Config, &config); err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	for _, w := range aclsetup.Weaknesses(m) {
		lines.Report(weaknessLines[w.Kind].code, name, finding.Values{"weakness": w.Text}, weaknessLines[w.Kind].id)
	}
	for _, arn := range config.BoundIAMPrincipalARNs {
		if _, path, _ := strings.Cut(arn, "/"); strings.HasSuffix(arn, "*") && len(path) <= len("*") {
			lines.Report(finding.WholeAccountTrusted, name, finding.Values{"arn": strconv.Quote(arn)}, review.TrustedRoles)
		}
	}
	policy, err := taskrole.NewPolicy(nil, config.TaskRoles)
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	for _, e := range policy.Entries() {
		role := e.Role.Account + "/" + strings.ToLower(e.Role.Name)
		listings[role] = append(listings[role], listing{e, name})
	}
	return nil
}
