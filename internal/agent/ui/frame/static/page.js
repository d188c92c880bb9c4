"use strict";
// Live updates: a long poll returns the new content when an object on the page has changed. One request at a time, and none while
// the window is hidden.
const main = document.getElementById("main");
const stale = document.getElementById("stale");
let polling = null;
let used = false; // user input since the last request; it extends the session
for (const type of ["keydown", "pointerdown", "wheel"]) addEventListener(type, () => { used = true; }, { passive: true });

// Messages for a user with unsaved input, by status code.
const messages = {
  401: "Your session has ended. Log in from another window, then save your changes here.",
  403: "You no longer have permission to view this page.",
  404: "This object was deleted.",
  409: "Another user has changed or deleted this since you opened it.",
};

const sleep = (ms) => new Promise((done) => setTimeout(done, ms));

async function follow() {
  if (polling) return;
  const poll = polling = new AbortController();
  for (let pause = 1000; main.dataset.index > 0 && !poll.signal.aborted;) {
    let code = 0;
    const headers = { "Lictor-Since": document.getElementById("outdated") ? "0" : main.dataset.index };
    if (used) headers["Lictor-Used"] = "yes";
    if (document.getElementById("leaderless")) headers["Lictor-Leaderless"] = "yes";
    used = false;
    try {
      const answer = await fetch(location.href, { headers, signal: poll.signal, cache: "no-store" });
      code = answer.status;
      if (code === 204) { // this browser has too many long polls
        await sleep(5000);
        continue;
      }
      const writing = [...document.forms].some(touched);
      if (code === 401 && !writing) return location.reload();
      if (!answer.ok && (writing || !messages[code])) throw new Error(code);
      const page = new DOMParser().parseFromString("<main>" + await answer.text() + "</main>", "text/html");
      main.dataset.index = answer.headers.get("Lictor-Index");
      const editor = main.querySelector("form.editor");
      if (editor && edited(editor)) { // the new content may have other fields, or no form
        const version = (within) => within.querySelector("form.editor [name=index]")?.value;
        stale.textContent = version(main) === version(page) ? "" : messages[409];
      } else {
        renewChildren(main, page.querySelector("main"));
        stale.textContent = "";
      }
      pause = 1000;
    } catch (error) {
      if (poll.signal.aborted) return;
      stale.textContent = messages[code] || "This page may be out of date: the agent is not responding.";
      pause = Math.min(2 * pause, 30000);
    }
    await sleep(pause);
  }
}

function stopPolling() {
  if (polling) polling.abort();
  polling = null;
}

document.addEventListener("visibilitychange", () => document.hidden ? stopPolling() : follow());
addEventListener("pagehide", stopPolling);
addEventListener("pageshow", () => document.hidden || follow());

// renewChildren applies the new content, but keeps changed forms, opened details, the focus, and elements
// with data-script-content, whose content another script writes.
function renewChildren(old, now) {
  let at = old.firstChild;
  for (const node of now.childNodes) {
    let match = at;
    while (match && !same(match, node)) match = node.nodeType === Node.ELEMENT_NODE ? match.nextSibling : null;
    if (!match) {
      old.insertBefore(document.importNode(node, true), at);
      continue;
    }
    while (at !== match) at = removed(at);
    at = match.nextSibling;
    renew(match, node);
  }
  while (at) at = removed(at);
}

const same = (a, b) => a.nodeName === b.nodeName && a.id === b.id;

function removed(node) {
  const next = node.nextSibling;
  node.remove();
  return next;
}

function renew(old, now) {
  if (old.isEqualNode(now) || old.nodeName === "FORM" && touched(old) || old.dataset && "scriptContent" in old.dataset) return;
  if (old.nodeName === "FORM") {
    old.replaceWith(document.importNode(now, true));
  } else if (old.nodeType !== Node.ELEMENT_NODE) {
    old.data = now.data;
  } else {
    for (const { name } of [...old.attributes]) if (name !== "open" && !now.hasAttribute(name)) old.removeAttribute(name);
    for (const { name, value } of now.attributes) if (name !== "open") old.setAttribute(name, value);
    renewChildren(old, now);
  }
}

// An opened confirmation stays too, so that it cannot apply to a version that has arrived meanwhile.
const touched = (form) => form.contains(document.activeElement) || form.closest("details[open]") !== null || edited(form);

const edited = (form) => [...form.elements].some((field) =>
  field.type === "checkbox" || field.type === "radio" ? field.checked !== field.defaultChecked
    : field.nodeName === "SELECT" ? field.selectedIndex !== Math.max(0, [...field.options].findIndex((o) => o.defaultSelected))
      : "defaultValue" in field && field.value !== field.defaultValue);

// On narrow windows the menu is opened with a link.
addEventListener("keydown", (event) => { if (event.key === "Escape" && location.hash === "#menu") location.hash = "#main"; });

// The slash key goes to the search.
addEventListener("keydown", (event) => {
  const search = document.getElementById("search");
  if (event.key !== "/" || event.ctrlKey || event.metaKey || !search || event.target.matches("input, textarea, select")) return;
  event.preventDefault();
  search.focus();
});

// Fields for service names complete them. The names are loaded when the first of these fields gets the focus.
document.addEventListener("focusin", async ({ target: { list } }) => {
  if (!list?.dataset.source || list.requested) return;
  list.requested = true;
  try {
    const response = await fetch(list.dataset.source, { headers: { "Lictor-Since": "0" } });
    list.replaceChildren(...new DOMParser().parseFromString(await response.text(), "text/html").querySelectorAll("option"));
  } catch {
    list.requested = false;
  }
});

// The format of a key's value converts the text field, unless that would lose bytes. objects/key_value.go has the same rules.
document.addEventListener("change", ({ target: select }) => {
  if (!select.matches("[data-format]") || select.form.elements.shown.value === "selected") return;
  const { value, shown, crlf } = select.form.elements;
  if (shown.value === select.value) return;
  const note = document.getElementById("format-note");
  note.textContent = "";
  if (select.value === "base64") {
    const bytes = new TextEncoder().encode(crlf.value === "true" ? value.value.replaceAll("\n", "\r\n") : value.value);
    value.value = btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(""));
  } else {
    try {
      const bytes = Uint8Array.from(atob(value.value), (character) => character.charCodeAt(0));
      const decoded = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
      const onlyCRLF = decoded.includes("\n") && !/(^|[^\r])\n/.test(decoded);
      const text = onlyCRLF ? decoded.replaceAll("\r\n", "\n") : decoded;
      if (/[^\P{Cc}\t\n]/u.test(text)) throw new Error("control characters");
      value.value = text;
      crlf.value = onlyCRLF;
    } catch {
      select.value = "base64";
      note.textContent = note.dataset.binary;
    }
  }
  shown.value = select.value;
});

// A double click sends a form once.
document.addEventListener("submit", (event) => {
  const form = event.target;
  if (form.getAttribute("method") !== "post") return;
  if (event.timeStamp - form.sent < 3000) event.preventDefault();
  else form.sent = event.timeStamp;
});

// A button with data-copy="id" copies the text of that element. Over plain HTTP browsers have no navigator.clipboard.
document.documentElement.classList.add("scripts");
document.addEventListener("click", (event) => {
  const button = event.target.closest("[data-copy]");
  if (!button) return;
  getSelection().selectAllChildren(document.getElementById(button.dataset.copy));
  stale.textContent = document.execCommand("copy") ? "Copied." : "Text selected: copy it with the keyboard.";
  setTimeout(() => { stale.textContent = ""; }, 2000);
});
