package awsiam

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/textproto"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/lib/errs"
)

// signedRequest is an AWS request signed by a caller. After seal all of its parts are checked.
type signedRequest struct {
	action string // GetCallerIdentity, GetRole or GetUser
	entity string // the name of the role or user in an IAM request
	target *url.URL
	body   string
	header headers
	auth   authorization
	send   http.Header // headers to send to AWS, set by seal
	signed time.Time
}

// parameter is a form parameter.
type parameter struct{ name, value string }

// setBody parses the form of a GetCallerIdentity request (rows 7 to 9).
func (r *signedRequest) setBody(text string) error {
	form, err := parseForm(text)
	if err != nil {
		return err
	}
	if err := checkForm(form, []string{"Action", "Version"}, []string{actionGetCallerIdentity}); err != nil {
		return err
	}
	r.body = encodeForm(form)
	return checkVersion(form, stsVersion)
}

// setEntityBody parses the form of a GetRole or GetUser request (rows 16 and 17).
func (r *signedRequest) setEntityBody(text string) error {
	form, err := parseForm(text)
	if err == nil {
		err = checkForm(form, []string{"Action", "RoleName", "UserName", "Version"}, []string{actionGetRole, actionGetUser})
	}
	if err == nil {
		err = checkVersion(form, iamVersion)
	}
	if err != nil {
		return errs.Errorf(errs.Invalid, "iam_request_headers[%s] error: %w", entityBodyHeader, err)
	}
	r.action = valuesOf(form, "Action")[0]
	want, other := "RoleName", "UserName"
	if r.action == actionGetUser {
		want, other = other, want
	}
	names := valuesOf(form, want)
	if len(names) != 1 || len(valuesOf(form, other)) != 0 || !isEntityName(names[0]) {
		return errs.Errorf(errs.Invalid, "iam_request_headers[%q] error: invalid request body %q"+
			"; this header must hold a request with one valid RoleName (GetRole) or UserName (GetUser)", entityBodyHeader, clip(text))
	}
	r.body, r.entity = encodeForm(form), names[0]
	return nil
}

// parseForm parses a form body. Names are not decoded, so a percent-encoded name, or one in another case, does not
// match.
func parseForm(text string) ([]parameter, error) {
	var form []parameter
	for piece := range strings.SplitSeq(text, "&") {
		if piece == "" && text == "" {
			break
		}
		name, raw, _ := strings.Cut(piece, "=")
		value, err := url.QueryUnescape(raw)
		if err != nil {
			return nil, fmt.Errorf("%s", clip(err.Error()))
		}
		form = append(form, parameter{name, value})
	}
	return form, nil
}

func checkForm(form []parameter, names, actions []string) error {
	got := valuesOf(form, "Action")
	if len(got) == 0 {
		return fmt.Errorf("missing field %q", "Action")
	}
	for _, p := range form {
		if !slices.Contains(names, p.name) {
			return fmt.Errorf("unexpected field %q", clip(p.name))
		}
	}
	if len(got) != 1 || !slices.Contains(actions, got[0]) {
		return fmt.Errorf("unexpected value Action=%s", clip(fmt.Sprint(got)))
	}
	return nil
}

func checkVersion(form []parameter, version string) error {
	if got := valuesOf(form, "Version"); len(got) != 1 || got[0] != version {
		return fmt.Errorf("unexpected value Version=%s; the AWS API version must be %s", clip(fmt.Sprint(got)), version)
	}
	return nil
}

func valuesOf(form []parameter, name string) []string {
	var values []string
	for _, p := range form {
		if p.name == name {
			values = append(values, p.value)
		}
	}
	return values
}

func encodeForm(form []parameter) string {
	pieces := make([]string, len(form))
	for i, p := range form {
		pieces[i] = p.name + "=" + url.QueryEscape(p.value)
	}
	return strings.Join(pieces, "&")
}

// isEntityName reports whether s is a valid name for an IAM role or user.
func isEntityName(s string) bool {
	return s != "" && len(s) <= 64 && containsOnly(s, func(c byte) bool {
		return strings.IndexByte("_+=,.@-", c) >= 0 || '0' <= c && c <= '9' || 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z'
	})
}

// checkServerID checks that the signed server ID header equals want, unless want is empty (rows 19 to 23).
func (r *signedRequest) checkServerID(want string) (err error) {
	if want != "" {
		got, err := r.header.one(serverIDHeader)
		if err != nil {
			return err
		}
		if got != want {
			return errs.Errorf(errs.Denied, "expected %q but got %q"+otherServerHint, want, clip(got))
		}
	}
	if r.auth, err = parseAuthorization(r.header); err != nil {
		return err
	}
	if want != "" && !r.auth.signs(serverIDHeader) {
		return errs.New(errs.Invalid, "header wasn't signed"+serverIDHint)
	}
	return nil
}

