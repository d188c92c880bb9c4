package overview

import (
	"net/http"
	"time"

	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/revocation"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Revocation has the pages that list revocations, and confirm a new one.
var Revocation = frame.Set{Pages: []frame.Page{
	{Path: "revocations", Title: "Revocations", Group: "Mesh", Show: showRevocations},
	{Path: "revoke", Title: "Revoke", Parent: "revocations", Show: showRevocationPlan, Do: revoke},
}}

func showRevocations(r *frame.Request) (any, error) {
	var list revocation.List
	q := r.Follow()
	q.WaitTime = min(q.WaitTime, 3*time.Second) // the confirmation of a proxy does not end the wait
	_, err := r.Client.Raw().Query(revocation.Path, &list, frame.NeedsLeader(q))
	return &list, err
}

// revocationPath returns the route for the task or service in the address of the page.
func revocationPath(r *frame.Request) string {
	if task := r.Get("task"); task != "" {
		return revocation.Path + "/task/" + frame.Segment(task)
	}
	return revocation.Path + "/service/" + frame.Segment(r.Get("service"))
}

func showRevocationPlan(r *frame.Request) (any, error) {
	var plan revocation.Plan
	_, err := r.Client.Raw().Query(revocationPath(r), &plan, frame.NeedsLeader(r.Once()))
	if frame.StatusOf(err) == http.StatusForbidden { // the error names only the first that is missing
		r.NeedRules(r.ScopeOf(""), frame.Rule(acl.RevocationWrite, ""))
		r.NeedRules(tenancy.Default, frame.Rule(acl.OperatorRead, ""))
	}
	return &plan, err
}

func revoke(r *frame.Request) (string, error) {
	if r.PostForm.Get("do") != "revoke" {
		return "", frame.Invalid("Nothing was revoked: confirm with the button.")
	}
	opts := revocation.Options{Now: r.PostForm.Has("now"), Force: r.PostForm.Has("force")}
	_, err := r.Client.Raw().Write(revocationPath(r), opts, nil, nil)
	return r.Link("revocations"), err
}
