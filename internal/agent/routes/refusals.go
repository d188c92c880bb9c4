package routes

import (
	"context"

	"github.com/lictor/lictor/internal/api/v1/attentionapi"
	"github.com/lictor/lictor/internal/api/v1/loginapi"
	"github.com/lictor/lictor/internal/diagnosis/clusterdiag"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// DeniedLogins returns the denied logins in the format of package attentionapi.
func DeniedLogins(of *loginapi.Logins) func(acl.Caller, tenancy.Scope) []attentionapi.DeniedLogin {
	return func(caller acl.Caller, in tenancy.Scope) (found []attentionapi.DeniedLogin) {
		for _, r := range of.DeniedLogins(caller, in) {
			one := attentionapi.DeniedLogin{
				DeniedLogin: clusterdiag.DeniedLogin{
					ID: r.ID, AuthMethod: r.AuthMethod, Principal: r.Principal, Reason: r.Reason, Change: r.Change, Command: r.Command,
					Unreachable: r.Unreachable, Scope: r.Scope, Time: r.Time,
				},
				Accepted: func(ctx context.Context) bool { return of.Accepts(ctx, r) },
			}
			if r.Identity != nil {
				one.Principal = r.Identity.Principal
			}
			found = append(found, one)
		}
		return found
	}
}
