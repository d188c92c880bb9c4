package overview

import (
	"cmp"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/model/authmethod"
)

// refusedLogin is a refused login with the evaluation of each rule, as returned by /v1/acl/login/.
type refusedLogin struct {
	ID                   string
	Time                 time.Time
	AuthMethod, Type     string
	Namespace, Partition string
	Cause                authmethod.Cause
	Reason, Change       string
	Command, Principal   string
	Trusted              []string
	Identity             *struct {
		Principal        string
		Values           map[string]string
		Selector, Others string
	}
	NamespaceRules []struct {
		Selector, BindNamespace, Namespace, Error string
		Matches                                   bool
	}
	BindingRules []struct {
		ID, Selector, BindType, BindName, Name, Error string
		Matches, Missing, Beyond                      bool
	}
	// Now is the result of the same login with the current rules; nil if unknown.
	Now *struct {
		Allowed        bool
		Cause          authmethod.Cause
		Reason, Change string
	} `json:"-"`
}

// OffersRule reports whether another binding rule would admit the login, also by the current rules if they are known.
func (l *refusedLogin) OffersRule() bool {
	return l.Cause == authmethod.CauseNoRule && !l.HasChanged() && l.Identity.Selector != ""
}

// HasChanged reports whether the login would now succeed or fail for another cause, so that its solution is outdated.
func (l *refusedLogin) HasChanged() bool { return l.Now != nil && l.Now.Cause != l.Cause }

// Service returns the default name of the service that a new rule grants.
func (l *refusedLogin) Service() string {
	return strings.ToLower(cmp.Or(l.Identity.Values["entity_name"], l.Identity.Values["serviceaccount.name"])) // as services are
}

func readRefused(r *frame.Request) (*refusedLogin, error) {
	var found refusedLogin
	if _, err := r.Client.Raw().Query("/v1/acl/login/"+frame.Segment(r.Get("id")), &found, r.Once()); err != nil {
		return nil, err
	}

	// A dry run has neither the bearer token nor the principal, so it would pass a reused token and a revoked person.
	if !found.Cause.IsInRules() {
		return &found, nil
	}
	// An error, such as missing permission, is not shown: the page is about the refused login.
	question := map[string]any{
		"AuthMethod": found.AuthMethod, "Namespace": found.Namespace, "Partition": found.Partition, "Identity": found.Identity.Values,
	}
	if _, err := r.Client.Raw().Write("/v1/acl/login/explain", question, &found.Now, nil); err != nil {
		found.Now = nil
	}
	return &found, nil
}

func showRefused(r *frame.Request) (any, error) { return readRefused(r) }

// addRule creates a binding rule, unless the page would no longer offer one.
func addRule(r *frame.Request) (next string, err error) {
	login, err := readRefused(r)
	if err != nil {
		return "", err
	}
	if !login.OffersRule() {
		return "", frame.Conflict("No binding rule was added, because this login is not refused for lack of one.")
	}
	f := r.PostForm
	_, _, err = r.Client.ACL().BindingRuleCreate(&api.ACLBindingRule{
		AuthMethod: login.AuthMethod, Namespace: login.Namespace, Partition: login.Partition,
		Selector: f.Get("selector"), BindType: api.BindingRuleBindType(f.Get("type")), BindName: f.Get("name"),
		Description: "Created in the web UI to allow a login that was refused",
	}, nil)
	return r.Link("refused", "id", r.Get("id"), "done", "added"), err
}
