package awsiam

import (
	"context"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/auth/jwt"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/authmethod"
)

// AWS accounts can issue web identity tokens for their principals (outbound identity federation). With the issuer's
// keys a server can verify a token without calling AWS.

// audiencePrefix begins every audience. No other service accepts such a token, so a server cannot misuse it elsewhere.
const audiencePrefix = "lictor:"

// awsClaims is the claim with AWS-specific claims.
const awsClaims = "https://sts.amazonaws.com/"

// requestOnly are attributes proved by a signed request, but not by a token.
var requestOnly = []string{"entity_id", "session_name"}

// tokens verifies web identity tokens for a method.
type tokens struct {
	issuers  map[string]*jwt.Verifier // by URL; empty if the method accepts no tokens
	audience func() string            // returns "" while the cluster has no unique ID
}

func (s *settings) tokens(now func() time.Time, issuers *jwt.Issuers) (tokens, error) {
	t := tokens{issuers: map[string]*jwt.Verifier{}}
	for _, issuer := range s.WebIdentityIssuers {
		u, err := parseURL(issuer)
		if err != nil || u.Scheme != "https" && u.Hostname() != "127.0.0.1" {
			return t, errs.Errorf(errs.Invalid, "WebIdentityIssuers: %q is not a valid https issuer URL", clip(issuer))
		}
		if t.issuers[issuer], err = jwt.New(jwt.Config{DiscoveryURL: issuer, Algorithms: []string{"RS256", "ES384"}, Now: now, Issuers: issuers}); err != nil {
			return t, err
		}
	}
	return t, nil
}

// audience returns the function for the audience required by this cluster.
func (s *settings) audience(cluster func() string) func() string {
	return func() string {
		id := s.ServerIDHeaderValue
		if id == "" && cluster != nil {
			id = cluster()
		}
		if id == "" {
			return ""
		}
		return audiencePrefix + id
	}
}

// verifyToken verifies a web identity token. It contacts AWS only for the issuer's keys, which are cached.
func (v *verifier) verifyToken(ctx context.Context, bearer logging.Secret) (authmethod.Identity, error) {
	issuer, err := v.tokens.issuerOf(bearer)
	if err != nil {
		return authmethod.Identity{}, err
	}
	return v.acquireSlot.Verify(ctx, "", func() (authmethod.Identity, error) {
		c, err := issuer.Verify(ctx, bearer)
		if err != nil {
			return authmethod.Identity{}, err
		}
		return v.checkToken(c)
	})
}

// issuerOf returns the verifier for the issuer claimed in a token, or the only one.
func (t *tokens) issuerOf(bearer logging.Secret) (*jwt.Verifier, error) {
	if len(t.issuers) == 1 {
		for _, only := range t.issuers {
			return only, nil
		}
	}
	claimed, err := jwt.ParseUnverified(bearer)
	if err != nil {
		return nil, errs.Errorf(errs.Invalid, "error parsing token: %w", err)
	}
	issuer := t.issuers[claimed.Issuer]
	if issuer == nil {
		return nil, errs.Errorf(errs.Denied, "error validating claims: invalid issuer claim (iss): %q is not in WebIdentityIssuers",
			clip(claimed.Issuer))
	}
	return issuer, nil
}

// checkToken checks the audience and the principal of a token with a valid signature.
func (v *verifier) checkToken(c *jwt.Claims) (authmethod.Identity, error) {
	refuse := func(format string, args ...any) (authmethod.Identity, error) {
		return authmethod.Identity{}, errs.Errorf(errs.Denied, format, args...)
	}
	if audience := v.tokens.audience(); audience == "" || len(c.Audience) != 1 || c.Audience[0] != audience {
		return refuse("error validating claims: aud claim does not match any bound audience: the token is for %q, expected only %q",
			clip(strings.Join(c.Audience, " ")), audience)
	}
	p, err := parseARN(c.Subject)
	if err != nil {
		return authmethod.Identity{}, err
	}
	own, _ := c.All[awsClaims].(map[string]any)
	switch principal := own["principal_id"]; {
	case own["aws_account"] != p.account:
		return refuse("error validating claims: the aws_account claim does not match the token's subject %s", clip(c.Subject))
	case principal != nil && principal != c.Subject:
		return refuse("error validating claims: the principal_id claim does not match the token's subject %s", clip(c.Subject))
	case c.ID == "":
		return refuse("error validating claims: the token of %s has no jti claim", clip(c.Subject))
	}
	arn, f := p.canonical(), principalDetails{name: p.name, account: p.account}
	if v.settings.EnableIAMEntityDetails {
		arn, f.path, f.tags = c.Subject, pathOf(c.Subject), map[string]string{}
		tags, _ := own["principal_tags"].(map[string]any) // request tags are chosen by the caller and ignored
		for key, value := range tags {
			f.tags[key], _ = value.(string)
		}
	}
	id, err := v.settings.trustedIdentity(arn, p, f)
	if err != nil {
		return id, err
	}
	id = withoutRequestOnly(id)
	if p.kind == "user" {
		id.Others = "an IAM role with the same name, if the auth method trusts it"
	}
	id.Principal, id.Proof, id.ProofEnds, id.SingleUse = arn, c.Proof, c.Ends, true
	id.UniqueID = arn // identifies leases; a role created again under its name is trusted as before
	example := withoutRequestOnly(v.Example())
	id.Provable = &example
	return id, nil
}

// pathOf returns the path of a role or user in an ARN, including both slashes.
func pathOf(arn string) string {
	_, path, _ := strings.Cut(arn, "/")
	return "/" + path[:strings.LastIndexByte(path, '/')+1]
}

// withoutRequestOnly removes attributes that a token cannot prove, so that rules using them fail. It changes the maps of id.
func withoutRequestOnly(id authmethod.Identity) authmethod.Identity {
	for _, name := range requestOnly {
		delete(id.Attributes, name)
		delete(id.Variables, name)
		for _, alias := range id.Aliases {
			delete(alias.Attributes, name)
			delete(alias.Variables, name)
		}
	}
	return id
}

// Audience implements authmethod.WebIdentityVerifier.
func (v *verifier) Audience(ctx context.Context) (string, authmethod.Identity, error) {
	if len(v.tokens.issuers) == 0 {
		return "", authmethod.Identity{}, nil
	}
	audience := v.tokens.audience()
	if audience == "" {
		return "", authmethod.Identity{},
			errs.New(errs.Invalid, "set ServerIDHeaderValue on the auth method: "+
				"in a cluster without a mesh CA, it is required as the audience of web identity tokens")
	}
	if err := v.Ready(ctx); err != nil {
		return "", authmethod.Identity{}, err
	}
	return audience, withoutRequestOnly(v.Example()), nil
}

// Ready implements authmethod.KeyCacher.
func (v *verifier) Ready(ctx context.Context) error {
	for _, issuer := range v.tokens.issuers {
		if err := issuer.Ready(ctx); err != nil {
			return err
		}
	}
	return nil
}

// Check implements authmethod.Checker by contacting the issuers.
func (v *verifier) Check(ctx context.Context) error {
	for _, issuer := range v.tokens.issuers {
		if err := issuer.Check(ctx); err != nil {
			return errs.Errorf(errs.Unavailable, "WebIdentityIssuers: %w", err)
		}
	}
	return nil
}

// Ahead implements authmethod.ClockChecker with the largest clock difference of all issuers.
func (v *verifier) ClockOffset() (worst time.Duration) {
	for _, issuer := range v.tokens.issuers {
		if ahead := issuer.ClockOffset(); ahead.Abs() > worst.Abs() {
			worst = ahead
		}
	}
	return worst
}
