// Builds DOM elements. Nothing here or elsewhere parses markup, so users' text stays text.

/** `on…` attributes are listeners; false, null and undefined leave an attribute or a child out. */
export function h(tag, attributes, ...children) {
  return fill(document.createElement(tag), attributes, children);
}

export function svg(tag, attributes, ...children) {
  return fill(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);
}

const isThere = (value) => value !== false && value !== null && value !== undefined;

function fill(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes ?? {})) {
    if (name.startsWith("on")) element.addEventListener(name.slice(2), value);
    else if (isThere(value)) element.setAttribute(name, value === true ? "" : value);
  }
  for (const child of children.flat(Infinity)) if (isThere(child)) element.append(child);
  return element;
}

export const FOCUSABLE = "a[href], button:not(:disabled), input, select, summary, [tabindex='0']";

/** Gives `parent` other children, unless they look the same. The focus stays on the control that had it. */
export function replace(parent, ...children) {
  const fresh = fill(parent.cloneNode(), null, children);
  if (fresh.isEqualNode(parent)) return;
  const controls = () => [...parent.querySelectorAll(FOCUSABLE)];
  const name = (control) => control.getAttribute("aria-label") ?? control.textContent;
  const focused = document.activeElement;
  const place = controls().indexOf(focused);
  parent.replaceChildren(...fresh.childNodes);
  if (place < 0) return;
  const now = controls();
  const same = [now[place], ...now].find((control) => control && name(control) === name(focused));
  (same ?? now[Math.min(place, now.length - 1)])?.focus({ preventScroll: true });
}

/** The address of a page. Empty parameters are left out. */
export function href(page, parameters = {}) {
  const query = new URLSearchParams(Object.entries(parameters).filter(([, value]) => isThere(value) && value !== ""));
  return `#/${page}${query.size ? `?${query}` : ""}`;
}

/** Notes in the address what is typed into the page, for a reload, a bookmark and the way back. */
export function remember(parameters) {
  const [page, query] = location.hash.slice(2).split("?");
  const all = { ...Object.fromEntries(new URLSearchParams(query)), ...parameters };
  history.replaceState(null, "", href(page, all));
  for (const link of document.querySelectorAll(".tabs a")) link.href = tabHref(page, all, link.dataset.tab);
}

/** A search is kept from tab to tab. The filter of a table and an opened message are not. */
const tabHref = (page, parameters, tab) => href(page, { ...parameters, filter: null, open: null, tab });

export const topicLink = (name, tab) => h("a", { href: href("topic", { name, tab }) }, name);
export const badge = (text, tone = "") => h("span", { class: `badge ${tone}` }, text);
export const muted = (...text) => h("span", { class: "muted" }, text);
export const notice = (tone, ...text) => h("p", { class: `notice ${tone}`, role: tone === "bad" && "alert" }, text);
export const button = (text, onclick, kind, label) => h("button", { type: "button", class: kind, onclick, "aria-label": label }, text);
export const section = (title, ...content) => h("section", null, h("h2", null, title), content);

export function heading(above, title, ...actions) {
  const crumb = above && h("a", { class: "crumb", href: href(above.toLowerCase()) }, above);
  return h("header", null, h("div", null, crumb, h("h1", null, title)), h("div", { class: "actions" }, actions));
}

/** Each figure is a label, a value and perhaps a tone. */
export function figures(...all) {
  const figure = ([label, value, tone]) => h("div", { class: tone }, h("dt", null, label), h("dd", null, value));
  return h("dl", { class: "figures" }, all.map(figure));
}

/** `names` has the label of each tab; the first is shown unless the address names another. */
export function tabs(page, parameters, names) {
  const current = Object.hasOwn(names, parameters.tab ?? "") ? parameters.tab : Object.keys(names)[0];
  const link = ([tab, label]) => h("a", { href: tabHref(page, parameters, tab), "data-tab": tab, "aria-current": tab === current && "page" }, label);
  return [current, h("nav", { class: "tabs", "aria-label": "Views" }, Object.entries(names).map(link))];
}

export function field(label, control, hint) {
  return h("div", { class: "field" }, h("label", null, h("span", null, label), control), hint && h("small", null, hint));
}

export const input = (name, attributes) => h("input", { name, autocomplete: "off", spellcheck: "false", ...attributes });

/** `options` are pairs of a value and its label. */
export function select(name, label, options, chosen) {
  const option = ([value, text]) => h("option", { value, selected: value === chosen }, text);
  return h("select", { name, "aria-label": label }, options.map(option));
}

export function bar(share, label, tone = "") {
  const filled = h("span", { class: tone });
  filled.style.width = `${Math.min(100, 100 * share)}%`;
  return h("span", { class: "bar", role: "img", "aria-label": label }, filled);
}

/** Shows a modal dialog, which is gone when it is closed. */
export function dialog(title, kind, ...content) {
  const close = button("×", () => shown.close(), "close", "Close");
  const shown = h("dialog", { class: kind, "aria-label": title, onclose: () => shown.remove() }, h("h2", null, title), content, close);
  document.body.append(shown);
  shown.showModal();
  return shown;
}

let toastEnds;

export function toast(text) {
  const place = document.querySelector("#toast");
  place.textContent = text;
  // Above a dialog that stays open.
  place.popover = "manual";
  place.togglePopover(false);
  place.togglePopover(true);
  clearTimeout(toastEnds);
  toastEnds = setTimeout(() => (place.textContent = ""), 5000);
}

/** Copies the element's text, or what `original` returns. A page that is neither local nor encrypted has no `navigator.clipboard`. */
export function copyButton(element, label, original = () => element.textContent) {
  const put = (event) => {
    event.clipboardData.setData("text/plain", original());
    event.preventDefault();
  };
  const copy = ({ target }) => {
    getSelection().selectAllChildren(element);
    document.addEventListener("copy", put);
    if (document.execCommand("copy")) target.textContent = "Copied";
    document.removeEventListener("copy", put);
    setTimeout(() => (target.textContent = "Copy"), 2000);
  };
  return button("Copy", copy, "small", label);
}
