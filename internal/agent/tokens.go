package agent

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/lictor/lictor/internal/agent/config"
	"github.com/lictor/lictor/internal/agent/localapi"
	"github.com/lictor/lictor/internal/lib/atomicfile"
	"github.com/lictor/lictor/internal/lib/logging"
)

// tokenFile stores the agent's tokens in its data directory, as a JSON object by kind, readable only by the owner.
type tokenFile struct{ path string }

// Save replaces the file.
func (f tokenFile) Save(tokens map[string]logging.Secret) error {
	content, err := json.Marshal(tokens)
	if err != nil {
		return err
	}
	return atomicfile.Write(f.path, 0o600, true, bytes.NewReader(content))
}

// load returns the stored tokens, nil without a file.
func (f tokenFile) load() (map[string]logging.Secret, error) {
	content, err := os.ReadFile(f.path)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var tokens map[string]logging.Secret
	if err := json.Unmarshal(content, &tokens); err != nil {
		return nil, fmt.Errorf("%s: %w", f.path, err)
	}
	return tokens, nil
}

// agentTokens returns the tokens at the start. Stored tokens have precedence over the configuration.
func agentTokens(cfg config.Config) (*localapi.AgentTokens, error) {
	configured := tokensByKind(cfg.ACL.Tokens)
	if !cfg.ACL.TokenPersistence || cfg.DataDir == "" {
		return localapi.NewAgentTokens(configured, nil, nil), nil
	}
	file := tokenFile{path: filepath.Join(cfg.DataDir, "acl-tokens.json")}
	kept, err := file.load()
	if err != nil {
		return nil, err
	}
	return localapi.NewAgentTokens(configured, kept, file), nil
}

// tokensByKind returns the tokens by their names in the API.
func tokensByKind(t config.ACLTokens) map[string]logging.Secret {
	return map[string]logging.Secret{
		localapi.TokenDefault:      t.Default,
		localapi.TokenAgent:        t.Agent,
		localapi.TokenRecovery:     t.AgentRecovery,
		localapi.TokenReplication:  t.Replication,
		localapi.TokenRegistration: t.ConfigFileServiceRegistration,
		localapi.TokenDNS:          t.DNS,
	}
}

// agentToken returns the token for the agent's own requests.
func (b *base) agentToken() logging.Secret {
	return cmp.Or(b.tokens.Get(localapi.TokenAgent), b.tokens.Get(localapi.TokenDefault))
}

// applyTokens applies the tokens changed by a reload.
func (b *base) applyTokens(old, next map[string]logging.Secret) {
	for kind, secret := range next {
		if !old[kind].Equal(secret) {
			b.tokens.Configure(kind, secret)
		}
	}
}
