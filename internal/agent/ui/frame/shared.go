package frame

import (
	"cmp"
	"context"
	"net/http"
	"sync"
	"time"

	"github.com/hashicorp/consul/api"

	"github.com/lictor/lictor/internal/model/tenancy"
)

// sharedPages renders the updates of a page once for all browsers whose tokens have the same permissions. The zero value
// is empty. Pages above maxSharedPages are not shared.
type sharedPages struct {
	mu    sync.Mutex // guards pages
	pages map[sharedKey]*sharedPage
}

// sharedKey has everything that the content of a shared page depends on, besides the state of the cluster.
type sharedKey struct {
	address, permissions string
	token                tenancy.Scope // the advised rules are written for it
}

// sharedPage is the last content of a page. The mutex of sharedPages guards all fields.
type sharedPage struct {
	content  *sharedContent // nil before the first
	rendered time.Time
	removal  *time.Timer   // removes the page when nobody has it open any more
	waits    chan struct{} // closed when the request that waits for the next change ends; nil if there is none
	since    uint64        // index after which that request waits for a change
}

type sharedContent struct {
	html  []byte
	index uint64
}

const (
	renderInterval = time.Second // minimum time between two updates of a page
	sharedLifetime = time.Minute // time after which the content of a page that nobody has open is removed
	maxSharedPages = 100         // anybody who may log in can open any number of addresses

	// maxSharedAge covers a browser's pause between two polls. Older content could replace newer figures, which have no index.
	maxSharedAge = 2 * renderInterval
)

// permissionsHeader of /v1/acl/token/self is equal for tokens with the same permissions.
const permissionsHeader = "X-Lictor-Permissions"

// permissions identifies the permissions of a session. The token's index changes with its links.
type permissions struct {
	key   string // "" if unknown
	index uint64
}

// permissions returns the current permissions of the session. It returns an error if the token does not exist any more.
// The permissions of the anonymous token are unknown: it may stand for the default token of the agent.
func (r *Request) permissions() (permissions, error) {
	if !r.ui.ACLs {
		return permissions{key: "all"}, nil
	}
	if r.session == nil {
		return permissions{}, nil
	}
	var header http.Header
	self, _, err := r.Client.ACL().TokenReadSelf((&api.QueryOptions{}).WithContext(context.WithValue(r.Context(), responseHeaderKey{}, &header)))
	if err != nil {
		return permissions{}, err
	}
	return permissions{header.Get(permissionsHeader), self.ModifyIndex}, nil
}

// update returns the content of page after a change since the content in the browser. It returns nil if the request has to
// render the page itself.
func (s *sharedPages) update(r *Request, key sharedKey, render func() (*sharedContent, error)) (*sharedContent, error) {
	for {
		s.mu.Lock()
		p := s.page(key)
		if p.content != nil && p.content.index > r.since && time.Since(p.rendered) < maxSharedAge {
			defer s.mu.Unlock()
			return p.content, nil
		}
		if p.waits == nil {
			return s.render(r, p, render)
		}
		if r.since < p.since { // there has been a change that the browser does not have
			s.mu.Unlock()
			return render()
		}
		before, waits := p.content, p.waits
		s.mu.Unlock()
		select {
		case <-waits:
		case <-r.Context().Done():
			return nil, context.Cause(r.Context())
		}
		s.mu.Lock()
		now := p.content
		s.mu.Unlock()
		if now != before {
			return now, nil // also without a change: parts of the page may be old
		}
	}
}

// page returns the page with a key. The caller holds s.mu.
func (s *sharedPages) page(key sharedKey) *sharedPage {
	p := s.pages[key]
	if p != nil {
		return p
	}
	p = &sharedPage{rendered: time.Now()}
	if len(s.pages) >= maxSharedPages {
		return p
	}
	if s.pages == nil {
		s.pages = map[sharedKey]*sharedPage{}
	}
	s.pages[key] = p
	p.removal = time.AfterFunc(sharedLifetime, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if p.waits == nil { // else render starts the timer again
			delete(s.pages, key)
		}
	})
	return p
}

// render waits for a change on behalf of all requests for p. The caller holds s.mu, which render releases.
func (s *sharedPages) render(r *Request, p *sharedPage, render func() (*sharedContent, error)) (*sharedContent, error) {
	waits, pause := make(chan struct{}), renderInterval-time.Since(p.rendered)
	if p.content == nil {
		pause = 0
	}
	p.waits, p.since = waits, r.since
	s.mu.Unlock()
	var content *sharedContent
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if p.waits = nil; content != nil {
			p.content, p.rendered = content, time.Now()
		}
		if p.removal != nil {
			p.removal.Reset(sharedLifetime)
		}
		close(waits)
	}()
	if pause > 0 {
		select {
		case <-time.After(pause):
		case <-r.Context().Done():
			return nil, context.Cause(r.Context())
		}
	}
	var err error
	content, err = render()
	return content, err
}

var errPermissionsChanged = Denied("Your token's permissions have changed. Reload the page.")

// serveUpdate serves a long poll for a shared page. It returns false if the request has to render the page itself.
func (u *UI) serveUpdate(w http.ResponseWriter, r *Request, page *Page) bool {
	before, err := r.permissions()
	if err != nil {
		return u.handleTokenError(w, r, err)
	}
	if before.key == "" {
		return false
	}
	content, err := u.shared.update(r, sharedKey{r.URL.RequestURI(), before.key, r.tokenScope()}, func() (*sharedContent, error) {
		data, err := page.Show(r)
		if err != nil {
			return nil, err
		}
		html := u.execute(page.template(), &View{Request: r, Data: data})
		if now, err := r.permissions(); err != nil || now != before { // the content may have more than others may see
			return nil, cmp.Or(err, errPermissionsChanged)
		}
		return &sharedContent{html, r.index.Load()}, nil
	})
	if context.Cause(r.Context()) != nil {
		w.WriteHeader(http.StatusNoContent) // too many polls, or the browser has closed the connection
		return true
	}
	if err == nil {
		var now permissions
		if now, err = r.permissions(); err == nil && now.key != before.key {
			err = errPermissionsChanged
		}
	}
	if err != nil {
		r.since = 0 // render the page at once
		return u.handleTokenError(w, r, err)
	}
	r.index.Store(content.index)
	u.write(w, r, http.StatusOK, u.withBanner(r, content.html))
	return true
}
