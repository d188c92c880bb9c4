package apiconn

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"flag"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/cli/logins"
	"github.com/lictor/lictor/internal/lib/command"
	"github.com/lictor/lictor/internal/lib/textfile"
	"github.com/lictor/lictor/internal/lib/uuid"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/reason"
)

// Hint returns the change to the address, TLS settings or token that is likely to fix the error of a command; "" for other errors.
func Hint(env *command.Env, fs *flag.FlagSet, err error) string {
	if fs.Lookup("http-addr") == nil || fs.Lookup("from-token-file") != nil { // an import has two connections
		return ""
	}
	s := settings{env, fs}
	return cmp.Or(s.tokenHint(err), roleHint(err), s.addressHint(err))
}

func roleHint(err error) string {
	if p := reason.MetadataOf(err)[reason.Permission]; p == acl.RevocationWrite.String() || p == acl.RoutingWrite.String() {
		return "The role operator has " + p + ". An admin can add your IAM role to operators or namespace_operators."
	}
	return ""
}

// settings are the flags and variables of a command that has failed.
type settings struct {
	env *command.Env
	fs  *flag.FlagSet
}

// get returns the value of a flag, such as -token, or of a variable.
func (s settings) get(name string) string {
	if !strings.HasPrefix(name, "-") {
		return s.env.Getenv(name)
	}
	if f := s.fs.Lookup(name[1:]); f != nil {
		return textfile.Trim(f.Value.String())
	}
	return ""
}

// token returns the token that Conn.Secret has selected, and its flag or variable. The token is "" for a pipe, which cannot be
// read again.
func (s settings) token() (token, source string) {
	for _, source := range []string{"-token-file", "-token", api.HTTPTokenFileEnvName, api.HTTPTokenEnvName} {
		token := s.get(source)
		if token != "" && (source == "-token-file" || source == api.HTTPTokenFileEnvName) {
			if info, err := os.Stat(token); err != nil || !info.Mode().IsRegular() {
				return "", source
			}
			token, _ = textfile.ReadToken(token) // the command has reported an error
		}
		if token != "" {
			return token, source
		}
	}
	return "", ""
}

func (s settings) tokenHint(err error) string {
	token, source := s.token()
	unknown := reason.Of(err) == reason.TokenNotFound
	_, unsent := errors.AsType[*url.Error](err)
	switch {
	case unknown && s.get("-accessor-id") != "": // the response is the same for both tokens
		return "-accessor-id needs an AccessorID, as consul acl token list shows it. The command's own token must be a SecretID."
	case unknown && source == api.HTTPTokenEnvName && s.get(logins.ConnectedVariable) != "":
		return "Your login has expired or was ended: run lictor connect again, or unset CONSUL_HTTP_TOKEN and run lictor login."
	case source == "" && (unknown || reason.MetadataOf(err)[reason.Accessor] == acl.AnonymousAccessor):
		return "The command sent no token. Export CONSUL_HTTP_TOKEN with the SecretID of a token, or pass -token-file. Or run lictor login."
	case unknown && token != "" && !uuid.Valid(token), unsent && strings.Contains(token, "\n"):
		return "The token from " + source + " is not a UUID. It must be the SecretID alone: no quotes, JSON, prefix, file name or ARN."
	case unknown:
		return "The token from " + source + " may have expired, been deleted, or be of another cluster. Use its SecretID, not its AccessorID."
	}
	return ""
}

const apiPorts = "The API's usual ports are 8500 for http:// and 8501 for https://."

func (s settings) addressHint(err error) string {
	source := "-http-addr"
	if s.get(source) == "" {
		source = api.HTTPAddrEnvName
	}
	address := strings.ToLower(s.get(source))
	scheme, rest, ok := strings.Cut(address, "://")
	if !ok {
		scheme, rest = "http", address
	}
	_, path, _ := strings.Cut(rest, "/")
	path, _, _ = strings.Cut(path, "/")
	response, _ := errors.AsType[api.StatusError](err)
	syntax, notJSON := errors.AsType[*json.SyntaxError](err)
	webPage := strings.HasPrefix(response.Body, "<") || notJSON && syntax.Offset == 1 && strings.Contains(syntax.Error(), "'<'")
	switch {
	case scheme == "unix":
		return ""
	case scheme != "http" && scheme != "https", strings.ContainsAny(address, `"' `):
		return source + " must be http://HOST:PORT, https://HOST:PORT or unix:///PATH, without quotes or spaces."
	case (path == "ui" || path == "v1") && (webPage || strings.HasPrefix(response.Body, "Invalid URL path")):
		return "Remove /" + path + " and what follows it from " + source + "."
	case strings.HasPrefix(response.Body, "Invalid URL path: not a recognized"):
		return "An agent or server is probably too old for this command: upgrade all servers, and the agent that the command connects to."
	case reason.Is(err, reason.Invalid) && strings.Contains(response.Body, "HTTP request") && strings.Contains(response.Body, "HTTPS"):
		return "The port needs TLS: begin " + source + " with https://."
	case errors.Is(err, http.ErrSchemeMismatch):
		return "The port has no TLS: check " + source + " and CONSUL_HTTP_SSL. " + apiPorts
	case webPage:
		return "The response is a web page, so it is from a load balancer, a proxy or another service: check " + source + "."
	case response.Body == "No path to datacenter":
		return "The cluster has no such datacenter: consul catalog datacenters lists the names."
	}
	return connectionHint(err, source, address != "")
}

// connectionHint is for a request to the API without a response. source is the flag or variable for the address.
func connectionHint(err error, source string, isSet bool) string {
	request, ok := errors.AsType[*url.Error](err)
	if !ok || !strings.Contains(request.URL, "/v1/") || errors.Is(err, context.Canceled) || errors.As(err, new(api.StatusError)) {
		return ""
	}
	network, _ := errors.AsType[*net.OpError](err)
	operation := ""
	if network != nil {
		operation = network.Op
	}
	switch {
	case errors.As(err, new(x509.HostnameError)):
		return "Set CONSUL_TLS_SERVER_NAME or -tls-server-name to a name in the certificate, usually server.DATACENTER.consul."
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return ""
	case operation == "remote error":
		return "The server rejected the TLS handshake. If it verifies clients, set CONSUL_CLIENT_CERT and CONSUL_CLIENT_KEY."
	case operation == "proxyconnect":
		return "The request went to the proxy in HTTPS_PROXY or HTTP_PROXY. To connect directly, add the host to NO_PROXY."
	case operation == "dial" && !isSet:
		return "No agent is at the default address. Set CONSUL_HTTP_ADDR or -http-addr; for servers on ECS, use lictor connect."
	case operation == "dial":
		return "Check the host and port in " + source + ", and that this machine can reach them. " + apiPorts
	case request.Timeout():
		return ""
	}
	return "The port in " + source + " sent no HTTP response: the agent has stopped, or the port is for gRPC or RPC. " + apiPorts
}
