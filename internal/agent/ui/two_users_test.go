package ui_test

import (
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"

	"golang.org/x/net/html"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/agent/ui/objects"
)

// filled returns what a browser sends for the last form of a page that has a field, after the user's changes (HTML, 4.10.21.4).
func filled(t testing.TB, page *httptest.ResponseRecorder, with string, changes url.Values) url.Values {
	t.Helper()
	root, err := html.Parse(strings.NewReader(page.Body.String()))
	if err != nil {
		t.Fatal(err)
	}
	var found url.Values
	for form := range root.Descendants() {
		if form.Type == html.ElementNode && form.Data == "form" {
			if values := valuesOf(form); values.Has(with) {
				found = values
			}
		}
	}
	if found == nil {
		t.Fatalf("no form with the field %s: %d %s", with, page.Code, page.Body)
	}
	maps.Copy(found, changes)
	return found
}

func valuesOf(form *html.Node) url.Values {
	values := url.Values{}
	for n := range form.Descendants() {
		name, _ := attribute(n, "name")
		value, _ := attribute(n, "value")
		kind, _ := attribute(n, "type")
		_, checked := attribute(n, "checked")
		switch {
		case name == "" || kind == "checkbox" && !checked:
			continue
		case n.Data == "textarea" && n.FirstChild != nil:
			value = n.FirstChild.Data
		case n.Data == "select":
			value = n.FirstChild.FirstChild.Data
			for option := range n.ChildNodes() {
				if _, selected := attribute(option, "selected"); selected {
					value = option.FirstChild.Data
				}
			}
		case n.Data == "input" && kind == "":
			value = strings.ReplaceAll(value, "\n", "")
		}
		values.Add(name, strings.ReplaceAll(value, "\n", "\r\n"))
	}
	return values
}

func attribute(n *html.Node, name string) (string, bool) {
	for _, a := range n.Attr {
		if a.Key == name {
			return a.Val, true
		}
	}
	return "", false
}

// formKind is a page whose form stores an object.
type formKind struct {
	address string     // of the form for a new object
	fields  url.Values // those that a new object needs
	text    string     // a field with free text
	stored  string     // a route that returns that text
	unnamed bool       // two objects can have the same fields
}

var formKinds = map[string]formKind{
	"token":  {address: "token", text: "description", stored: "/v1/acl/tokens", unnamed: true},
	"policy": {address: "policy", fields: url.Values{"name": {"one"}}, text: "description", stored: "/v1/acl/policies"},
	"role":   {address: "role", fields: url.Values{"name": {"one"}}, text: "description", stored: "/v1/acl/roles"},
	"auth-method": {
		address: "auth-method", fields: url.Values{"name": {"one"}, "type": {"aws-iam"}}, text: "description", stored: "/v1/acl/auth-methods",
	},
	"binding-rule": {
		address: "binding-rule?method=m", fields: url.Values{"bind": {"web"}},
		text: "description", stored: "/v1/acl/binding-rules", unnamed: true,
	},
	"namespace": {address: "namespace", fields: url.Values{"name": {"one"}}, text: "description", stored: "/v1/namespaces"},
	"partition": {address: "partition", fields: url.Values{"name": {"one"}}, text: "description", stored: "/v1/partitions"},
	"intention": {
		address: "intention", fields: url.Values{"source": {"web"}, "destination": {"api"}},
		text: "description", stored: "/v1/connect/intentions",
	},
	"key":     {address: "key", fields: url.Values{"name": {"one"}}, text: "value", stored: "/v1/kv/one?raw"},
	"silence": {address: "silence?name=api", text: "reason", stored: "/v1/connect/silences"},
}

// twoUsers is a site with two sessions, and a kind of object.
type twoUsers struct {
	*site
	formKind
	a, b string // cookies
}

// forEachKind runs a test for each page of the package objects that has a form.
func forEachKind(t *testing.T, test func(*testing.T, *twoUsers)) {
	for _, page := range objects.Pages.Pages {
		if page.Do == nil {
			continue
		}
		t.Run(page.Path, func(t *testing.T) {
			kind, known := formKinds[page.Path]
			if !known {
				t.Fatal("add this page to formKinds")
			}
			u := &twoUsers{site: newSite(t), formKind: kind}
			u.Must("PUT", "/v1/acl/auth-method", `{"Name":"m","Type":"aws-iam"}`, nil)
			u.logIn(u.Token("a", `acl = "write" operator = "write" key_prefix "" { policy = "write" }
				service_prefix "" { policy = "write" intentions = "write" } node_prefix "" { policy = "read" }`))
			u.a, u.cookie = u.cookie, ""
			u.logIn(routestest.Management)
			u.b = u.cookie
			test(t, u)
		})
	}
}

