package logins

import (
	"bytes"
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/apiclient"
	"github.com/lictor/lictor/internal/model/people"
)

// ServerIDVariable names the cluster at CONSUL_HTTP_ADDR.
const ServerIDVariable = "LICTOR_SERVER_ID"

// ConnectedVariable has a hash of the token that lictor connect has set. With it, an inner lictor connect does not take that
// token to another cluster.
const ConnectedVariable = "LICTOR_CONNECTED"

const (
	requestTimeout = time.Minute
	maxResponse    = 1 << 20 // bytes
)

// Server calls the API. Unlike the published client, it takes no token, namespace or partition from the environment.
type Server struct {
	URL    string // the address in one spelling
	base   string
	auth   *api.HttpBasicAuth
	client *http.Client
}

// NewServer returns a Server for the address and the TLS settings of config.
func NewServer(config api.Config) (*Server, error) {
	address := normalize(config.Scheme, config.Address)
	config.Token, config.TokenFile = "unused", "" // else the client would read the token file of the environment
	config.HttpClient, config.Transport = nil, config.Transport.Clone()
	if _, err := apiclient.Open(&config); err != nil { // splits the address, and reads the files
		return nil, err
	}
	if strings.HasPrefix(address, "unix:") {
		config.Address = "localhost" // the HTTP client has the path
	}
	config.HttpClient.Timeout = requestTimeout
	config.HttpClient.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	base := strings.TrimSuffix(config.Scheme+"://"+config.Address+config.PathPrefix, "/")
	return &Server{URL: address, base: base, auth: config.HttpAuth, client: config.HttpClient}, nil
}

func normalize(scheme, address string) string {
	if address = strings.TrimSuffix(strings.TrimSpace(address), "/"); !strings.Contains(address, "://") {
		address = cmp.Or(scheme, "http") + "://" + address
	}
	u, err := url.Parse(address)
	if err != nil {
		return address
	}
	if u.Scheme == "http" && scheme == "https" { // as in the published client
		u.Scheme = scheme
	}
	if u.Host = strings.ToLower(u.Host); u.Hostname() == "localhost" {
		u.Host = strings.Replace(u.Host, "localhost", "127.0.0.1", 1)
	}
	return u.String()
}

// Call sends a GET request, or a POST request if in is not nil, and decodes the response into out.
func (s *Server) Call(ctx context.Context, path, token string, in, out any) error {
	method, body := http.MethodGet, new(bytes.Buffer)
	if in != nil {
		method = http.MethodPost
		if err := json.NewEncoder(body).Encode(in); err != nil {
			return err
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, s.base+path, body)
	if err != nil {
		return err
	}
	if req.Close = true; token != "" {
		req.Header.Set("X-Consul-Token", token)
	}
	if s.auth != nil {
		req.SetBasicAuth(s.auth.Username, s.auth.Password)
	}
	res, err := s.client.Do(req)
	if err != nil {
		return err
	}
	defer res.Body.Close()
	if res.StatusCode != http.StatusOK {
		return apiclient.ReadError(res)
	}
	return json.NewDecoder(io.LimitReader(res.Body, maxResponse)).Decode(out)
}

// Knows reports whether the servers have the token of l, without sending its secret.
func (s *Server) Knows(ctx context.Context, l *Login) (bool, error) {
	for _, mode := range []string{"&stale", ""} { // the first needs no leader, the second finds a token that is not replicated yet
		nonce, got := rand.Text(), people.TokenProof{}
		err := s.Call(ctx, "/v1/acl/login-proof/"+url.PathEscape(l.AccessorID)+"?nonce="+nonce+mode, "", nil, &got)
		if status, _ := errors.AsType[api.StatusError](err); status.Code == http.StatusNotFound || status.Code == http.StatusUnauthorized {
			return false, nil // Consul, or a cluster without ACLs
		}
		if err != nil || hmac.Equal([]byte(got.Proof), []byte(people.Prove(l.SecretID, nonce).Proof)) {
			return err == nil, err
		}
	}
	return false, nil
}

// NamedID returns the value of ServerIDVariable if it applies to the address of config.
func NamedID(getenv func(string) string, config *api.Config) string {
	if normalize(config.Scheme, config.Address) != normalize(config.Scheme, cmp.Or(getenv(api.HTTPAddrEnvName), "127.0.0.1:8500")) {
		return ""
	}
	return getenv(ServerIDVariable)
}

// Lookup returns the stored login for the address of config, or nil.
func Lookup(getenv func(string) string, config *api.Config) *Login {
	if id := NamedID(getenv, config); id != "" {
		return NewStore(getenv).Of(id)
	}
	return NewStore(getenv).At(normalize(config.Scheme, config.Address))
}

// Apply gives a config without a token the one of the stored login, if there is one. A login that has ended is an error:
// without a token, lists would seem to be empty.
func Apply(ctx context.Context, getenv func(string) string, config *api.Config) error {
	if config.Token != "" || config.TokenFile != "" {
		return nil
	}
	l := Lookup(getenv, config)
	if l == nil {
		return nil
	}
	const advice = "run lictor login, or lictor logout to continue without a token"
	if time.Now().After(l.ExpirationTime) {
		return fmt.Errorf("your login to %s expired at %s: %s", l.ServerID, l.ExpirationTime.Local().Format(time.DateTime), advice)
	}
	server, err := NewServer(*config)
	if err != nil {
		return err
	}
	known, err := server.Knows(ctx, l)
	if err != nil {
		return err
	}
	if !known {
		return fmt.Errorf("your login to %s has ended, or %s is now another cluster: %s", l.ServerID, server.URL, advice)
	}
	config.Token = l.SecretID
	return nil
}
