"use strict";
// The service map: draws the lists of services and of calls that are below it on the page, and draws them again after each update.
(() => {
  const map = document.getElementById("map");
  if (!map) return;
  const maxLabels = 30; // with more lines, only highlighted ones have labels
  const maxDetailed = 20; // with more boxes, each has one line, so that the map stays readable as a whole
  const font = document.createElement("canvas").getContext("2d");
  const address = new URL(location);
  const narrow = () => document.getElementById("main").clientWidth < 600;

  function element(name, attributes = {}, ...content) {
    const made = document.createElementNS("http://www.w3.org/2000/svg", name);
    for (const [key, value] of Object.entries(attributes)) made.setAttribute(key, value);
    made.append(...content);
    return made;
  }

  const textWidth = (text, style) => {
    font.font = `${style} system-ui, sans-serif`;
    return font.measureText(text).width;
  };

  function shorten(text, most) {
    if (textWidth(text, "600 14px") <= most) return text;
    while (textWidth(text + "…", "600 14px") > most) text = text.slice(0, -1);
    return text + "…";
  }

  // read returns the graph in the lists of the page.
  function read() {
    const items = [...document.querySelectorAll(".boxes > li")], compact = items.length > maxDetailed && !narrow() && !items.some((i) => "group" in i.dataset);
    const boxes = items.map((item) => {
      const { name, status, health, note, group, mark } = item.dataset, audit = "audit" in item.dataset, title = shorten(name, compact ? 150 : 190) + (compact && mark ? ` (${mark})` : ""), text = (narrow() ? [health] : [note, health]).concat(mark, audit && "audit mode").filter(Boolean).join(", ");
      return {
        id: item.id, name, title, status, text, audit, group: group !== undefined, link: item.querySelector("a").href, height: compact ? 28 : text ? 46 : 32,
        width: Math.ceil(compact ? textWidth(title, "600 14px") + 34 : Math.max(90, textWidth(title, "600 14px") + 24, textWidth(text, "12px") + (status ? 38 : 24))),
      };
    });
    const known = new Set(boxes.map((b) => b.id)), services = boxes.some((b) => !b.group);
    for (const b of boxes) b.outer = b.group && services; // the other groups on the map of one group
    const outer = new Set(boxes.filter((b) => b.outer).map((b) => b.id));
    const lines = [...document.querySelectorAll("#calls tbody tr")].filter((r) => known.has(r.dataset.from) && known.has(r.dataset.to)).map((r) => {
      const [source, destination, details] = r.cells, { from, to, state, failing, rate } = r.dataset;
      const labels = [(state === "denied" ? "× " : "") + r.dataset.label, r.dataset.errors].filter((text) => text.trim());
      return {
        id: `${from}>${to}`, from, to, state, failing, rate: Number(rate), labels, outer: outer.has(from) || outer.has(to), link: details.querySelector("a").href,
        title: `${labels.join(" ")} ${source.textContent} calls ${destination.textContent}: ${details.innerText.replace(/\s+/g, " ")}`.trim(),
      };
    });
    const labelled = lines.length <= maxLabels && !narrow() && !compact;
    for (const l of lines) [l.textWidth, l.textHeight] = [Math.max(0, ...l.labels.map((text) => textWidth(text, "600 12px"))) + 8, 15 * l.labels.length];
    if (labelled) for (const l of lines) [l.labelWidth, l.labelHeight] = [l.textWidth + 8, l.textHeight];
    const rank = (line) => ["some", "many"].indexOf(line.failing);
    lines.sort((a, b) => rank(a) - rank(b)); // lines with errors are drawn last, above the others
    return { boxes, lines, labelled, compact, busiest: Math.max(1, ...lines.map((l) => l.rate)) };
  }

  // path returns a smooth curve through the points of a line.
  function path({ points, axis }) {
    let d = `M${points[0].x} ${points[0].y}`;
    for (let i = 1; i < points.length; i++) {
      const a = points[i - 1], b = points[i], x = (a.x + b.x) / 2, y = (a.y + b.y) / 2;
      if (axis) d += axis === "x" ? `C${x} ${a.y} ${x} ${b.y} ${b.x} ${b.y}` : `C${a.x} ${y} ${b.x} ${y} ${b.x} ${b.y}`;
      else d += i === 1 || i === points.length - 1 ? `L${b.x} ${b.y}` : `Q${a.x} ${a.y} ${x} ${y}`;
    }
    return d;
  }

  function drawLine(line, way) {
    const d = path(way), { x, y } = way.label || way.points[Math.floor(way.points.length / 2)], text = element("text", { "aria-hidden": true });
    line.labels.forEach((part, i) => text.append(element("tspan", { x, y: y + 15 * (i - (line.labels.length - 1) / 2) }, part), " "));
    const ground = element("rect", { x: x - line.textWidth / 2, y: y - line.textHeight / 2, width: line.textWidth, height: line.textHeight });
    return element("a", { class: `line ${line.state} ${line.failing} ${line.outer ? "outer" : ""}`, href: line.link, "data-id": line.id, "aria-label": line.title, tabindex: -1 },
      element("title", {}, line.title), element("path", { class: "reach", d }),
      element("path", { class: "drawn", d, "stroke-width": 1.2 + (graph.lines.length > maxLabels ? 2 : 3.5) * Math.sqrt(line.rate / graph.busiest), "marker-end": "url(#head)" }),
      ...line.labels.length > 0 ? [ground, text] : []);
  }

  function drawBox(box, at) {
    const x = at.x - box.width / 2, y = at.y - box.height / 2, name = `${box.name} ${box.text}`.trim();
    const drawn = element("a", { class: `box ${box.group ? "group" : ""} ${box.audit ? "audit" : ""} ${box.status}`, href: box.link, "data-id": box.id, "aria-label": name },
      element("title", {}, name), element("rect", { x, y, width: box.width, height: box.height, rx: 7 }), element("text", { x: x + (graph.compact ? 24 : 12), y: y + (graph.compact ? 19 : 20) }, box.title));
    if (box.text && !graph.compact) drawn.append(" ", element("text", { class: "health", x: x + (box.status ? 26 : 12), y: y + 37 }, box.text));
    if (box.status) drawn.append(element("path", { class: "sign", d: signs[box.status], transform: graph.compact ? `translate(${x + 13} ${at.y})` : `translate(${x + 17} ${y + 33})` }));
    return drawn;
  }

  // Signs differ in shape too, for people who do not see the colours.
  const signs = { passing: "M-4.5 0a4.5 4.5 0 1 0 9 0a4.5 4.5 0 1 0 -9 0", warning: "M0 -5.5L5.5 0L0 5.5L-5.5 0z", critical: "M-4.5 -4.5H4.5V4.5H-4.5z" };
  signs.maintenance = signs.critical;

  let graph = read(), placed = null, drawing = element("svg"), scale = 1;
  const view = document.createElement("div");
  view.className = "view";
  view.tabIndex = 0;
  view.setAttribute("role", "region");
  view.setAttribute("aria-label", "Map. The lists below have the same content. Arrow keys move between services, plus and minus zoom.");
  map.append(view);
  const acts = { out: () => zoom(scale / 1.25), in: () => zoom(scale * 1.25), fit: () => fit(), full: () => map.requestFullscreen() };
  document.addEventListener("click", (event) => acts[event.target.dataset?.map]?.());

  function draw() {
    const focused = view.contains(document.activeElement) && document.activeElement.dataset.id;
    const head = element("marker", { id: "head", viewBox: "0 0 8 8", refX: 7, refY: 4, markerWidth: 8, markerHeight: 8, markerUnits: "userSpaceOnUse", orient: "auto" }, element("path", { d: "M0 0L8 4L0 8z" }));
    const next = element("svg", { viewBox: `0 0 ${placed.width} ${placed.height}`, class: graph.labelled ? "labels" : graph.lines.length > maxLabels ? "dense" : "" }, element("defs", {}, head),
      ...graph.lines.map((l) => drawLine(l, placed.lines.get(l.id))), ...graph.boxes.map((b) => drawBox(b, placed.boxes.get(b.id))));
    view.replaceChildren(next);
    map.hidden = graph.boxes.length === 0;
    drawing = next;
    resize();
    markFound();
    if (focused) [...next.querySelectorAll("a")].find((a) => a.dataset.id === focused)?.focus({ preventScroll: true });
  }

  function resize() {
    drawing.setAttribute("width", placed.width * scale);
    drawing.setAttribute("height", placed.height * scale);
  }

  // zoom changes the scale, and keeps the point at x and y of the window in its place.
  function zoom(to, x, y) {
    const frame = view.getBoundingClientRect();
    x = x === undefined ? view.clientWidth / 2 : x - frame.left;
    y = y === undefined ? view.clientHeight / 2 : y - frame.top;
    const next = Math.min(3, Math.max(0.2, to)), ratio = next / scale, left = (view.scrollLeft + x) * ratio - x, top = (view.scrollTop + y) * ratio - y;
    scale = next;
    resize();
    view.scrollTo(left, top);
    remember();
  }

  // fit shows the whole map. With a least scale, only the width fits if the text would be too small to read.
  function fit(least = 0) {
    const wide = (view.clientWidth - 2) / placed.width, high = (document.fullscreenElement ? view.clientHeight : innerHeight * 0.74) / placed.height;
    const whole = Math.min(wide, high);
    scale = Math.min(1.25, Math.max(0.2, whole, whole < 0.6 ? Math.min(least, Math.max(wide, 0.6)) : 0));
    resize();
    clearTimeout(remembering);
    setAddress({ zoom: null, x: null, y: null });
  }

  document.addEventListener("fullscreenchange", () => fit());

  function setAddress(values) {
    for (const [name, value] of Object.entries(values)) value === null || value === "" ? address.searchParams.delete(name) : address.searchParams.set(name, value);
    address.hash = location.hash;
    if (address.href !== location.href) history.replaceState(history.state, "", address);
  }

  // remember puts the view into the address: the scale, and the centre as a part of the whole.
  let remembering;
  function remember() {
    clearTimeout(remembering);
    remembering = setTimeout(() => setAddress({
      zoom: scale.toFixed(3), x: ((view.scrollLeft + view.clientWidth / 2) / view.scrollWidth).toFixed(4), y: ((view.scrollTop + view.clientHeight / 2) / view.scrollHeight).toFixed(4),
    }), 200);
  }

  function restore() {
    const [wanted, x, y] = ["zoom", "x", "y"].map((name) => Number(address.searchParams.get(name)));
    if (!(wanted > 0)) return fit(0.85);
    scale = Math.min(3, Math.max(0.2, wanted));
    resize();
    view.scrollTo(x * view.scrollWidth - view.clientWidth / 2, y * view.scrollHeight - view.clientHeight / 2);
  }

  // highlight emphasises a box or a line with everything that it is connected to; without one, nothing.
  function highlight(id) {
    const near = new Set(graph.lines.filter((l) => l.id === id || l.from === id || l.to === id).flatMap((l) => [l.id, l.from, l.to]));
    if (id) near.add(id);
    drawing.classList.toggle("highlighted", near.size > 0);
    for (const a of drawing.querySelectorAll("a")) a.classList.toggle("near", near.has(a.dataset.id));
  }
  const idOf = (event) => event.target.closest?.("a")?.dataset.id;
  view.addEventListener("pointerover", (event) => { if (event.pointerType !== "touch") highlight(idOf(event)); });
  view.addEventListener("pointerleave", () => highlight());
  view.addEventListener("focusin", (event) => highlight(idOf(event)));
  view.addEventListener("focusout", () => highlight());

  const search = document.getElementById("find");
  function markFound() {
    const text = search.value.trim().toLowerCase();
    let first = null;
    for (const a of drawing.querySelectorAll(".box")) {
      const name = text.includes("/") ? a.dataset.id : graph.boxes.find((b) => b.id === a.dataset.id).name; // an ID has the full name
      const found = text !== "" && name.toLowerCase().includes(text);
      a.classList.toggle("found", found);
      if (found && !first) first = a;
    }
    drawing.classList.toggle("searched", first !== null);
    return first;
  }
  search.addEventListener("input", () => {
    markFound()?.scrollIntoView({ block: "nearest", inline: "center" });
    setAddress({ find: search.value.trim() });
  });

  // Wheel with Ctrl or a gesture on a touchpad, two fingers, and dragging with the mouse.
  view.addEventListener("wheel", (event) => {
    if (!event.ctrlKey && !event.metaKey && !document.fullscreenElement) return;
    event.preventDefault();
    zoom(scale * Math.exp(-event.deltaY / (event.deltaMode ? 12 : 400)), event.clientX, event.clientY);
  }, { passive: false });
  let pinch = null, drag = null;
  const spread = ([a, b]) => Math.hypot(a.clientX - b.clientX, a.clientY - b.clientY);
  view.addEventListener("touchstart", (event) => { pinch = event.touches.length === 2 ? { spread: spread(event.touches), scale } : null; }, { passive: true });
  view.addEventListener("touchmove", (event) => {
    if (!pinch || event.touches.length !== 2) return;
    event.preventDefault();
    const [a, b] = event.touches;
    zoom(pinch.scale * spread(event.touches) / pinch.spread, (a.clientX + b.clientX) / 2, (a.clientY + b.clientY) / 2);
  }, { passive: false });
  view.addEventListener("pointerdown", (event) => {
    if (event.pointerType === "mouse" && event.button === 0) drag = { x: event.clientX, y: event.clientY, left: view.scrollLeft, top: view.scrollTop, moved: false };
  });
  addEventListener("pointermove", (event) => {
    if (!drag) return;
    drag.moved = drag.moved || Math.hypot(event.clientX - drag.x, event.clientY - drag.y) > 4;
    if (drag.moved) view.scrollTo(drag.left - event.clientX + drag.x, drag.top - event.clientY + drag.y);
  });
  addEventListener("pointerup", () => setTimeout(() => { drag = null; }));
  view.addEventListener("click", (event) => { if (drag?.moved) event.preventDefault(); }, true);
  view.addEventListener("dragstart", (event) => event.preventDefault());
  view.addEventListener("scroll", () => { if (view.matches(":hover, :focus-within") || drag || pinch) remember(); });

  view.addEventListener("keydown", (event) => {
    if (event.ctrlKey || event.metaKey || event.altKey) return;
    const keys = { "+": () => zoom(scale * 1.25), "=": () => zoom(scale * 1.25), "-": () => zoom(scale / 1.25), 0: () => fit() };
    const direction = { ArrowLeft: [-1, 0], ArrowRight: [1, 0], ArrowUp: [0, -1], ArrowDown: [0, 1] }[event.key], from = placed.boxes.get(idOf(event));
    if (keys[event.key]) keys[event.key]();
    else if (direction && from) moveFocus(from, direction);
    else return;
    event.preventDefault();
  });

  // moveFocus moves the focus to the nearest box in a direction.
  function moveFocus(from, [dx, dy]) {
    let nearest = null, least = Infinity;
    for (const b of graph.boxes) {
      const at = placed.boxes.get(b.id), ahead = (at.x - from.x) * dx + (at.y - from.y) * dy, aside = Math.abs((at.x - from.x) * dy) + Math.abs((at.y - from.y) * dx);
      if (ahead > 1 && ahead + 2 * aside < least) [nearest, least] = [b.id, ahead + 2 * aside];
    }
    [...drawing.querySelectorAll(".box")].find((a) => a.dataset.id === nearest)?.focus();
  }

  placed = mapLayout.layout(graph, narrow());
  draw();
  restore();
  new MutationObserver(() => {
    const next = read();
    if (JSON.stringify(next) === JSON.stringify(graph)) return;
    const empty = graph.boxes.length === 0;
    graph = next;
    placed = mapLayout.update(graph, placed, narrow());
    draw();
    if (empty) restore();
  }).observe(document.getElementById("main"), { subtree: true, childList: true, characterData: true, attributes: true, attributeFilter: ["data-name", "data-audit", "data-status", "data-health", "data-note", "data-rate", "data-state", "data-failing", "data-label", "data-errors"] });
})();