// open opens a form in a session, and returns the function that submits it with a text.
func (u *twoUsers) open(cookie, address string, changes url.Values) func(text string) *httptest.ResponseRecorder {
	form := filled(u.t, u.Call("GET", address, "", "Cookie: "+cookie), u.text, changes)
	return func(text string) *httptest.ResponseRecorder {
		form.Set(u.text, text)
		return u.post(address, form, "Cookie: "+cookie)
	}
}

// create creates the object, and returns the address of its form.
func (u *twoUsers) create(text string) string {
	made := u.open(u.b, "/ui/"+u.address, u.fields)(text)
	expectPage(u.t, made, http.StatusSeeOther)
	if next := made.Header().Get("Location"); !strings.HasPrefix(next, "/ui/service") {
		return next
	}
	return "/ui/" + u.address
}

// deletion opens the form that deletes the object, and returns the function that submits it.
func (u *twoUsers) deletion(address string) func() *httptest.ResponseRecorder {
	form := url.Values{"do": {"delete"}, "index": {field(u.t, u.get(address), "index")}}
	if u.text == "reason" {
		form.Set("do", "end")
	}
	return func() *httptest.ResponseRecorder { return u.post(address, form) }
}

// expectStored checks which of the texts "by-a" and "by-b" are stored.
func (u *twoUsers) expectStored(want ...string) {
	u.t.Helper()
	stored := u.Call("GET", u.stored, "", routestest.AsManagement).Body.String()
	for _, text := range []string{"by-a", "by-b"} {
		if strings.Contains(stored, text) != slices.Contains(want, text) {
			u.t.Errorf("stored %s, want %q", stored, want)
		}
	}
}

func TestForms_CreateTwice(t *testing.T) {
	forEachKind(t, func(t *testing.T, u *twoUsers) {
		second := u.open(u.a, "/ui/"+u.address, u.fields)
		u.create("by-b")
		page := second("by-a")
		switch {
		case u.unnamed:
			u.expectStored("by-a", "by-b")
			return
		case u.text == "reason":
			expectPage(t, page, http.StatusConflict, "was set, changed or ended", "by-a", "by-b")
		default:
			expectText(t, page, "already exists")
			expectPage(t, page, page.Code, "by-a")
		}
		if u.fields.Has("name") && u.text != "value" { // the names of keys are case-sensitive
			upper := maps.Clone(u.fields)
			upper.Set("name", "ONE")
			expectText(t, u.open(u.a, "/ui/"+u.address, upper)("by-a"), "already exists")
		}
		u.expectStored("by-b")
	})
}

func TestForms_CreateAtOnce(t *testing.T) {
	forEachKind(t, func(t *testing.T, u *twoUsers) {
		var submits []func(string) *httptest.ResponseRecorder
		for range 8 {
			submits = append(submits, u.open(u.a, "/ui/"+u.address, u.fields))
		}
		codes := make([]int, len(submits))
		var wg sync.WaitGroup
		for i, submit := range submits {
			wg.Go(func() { codes[i] = submit(fmt.Sprint("text-", i)).Code })
		}
		wg.Wait()
		stored := u.Call("GET", u.stored, "", routestest.AsManagement).Body.String()
		for i, code := range codes {
			if (code == http.StatusSeeOther) != strings.Contains(stored, fmt.Sprint("text-", i)) || !slices.Contains(codes, http.StatusSeeOther) {
				t.Fatalf("the forms got %d, and %s is stored", codes, stored)
			}
		}
	})
}

// beforeWrite runs change between the reads of the next form and its write.
func (u *twoUsers) beforeWrite(change func()) {
	u.wrapAPI = func(api http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method != http.MethodGet {
				u.wrapAPI = nil
				change()
			}
			api.ServeHTTP(w, r)
		})
	}
}

