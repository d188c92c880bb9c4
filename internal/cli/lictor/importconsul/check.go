package importconsul

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/plural"
	"github.com/lictor/lictor/internal/lib/uuid"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/internal/model/tenancy"
)

const heldLock = "held lock"

// settings are the parts of a cluster's configuration that decide what its objects mean.
type settings struct {
	datacenter, partition, node    string
	acls, keyList, lictor          bool
	defaultPolicy, intentionPolicy string
	roots                          caRoots
}

// settings also checks that the token can read everything: with any other, lists are incomplete and have status 200.
func (c *cluster) settings(ctx context.Context) (s settings, err error) {
	var self fields
	if err := c.get(ctx, "agent/self", tenancy.Default, &self); err != nil {
		return s, err
	}
	debug := self.object("DebugConfig")
	resolver := debug.object("ACLResolverSettings") // since Consul 1.11
	s.datacenter, s.partition = self.object("Config").text("Datacenter"), cmp.Or(self.object("Config").text("Partition"), tenancy.DefaultName)
	s.node = self.object("Config").text("NodeName")
	s.acls, s.keyList = debug["ACLsEnabled"] == true, debug["ACLEnableKeyListPolicy"] == true
	s.defaultPolicy = "allow"
	if s.acls {
		s.defaultPolicy = cmp.Or(resolver.text("ACLDefaultPolicy"), debug.text("ACLDefaultPolicy"))
	}
	if debug["ACLsEnabled"] == nil || s.defaultPolicy == "" {
		return s, fmt.Errorf("cannot read the default ACL policy of the %s cluster from /v1/agent/self: use a management token", c.name)
	}
	s.intentionPolicy = cmp.Or(debug.text("DefaultIntentionPolicy"), s.defaultPolicy)
	if s.acls {
		if err := c.checkToken(ctx); err != nil {
			return s, err
		}
	}
	if err := c.get(ctx, "connect/ca/roots", tenancy.Default, &s.roots); err != nil && !lacksFeature(err) {
		return s, err
	}
	err = c.get(ctx, "operator/expirations", tenancy.Default, new(any))
	if s.lictor = err == nil; rejected(err) {
		err = nil
	}
	c.noteEdition(self, s.lictor)
	return s, err
}

var errWeakToken = errors.New("might not be able to read everything: " +
	"use one whose only policy is global-management, or log in as an admin")

func (c *cluster) checkToken(ctx context.Context) error {
	var token fields
	if err := c.get(ctx, "acl/token/self", tenancy.Default, &token); err != nil {
		return err
	}
	if roles := token.objects("Roles"); len(roles) == 1 && len(token.objects("Policies")) == 0 && roles[0].text("Name") == people.Admin {
		token = nil // the policies of the role count instead
		if err := c.get(ctx, "acl/role/name/"+people.Admin, tenancy.Default, &token); err != nil {
			return err
		}
	}
	if !isManagement(token) || len(token.objects("Policies")) > 1 || len(token.objects("Roles")) > 0 { // other rules could deny
		return fmt.Errorf("the token for the %s cluster %w", c.name, errWeakToken)
	}
	return nil
}

func isManagement(token fields) bool {
	return slices.ContainsFunc(token.objects("Policies"), func(link fields) bool { return link.text("ID") == acl.GlobalManagementID })
}

func compareSettings(from, to settings) error {
	var problems []error
	for _, s := range []struct {
		name     string
		from, to any
	}{
		{"acl.enabled", from.acls, to.acls}, {"acl.default_policy", from.defaultPolicy, to.defaultPolicy},
		{"default_intention_policy", from.intentionPolicy, to.intentionPolicy}, {"acl.enable_key_list_policy", from.keyList, to.keyList},
	} {
		if s.from != s.to {
			problems = append(problems, fmt.Errorf("%s is %v in the old cluster and %v in the new one, which would change authorization "+
				"decisions: set the same value in both",
				s.name, s.from, s.to))
		}
	}
	return errors.Join(problems...)
}

// verdict is the result of checking an object of the old cluster. The zero value imports it.
type verdict struct {
	stop string // why nothing may be imported
	skip string // why the object is left out, and what to do

	harmless bool // skip needs no action
}

var accessWord = regexp.MustCompile(`(?i)[=:]\s*"(read|write|list)"`)

// check decides whether an object means the same in the new cluster.
func (p *plan) check(o *object, content fields) verdict {
	if o.kind <= kindToken && p.from.datacenter != p.to.datacenter && namesDatacenter(content, p.from.datacenter, p.to.datacenter) {
		return verdict{stop: fmt.Sprintf("it is limited to specific datacenters, so it would apply differently in datacenter %s: start the new "+
			"cluster with datacenter %s",
			p.to.datacenter, p.from.datacenter)}
	}
	switch o.kind {
	case kindPolicy:
		return verdict{stop: p.checkRules(content.text("Rules"))}
	case kindToken:
		return p.checkToken(o, content)
	case kindEntry, kindIntention:
		return p.checkEntry(o, content)
	case kindService:
		return p.checkSkipped(o, content, skippedOfService)
	case kindQuery:
		if content.text("Session") != "" {
			return verdict{skip: "it is bound to a session: its client has to create it again"}
		}
	}
	return verdict{}
}

