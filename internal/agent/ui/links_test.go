package ui_test

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/html"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/agent/ui/frame"
	"github.com/lictor/lictor/internal/agent/ui/objects"
	"github.com/lictor/lictor/internal/agent/ui/overview"
	"github.com/lictor/lictor/internal/api/v1/attentionapi"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/mesh/proxycfg"
	"github.com/lictor/lictor/internal/model/configentry"
)

// The services of addPartition. Each name exists in only one namespace of their partition.
var (
	teamWeb = frame.Service("shop", "team-1", "web")
	teamDB  = frame.Service("shop", "team-1", "db")
	teamAPI = frame.Service("shop", "default", "api")
	teamJob = frame.Service("shop", "team-1", "nightly") // has no instances
)

func scopeQuery(s configentry.Service) string {
	return "partition=" + s.Partition + "&ns=" + s.Namespace
}

// addScopedTask registers a task of a service in any scope, and returns the ID of its sidecar.
func (s *site) addScopedTask(service configentry.Service, address string, upstreams ...configentry.Service) string {
	var binds []string
	for i, u := range upstreams {
		binds = append(binds, fmt.Sprintf(`{"DestinationName":%q,"DestinationNamespace":%q,"LocalBindPort":%d}`, u.Name, u.Namespace, 9001+i))
	}
	id := service.Name + "-" + taskID(service.Name, 0)
	for id, fields := range map[string]string{
		id: fmt.Sprintf(`"Service":%q,"Port":8080`, service.Name),
		id + "-sidecar-proxy": fmt.Sprintf(`"Service":"%s-sidecar-proxy","Kind":"connect-proxy","Port":20000,
			"Proxy":{"DestinationServiceName":%[1]q,"DestinationServiceID":%q,"Upstreams":[%s]}`, service.Name, id, strings.Join(binds, ",")),
	} {
		s.Must("PUT", "/v1/catalog/register?"+scopeQuery(service), fmt.Sprintf(`{"Node":"cluster","Address":"127.0.0.1",
			"Service":{"ID":%q,%s,"Address":%q,"Meta":{"task-id":%q,"task-revision":"7"}},
			"Checks":[{"CheckID":%[1]q,"ServiceID":%[1]q,"Name":"ECS health","Status":"passing"}]}`,
			id, fields, address, taskID(service.Name, 0)), nil)
	}
	return id + "-sidecar-proxy"
}

// addPartition fills the partition shop, in which api has an alarm, and web a silence.
func (s *site) addPartition() {
	s.stopTrafficClock()
	s.Must("PUT", "/v1/partition", `{"Name":"shop"}`, nil)
	s.Must("PUT", "/v1/namespace?partition=shop", `{"Name":"team-1"}`, nil)
	s.Must("PUT", "/v1/config?partition=shop", `{"Kind":"proxy-defaults","Name":"global","Config":{"protocol":"http"}}`, nil)
	s.addScopedTask(teamWeb, "127.0.1.1", teamAPI, teamDB)
	s.addScopedTask(teamDB, "127.0.1.2")
	sidecar := s.addScopedTask(teamAPI, "127.0.1.3")
	for _, pair := range []callstats.Pair{
		{Source: teamWeb, Destination: teamAPI}, {Source: teamWeb, Destination: teamDB}, {Source: teamJob, Destination: teamDB},
	} {
		query := url.Values{"source": {frame.FullName(pair.Source)}, "destination": {frame.FullName(pair.Destination)}}
		s.Must("PUT", "/v1/connect/intentions/exact?"+query.Encode(), `{"Action":"allow"}`, nil)
		calls := callstats.Counts{Pair: pair, Made: 600, Last: time.Now(), Traffic: callstats.Traffic{Seconds: 60, Requests: 600}}
		if pair.Destination == teamAPI {
			calls.Traffic.AddHTTPStatus(500, 600)
		}
		s.API.Traffic.Calls.History.Add(calls)
	}
	s.API.Traffic.Calls.History.SetStatus(teamAPI, &callstats.Status{
		ID: sidecar, Node: "cluster", Proxy: callstats.EnvoyProxy, Inbound: callstats.Traffic{Seconds: 60, Requests: 600, Errors: 600},
		Failures: []callstats.Failure{{Cause: callstats.AppErrors, Failed: 600, Calls: 600, All: true}},
	})
	s.Must("PUT", "/v1/config?"+scopeQuery(teamAPI), `{"Kind":"service-alarm","Name":"api","For":"20s"}`, nil)
	s.Must("PUT", "/v1/config?"+scopeQuery(teamDB), `{"Kind":"service-router","Name":"db","Routes":[
		{"Match":{"HTTP":{"PathPrefix":"/api"}},"Destination":{"Service":"api","Namespace":"default"}}]}`, nil)
	s.Must("PUT", "/v1/connect/silences/web?"+scopeQuery(teamWeb), `{"Reason":"a move","Duration":"2h"}`, nil)
	s.Must("PUT", "/v1/connect/intentions/mode?destination="+frame.FullName(teamDB), `{"Mode":"audit"}`, nil)

	s.API.Attention.Streams = func(context.Context) ([]proxycfg.SyncStatus, bool) { return nil, false } // No proxy has a stream here.
	watcher := &attentionapi.Watcher{API: &s.API.Attention, Leads: func() bool { return true }}
	for _, ago := range []time.Duration{30 * time.Second, 20 * time.Second, 10 * time.Second, 0} {
		s.API.Backend.Now = func() time.Time { return time.Now().Add(-ago) }
		if err := watcher.Round(s.t.Context()); err != nil {
			s.t.Fatal(err)
		}
	}
}

