package overview

import (
	"cmp"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/agent/ui/frame"
)

// refusedLogin is a refused login with the evaluation of each rule, as returned by /v1/acl/login/.
type refusedLogin struct {
	ID                   string
	Time                 time.Time
	AuthMethod, Type     string
	Namespace, Partition string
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
		Reason, Change string
	} `json:"-"`
	Selector, Service string `json:"-"` // defaults for a binding rule that allows the login
	Done              bool   `json:"-"` // a rule has been added
}

func showRefused(r *frame.Request) (any, error) {
	var found refusedLogin
	if _, err := r.Client.Raw().Query("/v1/acl/login/"+frame.Segment(r.Get("id")), &found, r.Once()); err != nil {
		return nil, err
	}
	if found.Identity == nil {
		return &found, nil
	}
	found.Done = r.Get("done") != ""
	found.Selector = found.Identity.Selector
	found.Service = strings.ToLower(cmp.Or(found.Identity.Values["entity_name"], found.Identity.Values["serviceaccount.name"])) // as services are
	// An error, such as missing permission, is not shown: the page is about the refused login.
	question := map[string]any{"AuthMethod": found.AuthMethod, "Namespace": found.Namespace, "Partition": found.Partition, "Identity": found.Identity.Values}
	if _, err := r.Client.Raw().Write("/v1/acl/login/explain", question, &found.Now, (&api.WriteOptions{}).WithContext(r.Context())); err != nil {
		found.Now = nil
	}
	for _, b := range found.BindingRules {
		if b.Matches && b.Error != "" {
			found.Selector = "" // this rule refuses the login, and another rule would not help
		}
	}
	return &found, nil
}

// addRule creates a binding rule.
func addRule(r *frame.Request) (next string, err error) {
	f := r.PostForm
	_, _, err = r.Client.ACL().BindingRuleCreate(&api.ACLBindingRule{
		AuthMethod: f.Get("method"), Selector: f.Get("selector"), BindType: api.BindingRuleBindType(f.Get("type")), BindName: f.Get("name"),
		Namespace: r.Get("ns"), Partition: r.Get("partition"), Description: "Created in the web UI to allow a login that was refused",
	}, (&api.WriteOptions{}).WithContext(r.Context()))
	return r.Link("refused", "id", r.Get("id"), "done", "added"), err
}