// seal checks the scope, date and headers of the signature, and sets the headers to send: only signed ones. bound are
// headers that must be signed, allowed are additional headers that may be.
func (r *signedRequest) seal(service string, bound, allowed []string, now time.Time) error {
	if r.auth.service != service {
		return errs.Errorf(errs.Invalid, "the signature is for service %q, expected %q", clip(r.auth.service), service)
	}
	if !r.auth.signs("host") {
		return errNotSigned("Host")
	}
	for name := range r.header {
		if strings.HasPrefix(name, "X-Amz-") && !r.auth.signs(name) {
			return errNotSigned(clip(name))
		}
	}
	for _, name := range bound {
		if !r.auth.signs(name) {
			return errNotSigned(name)
		}
	}
	if err := r.checkDate(now); err != nil {
		return err
	}
	r.send = http.Header{}
	r.send["User-Agent"], r.send["Content-Type"], r.send["Authorization"] = []string{"lictor"}, []string{formType}, []string{r.auth.String()}
	r.send["X-Idempotency-Key"] = nil // not sent: net/http repeats the request if AWS has closed an idle connection
	for _, lower := range r.auth.signedHeaders {
		if lower == "host" {
			continue
		}
		name := textproto.CanonicalMIMEHeaderKey(lower)
		if !slices.Contains(signable, name) && !slices.ContainsFunc(allowed, func(a string) bool { return canonical(a) == name }) {
			return errs.Errorf(errs.Invalid, "invalid request header: %s", clip(name))
		}
		values, there := r.header[name]
		if name == "Content-Length" && !there {
			values = []string{strconv.Itoa(len(r.body))} // the SDK signs Content-Length without listing it
		} else if _, err := r.header.value(name); err != nil {
			return err
		}
		r.send[name] = values
	}
	length := r.send.Get("Content-Length")
	if length != "" && length != strconv.Itoa(len(r.body)) || !isMedia(r.send.Get("Content-Type"), "application/x-www-form-urlencoded") {
		return errs.New(errs.Invalid, "invalid request header: Content-Length or Content-Type does not match the body")
	}
	return nil
}

// checkDate rejects a signature outside of the period accepted by AWS.
func (r *signedRequest) checkDate(now time.Time) error {
	text, err := r.header.value("X-Amz-Date")
	if err != nil {
		return err
	}
	if r.signed, err = time.Parse(dateLayout, text); err != nil || text[:8] != r.auth.date {
		return errs.New(errs.Invalid, "invalid request header: X-Amz-Date must have the form YYYYMMDDTHHMMSSZ and the same date as the signature")
	}
	if age := now.Sub(r.signed); age > maxAge || age < -maxAge {
		return errs.Errorf(errs.Denied,
			"login token has expired: signed at %s, more than %s before or after the server's time; check the clocks", text, maxAge)
	}
	return nil
}

// build returns the request to send. The Host is always the signed one. A URL that already is the endpoint's stays
// unchanged, since its path is signed.
func (r *signedRequest) build(ctx context.Context, s service) *http.Request {
	to := *r.target
	if s.override != nil && !s.covers(r.target) {
		to.Scheme, to.Host = s.override.Scheme, s.override.Host
		to.Path = path.Join("/", s.override.Path, r.target.Path)
		if strings.HasSuffix(r.target.Path, "/") && to.Path != "/" {
			to.Path += "/"
		}
	}
	newBody := func() (io.ReadCloser, error) { return io.NopCloser(strings.NewReader(r.body)), nil }
	body, _ := newBody()
	req := http.Request{
		Method:        http.MethodPost,
		URL:           &to,
		Host:          r.target.Host,
		Header:        r.send, // an http.RoundTripper does not change it
		ContentLength: int64(len(r.body)),
		Body:          body,
		GetBody:       newBody,
	}
	return req.WithContext(ctx)
}

// check rejects URLs of hosts outside of the service (rows 6 and 15). Hosts of other AWS partitions are valid if the
// method trusts a principal there. If the method's Config contains an endpoint, this endpoint and all partitions are
// valid.
func (s service) check(u *url.URL) error {
	amazon := u.Scheme == "https" && (u.Path == "" || u.Path == "/") &&
		isServiceHost(s.name, strings.TrimSuffix(u.Host, ":443"), s.suffixes)
	if u.User == nil && u.Opaque == "" && u.RawPath == "" && (amazon || s.pinned && s.covers(u)) {
		return nil
	}
	return errs.Errorf(errs.Invalid, "invalid %s hostname: %q", strings.ToUpper(s.name), clip(u.Host))
}

// covers reports whether u is at or below the endpoint, in its clean form.
func (s service) covers(u *url.URL) bool {
	base, clean := strings.TrimSuffix(s.override.Path, "/")+"/", strings.TrimSuffix(path.Clean("/"+u.Path), "/")+"/"
	return u.Scheme == s.override.Scheme && u.Host == s.override.Host &&
		(u.Path == "" || u.Path == clean || u.Path+"/" == clean) && strings.HasPrefix(clean, base)
}

// isAuthorityFor reports whether the host of a signed URL is authoritative for principals of a partition. An endpoint
// set by the operator always is.
func (s service) isAuthorityFor(u *url.URL, partition string) bool {
	return s.override != nil || slices.ContainsFunc(hostsOf(partition), func(suffix string) bool { return strings.HasSuffix(u.Hostname(), "."+suffix) })
}

// isServiceHost reports whether host is an official host name of a service with one of the suffixes. Checking only the
// beginning and end is not sufficient: sts.x.s3.amazonaws.com is a bucket.
func isServiceHost(service, host string, suffixes []string) bool {
	for _, suffix := range suffixes {
		rest, ok := strings.CutSuffix(host, "."+suffix)
		if !ok {
			continue
		}
		label, region, regional := strings.Cut(rest, ".")
		switch {
		case label != service && label != service+"-fips":
		case !regional:
			return service == "iam" || label == service
		case isRegion(region) || service == "iam" && (region == "us-gov" || region == "global"):
			return true
		}
	}
	return false
}
