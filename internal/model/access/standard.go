package access

import (
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/ecsstatus"
	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/internal/model/taskrole"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// This file has the most that lictor setup and the controllers grant, with any settings. The limits are permissions and not texts, since
// the texts differ between releases. TestReview_NoDriftAfterSetup compares them with what is written.

// purpose is whom an auth method of setup admits.
type purpose int

const (
	notOfSetup purpose = iota
	forServices
	forClients
	forPeople
	forController
)

var (
	defaultMethods = map[string]purpose{"iam-ecs-service-token": forServices, "iam-ecs-client-token": forClients}
	// renamedMethods has the descriptions by which methods with other names are recognized.
	renamedMethods = map[string]purpose{
		"AWS IAM auth method for ECS service tokens": forServices, "AWS IAM auth method for ECS client tokens": forClients,
	}
	controllerDescription = regexp.MustCompile(`^Controller of (arn:[\w:/-]+), listed by `)
	awsIssuer             = regexp.MustCompile(`^https://[\w-]+\.tokens\.sts\.global\.api\.aws$`)
	trustedPath           = regexp.MustCompile(`^arn:[a-z-]+:iam::\d{12}:role/(.*/)?\*$`)

	standardNamespaceRule = authmethod.NamespaceRule{Selector: hasTag(taskrole.TagNamespace), BindNamespace: tagValue(taskrole.TagNamespace)}

	// maxLifetimes include all renewals.
	maxLifetimes = map[purpose]time.Duration{forServices: 24 * day, forClients: 24 * day, forPeople: 12 * time.Hour, forController: day}
)

const (
	day        = 24 * time.Hour
	setupOwner = "lictor setup"

	catalogReads   = `namespace_prefix "" { node_prefix "" { policy = "read" } service_prefix "" { policy = "read" } }`
	anonymousLimit = `partition_prefix "" { ` + catalogReads + ` }`
	clientLimit    = `node_prefix "" { policy = "write" } ` + catalogReads
)

var gatewayLimits = map[string]string{
	"api-gateway":         `mesh = "read" ` + catalogReads,
	"mesh-gateway":        `mesh = "write" partition_prefix "" { peering = "read" }`,
	"ingress-gateway":     catalogReads,
	"terminating-gateway": "",
}

func hasTag(key string) string   { return fmt.Sprintf(`entity_tags[%q] != ""`, key) }
func tagValue(key string) string { return "${entity_tags." + key + "}" }
func hasRole(name string) string { return fmt.Sprintf("%q in %s", name, people.Attribute) }

func isGateway(kind string) string {
	return fmt.Sprintf("entity_tags[%q] == %q", taskrole.TagGatewayKind, kind)
}

func purposeOf(m *authmethod.Method) purpose {
	switch {
	case m.Type != typeIAM || m.Namespace != tenancy.DefaultName:
		return notOfSetup
	case m.Name == people.Method && m.IsDefault():
		return forPeople
	case strings.HasPrefix(m.Name, "lictor-controller-") && controllerDescription.MatchString(m.Description):
		return forController
	case defaultMethods[m.Name] != notOfSetup:
		return defaultMethods[m.Name]
	}
	return renamedMethods[m.Description]
}

// controlledCluster returns the ARN of the ECS cluster of a method forController.
func (m *method) controlledCluster() string {
	return controllerDescription.FindStringSubmatch(m.Description)[1]
}

// standardRule reports whether setup writes a binding rule, and the most that its role or policy then grants.
func (m *method) standardRule(r *authmethod.BindingRule) (limit string, standard bool) {
	is := func(kind, name, selector string) bool {
		return r.BindType == kind && r.BindName == name && r.Selector == selector
	}
	switch purposeOf(m.Method) {
	case forPeople:
		return people.Rules(r.BindName),
			people.IsBuiltin(r.BindName) && is(authmethod.BindRole, r.BindName, hasRole(r.BindName))
	case forController:
		return fmt.Sprintf(`controller %q { policy = "write" }`, m.controlledCluster()), is(authmethod.BindPolicy, m.Name, "")
	case forClients:
		fixedRole := is(authmethod.BindRole, r.BindName, "") && len(authmethod.Variables(r.BindName)) == 0
		ofClients := r.BindName == "consul-ecs-client-role" || r.Description == "Bind a policy for Consul clients on ECS"
		return clientLimit, fixedRole && ofClients || is(authmethod.BindNode, "${session_name}", "")
	case forServices:
		for kind, limit := range gatewayLimits {
			if is(authmethod.BindRole, "consul-ecs-"+kind+"-role", isGateway(kind)) {
				return limit, true
			}
		}
		return catalogReads, is(authmethod.BindService, tagValue(taskrole.TagServiceName), "") ||
			is(authmethod.BindPolicy, ecsstatus.CrossNamespacePolicy, hasTag(taskrole.TagServiceName))
	}
	return "", false
}

// standardSelector returns the selector with which setup writes a rule, and false if there is none.
func (m *method) standardSelector(r authmethod.BindingRule) (string, bool) {
	selectors := []string{"", hasRole(r.BindName), hasTag(taskrole.TagServiceName)}
	for kind := range gatewayLimits {
		selectors = append(selectors, isGateway(kind))
	}
	for _, selector := range selectors {
		r.Selector = selector
		if _, standard := m.standardRule(&r); standard {
			return selector, true
		}
	}
	return "", false
}