// checkRules returns why a policy could grant more in the new cluster, or "".
func (p *plan) checkRules(text string) string {
	rules, err := acl.ParseRules(text)
	if err != nil {
		return fmt.Sprintf("%v: correct it in the old cluster", err)
	}
	if p.from.lictor {
		return ""
	}
	for _, match := range accessWord.FindAllStringSubmatch(text, -1) {
		if word := match[1]; word != strings.ToLower(word) {
			return fmt.Sprintf("the access level %q is not in lower case, so Consul can treat it as a denial, "+
				"but Lictor would grant access. "+
				"In the old cluster's policy, write %q to grant access or \"deny\" to deny it", word,
				strings.ToLower(word))
		}
	}
	for resource, names := range p.names {
		for _, name := range names {
			if label := rules.GrantsByCase(resource, name); label != "" {
				return fmt.Sprintf("the rule for %q would also match %q, because names in Lictor are case-insensitive: correct the rule's "+
					"case, or remove the rule", label, name)
			}
		}
	}
	return ""
}

// noteCase reports the policies and intentions that decide differently because Consul compares their names with case.
func (p *plan) noteCase() {
	if p.from.lictor {
		return
	}
	mixedCase := map[string]string{} // the names of services with upper-case letters, by their lower case
	for _, name := range p.names[acl.Service] {
		if folded := tenancy.Fold(name); folded != name {
			mixedCase[folded] = name
		}
	}
	for _, o := range p.wanted {
		var names []string
		if o.kind == kindPolicy {
			if rules, err := acl.ParseRules(o.content.text("Rules")); err == nil {
				names = rules.LabelsAffectedByCase(p.names)
			}
		} else if o.intention != nil {
			names = []string{o.entry.text("Name")}
			for _, source := range o.entry.objects("Sources") { // those that differ only in case are one object
				if tenancy.SameName(source.text("Name"), o.intention.source.text("Name")) {
					names = append(names, source.text("Name"))
				}
			}
			names = slices.DeleteFunc(names, func(name string) bool { return tenancy.Fold(name) == name && mixedCase[name] == "" })
		}
		if len(names) > 0 {
			p.notes = append(p.notes, fmt.Sprintf("%s: it is imported, but the new cluster ignores the case of %q, so it can allow or deny "+
				"more there: if that is wrong, correct the names in the old cluster", o, names))
		}
	}
}

// catalogNames returns the names of the services and nodes of the default namespace.
func (c *cluster) catalogNames(ctx context.Context) (map[acl.Resource][]string, error) {
	var services fields
	if err := c.get(ctx, "catalog/services", tenancy.Default, &services); err != nil {
		return nil, err
	}
	names := map[acl.Resource][]string{acl.Service: slices.Sorted(maps.Keys(services))}
	err := c.each(ctx, "catalog/nodes", tenancy.Default, func(node fields) { names[acl.Node] = append(names[acl.Node], node.text("Node")) })
	return names, err
}

func namesDatacenter(f fields, names ...string) bool {
	list, _ := f["Datacenters"].([]any)
	for _, name := range names {
		if f.text("Datacenter") == name || slices.Contains(list, any(name)) {
			return true
		}
	}
	links := slices.Concat(f.objects("ServiceIdentities"), f.objects("NodeIdentities"), f.objects("TemplatedPolicies"))
	return slices.ContainsFunc(links, func(link fields) bool { return namesDatacenter(link, names...) })
}

func (p *plan) checkToken(o *object, token fields) verdict {
	secret := token.text("SecretID")
	expiry, err := time.Parse(time.RFC3339Nano, token.text("ExpirationTime"))
	other, taken := p.secrets[secret]
	switch {
	case o.id == acl.AnonymousAccessor:
	case secret == logging.Hidden:
		return verdict{stop: "the old cluster hides this token's secret: run the import with a management token of the old cluster"}
	case token["Legacy"] == true || token.text("Rules") != "" || token.text("Type") != "":
		return verdict{skip: "it is a legacy token: upgrade it in the old cluster with consul acl token update -upgrade-legacy"}
	case taken && other.accessor != o.id && other.management && isManagement(token):
		return verdict{harmless: true, skip: "not imported, because management token " + other.accessor +
			" of the new cluster already has the same secret: no action is needed"}
	case taken && other.accessor != o.id:
		return verdict{stop: "token " + other.accessor +
			" of the new cluster has the same secret as this token, but different permissions. The import stops while both exist, " +
			"and deleting one denies its users in that cluster"}
	case !uuid.Valid(secret):
		return verdict{skip: "its secret is not a UUID, which Lictor requires: give its users a new token"}
	case err == nil && time.Until(expiry) < 2*time.Minute && !taken:
		return verdict{harmless: true, skip: "not imported, because the token expires within two minutes: no action is needed"}
	}
	return verdict{}
}

