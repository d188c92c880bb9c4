package doctor

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/smithy-go"
	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/logins"
	"github.com/lictor/lictor/internal/lib/apiclient"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/lib/serverchoice"
	"github.com/lictor/lictor/internal/lib/textfile"
	"github.com/lictor/lictor/internal/model/reason"
	"github.com/lictor/lictor/internal/task/ecsconfig"
)

// endpoint is the HTTP API of the servers or of an agent.
type endpoint struct {
	client *api.Client
	http   *http.Client
	url    *url.URL
	tls    api.TLSConfig
	token  logging.Secret
	clocks *clockMeter
	up     bool // a request was successful
}

// connectServers connects to the address from the flags, the task's configuration or the environment, in this order.
func (d *doctor) connectServers(ctx context.Context) (*endpoint, error) {
	config := api.DefaultConfig()
	if c := d.config; c != nil && c.ConsulHTTPAddr != "" {
		config.Address = c.ConsulHTTPAddr
		if c.ConsulCACertFile != "" {
			config.TLSConfig.CAFile = c.ConsulCACertFile
		}
		if c.HTTPSCA != "" {
			config.TLSConfig.CAFile, config.TLSConfig.CAPem = "", []byte(c.HTTPSCA)
		}
		if s := c.ConsulServers; s != nil {
			config.TLSConfig.Address = cmp.Or(s.HTTP.TLSServerName, config.TLSConfig.Address)
			if strings.HasPrefix(s.Hosts, ecsconfig.ExecHosts) {
				found, err := serverchoice.Resolve(ctx, s.Hosts, s.HTTP.Port)
				if err != nil {
					return nil, fmt.Errorf("consulServers.hosts: %w", err)
				}
				scheme, _, _ := strings.Cut(c.ConsulHTTPAddr, "://")
				config.Address = scheme + "://" + found[0]
			}
		}
	}
	return d.connect(config, d.conn.Addr, "service-token")
}

// withoutAgent reports whether the task has no client agent.
func (d *doctor) withoutAgent() bool { return d.dataplane || d.config != nil && d.config.Dataplane }

// connectAgent returns nil if there is no agent to check.
func (d *doctor) connectAgent() (*endpoint, error) {
	if d.agentAddr == "" && (d.task == nil || d.withoutAgent()) {
		return nil, nil
	}
	return d.connect(api.DefaultConfig(), d.agentAddr, "client-token")
}

// connect connects to addr with the settings of config, overridden by flags. In a task without a configured token it
// reads tokenFile.
func (d *doctor) connect(config *api.Config, addr, tokenFile string) (*endpoint, error) {
	flags := d.conn
	flags.Addr = addr
	flags.Override(config)
	if own := d.bootstrapFile(tokenFile); own != "" && config.Token == "" && config.TokenFile == "" {
		config.TokenFile = own
	}
	if err := logins.Apply(textfile.Getenv, config); err != nil && !errors.As(err, new(*url.Error)) { // the checks diagnose those
		return nil, err
	}
	if err := apiclient.Read(config); err != nil {
		return nil, err
	}
	e := &endpoint{tls: config.TLSConfig, token: logging.Secret(config.Token), clocks: &clockMeter{now: d.now}}
	var err error
	if e.url, err = apiURL(config); err != nil {
		return nil, err
	}
	if e.http, err = api.NewHttpClient(config.Transport, config.TLSConfig); err != nil {
		return nil, err
	}
	measured := e.clocks.measure(e.http.Transport, func(*http.Request) bool { return true })
	e.http = &http.Client{Transport: apiclient.Transport{RoundTripper: measured}}
	config.HttpClient = e.http
	e.client, err = api.NewClient(config)
	return e, err
}

func apiURL(config *api.Config) (*url.URL, error) {
	addr := config.Address
	if !strings.Contains(addr, "://") {
		addr = config.Scheme + "://" + addr
	}
	u, err := url.Parse(addr)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" {
		return nil, fmt.Errorf("%q is not a valid HTTP or HTTPS address", addr)
	}
	if config.Scheme == "https" {
		u.Scheme = "https"
	}
	return u, nil
}

func queryOptions(ctx context.Context) *api.QueryOptions {
	return (&api.QueryOptions{}).WithContext(ctx)
}

const maxAnswer = 64 << 20

// call sends a request for which the Consul API client has no function. Any response but 200 is returned as an
// api.StatusError.
func (e *endpoint) call(ctx context.Context, method, path string, query url.Values, in, out any) (http.Header, error) {
	var body io.Reader
	if in != nil {
		text, err := json.Marshal(in)
		if err != nil {
			return nil, err
		}
		body = bytes.NewReader(text)
	}
	u := e.url.JoinPath(path)
	u.RawQuery = query.Encode()
	req, err := http.NewRequestWithContext(ctx, method, u.String(), body)
	if err != nil {
		return nil, err
	}
	if e.token != "" {
		req.Header.Set("X-Consul-Token", e.token.Reveal())
	}
	res, err := e.http.Do(req)
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	text, err := io.ReadAll(io.LimitReader(res.Body, maxAnswer))
	if err != nil {
		return nil, err
	}
	if res.StatusCode != http.StatusOK {
		return nil, apiclient.NewError(res, text)
	}
	return res.Header, json.Unmarshal(text, out)
}

// clockMeter measures the offset of the local clock from the Date header of responses.
type clockMeter struct {
	now func() time.Time

	mu     sync.Mutex // guards the fields below
	known  bool
	offset time.Duration // of the local clock; positive if it is fast
}

