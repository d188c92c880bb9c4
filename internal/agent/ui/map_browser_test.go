package ui_test

import (
	"fmt"
	"math"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/internal/mesh/callstats"
	"github.com/lictor/lictor/internal/model/configentry"
	"github.com/lictor/lictor/internal/model/tenancy"
	"github.com/lictor/lictor/test/support/browser"
	"github.com/lictor/lictor/test/support/installed"
	"github.com/lictor/lictor/test/support/tier"
)

// reportTraffic reports traffic of the last minute, as the proxy of the source measures it.
func (s *site) reportTraffic(source, destination string, requests, errors uint64, ms float64) {
	end := func(name string) configentry.Service { return configentry.Service{Name: name, Scope: tenancy.Default} }
	f := callstats.Counts{Pair: callstats.Pair{Source: end(source), Destination: end(destination)}, Made: requests, Last: time.Now()}
	f.Traffic = callstats.Traffic{Seconds: 60, Requests: requests}
	f.Traffic.AddHTTPStatus(503, errors-errors/4)
	f.Traffic.AddCode(callstats.CodeAbandoned, errors/4)
	f.Traffic.Latency.Add(ms, requests)
	s.API.Traffic.Calls.History.Add(f)
}

// stopTrafficClock keeps reported traffic on the map, with the same rates, however long the test takes.
func (s *site) stopTrafficClock() {
	now := time.Unix(1_800_000_000, 0)
	s.API.Traffic.Calls.History.Now = func() time.Time { return now }
}

func (s *site) registerService(name, status string) {
	s.Must("PUT", "/v1/catalog/register", fmt.Sprintf(`{"Node":"n1","Address":"10.0.0.1","Service":{"Service":%q},
		"Checks":[{"Name":"HTTP","CheckID":%q,"ServiceID":%q,"Status":%q}]}`, name, "c-"+name, name, status), nil)
}

// meshes are what the map is tested with.
var meshes = []struct {
	name  string
	pages []string
	fill  func(s *site)
}{
	{"3-services", []string{"map", "map?service=default/default/api"}, func(s *site) {
		s.registerService("web", "passing")
		s.registerService("api", "warning")
		s.registerService("db", "passing")
		s.reportTraffic("web", "api", 7200, 90, 40)
		s.reportTraffic("api", "db", 14000, 0, 3)
	}},
	{"shop", []string{"map", "map?service=default/default/cart"}, func(s *site) {
		for _, name := range []string{"web", "mobile", "cart", "catalog", "search", "orders", "payments", "users", "stock", "mail", "cron", "reports"} {
			s.registerService(name, map[string]string{"payments": "critical", "search": "warning"}[name]+map[bool]string{true: "passing"}[name != "payments" && name != "search"])
		}
		for i, c := range [][2]string{{"web", "cart"}, {"web", "catalog"}, {"web", "search"}, {"mobile", "cart"}, {"mobile", "catalog"}, {"cart", "orders"}, {"cart", "stock"},
			{"orders", "payments"}, {"orders", "mail"}, {"orders", "users"}, {"catalog", "stock"}, {"search", "catalog"}, {"payments", "users"}} {
			s.reportTraffic(c[0], c[1], uint64(200+i*i*170), uint64(i/7*60), float64(3+i*9))
		}
		s.reportCalls("cron", "orders", 12, 0)
		s.reportCalls("reports", "payments", 0, 4)
	}},
	{"10-teams", []string{"map"}, func(s *site) {
		for i := range 10 {
			s.registerService(fmt.Sprint("team", i), "passing")
			for j := range 10 {
				if i != j {
					s.reportTraffic(fmt.Sprint("team", i), fmt.Sprint("team", j), uint64(10+i*j*50), uint64(i*j/60*300), float64(5+j))
				}
			}
		}
	}},
	{"500-services", []string{"map", "map?group=pay", "map?service=default/default/pay-service07"}, func(s *site) {
		teams := []string{"ads", "auth", "cart", "data", "mail", "pay", "search", "ship", "shop", "stock"}
		name := func(i int) string { return fmt.Sprintf("%s-service%02d", teams[i%10], i/10%50) }
		for i := range 500 {
			s.registerService(name(i), map[bool]string{true: "critical", false: "passing"}[i%97 == 5])
			// Each team has 5 services for users, 15 intermediate services, and 30 services with data, called by all
			// teams.
			place, team := i/10, i%10
			call := func(team, place int) {
				s.reportTraffic(name(i), name(place*10+team%10), uint64(60+i*7), uint64(i%50/49*(i+60)), float64(4+i%90))
			}
			switch {
			case place < 5:
				call(team, 5+3*place)
				call(team, 6+3*place)
				call(team+3, 7+place)
			case place < 20:
				call(team, 20+2*(place-5))
				call(team, 21+(3*place)%29)
				call(team+place, 5)
			}
		}
	}},
}