// addTeamObjects gives both namespaces of addPartition one object of each kind, named after the namespace.
func (s *site) addTeamObjects() {
	for _, in := range []configentry.Service{teamWeb, teamAPI} {
		query, name := "?"+scopeQuery(in), "of-"+in.Namespace
		s.Must("PUT", "/v1/kv/folder/"+name+query, "text", nil)
		s.Must("PUT", "/v1/acl/policy"+query, fmt.Sprintf(`{"Name":%q,"Rules":"key_prefix \"\" { policy = \"read\" }"}`, name), nil)
		s.Must("PUT", "/v1/acl/role"+query, fmt.Sprintf(`{"Name":%q,"Policies":[{"Name":%[1]q}]}`, name), nil)
		s.Must("PUT", "/v1/acl/token"+query, fmt.Sprintf(`{"Description":%q,"Roles":[{"Name":%[1]q}],"ExpirationTTL":"2h"}`, name), nil)
		s.Must("PUT", "/v1/acl/auth-method"+query, fmt.Sprintf(`{"Name":%q,"Type":"aws-iam","Config":{"Password":"x"}}`, name), nil)
		s.Must("PUT", "/v1/acl/binding-rule"+query, fmt.Sprintf(`{"AuthMethod":%q,"BindType":"role","BindName":%[1]q}`, name), nil)
	}
}

// pageLink is a link, or a form that is sent with GET and so acts as one.
type pageLink struct {
	text string
	to   *url.URL
}

// linksOf returns the links of a page that stay in the UI.
func linksOf(t *testing.T, base *url.URL, page string) (links []pageLink) {
	root, err := html.Parse(strings.NewReader(page))
	if err != nil {
		t.Fatal(err)
	}
	attribute := func(n *html.Node, name string) string {
		if i := slices.IndexFunc(n.Attr, func(a html.Attribute) bool { return a.Key == name }); i >= 0 {
			return n.Attr[i].Val
		}
		return ""
	}
	for n := range root.Descendants() {
		isSearch := n.Data == "form" && attribute(n, "method") == ""
		if n.Type != html.ElementNode || n.Data != "a" && !isSearch {
			continue
		}
		to, err := base.Parse(attribute(n, "href") + attribute(n, "action"))
		if err != nil {
			t.Fatalf("%s: %v", base, err)
		}
		link, fields := pageLink{to: to}, url.Values{}
		for inner := range n.Descendants() {
			switch {
			case inner.Type == html.TextNode:
				link.text += inner.Data
			case inner.Data == "input" && attribute(inner, "type") == "search":
				fields.Set(attribute(inner, "name"), "e")
			case inner.Data == "input" && attribute(inner, "type") != "checkbox":
				fields.Set(attribute(inner, "name"), attribute(inner, "value"))
			}
		}
		if to.Fragment = ""; isSearch {
			to.RawQuery = fields.Encode()
		}
		if to.Host == "" {
			links = append(links, link)
		}
	}
	return links
}

// scopeOf returns the partition and the namespace that an address shows.
func scopeOf(address *url.URL) configentry.Service {
	return frame.Service(address.Query().Get("partition"), address.Query().Get("ns"), "")
}