func (p *plan) checkEntry(o *object, entry fields) verdict {
	if v := p.checkSkipped(o, entry, skippedOfEntry); v.stop != "" {
		return v
	}
	entryKind := entry.text("Kind")
	if !p.from.lictor { // these have no effect in a Lictor cluster either
		if entryKind == "api-gateway" && entry.object("TLS")["Enabled"] == true {
			return verdict{skip: "with TLS.Enabled it serves HTTPS in Consul 2.1, but would serve plain HTTP in Lictor, where each " +
				"HTTPS listener needs a certificate. Clients that trust only the current one reject another"}
		}
		for _, name := range []string{"EnvoyExtensions", "ExtAuthz"} {
			if entry[name] != nil && entry.object(name)["Enabled"] != false {
				return verdict{stop: name + " can deny calls in Consul, but has no effect in Lictor, so the import stops while the " +
					"entry has it. Without it, only intentions restrict these calls, also in the old cluster"}
			}
		}
	}
	_, err := configentry.DecodeJSON(encode(scoped(o, entry)))
	switch {
	case err == nil: // the servers validate the rest
	case entryKind == "service-intentions" || entryKind == "jwt-provider":
		return verdict{stop: fmt.Sprintf("%v; correct the entry in the old cluster: skipping it could allow calls that are denied now", err)}
	default:
		return verdict{skip: fmt.Sprintf("%v: correct the entry in the old cluster, or create it in the new cluster yourself", err)}
	}
	return verdict{}
}

// checkSkipped stops at a check of access that the new servers would refuse, after other objects have been written.
func (p *plan) checkSkipped(o *object, content fields, checksOf func(fields) []configentry.SkippedCheck) verdict {
	var stored []configentry.SkippedCheck
	if existing := p.existing[o.ref]; existing != nil {
		stored = checksOf(existing.content)
	}
	if err := configentry.RefuseAddedChecks(checksOf(content), stored); err != nil {
		return verdict{stop: fmt.Sprintf("in the new cluster, %v. Make that change in the old cluster", err)}
	}
	return verdict{}
}

func skippedOfEntry(content fields) []configentry.SkippedCheck {
	e, err := configentry.DecodeJSON(encode(content))
	if err != nil { // checkEntry reports it
		return nil
	}
	return configentry.SkippedChecks(e)
}

func skippedOfService(content fields) []configentry.SkippedCheck {
	var extensions []map[string]any
	for _, x := range content.object("Proxy").objects("EnvoyExtensions") {
		extensions = append(extensions, x)
	}
	return configentry.SkippedProxyChecks(extensions)
}

// scoped returns content with the object's scope, for the bodies that are decoded without the request's.
func scoped(o *object, content fields) fields {
	out := content.without()
	if o.scope.Partition != tenancy.DefaultName {
		out["Partition"] = o.scope.Partition
	}
	if o.scope.Namespace != tenancy.DefaultName {
		out["Namespace"] = o.scope.Namespace
	}
	return out
}

// leftBehind describes what the old cluster has besides objects that can be imported.
func (c *cluster) leftBehind(ctx context.Context) (notes []string, err error) {
	for _, l := range []struct{ path, noun, note string }{
		{"session/list", "session", "applications have to create new ones"},
		{"peerings", "peering", "establish them again in the new cluster; the peers must run Lictor"},
		{"acl/auth-methods", "auth method", "login tokens are not imported, so workloads log in again"},
	} {
		all, err := c.list(ctx, l.path, tenancy.Default)
		if err != nil && !rejected(err) {
			return nil, err
		}
		if len(all) > 0 {
			notes = append(notes, plural.Count(len(all), l.noun)+": "+l.note)
		}
	}
	var datacenters []string
	if err := c.get(ctx, "catalog/datacenters", tenancy.Default, &datacenters); err != nil {
		return nil, err
	}
	if len(datacenters) > 1 {
		notes = append(notes, "other datacenters: import each into a separate cluster, and peer the clusters")
	}
	return append(notes,
		"agents, with their services and checks: they register again when they join the new cluster",
		"gossip keys, autopilot and CA settings: set them in the new cluster's configuration",
		"Raft indexes and virtual IPs: the new cluster assigns new ones, so restart clients that use blocking queries"), nil
}