func TestForms_EditFromTwoSessions(t *testing.T) {
	for _, action := range []string{"create", "save", "delete"} {
		for _, order := range []string{"earlier", "during"} {
			t.Run(action+"/"+order, func(t *testing.T) {
				forEachKind(t, func(t *testing.T, u *twoUsers) {
					address, fields := "/ui/"+u.address, u.fields
					if action != "create" {
						address, fields = u.create("first"), nil
					} else if u.unnamed {
						return
					}
					save, other := u.open(u.a, address, fields), u.open(u.b, address, fields)
					late := func() *httptest.ResponseRecorder { return save("by-a") }
					if action == "delete" {
						late = u.deletion(address)
					}
					change := func() { expectPage(t, other("by-b"), http.StatusSeeOther) }
					if order == "during" {
						u.beforeWrite(change)
					} else {
						change()
					}
					page := late()
					if page.Code != http.StatusConflict && !strings.Contains(page.Body.String(), "already exists") {
						t.Errorf("got %d, want a conflict", page.Code)
					}
					if action != "delete" {
						expectPage(t, page, page.Code, "by-a")
					}
					u.expectStored("by-b")
				})
			})
		}
	}
}

func TestForms_DeletedMeanwhile(t *testing.T) {
	for _, order := range []string{"earlier", "during"} {
		t.Run(order, func(t *testing.T) {
			forEachKind(t, func(t *testing.T, u *twoUsers) {
				if u.text == "reason" {
					return // its form sets a new silence, as it says
				}
				address := u.create("first")
				save, remove := u.open(u.a, address, nil), u.deletion(address)
				if order == "during" {
					u.beforeWrite(func() { expectPage(t, remove(), http.StatusSeeOther) })
					page := save("by-a")
					expectPage(t, page, max(page.Code, http.StatusBadRequest), "by-a</textarea>")
				} else {
					expectPage(t, remove(), http.StatusSeeOther)
					expectPage(t, save("by-a"), http.StatusConflict, "was deleted after you opened it", "by-a</textarea>")
				}
				u.expectStored()
			})
		})
	}
}

func TestForms_PermissionLostMeanwhile(t *testing.T) {
	forEachKind(t, func(t *testing.T, u *twoUsers) {
		save := u.open(u.a, u.create("by-b"), nil)
		u.changePolicy("a", "")
		expectPage(t, save("by-a"), http.StatusForbidden, "by-a")
		u.expectStored("by-b")
	})
}

// The login page cannot carry such a long form.
func TestKey_TokenDeletedMeanwhile(t *testing.T) {
	s := newSite(t)
	var own struct{ AccessorID, SecretID string }
	s.Must("PUT", "/v1/acl/token", `{"Policies":[{"Name":"global-management"}]}`, &own)
	s.logIn(own.SecretID)
	s.Must("DELETE", "/v1/acl/token/"+own.AccessorID, "", nil)
	text := strings.Repeat("x", 100<<10)
	page := s.post("/ui/key", url.Values{"name": {"k"}, "value": {text}, "index": {"0"}})
	if page.Code != http.StatusUnauthorized || !strings.Contains(page.Body.String(), text+"</textarea>") {
		t.Errorf("got %d and %d bytes, want 401 with the value", page.Code, page.Body.Len())
	}
}

func TestNamespace_NameIsBeingDeleted(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	for _, kind := range []string{"namespace", "partition"} {
		s.Must("PUT", "/v1/"+kind, `{"Name":"old"}`, nil)
		s.Must("DELETE", "/v1/"+kind+"/old", "", nil)
		expectPage(t, s.post("/ui/"+kind, url.Values{"name": {"Old"}}), http.StatusConflict, "already exists, and is being deleted")
	}
}

func TestCallPage_IntentionChangedMeanwhile(t *testing.T) {
	s := newSite(t)
	s.logIn(routestest.Management)
	s.reportCalls("web", "api", 0, 3)
	const call = "/ui/call?source=default%2Fdefault%2Fweb&destination=default%2Fdefault%2Fapi"
	allow := filled(t, s.get(call), "was", url.Values{"do": {"allow"}})
	s.Must("PUT", exactIntention, `{"Action":"deny"}`, nil)
	expectPage(t, s.post(call, allow), http.StatusConflict, "Another user")
	s.expectAllowed("web", "api", false)
	expectPage(t, s.post(call, filled(t, s.get(call), "was", url.Values{"do": {"allow"}})), http.StatusSeeOther)
	s.expectAllowed("web", "api", true)
}
