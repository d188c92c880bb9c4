package awsiam

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/http/httpproxy"

	"github.com/lictor/lictor/internal/auth/jwt"
	"github.com/lictor/lictor/internal/lib/backoff"
	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/model/authmethod"
	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/internal/model/taskrole"
)

// TypeName is the Type of these auth methods.
const TypeName = "aws-iam"

// Type is the auth method type aws-iam. The zero value works and uses the AWS endpoints.
type Type struct {
	// STSEndpoint and IAMEndpoint override the destination of the requests for all methods; a method's own Config has
	// precedence. They do not change which URLs a token may contain.
	STSEndpoint, IAMEndpoint string
	Transport                http.RoundTripper // nil for its own, with keep-alive
	Timeout                  time.Duration     // for all calls of a login; 0 is 10 s
	Now                      func() time.Time  // nil: time.Now
	Issuers                  *jwt.Issuers      // may be nil
	Cluster                  func() string     // returns an ID unique to this cluster, "" if unknown; may be nil

	// OnCall is called after each request to AWS; it may be nil. Tasks link this package, and should not link package telemetry.
	OnCall func(begun time.Time, service, outcome string)

	// AcquireSlot limits the concurrent calls to AWS. It gets the claimed role or access key of a well-formed token.
	AcquireSlot authmethod.AcquireSlot
	Entities    Entities // nil fails the logins that need IAM while it is down

	once      sync.Once
	transport http.RoundTripper
}

// methodConfig has the fields of a method's Config.
type methodConfig struct {
	BoundIAMPrincipalARNs  []string
	EnableIAMEntityDetails bool
	IAMEntityTags          []string
	ServerIDHeaderValue    string
	OtherServerIDs         []string // accepted besides ServerIDHeaderValue
	WeakerRoles            taskrole.WeakerRoles
	MaxRetries             int
	IAMEndpoint            string
	STSEndpoint            string
	AllowedSTSHeaderValues []string
	WebIdentityIssuers     []string                  // of accounts whose web identity tokens are accepted besides signed requests
	TaskRoles              map[string]taskrole.Trust // by owner
	People                 people.Stored             // replaces all other trust
}

// settings are the fields of a method's Config, and the policy for them.
type settings struct {
	methodConfig
	policy *taskrole.Policy
	people people.Mapping
}

// Name returns "aws-iam".
func (t *Type) Name() string { return TypeName }

// Open validates config and returns a verifier. It returns errs.Invalid with texts that clients match.
func (t *Type) Open(config map[string]any) (authmethod.Verifier, error) {
	var s settings
	if err := authmethod.DecodeConfig(config, &s.methodConfig); err != nil {
		return nil, err
	}
	if err := s.validate(); err != nil {
		return nil, errs.Errorf(errs.Invalid, "%w", err)
	}
	s.people = s.People.Mapping()
	var err error
	if s.policy, err = taskrole.NewPolicy(append(s.people.ARNs(), s.BoundIAMPrincipalARNs...), s.TaskRoles); err != nil {
		return nil, errs.Errorf(errs.Invalid, "%w", err)
	}
	v := &verifier{
		settings: s, now: t.Now, timeout: t.Timeout, acquireSlot: t.AcquireSlot, entities: t.Entities,
		caller: caller{transport: t.sharedTransport(), retries: s.MaxRetries, wait: backoff.For, onCall: t.OnCall},
	}
	if v.now == nil {
		v.now = time.Now
	}
	if v.timeout == 0 {
		v.timeout = 10 * time.Second
	}
	if v.sts, err = s.service("sts", s.STSEndpoint, t.STSEndpoint); err != nil {
		return nil, err
	}
	if v.iam, err = s.service("iam", s.IAMEndpoint, t.IAMEndpoint); err != nil {
		return nil, err
	}
	if v.tokens, err = s.tokens(v.now, t.Issuers); err != nil {
		return nil, err
	}
	v.tokens.audience = s.audience(t.Cluster)
	return v, nil
}

