package attentionapi

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/lib/awsapi"
	"github.com/lictor/lictor/internal/lib/shellquote"
	"github.com/lictor/lictor/internal/lib/taskmeta"
	"github.com/lictor/lictor/internal/mesh/envoyvalidate"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/catalog"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Remaining validity at which certificates and tokens are reported.
const (
	certificateNotice = 30 * 24 * time.Hour
	tokenNotice       = 7 * 24 * time.Hour
)

// logins reports denied logins of the last hour. Repeated attempts are one item.
func (l *request) logins(c *Concern) error {
	if !l.Resolver.Enabled {
		return nil
	}
	type same struct{ method, principal, reason string }
	known := map[same]int{}
	for _, r := range l.DeniedLogins(l.caller, l.scope) {
		if r.Unreachable != "" { // see issuers
			continue
		}
		key := same{r.AuthMethod, r.Principal, r.Reason}
		if at, again := known[key]; again {
			if at >= 0 {
				c.Items[at].Times++
			}
			continue
		}
		if c.Count < maxItems && r.Accepted != nil && r.Accepted(l.ctx) { // the rules were changed after the denial
			known[key] = -1
			continue
		}
		known[key] = c.Count
		c.add(Item{
			Severity: Failure, What: fmt.Sprintf("%s was refused by %s: %s", cmp.Or(r.Principal, "A login with an unknown identity"), r.AuthMethod, firstLine(awsapi.ErrorMessage(r.Reason))),
			Remedy:  cmp.Or(r.Change, "inspect the login for details"),
			Command: cmp.Or(r.Command, shellquote.Command("consul", "acl", "auth-method", "explain", "-login-id", r.ID)),
			About:   "login", Name: r.ID, Scope: r.Scope, Times: 1, Last: r.Time,
			Headline: cmp.Or(taskmeta.ResourceName(r.Principal), "An unknown identity") + " cannot log in",
			key:      r.AuthMethod + " " + r.Principal,
		})
	}
	if c.Count == 0 {
		l.hasPermission(c, l.scope.PartitionRoot(), acl.ACLRead)
	}
	return nil
}

// certificates reports expiring certificates: the roots of the mesh CA, which are public, and the certificates of this
// server.
func (l *request) certificates(c *Concern) error {
	rootEnd, err := activeRootEnd(l.tx, l.ws)
	if err != nil {
		return err
	}
	ends := func(what, remedy, command string, at time.Time) {
		left := at.Sub(l.now)
		if at.IsZero() || left >= certificateNotice {
			return
		}
		severity, says, state := Warning, "expires at ", " expires soon"
		if left <= 0 {
			severity, says, state = Failure, "expired at ", " has expired"
		}
		c.add(Item{
			Severity: severity, Headline: what + state, What: what + " " + says + at.UTC().Format(time.RFC3339),
			Remedy: remedy, Command: command, Scope: tenancy.Default, Last: at.UTC(), key: what,
		})
	}
	ends("The root certificate of the mesh CA", "rotate the root certificate (see docs/mesh/certificates.md)",
		"consul connect ca set-config -config-file FILE", rootEnd)
	if l.hasPermission(c, tenancy.Default, acl.OperatorRead) {
		l.meshCA(c)
		for _, e := range l.Certificates() {
			ends("This server's certificate "+e.What, "replace the file, and reload", "consul reload", e.Ends)
		}
	}
	return nil
}

// security reports a server port without TLS.
func (l *request) security(c *Concern) error {
	if l.hasPermission(c, tenancy.Default, acl.OperatorRead) && l.AcceptsPlaintext() {
		c.add(Item{
			Severity: Warning, Scope: tenancy.Default, Headline: "The RPC port accepts plaintext",
			What:   "This server's RPC port accepts plaintext, so anyone who can reach it can act as a server",
			Remedy: "once all agents use TLS, set tls.internal_rpc.verify_incoming: docs/operate/cluster.md",
		})
	}
	return nil
}

