package ui_test

import (
	"fmt"

	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/test/support/browser"
)

func testOutageInPartition(s *site, w *browser.Window, ui string) {
	s.addPartition()
	enter(w, ui, routestest.Management)
	w.Go(ui + "map?partition=shop")
	w.WaitForText("calls fail, alarm") // in the drawn box
	w.Click(`a.box[data-id="service:shop/team-1/web"]`)
	w.WaitForText("1 healthy, silenced")
	w.Click("//a[.='Instances and checks']")
	w.WaitForText("127.0.1.1:8080")
	w.Click("//a[.='Silence']")
	w.WaitForText("End the silence")

	w.Click("//nav//a[.='Overview']")
	w.Click("#problems a[href*=finding]")
	w.WaitForText("Highest severity")
	w.Click("//nav//a[.='Overview']")
	w.WaitForText("api responds with errors")

	for text, want := range map[string]string{"team-1/db": "127.0.1.2:8080", "127.0.1.3:8080": "Revision"} {
		w.Type("#search", text+"\uE007") // Enter
		w.WaitForText("Results for")
		w.Click("ul.results a")
		w.WaitForText(want)
	}
	w.Go(ui + "map?partition=shop")
	w.Type("#find", "shop/default/api")
	found := w.Script(`return [...document.querySelectorAll(".box.found")].map((a) => a.dataset.id)`)
	if fmt.Sprint(found) != "[service:shop/default/api]" {
		s.t.Errorf("the map marks %v", found)
	}

	v := newViewer(s.t, w)
	v.show("unknown-namespace", ui+"services?partition=shop&ns=team1")
	v.show("unknown-service", ui+"service?name=apii&partition=shop")
	w.Click(".unknown-name a")
	w.WaitForText("Statuses in the last minute")
	w.WaitForText("127.0.1.3:8080")
	v.show("marked-services", ui+"services?partition=shop&all=yes")
	v.show("marked-map", ui+"map?partition=shop&all=yes")
	v.finish()
}
