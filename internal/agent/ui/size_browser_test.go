package ui_test

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/test/support/browser"
	"github.com/lictor/lictor/test/support/installed"
)

// testPagesWithServices shows the most used pages with a number of services in all looks. Pictures and the accessibility
// checker are those of testPagesRender.
func testPagesWithServices(services int) func(*site, *browser.Window, string) {
	return func(s *site, w *browser.Window, ui string) {
		s.addTeams(services)
		enter(w, ui, routestest.Management)
		v := newViewer(s.t, w)
		for _, page := range []string{"", "services", "services?health=critical", "service?name=search", "nodes"} {
			v.show(strconv.Itoa(services)+"-services-"+page, ui+page)
			s.t.Logf("%s with %d services: %v ms until the page is complete", page, services,
				w.Script("const t = performance.getEntriesByType('navigation')[0]; return Math.round(t.domComplete - t.startTime)"))
		}
		v.finish()
	}
}

// viewer opens and checks pages in all display modes, with screenshots in the folder LICTOR_TEST_PICTURES, if set.
type viewer struct {
	t           testing.TB
	w           *browser.Window
	folder, axe string
}

func newViewer(t testing.TB, w *browser.Window) *viewer {
	t.Helper()
	v := &viewer{t: t, w: w, folder: os.Getenv("LICTOR_TEST_PICTURES")}
	if file := installed.Find(checker); file != "" {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		v.axe = string(text)
	}
	return v
}

func (v *viewer) show(page, address string) {
	v.t.Helper()
	v.w.Go(address)
	v.check(page)
}

// check checks the open page.
func (v *viewer) check(page string) {
	v.t.Helper()
	v.w.Script(v.axe)
	for name, look := range map[string]browser.Emulation{"light": {}, "dark": {Dark: true}, "phone": {Phone: true}, "phone-dark": {Phone: true, Dark: true}} {
		v.w.Emulate(look)
		if wide := v.w.Script("return document.documentElement.scrollWidth - document.documentElement.clientWidth"); wide != 0.0 {
			v.t.Errorf("%s, %s: %v pixels wider than the window", page, name, wide)
		}
		if broken := v.w.Script(`return [...document.querySelectorAll("td a")].filter((a) => /^\w{1,6}$/.test(a.textContent) && a.getClientRects().length > 1).length`); broken != 0.0 {
			v.t.Errorf("%s, %s: %v short names are broken", page, name, broken)
		}
		if v.axe != "" {
			found := v.w.Script(`return axe.run().then((r) => r.violations.map((v) => v.id + ": " + v.nodes.map((n) => n.html).join(" ")).join("\n"))`)
			if found != "" {
				v.t.Errorf("%s, %s: %v", page, name, found)
			}
		}
		if v.folder != "" {
			file := strings.NewReplacer("?", "-", "/", "-", ">", "-", "=", "-", "&", "-").Replace(page) + "-" + name + ".png"
			if err := os.WriteFile(filepath.Join(v.folder, file), v.w.Screenshot(), 0o600); err != nil {
				v.t.Fatal(err)
			}
		}
	}
	v.w.Emulate(browser.Emulation{})
}

// finish skips the test if there was no accessibility checker.
func (v *viewer) finish() {
	if v.axe == "" {
		v.t.Skipf("the pages are as wide as they may be; the accessibility checker %s is not installed", checker)
	}
}
