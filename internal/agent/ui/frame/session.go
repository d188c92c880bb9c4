package frame

import (
	"crypto/rand"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/lib/logging"
	"github.com/lictor/lictor/internal/model/people"
	"github.com/lictor/lictor/internal/model/tenancy"
)

// Limits of sessions.
const (
	maxSessions        = 1000
	sessionsPerToken   = 10
	sessionTTL         = 12 * time.Hour
	sessionIdleTimeout = time.Hour
	expiryInterval     = 10 * time.Minute // interval for checking whether a session with a login token has expired
)

// anonymous is the cookie value for use of the UI without a token.
const anonymous = "anonymous"

// session is a login. Only the field used changes.
type session struct {
	secret    logging.Secret
	accessor  string
	scope     tenancy.Scope // of the token
	name      string        // shown in the header
	ownsToken bool          // the token was created by this login, and is deleted with the session
	ends      time.Time
	used      time.Time
}

// sessions are the sessions of one agent. The zero value is empty.
type sessions struct {
	mu           sync.Mutex // guards byID and unusedTokens
	byID         map[string]*session
	unusedTokens []logging.Secret // login tokens of ended sessions, to be deleted
}

// start starts a session and returns the session ID. At a limit, the least recently used session ends: of the same
// token first.
func (s *sessions) start(t *api.ACLToken, ownsToken bool, now time.Time) string {
	n := &session{
		secret: logging.Secret(t.SecretID), accessor: t.AccessorID, scope: tenancy.Scope{Partition: t.Partition, Namespace: t.Namespace}, name: t.Description, ownsToken: ownsToken,
		ends: now.Add(sessionTTL), used: now,
	}
	if label, _, ok := people.ParseDescription(t.Description); ok && t.AuthMethod == people.Method {
		n.name = label
	}
	if t.ExpirationTime != nil && t.ExpirationTime.Before(n.ends) {
		n.ends = *t.ExpirationTime
	}
	id := rand.Text()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byID == nil {
		s.byID = map[string]*session{}
	}
	for id, old := range s.byID {
		if old.expired(now) {
			s.remove(id)
		}
	}
	s.evict(sessionsPerToken, func(old *session) bool { return old.accessor == n.accessor })
	s.evict(maxSessions, func(*session) bool { return true })
	s.byID[id] = n
	return id
}

// evict ends the least recently used session of those that counts selects, if there are most or more.
func (s *sessions) evict(most int, counts func(*session) bool) {
	n, least := 0, ""
	for id, old := range s.byID {
		if !counts(old) {
			continue
		}
		n++
		if least == "" || old.used.Before(s.byID[least].used) {
			least = id
		}
	}
	if n >= most {
		s.remove(least)
	}
}

// remove removes the session with an ID, if there is one. The caller holds s.mu.
func (s *sessions) remove(id string) {
	if old := s.byID[id]; old != nil && old.ownsToken {
		s.unusedTokens = append(s.unusedTokens, old.secret)
	}
	delete(s.byID, id)
}

// takeUnusedTokens removes and returns the secrets of tokens to be deleted.
func (s *sessions) takeUnusedTokens() []logging.Secret {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := s.unusedTokens
	s.unusedTokens = nil
	return all
}

func (s *session) expired(now time.Time) bool {
	return !now.Before(s.ends) || now.Sub(s.used) >= sessionIdleTimeout
}

// find returns the session with an ID, nil if the session does not exist or has expired. If used, it extends the idle
// timeout.
func (s *sessions) find(id string, now time.Time, used bool) *session {
	s.mu.Lock()
	defer s.mu.Unlock()
	found := s.byID[id]
	if found == nil {
		return nil
	}
	if found.expired(now) {
		s.remove(id)
		return nil
	}
	if used {
		found.used = now
	}
	return found
}

func (s *sessions) end(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.remove(id)
}

// cookieName returns a cookie name with the port, because browsers send the cookies of a host to all its ports.
func cookieName(r *http.Request) string {
	_, port, _ := net.SplitHostPort(r.Host)
	return "lictor" + port
}

// cookie returns the session cookie. An empty ID deletes the cookie.
func (u *UI) cookie(r *http.Request, id string) *http.Cookie {
	c := &http.Cookie{
		Name: cookieName(r), Value: id, Path: u.base, HttpOnly: true, Secure: usesHTTPS(r), SameSite: http.SameSiteStrictMode,
	}
	if id == "" {
		c.MaxAge = -1
	}
	return c
}