// sharedTransport returns the HTTP transport shared by all methods. Unless set, it uses the proxy from the environment.
func (t *Type) sharedTransport() http.RoundTripper {
	t.once.Do(func() {
		if t.transport = t.Transport; t.transport != nil {
			return
		}
		proxy := httpproxy.FromEnvironment().ProxyFunc()
		t.transport = &http.Transport{
			Proxy:                  func(r *http.Request) (*url.URL, error) { return proxy(r.URL) },
			DialContext:            (&net.Dialer{Timeout: 3 * time.Second}).DialContext,
			TLSHandshakeTimeout:    3 * time.Second,
			IdleConnTimeout:        90 * time.Second,
			MaxIdleConnsPerHost:    128, // two for each login, if STS and IAM have the same endpoint
			MaxResponseHeaderBytes: 16 << 10,
			DisableCompression:     true,
			ForceAttemptHTTP2:      true,
		}
	})
	return t.transport
}

func (s *settings) validate() error {
	if err := s.validatePeople(); err != nil {
		return err
	}
	if len(s.BoundIAMPrincipalARNs) == 0 && s.People == nil {
		return errors.New("BoundIAMPrincipalARNs is required and must have at least 1 entry")
	}
	for _, arn := range s.BoundIAMPrincipalARNs {
		if err := s.validatePrincipal(arn); err != nil {
			return err
		}
	}
	if len(s.IAMEntityTags) > 0 && !s.EnableIAMEntityDetails {
		return errors.New("Must set EnableIAMEntityDetails=true to use IAMUserTags")
	}
	if len(s.TaskRoles) > 0 && !s.EnableIAMEntityDetails {
		return errors.New("Must set EnableIAMEntityDetails=true to use TaskRoles")
	}
	if !isHeaderValue(s.ServerIDHeaderValue) {
		return fmt.Errorf("ServerIDHeaderValue is invalid: %q is not a valid header value", s.ServerIDHeaderValue)
	}
	if err := s.validateOtherServerIDs(); err != nil {
		return err
	}
	if err := s.WeakerRoles.Validate(); err != nil {
		return fmt.Errorf("WeakerRoles: %w", err)
	}
	if _, err := parseURL(s.STSEndpoint); s.STSEndpoint != "" && err != nil {
		return fmt.Errorf("STSEndpoint is invalid: %w", err)
	}
	if _, err := parseURL(s.IAMEndpoint); s.IAMEndpoint != "" && err != nil {
		return fmt.Errorf("IAMEndpoint is invalid: %w", err)
	}
	return nil
}

// validatePrincipal requires the account ID before a wildcard, so that it cannot match other accounts.
func (s *settings) validatePrincipal(arn string) error {
	if star := strings.IndexByte(arn, '*'); star >= 0 {
		if !s.EnableIAMEntityDetails {
			return errors.New("Must set EnableIAMEntityDetails=true to use wildcards in BoundIAMPrincipalARNs")
		}
		if star != len(arn)-1 {
			return errors.New("Only one wildcard is allowed at the end of the bound IAM principal ARN")
		}
	}
	parts := strings.SplitN(arn, ":", 6)
	if len(parts) < 6 || parts[0] != "arn" || parts[2] != "iam" && parts[2] != "sts" {
		return fmt.Errorf("Invalid principal ARN: %q", arn)
	}
	return nil
}

// service defines which URLs a signed request may contain, and its destination.
type service struct {
	name     string   // "sts" or "iam"
	override *url.URL // nil to use the signed URL
	pinned   bool     // override is from the method's Config, which allows additional URLs
	suffixes []string // accepted suffixes of AWS hosts
}

func (s *settings) service(name, own, shared string) (service, error) {
	to := service{name: name, pinned: own != "", suffixes: slices.Clone(publicSuffixes)}
	for _, p := range partitions {
		if to.pinned || s.policy.TrustsPartition(p.id) {
			to.suffixes = append(to.suffixes, p.suffixes...)
		}
	}
	endpoint := cmp.Or(own, shared)
	if endpoint == "" {
		return to, nil
	}
	u, err := parseURL(endpoint)
	if err != nil {
		return to, errs.Errorf(errs.Invalid, "%s endpoint is invalid: %w", strings.ToUpper(name), err)
	}
	to.override = u
	return to, nil
}

// parseURL parses an http or https URL without user, query and fragment.
func parseURL(text string) (*url.URL, error) {
	u, err := url.Parse(text)
	if err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Hostname() == "" ||
		u.User != nil || u.RawQuery != "" || u.ForceQuery || strings.Contains(text, "#") {
		return nil, fmt.Errorf("url is invalid: %q", clip(text))
	}
	return u, nil
}
