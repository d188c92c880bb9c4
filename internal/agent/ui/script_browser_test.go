package ui_test

import (
	"github.com/lictor/lictor/internal/agent/routes/routestest"
	"github.com/lictor/lictor/test/support/browser"
)

func testInputSurvivesUpdates(s *site, w *browser.Window, ui string) {
	s.Must("PUT", "/v1/kv/lamp", "off", nil)
	s.Must("PUT", "/v1/connect/intentions/exact?source=web&destination=api", `{"Action":"deny"}`, nil)
	enter(w, ui, routestest.Management)
	w.Go(ui + "intention?id=default/default/web>default/default/api")
	if w.Script("document.getElementById('action').selectedIndex = 0; return touched(document.getElementById('action').form)") != true {
		s.t.Error("a choice of the first option is lost when the page is renewed")
	}
	w.Go(ui + "key?name=lamp")
	w.Type("#value", "half a wo")
	s.Must("DELETE", "/v1/kv/lamp", "", nil)
	w.WaitForText("This object was deleted.")
	if typed := w.Script("return document.getElementById('value').value"); typed != "half a wo" {
		s.t.Errorf("what was written is now %v", typed)
	}
	w.Go(ui + "key?name=lamp")
	w.WaitForText("There is no key")
	s.Must("PUT", "/v1/kv/lamp", "on", nil)
	w.WaitForText("Value, 2 bytes") // the page waits until the key exists, without an error
}

func testDoubleClick(s *site, w *browser.Window, ui string) {
	enter(w, ui, routestest.Management)
	w.Go(ui + "policy")
	sent := w.Script(`const form = document.querySelector("main form"), event = () => new SubmitEvent("submit", { bubbles: true, cancelable: true });
		return form.dispatchEvent(event()) + " " + form.dispatchEvent(event())`)
	if sent != "true false" {
		s.t.Errorf("a double click sends it: %v", sent)
	}
}

func testCopyOverHTTP(s *site, w *browser.Window, ui string) {
	enter(w, ui, s.Token("reader", `key "lamp" { policy = "read" }`))
	w.Go(ui + "tokens")
	w.Script("Object.defineProperty(navigator, 'clipboard', { value: undefined })")
	w.Click("//button[.='Copy']")
	w.WaitForText("Copied.")
}

func testMenu(s *site, w *browser.Window, ui string) {
	w.Emulate(browser.Emulation{Phone: true})
	defer w.Emulate(browser.Emulation{})
	enter(w, ui, routestest.Management)
	w.Click("//a[.='Menu']")
	shown := `return getComputedStyle(document.getElementById("menu")).display`
	before := w.Script(shown)
	w.Script(`document.activeElement.dispatchEvent(new KeyboardEvent("keydown", { key: "Escape", bubbles: true }))`)
	if after := w.Script(shown); before != "block" || after != "none" {
		s.t.Errorf("the menu is %v, and then %v", before, after)
	}
}
