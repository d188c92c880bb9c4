package agent

import (
	"encoding/json"
	"io"
	"net"
	"os"
	"sync"
	"time"

	"github.com/lictor/lictor/internal/api/httpserver"
	"github.com/lictor/lictor/internal/api/operation"
	"github.com/lictor/lictor/internal/cluster/leader"
	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/acl"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// serveControlPlane implements the setting acl.tokens.control_plane.
func (s *server) serveControlPlane(api *httpserver.API, resolver *operation.Resolver) {
	configured := s.cfg.ACL.Tokens
	if configured.ControlPlane == "" {
		return
	}
	api.TokenAlias = func(secret logging.Secret) logging.Secret {
		if secret.Equal(configured.ControlPlane) {
			if t, err := s.store.Latest().Token(nil, tenancy.Default, leader.ControlPlaneAccessor); err == nil && t != nil {
				return t.SecretID
			}
		}
		return ""
	}
	uses := &managementUses{out: os.Stdout}
	api.OnToken = func(secret logging.Secret, from, name string) {
		t, _ := resolver.Token(s.store.Latest(), nil, secret) // the request reports the error
		if t == nil {
			t = &acl.Token{SecretID: secret} // this server may not have caught up
		}
		if secret == "" || !isEmergencyToken(t, configured.InitialManagement) {
			return
		}
		if host, _, err := net.SplitHostPort(from); err == nil {
			from = host
		}
		s.metrics.Gauge("acl.management_token.last_use", float64(time.Now().Unix()))
		uses.print(managementUse{ManagementTokenUsed: 1, Node: s.cfg.NodeName, From: from, Operation: name, AccessorID: t.AccessorID}, time.Now())
	}
}

// isEmergencyToken reports whether t is the management token or an earlier one. The control plane's token counts too: its stored secret
// comes only from somebody who has read it, from a snapshot or the API.
func isEmergencyToken(t *acl.Token, management logging.Secret) bool {
	return t.SecretID.Equal(management) || t.AccessorID == leader.ControlPlaneAccessor ||
		t.Description == acl.ManagementDescription && t.Scope == tenancy.Default
}

// managementUse is the line for the alarm management-token-used in deploy/terraform/control-plane. It has no text of the client.
type managementUse struct {
	ManagementTokenUsed               int
	Node, From, Operation, AccessorID string
}

// maxUseLines limits the lines of a minute.
const maxUseLines = 100

// managementUses prints equal uses once a minute. It bypasses the log, whose level and format must not silence the alarm.
type managementUses struct {
	out io.Writer

	mu      sync.Mutex // guards minute and printed
	minute  int64
	printed map[managementUse]bool
}

func (u *managementUses) print(use managementUse, now time.Time) {
	u.mu.Lock()
	if minute := now.Unix() / 60; minute != u.minute {
		u.minute, u.printed = minute, map[managementUse]bool{}
	}
	isNew := !u.printed[use] && len(u.printed) < maxUseLines
	if isNew {
		u.printed[use] = true
	}
	u.mu.Unlock()
	if isNew {
		_ = json.NewEncoder(u.out).Encode(map[string]managementUse{"lictor": use}) // without stdout the status lines are missing too
	}
}
