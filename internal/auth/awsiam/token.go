package awsiam

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/strict"
)

// Limits on unauthenticated input.
const (
	maxBearer = 64 << 10 // bytes of a bearer token
	maxURL    = 2048     // bytes
	maxDepth  = 4        // nesting of JSON; three levels are in use
	maxAge    = 15 * time.Minute
)

var strictBase64 = base64.StdEncoding.Strict()

// login is a parsed and checked bearer token.
type login struct {
	sts *signedRequest
	iam *signedRequest // nil without entity details
}

// claimedIdentity returns the unverified identity in the token: the embedded IAM request, or the access key.
func (l *login) claimedIdentity() string {
	if l.iam != nil {
		return l.iam.body
	}
	return strings.Clone(l.sts.auth.accessKeyID) // without the rest of the token in memory
}

// parse checks bearer in the order and with the texts that clients expect, followed by stricter checks. It returns
// errs.Invalid, or errs.Denied for the ID of another server and for an invalid date.
func (v *verifier) parse(bearer logging.Secret) (*login, error) {
	if len(bearer) > maxBearer {
		return nil, errs.Errorf(errs.Invalid, "invalid token: longer than %d bytes", maxBearer)
	}
	target, body, header, err := unwrap(bearer.Reveal(), v.sts)
	if err != nil {
		return nil, err
	}
	l := &login{sts: &signedRequest{action: actionGetCallerIdentity, target: target, header: header}}
	if err := l.sts.setBody(body); err != nil {
		return nil, errs.Errorf(errs.Invalid, "iam_request_body error: %w", err)
	}
	if q := queryOf(target); q != "" {
		return nil, errs.Errorf(errs.Invalid, "URL query parameters are not allowed for security reasons: found %q", clip(q))
	}
	if err := header.checkAmazonNames(v.settings.AllowedSTSHeaderValues); err != nil {
		return nil, err
	}
	if v.settings.EnableIAMEntityDetails {
		if l.iam, err = header.entityRequest(v.iam); err != nil {
			return nil, err
		}
	}
	for _, r := range []*signedRequest{l.sts, l.iam} {
		if r == nil {
			continue
		}
		if err := r.checkServerID(v.settings.requiredServerID(l)); err != nil {
			return nil, err
		}
	}
	if err := l.seal(v); err != nil {
		return nil, err
	}
	return l, nil
}

// seal checks the scope and headers of both signatures, and sets the headers to send.
func (l *login) seal(v *verifier) error {
	var bound []string
	if l.iam != nil {
		bound = []string{entityMethodHeader, entityURLHeader, entityHeadersHeader, entityBodyHeader}
	}
	if err := l.sts.seal("sts", bound, v.settings.AllowedSTSHeaderValues, v.now()); err != nil {
		return err
	}
	if l.iam == nil {
		return nil
	}
	return l.iam.seal("iam", nil, nil, v.now())
}

// unwrap decodes the JSON and base64 of a bearer token (rows 1 to 6).
func unwrap(text string, sts service) (target *url.URL, body string, header headers, err error) {
	fail := func(err error) (*url.URL, string, headers, error) {
		return nil, "", nil, errs.Errorf(errs.Invalid, "invalid token: %w", err)
	}
	var outer bearerToken
	if err := decodeJSON([]byte(text), &outer); err != nil {
		return fail(err)
	}
	var parts [3][]byte
	for i, text := range []string{outer.URL, outer.Headers, outer.Body} {
		if parts[i], err = strictBase64.DecodeString(text); err != nil {
			return fail(err)
		}
	}
	if header, err = decodeHeaders(parts[1]); err != nil {
		return fail(err)
	}
	if target, err = parseTarget(string(parts[0])); err != nil {
		return fail(err)
	}
	if outer.Method != http.MethodPost {
		return nil, "", nil, errs.New(errs.Invalid, "iam_http_request_method must be POST"+loginHint)
	}
	if err := sts.check(target); err != nil {
		return nil, "", nil, err
	}
	return target, string(parts[2]), header, nil
}

// parseTarget parses a signed URL. queryOf checks its query.
func parseTarget(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err != nil || u.Scheme == "" || u.Host == "" || len(text) > maxURL {
		return nil, fmt.Errorf("url is invalid: %q", clip(text))
	}
	if u.Fragment == "" && strings.Contains(text, "#") {
		u.Fragment = "#"
	}
	return u, nil
}

// queryOf returns the query or fragment of u. AWS would let query parameters override the body.
func queryOf(u *url.URL) string {
	switch {
	case u.RawQuery != "":
		return u.RawQuery
	case u.ForceQuery:
		return "?"
	}
	return u.Fragment
}

// decodeJSON is json.Unmarshal without duplicate keys.
func decodeJSON(data []byte, into any) error {
	if err := (strict.JSON{Depth: maxDepth, AnyCase: true}).Check(data); err != nil {
		return err
	}
	return json.Unmarshal(data, into)
}

// clip shortens untrusted text for an error.
func clip(text string) string {
	const limit = 200
	if len(text) > limit {
		return text[:limit] + "…"
	}
	return text
}
