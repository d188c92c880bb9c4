package loginapi

import (
	"fmt"

	"github.com/lictor/lictor/internal/cluster/fsm"
	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/internal/model/taskrole"
)

// singleUse reports whether a bearer token is denied after its first use.
func (p *loginPlan) singleUse() bool {
	return p.terms.SingleUseTokens && !p.id.Weaker || p.id.SingleUse
}

// proofUsedError is returned for a reused bearer token.
func (p *loginPlan) proofUsedError() error {
	if p.method.HasConfigKey(people.ConfigKey) {
		// A signature of AWS has the time in seconds, so a client that adds no nonce signs the same request again.
		p.steps.Change = "in place of Terraform's auth_login_aws, or another client that sends one twice, " +
			"set CONSUL_HTTP_TOKEN to the output of lictor login -print-token"
		return fmt.Errorf("%w, and is valid for one login only: %s", fsm.ErrProofUsed, p.steps.Change)
	}
	if p.id.SingleUse || !p.singleUse() {
		p.steps.Change = "create a new bearer token for each login"
		return fsm.ErrProofUsed
	}
	p.steps.Change = p.withWeakerAdvice("create a new bearer token for each login")
	return fmt.Errorf("%w, and auth method %q has SingleUseTokens: %s", fsm.ErrProofUsed, p.method.Name, p.steps.Change)
}

// explainUnbound adds advice to the error of a strict auth method for a login without a server ID.
func (p *loginPlan) explainUnbound(err error) error {
	if !p.terms.SingleUseTokens || !reason.Is(err, reason.IAMServerIDMissing) {
		return err
	}
	p.steps.Change = p.withWeakerAdvice("sign the auth method's ServerIDHeaderValue, " +
		"with CONSUL_ECS_SERVER_ID, consulLogin.serverIdHeaderValue or -aws-server-id-header-value")
	return fmt.Errorf("%w: %s", err, p.steps.Change)
}

// withWeakerAdvice extends advice if the auth method is one for tasks.
func (p *loginPlan) withWeakerAdvice(advice string) string {
	if p.method.Type != "aws-iam" || !p.method.HasConfigKey("IAMEntityTags") && p.terms.LeaseMetaKey == "" {
		return advice
	}
	return advice + "; " + taskrole.WeakerAdvice
}
