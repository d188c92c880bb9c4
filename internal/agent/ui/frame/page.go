package frame

import (
	"cmp"
	"context"
	"embed"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/consul/api"
)

// Set is the pages of a package, with their templates.
type Set struct {
	Pages     []Page
	Templates embed.FS // *.html, in any folder
}

// Page is a page of the UI.
type Page struct {
	Path  string // one word; "" is the start page with the template start.html
	Title string
	Group string // of the menu; "" is not in the menu
	// Parent is the path of the page that the menu marks for this one.
	Parent string
	// Template is the file name of the template; "" is Path + ".html", or start.html.
	Template string

	// Shared is set for pages whose content depends only on the address and the permissions of the token. Their updates are
	// rendered once for all who may see the same.
	Shared bool
	// AnyScope is set for pages that also work if the partition or the namespace in their address does not exist.
	AnyScope bool
	// Show returns the data for the template.
	Show func(*Request) (any, error)
	// Do handles a form and returns the address to redirect to, or "" to show this page again. Pages without forms have
	// nil.
	Do func(*Request) (next string, err error)
}

func (p *Page) template() string {
	return cmp.Or(p.Template, cmp.Or(p.Path, "start")+".html")
}

// Request is a request for a page, with the session of the browser.
type Request struct {
	*http.Request
	// Client calls the API of this agent with the token of the session, in the partition and namespace of the page.
	Client *api.Client
	// Title is the title of the page. Show may change it.
	Title string
	// Next is the X-Lictor-Next-Page header of the last read with Follow: the start of the next part of a list.
	Next string
	// Result is a value that Do passes to the template and that may not be in an address, such as a new secret.
	Result any
	// Preview has the calls that the form would deny, for the template "preview".
	Preview any

	ui            *UI
	page          *Page         // nil for the login and unknown addresses
	session       *session      // nil without a login
	needed        []scopedRules // see NeedRules
	wasLeaderless bool          // at the start of the request
	since         uint64        // index of the content in the browser; 0 for a new page
	index         atomic.Uint64 // highest index of the reads with Follow
	unsaved       atomic.Bool   // the servers' bucket lacks a write of this request
}

type followedKey struct{}

// maxWait is the maximum wait of a long poll. Content from reads without Follow is at most this old.
const maxWait = 20 * time.Second

// Follow returns the options for the read whose changes update the page. In a long poll the read blocks until a change.
func (r *Request) Follow() *api.QueryOptions {
	q := &api.QueryOptions{WaitIndex: r.since}
	if r.since > 0 {
		q.WaitTime = maxWait
	}
	return q.WithContext(context.WithValue(r.Context(), followedKey{}, r))
}

// Once returns the options for a read that does not update the page.
func (r *Request) Once() *api.QueryOptions { return (&api.QueryOptions{}).WithContext(r.Context()) }

// NoUpdates makes the browser keep the page as it is. Call it after the last read.
func (r *Request) NoUpdates() { r.index.Store(0) }

// FollowAny blocks until the result of one of several reads has changed. It returns immediately for a new page.
func (r *Request) FollowAny(reads ...func(*api.QueryOptions) error) error {
	if r.since == 0 {
		return nil
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	ended := make(chan error)
	for _, read := range reads {
		go func() { ended <- r.followOne(ctx, read) }()
	}
	err := <-ended
	cancel()
	for range reads[1:] {
		<-ended
	}
	r.since = 0 // later reads with Follow do not block
	return err
}

// followOne blocks until the result of read has changed since the content in the browser. The index of the content is the
// highest of several reads. A query for a higher index than its own would return at once, so followOne determines that
// first.
func (r *Request) followOne(ctx context.Context, read func(*api.QueryOptions) error) error {
	var header http.Header
	ctx = context.WithValue(context.WithValue(ctx, followedKey{}, r), responseHeaderKey{}, &header)
	if err := read((&api.QueryOptions{}).WithContext(ctx)); err != nil {
		return err
	}
	own, _ := strconv.ParseUint(header.Get("X-Consul-Index"), 10, 64)
	if own == 0 || own > r.since {
		return nil
	}
	return read((&api.QueryOptions{WaitIndex: own, WaitTime: maxWait}).WithContext(ctx))
}

// updateIndex raises the index of the page to the index of a read.
func (r *Request) updateIndex(index uint64) {
	for old := r.index.Load(); index > old && !r.index.CompareAndSwap(old, index); old = r.index.Load() {
	}
}

// Accessor returns the accessor ID of the session's token, "" without a login.
func (r *Request) Accessor() string {
	if r.session == nil {
		return ""
	}
	return r.session.accessor
}

// View is the data of every template.
type View struct {
	*Request
	Data    any
	Problem string // error of the form
	cause   error  // of Problem; may be nil
}

// Denied returns the permission that the denied page or form needs.
func (v *View) Denied() Explanation { return v.explain(v.cause) }

// Typed returns the user's input for a field if the form has failed, else the stored value.
func (v *View) Typed(name, stored string) string {
	if v.Problem != "" && v.PostForm.Has(name) {
		return strings.Join(v.PostForm[name], "\n") // several for check boxes
	}
	return stored
}

// Datacenter returns the name of the datacenter.
func (r *Request) Datacenter() string { return r.ui.Datacenter }

// Now returns the current time.
func (r *Request) Now() time.Time { return r.ui.Now() }

// Ago returns the time since t in words.
func (r *Request) Ago(t time.Time) string {
	switch d := r.ui.Now().Sub(t); {
	case d < time.Minute:
		return "just now"
	case d < 2*time.Minute:
		return "a minute ago"
	case d < time.Hour:
		return strconv.Itoa(int(d.Minutes())) + " minutes ago"
	case d < 2*time.Hour:
		return "an hour ago"
	case d < 48*time.Hour:
		return strconv.Itoa(int(d.Hours())) + " hours ago"
	default:
		return strconv.Itoa(int(d.Hours()/24)) + " days ago"
	}
}