// The map in a real browser, at every size that people use. Set LICTOR_TEST_PICTURES to a folder to store screenshots.
func TestMapBrowser_Sizes(t *testing.T) {
	tier.In(t, "release:browser")
	w := browser.Start(t).Open(t)
	axe := readChecker(t)
	for _, mesh := range meshes {
		t.Run(mesh.name, func(t *testing.T) {
			s, w := newSite(t), w.In(t)
			s.API.Mesh.Intentions.DefaultPolicy = "allow"
			s.stopTrafficClock()
			mesh.fill(s)
			server := httptest.NewServer(s.Handler)
			defer server.Close()
			defer server.CloseClientConnections()
			enter(w, server.URL+"/ui/", routestest.Management)
			for i, page := range mesh.pages {
				for name, look := range map[string]browser.Emulation{"wide": {Wide: true, Dark: i%2 == 1}, "phone": {Phone: true, Dark: i%2 == 0}} {
					w.Emulate(look)
					w.Go(server.URL + "/ui/" + page)
					w.Script(axe)
					if problems := w.Script(mapProblems); problems != "" {
						t.Errorf("%s, %s: %v", page, name, problems)
					}
					if folder := os.Getenv("LICTOR_TEST_PICTURES"); folder != "" {
						if err := os.WriteFile(filepath.Join(folder, fmt.Sprintf("map-%s-%d-%s.png", mesh.name, i, name)), w.Screenshot(), 0o600); err != nil {
							t.Fatal(err)
						}
					}
				}
			}
			w.Emulate(browser.Emulation{})
		})
	}
}

// mapProblems returns the problems of the open map: overlapping boxes, lines through boxes, too much width, and
// accessibility problems.
const mapProblems = `
const found = [], svg = document.querySelector("#map svg"), boxes = [...svg.querySelectorAll(".box")].map((a) => ({ id: a.dataset.id, r: a.querySelector("rect").getBBox() }));
const wide = document.documentElement.scrollWidth - document.documentElement.clientWidth;
if (wide > 0) found.push(wide + " pixels wider than the window");
if (boxes.length < 3) found.push(boxes.length + " boxes");
boxes.forEach((a, i) => boxes.slice(i + 1).forEach((b) => {
  if (a.r.x < b.r.x + b.r.width && b.r.x < a.r.x + a.r.width && a.r.y < b.r.y + b.r.height && b.r.y < a.r.y + a.r.height) found.push(a.id + " overlaps " + b.id);
}));
let lines = 0, crossed = 0;
for (const a of svg.querySelectorAll(".line")) {
  if (a.matches(".outer")) continue;
  const path = a.querySelector(".drawn"), length = path.getTotalLength();
  lines++;
  const [from, to] = a.dataset.id.split(">");
  for (let at = 0; at < length; at += 12) {
    const p = path.getPointAtLength(at);
    const hit = boxes.find(({ id, r }) => id !== from && id !== to && p.x > r.x + 3 && p.x < r.x + r.width - 3 && p.y > r.y + 3 && p.y < r.y + r.height - 3);
    if (hit) { crossed++; break; }
  }
}
if (crossed > 0) found.push(crossed + " of " + lines + " lines go through boxes");
if (!window.axe) return found.join("\n");
return axe.run().then((r) => found.concat(r.violations.map((v) => v.id + ": " + v.nodes.slice(0, 3).map((n) => n.html).join(" "))).join("\n"));`

