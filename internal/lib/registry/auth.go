package registry

import (
	"bytes"
	"cmp"
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/lictor/lictor/internal/lib/logging"
)

var (
	// ecrHost matches the private registries of ECR. One of its groups is the region.
	ecrHost = regexp.MustCompile(`^\d{12}\.dkr(?:\.ecr(?:-fips)?\.([a-z0-9-]+)\.amazonaws\.com(?:\.cn)?|` +
		`-ecr(?:-fips)?\.([a-z0-9-]+)\.on\.aws)$`)
	challengeParameter = regexp.MustCompile(`(\w+)="([^"]*)"`)
)

// authenticate sets the authorization that a WWW-Authenticate header requires: a password, or a token for it.
func (r *reader) authenticate(ctx context.Context, challenge string) (err error) {
	if r.authorization, err = r.credentials(ctx); err != nil || !strings.HasPrefix(strings.ToLower(challenge), "bearer ") {
		return err
	}
	parameters := map[string]string{}
	for _, match := range challengeParameter.FindAllStringSubmatch(challenge, -1) {
		parameters[strings.ToLower(match[1])] = match[2]
	}
	realm, err := url.Parse(parameters["realm"])
	if err != nil || realm.Scheme != "https" && !(isLoopback(r.host) && isLoopback(realm.Host)) {
		return fmt.Errorf("the registry's token service %q is not an HTTPS URL", parameters["realm"])
	}
	query := realm.Query()
	query.Set("service", parameters["service"])
	query.Set("scope", cmp.Or(parameters["scope"], "repository:"+r.repository+":pull"))
	realm.RawQuery = query.Encode()
	body, _, err := r.get(ctx, realm.String(), "application/json")
	if err != nil {
		return err
	}
	var response struct {
		Token string
		OAuth string `json:"access_token"`
	}
	if json.Unmarshal(body, &response) != nil || response.Token+response.OAuth == "" {
		return fmt.Errorf("the registry's token service %s returned no token", realm.Host)
	}
	r.authorization = logging.Secret("Bearer " + cmp.Or(response.Token, response.OAuth))
	return nil
}

// credentials returns the header for basic authentication, "" for none. For ECR, Docker's are the fallback: they expire after 12 hours.
func (r *reader) credentials(ctx context.Context) (logging.Secret, error) {
	match := ecrHost.FindStringSubmatch(r.host)
	if match == nil {
		return r.dockerCredentials(ctx)
	}
	_, client, err := LoginECR(ctx, match[1]+match[2]) // the token is valid for the registries of other accounts too
	if err == nil {
		return client.authorization, nil
	}
	if stored, _ := r.dockerCredentials(ctx); stored != "" {
		return stored, nil
	}
	return "", fmt.Errorf("cannot log in to ECR: %w", err)
}

// dockerCredentials returns what docker login has stored.
func (r *reader) dockerCredentials(ctx context.Context) (logging.Secret, error) {
	file := filepath.Join(cmp.Or(r.getenv("DOCKER_CONFIG"), r.getenv("HOME")+"/.docker"), "config.json")
	text, err := os.ReadFile(file)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return "", err
	}
	var config struct {
		Auths       map[string]struct{ Auth string }
		CredHelpers map[string]string
		CredsStore  string
	}
	if err := json.Unmarshal(text, &config); err != nil && len(text) > 0 {
		return "", fmt.Errorf("%s: %w", file, err)
	}
	for server, helper := range config.CredHelpers {
		if canonicalHost(server) == r.host && helper != "" {
			return runCredentialHelper(ctx, helper, server)
		}
	}
	for server, entry := range config.Auths {
		switch {
		case canonicalHost(server) != r.host:
		case entry.Auth != "":
			return logging.Secret("Basic " + entry.Auth), nil
		case config.CredsStore != "":
			return runCredentialHelper(ctx, config.CredsStore, server)
		}
	}
	return "", nil
}

func runCredentialHelper(ctx context.Context, name, server string) (logging.Secret, error) {
	cmd := exec.CommandContext(ctx, "docker-credential-"+name, "get")
	cmd.Stdin = strings.NewReader(server)
	out, err := cmd.Output()
	if err != nil && bytes.HasPrefix(out, []byte("credentials not found")) {
		return "", nil
	}
	var login struct{ Username, Secret string }
	if err := cmp.Or(err, json.Unmarshal(out, &login)); err != nil {
		return "", fmt.Errorf("docker-credential-%s: %w", name, err)
	}
	return logging.Secret("Basic " + base64.StdEncoding.EncodeToString([]byte(login.Username+":"+login.Secret))), nil
}
