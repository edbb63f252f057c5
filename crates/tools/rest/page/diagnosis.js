// What `dohle explain` prints: the findings, the tables, a group's lag and the last hour of one subject, or of the cluster.

import { call, live } from "./api.js";
import { chart } from "./chart.js";
import { h, heading, href, input, muted, notice, replace, section, select } from "./dom.js";
import { count, counted, duration, time, visible } from "./format.js";
import { restoreButton } from "./offsets.js";
import { table } from "./table.js";

/** @typedef {{type: string, name: string}} Subject */
/** @typedef {{what: string, reason: string, about: Subject[]}} Case */
/** @typedef {{type: string, name: string, topic?: string, partition?: number}} Target */
/** @typedef {{text: string, command: string | null, target: Target | null}} Step */
/** @typedef {{caption: string, count: number, first: Case[], possible_causes: {cause: string, sign: string}[], steps: Step[], not_advised: string[], caused_by: string | null, trouble: boolean, advisory: boolean, risk: boolean, loss: boolean}} Finding */
/** @typedef {{title: string, keys: string[], headers: string[], rows: string[][]}} Table */
/** @typedef {{time_ms: number, text: string, kind?: string}} Entry */
/** @typedef {{time_ms: number, records: number, lag_ms: number | null}} Sample */
/** @typedef {{summary: string, scope: string | null, findings: Finding[], tables: Table[], lag_samples: Sample[], timeline: Entry[], gaps: string[], unknown: Omit<Case, "about">[]}} Explanation */

const TYPES = ["group", "topic", "broker", "client"];
const EVENTS_MAX = 200;
/** The columns whose values may be long enough to need a line break. Addresses and figures stay on one line. */
const WRAPPED = new Set(["client_id", "member_id", "instance_id", "user", "topic", "group", "directory", "which"]);

/** @param {string | undefined} type @param {string | undefined} name */
export const explainLink = (type, name, text = "Explain") => h("a", { href: href("diagnosis", { type, name }) }, text);

/** @param {Finding} finding */
const toneOf = (finding) => (finding.trouble ? "bad" : (finding.advisory || finding.risk || finding.loss) && "warn") || "";

/** A finding as a line of the overview. @param {Finding} finding */
export function findingItem(finding) {
  const [{ what, reason, about }] = finding.first;
  const text = `${finding.caption}: ${count(finding.count)}. ${visible(what)}: ${visible(reason)}`;
  return h("li", { class: !toneOf(finding) && "muted" }, text, explainLink(about[0]?.type, about[0]?.name));
}

/** @param {Partial<Subject>} parameters @param {AbortSignal} signal */
export function diagnosis({ type, name = "" }, signal) {
  const [findings, tables, gaps, timeline] = [h("div"), h("div"), h("div"), h("div", { class: "card past", tabindex: 0 })];
  const plots = [chart("Lag in records"), chart("Lag in seconds", { empty: "The age of the records is not known.", format: (seconds) => duration(Math.round(1000 * seconds)) })];
  /** @param {string} title @param {ReturnType<typeof chart>} plot */
  const card = (title, plot) => section(title, h("div", { class: "card plot" }, h("div", { class: "tools" }, plot.reading), plot.node));
  const lag = h("div", null, card("Lag in records", plots[0]), card("Lag in seconds", plots[1]));
  const update = async () => {
    /** @type {Explanation} */
    const explained = await call("api/explain", { query: type ? { type, name } : {}, signal });
    const samples = explained.lag_samples;
    replace(findings, h("p", { role: "status" }, h("strong", null, visible(explained.summary)), explained.scope && [" ", muted(explained.scope)]), explained.findings.map((finding) => findingBox(finding, type, name)));
    lag.hidden = !samples.length;
    plots[0].set([], samples.map((sample) => [sample.time_ms, sample.records]), []);
    plots[1].set([], samples.flatMap(({ time_ms, lag_ms }) => (lag_ms === null ? [] : [[time_ms, lag_ms / 1000]])), []);
    replace(tables, explained.tables.map(tableOf));
    replace(timeline, events(explained.timeline, type === "group" ? name : undefined));
    const unknown = explained.unknown.map(({ what, reason }) => `Not known: ${what}: ${reason}`);
    replace(gaps, [...explained.gaps, ...unknown].map((gap) => notice("", visible(gap))));
  };
  const content = live(signal, 10_000, [findings, section("The last hour", gaps, timeline), lag, tables], update);
  return [type ? heading("Diagnosis", `Diagnosis of ${visible(type)} ${visible(name)}`) : heading(null, "Diagnosis"), lookup(type, name), content];
}