func readChecker(t *testing.T) string {
	file := installed.Find(checker)
	if file == "" {
		return ""
	}
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// TestMapBrowser_Use runs what people do on the map, while services come and go.
func TestMapBrowser_Use(t *testing.T) {
	tier.In(t, "release:browser")
	w := browser.Start(t).Open(t)
	s := newSite(t)
	s.stopTrafficClock()
	meshes[1].fill(s)
	s.API.Mesh.Intentions.DefaultPolicy = "allow"
	server := httptest.NewServer(s.Handler)
	defer server.Close()
	defer server.CloseClientConnections()
	ui := server.URL + "/ui/"
	enter(w, ui, routestest.Management)
	w.Emulate(browser.Emulation{Wide: true})
	defer w.Emulate(browser.Emulation{})
	w.Go(ui + "map")
	// until waits in the page for a condition, which is checked after each change of the page.
	until := func(what, condition string) {
		t.Helper()
		if w.Script(`const met = () => `+condition+`; return new Promise((done) => {
			const stop = setTimeout(() => { watch.disconnect(); done(false); }, 25000), check = () => { if (met()) { clearTimeout(stop); watch.disconnect(); done(true); } };
			const watch = new MutationObserver(check);
			watch.observe(document, { subtree: true, childList: true, attributes: true });
			addEventListener("scroll", check, true);
			check();
		})`) != true {
			t.Fatalf("waited for %s at %v", what, w.Script("return location.href"))
		}
	}
	const box = `[...document.querySelectorAll("#map .box")].find((a) => a.dataset.id === "service:default/default/%s")`
	place := func(name string) string {
		return fmt.Sprint(w.Script(fmt.Sprintf("const r = "+box+"?.querySelector('rect'); return r ? r.getAttribute('x') + ' ' + r.getAttribute('y') : 'none'", name)))
	}

	w.Click(`[data-map="in"]`)
	w.Script(fmt.Sprintf(box+".focus()", "stock"))
	w.Script("document.querySelector('#map .view').scrollLeft = 200")
	before := map[string]string{}
	for _, name := range []string{"web", "cart", "stock", "users"} {
		before[name] = place(name)
	}
	state := `const v = document.querySelector("#map .view"); return [v.scrollLeft, v.querySelector("svg").getAttribute("width") / v.querySelector("svg").viewBox.baseVal.width, document.activeElement.dataset.id].join(" ")`
	view := w.Script(state)
	s.reportTraffic("web", "gifts", 600, 0, 5)
	s.reportTraffic("gifts", "stock", 600, 0, 5)
	s.registerService("gifts", "passing")
	until("a new service", fmt.Sprintf(box, "gifts")+" !== undefined")
	s.Must("PUT", "/v1/catalog/deregister", `{"Node":"n1","ServiceID":"mail"}`, nil)
	s.Must("PUT", "/v1/catalog/deregister", `{"Node":"n1","ServiceID":"gifts"}`, nil)
	s.registerService("late", "passing")
	until("another one", fmt.Sprintf(box, "late")+" !== undefined")
	for name, at := range before {
		if now := place(name); now != at {
			t.Errorf("%s has moved from %s to %s", name, at, now)
		}
	}
	if now := w.Script(state); now != view {
		t.Errorf("scroll, zoom and focus were %v, and are %v", view, now)
	}
	if problems := w.Script(mapProblems); problems != "" {
		t.Errorf("after changes: %v", problems)
	}

	w.Script(`return new Promise((done) => { // once the address has the current view
		const v = document.querySelector("#map .view"), check = () => {
			const at = new URL(location).searchParams;
			Math.abs(at.get("x") * v.scrollWidth - v.scrollLeft - v.clientWidth / 2) < 2 && at.has("zoom") ? done() : setTimeout(check, 50);
		};
		check();
	})`)
	shared := w.Script("return location.href").(string)
	w.Go(ui + "nodes")
	w.Go(shared)
	scroll, zoom := readView(t, view)
	if nowScroll, nowZoom := readView(t, w.Script(state)); math.Abs(nowScroll-scroll) > 5 || math.Abs(nowZoom-zoom) > 0.01 {
		t.Errorf("the shared address shows %v, %v instead of %v", nowScroll, nowZoom, view)
	}

	w.Type("#find", "pay")
	until("the service that was searched", fmt.Sprintf(box, "payments")+`.matches(".found")`)
	w.Click("//button[.='Find']")
	w.Click("#found a")
	w.WaitForText("payments and its neighbours")
	if n := w.Script(`return document.querySelectorAll("#map .box").length`); n != 4.0 { // with orders, reports and users
		t.Errorf("%v boxes around payments", n)
	}
	// Keys: from payments to a neighbour, and then to its own neighbours.
	w.Script(fmt.Sprintf(box+".focus()", "payments"))
	w.Keys("\uE014") // right arrow
	until("the neighbour on the right to have the focus", `document.activeElement.dataset.id === "service:default/default/users"`)
	w.Keys("\uE007") // enter
	w.WaitForText("users and its neighbours")
	w.Script(`document.querySelector("#map .view").focus()`)
	width := w.Script(`return document.querySelector("#map svg").getAttribute("width")`)
	w.Keys("-")
	if now := w.Script(`return document.querySelector("#map svg").getAttribute("width")`); now == width {
		t.Errorf("the map is still %v pixels wide after zooming out", now)
	}

	w.Emulate(browser.Emulation{NoScripts: true})
	w.Go(ui + "map")
	w.WaitForText("requests/s")
	w.Click("//td/a[.='cart']")
	w.WaitForText("cart and its neighbours")
}

// readView returns the numbers of a view that begins with the scroll position and the zoom.
func readView(t *testing.T, view any) (scroll, zoom float64) {
	t.Helper()
	if _, err := fmt.Sscan(fmt.Sprint(view), &scroll, &zoom); err != nil {
		t.Fatal(err)
	}
	return scroll, zoom
}