// firstLine returns the first line of a check's output, shortened if necessary.
func firstLine(output string) string {
	line, _, _ := strings.Cut(strings.TrimSpace(output), "\n")
	if len(line) > 200 {
		line = strings.ToValidUTF8(line[:200], "") + "…"
	}
	return cmp.Or(line, "no output")
}

// maxExpiring is the maximum number of checked tokens.
const maxExpiring = 10_000

// tokens reports expiring tokens, except tokens of logins, which are renewed automatically.
func (l *request) tokens(c *Concern) error {
	if !l.Resolver.Enabled || !l.hasPermission(c, l.scope.PartitionRoot(), acl.ACLRead) {
		return nil
	}
	soon, err := l.tx.TokensExpiring(l.now.Add(tokenNotice), maxExpiring)
	if err != nil {
		return err
	}
	for _, t := range soon {
		if t.AuthMethod != "" || t.Partition != l.scope.Partition || !l.caller.Allowed(t.Scope, acl.ACLRead, "") || t.Expired(l.now) {
			continue
		}
		c.add(Item{
			Severity: Warning, Headline: "Token " + catalog.ShortID(t.AccessorID) + " expires soon",
			What: fmt.Sprintf("Token %s (%s) expires at %s", catalog.ShortID(t.AccessorID), cmp.Or(t.Description, "no description"),
				t.ExpirationTime.UTC().Format(time.RFC3339)),
			Remedy: "replace the token", Command: shellquote.Command("consul", "acl", "token", "clone", "-accessor-id", t.AccessorID),
			About: "token", Name: t.AccessorID, Scope: t.Scope, Last: t.ExpirationTime.UTC(),
		})
	}
	return nil
}

// versions reports agents with another version than most.
func (l *request) versions(c *Concern) error {
	if !l.hasPermission(c, tenancy.Default, acl.OperatorRead) {
		return nil
	}
	all := l.Versions()
	releases := slices.SortedFunc(maps.Keys(all), func(a, b string) int { return cmp.Or(len(all[b])-len(all[a]), cmp.Compare(a, b)) })
	for _, release := range releases[min(1, len(releases)):] {
		names := all[release]
		some := strings.Join(names[:min(5, len(names))], ", ")
		if len(names) > 5 {
			some += ", …"
		}
		c.add(Item{
			Severity: Warning, What: fmt.Sprintf("%d of the agents run %s, while most run %s. Affected agents: %s",
				len(names), release, releases[0], some),
			Remedy:  "upgrade all agents to the same release (see docs/operate/upgrades.md)",
			Command: "consul members -detailed", Scope: tenancy.Default, Headline: "Some agents run " + release,
		})
	}
	return nil
}

// settings reports settings of config entries without effect.
func (l *request) settings(c *Concern) error {
	for _, kind := range configentry.Kinds() {
		entries, err := l.tx.ConfigEntries(l.ws, kind, l.scope)
		if err != nil {
			return err
		}
		for _, e := range entries {
			if !l.CanRead(l.caller, e) {
				continue
			}
			at := Item{Command: shellquote.Command("consul", "config", "read", "-kind", string(e.Kind), "-name", e.Name), About: "entry", Name: string(e.Kind) + "/" + e.Name, Scope: e.Scope}
			if err := envoyvalidate.Entry(e); err != nil {
				at.Severity, at.What, at.Remedy = Failure, fmt.Sprintf("%s/%s: %v", e.Kind, e.Name, err), "correct the setting: proxies cannot apply it"
				at.Headline = at.Name + " has an invalid setting"
				c.add(at)
			}
			for _, idle := range e.Warnings() {
				at.Severity, at.What, at.Remedy = Warning, fmt.Sprintf("%s/%s: %s", e.Kind, e.Name, idle), "correct or remove the setting"
				at.Headline, at.key = at.Name+" has a setting to review", idle
				c.add(at)
			}
		}
	}
	return nil
}
