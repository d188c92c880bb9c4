package caprovider

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/lictor/lictor/internal/lib/errs"
	"github.com/lictor/lictor/internal/lib/logging"
)

const (
	vaultTimeout     = 20 * time.Second
	maxVaultResponse = 1 << 20
)

// vaultClient sends the requests of one operation.
type vaultClient struct {
	http               *http.Client
	address, namespace string
	token              logging.Secret
	secretID           logging.Secret // removed from errors, like token
}

// vaultResponse has the members of Vault's responses that the provider reads.
type vaultResponse struct {
	Data struct {
		Certificate  string
		Capabilities []string

		Renewable   bool
		TTL, Period int
		MaxTTL      int `json:"explicit_max_ttl"`
	}
	Auth struct {
		Token   string `json:"client_token"`
		Seconds int    `json:"lease_duration"`
	}
	Errors []string
}

// vaultError is a response with a status of 300 or more.
type vaultError struct {
	status  int
	message string
}

func (e *vaultError) Error() string {
	return strings.TrimSpace(fmt.Sprintf("status %d %s", e.status, e.message))
}

// hasStatus reports whether Vault has responded with a status, and a message that contains text.
func hasStatus(err error, status int, text string) bool {
	e, ok := errors.AsType[*vaultError](err)
	return ok && e.status == status && strings.Contains(e.message, text)
}

func (v *vault) newClient() (vaultClient, error) {
	config, err := v.tlsConfig()
	return vaultClient{address: v.address, namespace: v.namespace, token: v.token, http: &http.Client{
		Timeout:       vaultTimeout,
		Transport:     &http.Transport{Proxy: http.ProxyFromEnvironment, TLSClientConfig: config, DisableKeepAlives: true},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}, err
}

// write sends a request that needs the capability update.
func (c vaultClient) write(ctx context.Context, path string, input object) (vaultResponse, error) {
	output, err := c.send(ctx, http.MethodPost, path, input)
	return output, explainDenial(err, path, "update")
}

func explainDenial(err error, path, capability string) error {
	switch {
	case hasStatus(err, http.StatusForbidden, "invalid token"):
		return fmt.Errorf("the token is unknown to Vault or has expired: %w", err)
	case hasStatus(err, http.StatusForbidden, ""):
		return fmt.Errorf("the token needs a policy with path %q { capabilities = [%q] }: %w", path, capability, err)
	}
	return err
}

// send returns errs.Invalid if Vault rejects the request, and errs.Unavailable if a retry may succeed.
func (c vaultClient) send(ctx context.Context, method, path string, input object) (output vaultResponse, err error) {
	var body bytes.Buffer
	if input != nil {
		if err := json.NewEncoder(&body).Encode(input); err != nil {
			return output, err
		}
	}
	req, err := http.NewRequestWithContext(ctx, method, c.address+"/v1/"+path, &body)
	if err != nil {
		return output, err
	}
	for name, value := range map[string]string{"Request": "true", "Token": c.token.Reveal(), "Namespace": c.namespace} {
		if value != "" {
			req.Header.Set("X-Vault-"+name, value)
		}
	}
	res, err := c.http.Do(req)
	if err != nil {
		return output, errs.Errorf(errs.Unavailable, "cannot reach Vault: %w", err)
	}
	defer res.Body.Close()
	err = json.NewDecoder(io.LimitReader(res.Body, maxVaultResponse)).Decode(&output)
	kind, message := errs.Invalid, c.redact(output.Errors)
	switch status := res.StatusCode; {
	case status == http.StatusNoContent || status == http.StatusOK && err == nil:
		return output, nil
	case status >= http.StatusInternalServerError || status == http.StatusTooManyRequests || status == http.StatusPreconditionFailed:
		kind = errs.Unavailable
	case status/100 == 3:
		message = "is a redirect, and credentials are sent only to Address: use the address of the active node or of its load balancer"
	case err != nil:
		message = "is not a response of Vault's API: check Address, and whether it needs https://"
	}
	return vaultResponse{}, errs.Errorf(kind, "%s %s: %w", method, req.URL, &vaultError{res.StatusCode, message})
}

// redact returns Vault's messages as one short line. Some versions repeat the credentials in them.
func (c vaultClient) redact(messages []string) string {
	const minSecret = 8 // a token such as "root" is also a word
	text := strings.Join(messages, "; ")
	for _, secret := range []logging.Secret{c.token, c.secretID} {
		if len(secret) >= minSecret {
			text = strings.ReplaceAll(text, secret.Reveal(), "[hidden]")
		}
	}
	return fmt.Sprintf("%.500s", strings.Join(strings.Fields(text), " "))
}