// measure measures the offset with the responses to all requests for which counts returns true.
func (c *clockMeter) measure(next http.RoundTripper, counts func(*http.Request) bool) http.RoundTripper {
	return roundTripper(func(req *http.Request) (*http.Response, error) {
		before := c.now()
		res, err := next.RoundTrip(req)
		if err != nil || !counts(req) {
			return res, err
		}
		took := c.now().Sub(before)
		if date, err := http.ParseTime(res.Header.Get("Date")); err == nil {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.known, c.offset = true, before.Add(took/2).Sub(date.Add(time.Second/2)) // half of the resolution of Date
		}
		return res, nil
	})
}

func (c *clockMeter) clockOffset() (time.Duration, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.offset, c.known
}

// clockMeasurer is an HTTP client for the AWS SDK that measures the clock offset.
type clockMeasurer struct {
	client aws.HTTPClient
	clocks *clockMeter
}

// Do measures only with signed requests: others are for the metadata service of this machine.
func (w *clockMeasurer) Do(req *http.Request) (*http.Response, error) {
	signed := func(req *http.Request) bool { return strings.HasPrefix(req.Header.Get("Authorization"), "AWS4-HMAC-") }
	return w.clocks.measure(roundTripper(w.client.Do), signed).RoundTrip(req)
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(req *http.Request) (*http.Response, error) { return f(req) }

// denied reports whether the token lacks a permission.
func denied(err error) bool {
	var status api.StatusError
	return errors.As(err, &status) && status.Code == http.StatusForbidden
}

func aclsOff(err error) bool { return reason.Is(err, reason.ACLsDisabled) }

// Descriptions of connection errors by explain.
const (
	connectionRefused = "connection refused"
	noAnswer          = "timed out"
)

// explain describes an error and suggests a solution.
func explain(err error) (what, remedy string) {
	var (
		unknown  x509.UnknownAuthorityError
		invalid  x509.CertificateInvalidError
		hostname x509.HostnameError
		record   tls.RecordHeaderError
		dns      *net.DNSError
		timeout  net.Error
		status   api.StatusError
	)
	what = err.Error()
	switch {
	case errors.As(err, &unknown):
		return "the certificate is signed by an untrusted CA", "set the CA certificate with -ca-file, CONSUL_CACERT or consulCACertFile"
	case errors.As(err, &invalid) && invalid.Reason == x509.Expired:
		return explainExpired(invalid.Cert)
	case errors.As(err, &hostname):
		return what, "connect to a name in the certificate, or set -tls-server-name"
	case errors.As(err, &record), errors.Is(err, http.ErrSchemeMismatch):
		return "no TLS on this port", "use http:// (default port 8500), or the HTTPS port (default 8501)"
	case errors.As(err, &dns):
		return "the name " + dns.Name + " does not resolve", "check the address and the network's DNS resolver"
	case errors.Is(err, syscall.ECONNREFUSED):
		return connectionRefused, "check the address and port, and that the agent or server is running"
	case errors.Is(err, context.DeadlineExceeded), errors.As(err, &timeout) && timeout.Timeout():
		return noAnswer, "check security groups and routes, or increase -timeout"
	case errors.As(err, &status):
		return explainStatus(status, reason.TokenUnknown(err))
	}
	return explainAWS(err, what)
}

func explainExpired(c *x509.Certificate) (what, remedy string) {
	const renew = "create a new certificate with consul tls cert create -server, install it as the servers' cert_file, and run consul reload"
	if c == nil || time.Now().After(c.NotAfter) {
		what = "the certificate expired"
		if c != nil {
			what += " at " + c.NotAfter.UTC().Format(time.RFC3339)
		}
		return what, renew
	}
	return "the certificate is not valid before " + c.NotBefore.UTC().Format(time.RFC3339),
		"check the clocks of this machine and of the servers"
}

func explainStatus(err api.StatusError, tokenUnknown bool) (what, remedy string) {
	what = fmt.Sprintf("status %d: %.300s", err.Code, err.Body)
	switch {
	case tokenUnknown:
		return what, "the token was deleted or has expired: log in again, or use another token"
	case err.Code == http.StatusForbidden:
		return what, "pass a token with this permission in -token-file"
	case err.Code == http.StatusBadRequest && strings.HasPrefix(err.Body, "Client sent an HTTP request to an HTTPS server"): // net/http
		return what, "use https://"
	case err.Code >= http.StatusInternalServerError:
		return what, "check the server logs"
	}
	return what, "check the log of the agent or server that responded"
}

func explainAWS(err error, what string) (string, string) {
	var refused smithy.APIError
	if !errors.As(err, &refused) {
		return what, "check the network and the settings"
	}
	what = refused.ErrorCode() + ": " + refused.ErrorMessage()
	switch refused.ErrorCode() {
	case "ExpiredToken", "ExpiredTokenException", "InvalidClientTokenId", "UnrecognizedClientException":
		return what, "refresh the AWS credentials"
	case "SignatureDoesNotMatch", "RequestExpired", "RequestTimeTooSkewed":
		return what, "check the system clock and the secret access key"
	case "AccessDenied", "AccessDeniedException":
		return what, "allow this action in the role's IAM policy"
	case "Throttling", "ThrottlingException", "RequestLimitExceeded":
		return what, "retry later; if tasks are affected, request a higher quota from AWS"
	}
	return what, "see the AWS documentation for this error"
}
