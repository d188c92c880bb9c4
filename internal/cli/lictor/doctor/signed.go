package doctor

import (
	"context"
	"net/http"
	"net/url"
	"slices"

	"github.com/lictor/lictor/internal/auth/awsiam"
	"github.com/lictor/lictor/internal/auth/jwt"
	"github.com/lictor/lictor/internal/cli/lictor"
	"github.com/lictor/lictor/internal/model/authmethod"
)

// checkSigned checks that AWS issues tokens for logins with an auth method that trusts issuers.
func (d *doctor) checkSigned(ctx context.Context, f *findings, method string, issuers []string) {
	query := url.Values{}
	if d.partition != "" {
		query.Set("partition", d.partition)
	}
	var wanted authmethod.RequiredAudience
	if _, err := d.servers.call(ctx, http.MethodGet, "/v1/acl/login-audience/"+url.PathEscape(method), query, nil, &wanted); err != nil {
		what, remedy := explain(err)
		f.addError(remedy, "whom tokens for %s have to be for: %s", method, what)
		return
	}
	if wanted.Audience == "" {
		f.addWarning("let no rule use entity_id or session_name, and the servers reach "+firstItems(issuers)+"; or take WebIdentityIssuers away",
			"auth method %s takes signed requests alone: %s", method, wanted.Reason)
		return
	}
	switch {
	case d.aws == nil || d.aws.arn == "":
		f.addSkipped("whether AWS signs logins with %s: there are no AWS credentials", method)
	case d.aws.own != "" && (d.role == "" || d.role == d.aws.own):
		d.requestToken(ctx, f, method, wanted.Audience, issuers)
	default:
		issuer, err := lictor.Issuer(ctx, d.aws.config)
		if err != nil {
			what, _ := explain(err)
			f.addSkipped("the account's issuer: %s", what)
			return
		}
		if issuer == "" {
			f.addError(lictor.EnableIssuer, "the account issues no tokens, which %s takes", method)
			return
		}
		trustsIssuer(f, method, issuer, issuers)
	}
}

// requestToken requests a token from AWS, like a login of the task.
func (d *doctor) requestToken(ctx context.Context, f *findings, method, audience string, issuers []string) {
	token, err := awsiam.NewWebIdentityToken(ctx, awsiam.BearerInput{Region: d.aws.config.Region, STSEndpoint: d.loginConfig().STSEndpoint}, audience)
	switch {
	case lictor.IsErrorCode(err, "OutboundWebIdentityFederationDisabledException"):
		f.addError(lictor.EnableIssuer, "the account issues no tokens, which %s takes", method)
	case lictor.IsErrorCode(err, "AccessDenied"):
		f.addError(allow(d.aws.own, "consul-login-token", lictor.TokenStatement), "role %s may not sts:GetWebIdentityToken, so that it logs in with signed requests", d.aws.own)
	case err != nil:
		what, remedy := explain(err)
		f.addError(remedy, "sts:GetWebIdentityToken in %s: %s", d.aws.config.Region, what)
	default:
		claims, err := jwt.ParseUnverified(token)
		if err != nil {
			f.addError("upgrade lictor", "the token of AWS cannot be read: %v", err)
			return
		}
		trustsIssuer(f, method, claims.Issuer, issuers)
	}
}

func trustsIssuer(f *findings, method, issuer string, issuers []string) {
	if !slices.Contains(issuers, issuer) {
		f.addError(`add "`+issuer+`" to issuers in the file of lictor setup`, "auth method %s does not take tokens of the account's issuer %s", method, issuer)
		return
	}
	f.addOK("AWS signs logins with %s", method)
}