func TestLinks_KeepScopeDuringOutage(t *testing.T) {
	s := newSite(t)
	s.addPartition()
	s.addTeamObjects()
	s.logIn(routestest.Management)
	expectText(t, s.get("/ui/?partition=shop"), "api responds with errors alarm")

	start := &url.URL{Path: "/ui/", RawQuery: scopeQuery(teamWeb)}
	review := &url.URL{Path: "/ui/search", RawQuery: start.RawQuery + "&find=security"} // only the search leads to its page
	queue, seen, visited := []*url.URL{start, review}, map[string]bool{start.String(): true}, map[string]bool{}
	links := 0
	for ; len(queue) > 0; queue = queue[1:] {
		if len(seen) > 1000 { // a link that adds the namespace to a name would never end
			t.Fatalf("the links lead to ever new pages, such as %s", queue[0])
		}
		address := queue[0]
		page := s.get(address.String())
		body, path := page.Body.String(), strings.TrimPrefix(address.Path, "/ui/")
		visited[path] = true
		switch {
		case page.Code != http.StatusOK:
			t.Errorf("%s: status %d", address, page.Code)
		case strings.Contains(body, "unknown-name"):
			t.Errorf("%s is about an unknown object", address)
		case path == "service" && address.Query().Get("name") != teamJob.Name && !strings.Contains(body, `id="instances"`):
			t.Errorf("%s has no instances", address)
		case path == "" && !strings.Contains(body, `<h1 class="status critical">Problems`):
			t.Errorf("%s does not show the outage", address)
		}

		for _, link := range linksOf(t, address, body) {
			links++
			from, to, query := scopeOf(address), scopeOf(link.to), link.to.Query()
			isObject := query.Has("name") || query.Has("id") // the page of another namespace would not know it
			switch {
			case to.Partition != from.Partition && link.to.Path == "/ui/token": // the user's own, and that of a change's author
				expectPage(t, s.get(link.to.String()), http.StatusOK)
			case to.Partition != from.Partition && path == "places":
			case to.Partition != from.Partition, to.Namespace != from.Namespace && !isObject && path != "places":
				t.Errorf("%s: %q changes the scope: %s", address, link.text, link.to)
			case !seen[link.to.String()]:
				seen[link.to.String()] = true
				queue = append(queue, link.to)
			}
		}
	}
	t.Logf("%d links on %d pages", links, len(seen))

	// These have no link here: the partition has no peer and no refused login, and a script loads the names.
	maps.Copy(visited, map[string]bool{"peering": true, "refused": true, "service-names": true})
	for _, set := range []frame.Set{overview.Pages, overview.Enforcement, overview.Revocation, objects.Pages} {
		for _, page := range set.Pages {
			if !visited[page.Path] {
				t.Errorf("no link has led to the page %q", page.Path)
			}
		}
	}
}

func TestSearch_PrintedNames(t *testing.T) {
	s := newSite(t)
	s.addPartition()
	s.Must("PUT", "/v1/catalog/register?partition=shop", `{"Node":"vm","Address":"127.0.2.9","Service":{"Service":"ledger","Port":81}}`, nil)
	s.logIn(routestest.Management)
	for text, want := range map[string]string{
		"team-1/web": "web", " Team-1/WEB ": "web", "shop/team-1/web": "web", "shop/default/api": "api", "default/api": "api",
		"127.0.1.3": "api", "127.0.1.3:8080": "api", "127.0.1.3:20000": "api", "127.0.2.9:81": "ledger", taskID("db", 0)[:8]: "db",
		"spiffe://11111111-2222-3333-4444-555555555555.consul/ap/shop/ns/team-1/dc/dc1/svc/db": "db",
	} {
		scopes := []string{scopeQuery(teamWeb), scopeQuery(teamAPI)}
		if strings.HasPrefix(text, "shop/") {
			scopes = append(scopes, "")
		}
		for _, scope := range scopes {
			for _, page := range []string{"search", "services", "map"} {
				address := &url.URL{Path: "/ui/" + page, RawQuery: scope + "&find=" + url.QueryEscape(text)}
				_, results, _ := strings.Cut(s.get(address.String()).Body.String(), "<main")
				if page == "map" {
					_, results, _ = strings.Cut(results, `id="found"`)
					results, _, _ = strings.Cut(results, "</p>")
				}
				found := slices.ContainsFunc(linksOf(t, address, results), func(l pageLink) bool {
					q := l.to.Query()
					name := q.Get("name") + q.Get("service")
					return q.Get("partition") == "shop" && name[strings.LastIndexByte(name, '/')+1:] == want
				})
				if !found {
					t.Errorf("%s does not find %s", address, want)
				}
			}
		}
	}
	expectText(t, s.get("/ui/search?partition=shop&find=127.0.1.3:9"), "Nothing that you may view matches.")
}

func TestMapAndList_AlarmAndSilence(t *testing.T) {
	s := newSite(t)
	s.addPartition()
	s.logIn(routestest.Management)
	expectText(t, s.get("/ui/services?all=yes&partition=shop"), "api alarm", "web silenced")
	expectText(t, s.get("/ui/map?"+scopeQuery(teamWeb)), "default/api calls fail alarm", "team-1/web 1 healthy silenced",
		"team-1/nightly no instances")
	expectText(t, s.get("/ui/map?"+scopeQuery(teamAPI)), "team-1/web 1 healthy silenced")
}