/** @param {string | undefined} type @param {string} name */
function lookup(type, name) {
  const types = select("type", "Type", TYPES.map((it) => [it, it]), type);
  const box = input("name", { "aria-label": "Name or id", placeholder: "Name or id", value: name, required: true });
  /** @param {Event} event */
  const onsubmit = (event) => {
    event.preventDefault();
    location.hash = href("diagnosis", { type: types.value, name: box.value });
  };
  return h("form", { class: "tools lookup", onsubmit }, types, box, h("button", null, "Explain"));
}

/** @param {Finding} finding @param {string | undefined} type @param {string} name */
function findingBox(finding, type, name) {
  /** @param {Subject[]} about */
  const links = (about) => about.filter((it) => it.type !== type || it.name !== name).map((it) => explainLink(it.type, it.name, `${it.type} ${visible(it.name)}`));
  const cases = finding.first.map(({ what, reason, about }) => h("li", null, `${visible(what)}: ${visible(reason)}`, links(about)));
  const more = finding.count > cases.length && h("li", null, muted(`and ${count(finding.count - cases.length)} more`));
  return h(
    "div",
    { class: `verdict ${toneOf(finding)} ${finding.caused_by ? "consequence" : ""}` },
    h("strong", null, `${finding.caption}: ${count(finding.count)}`),
    finding.caused_by && muted(" · a likely consequence"),
    h("ul", null, cases, more),
    listOf("Possible causes, and how to recognize them:", finding.possible_causes.map(({ cause, sign }) => `${cause}: ${sign}`)),
    listOf("Next:", finding.steps.map(stepOf)),
    listOf("Not advised:", finding.not_advised.map((text) => visible(text))),
  );
}

/** @param {string} title @param {unknown[]} items */
const listOf = (title, items) => items.length > 0 && [h("p", null, title), h("ul", null, items.map((item) => h("li", null, item)))];

/** @param {Step} step */
function stepOf({ text, command, target }) {
  return [visible(text), text && command && ": ", command && h("code", null, visible(command)), target && targetLink(target)];
}

/** The link to the page that has the button for a step. @param {Target} target */
function targetLink({ type, name, topic, partition }) {
  if (type === "transaction") return h("a", { href: href("transactions", { filter: name }) }, "Show the transaction");
  return h("a", { href: href("group", { name, topic, partition }) }, type === "record" ? "Show the messages" : "Show the group");
}

/** @param {Table} described */
function tableOf({ title, keys, headers, rows }) {
  /** @param {number} index */
  const wraps = (index) => WRAPPED.has(keys[index]) || rows.some((row) => row[index].length > 45);
  const columns = headers.map((header, index) => ({ title: header, class: wraps(index) ? "name" : "unbroken", cell: (/** @type {string[]} */ row) => visible(row[index]) }));
  const shown = table({ label: visible(title), columns, pageRows: rows.length });
  shown.set(rows);
  return section(visible(title), shown.node);
}

/** The latest first. @param {Entry[]} all @param {string | undefined} group */
function events(all, group) {
  /** @param {Entry} event */
  const restore = ({ kind, time_ms }) => group !== undefined && (kind === "offsets_reset" || kind === "offsets_deleted") && [" ", restoreButton(group, time_ms)];
  if (!all.length) return h("p", { class: "empty" }, "No events in the last hour.");
  /** @param {Entry} event */
  const item = (event) => h("li", null, h("time", null, time(event.time_ms)), h("div", null, visible(event.text), restore(event)));
  const earlier = all.length > EVENTS_MAX && h("li", null, muted(`and ${counted(all.length - EVENTS_MAX, "earlier event")}`));
  return h("ol", { class: "timeline" }, all.slice(-EVENTS_MAX).reverse().map(item), earlier);
}
