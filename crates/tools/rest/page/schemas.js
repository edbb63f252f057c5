// The schema registry: its subjects, and one subject's versions with their differences.

import { call, cluster, live } from "./api.js";
import { json } from "./bytes.js";
import { diff } from "./diff.js";
import { button, copyButton, field, figures, h, heading, href, muted, notice, remember, replace, section, select, toast } from "./dom.js";
import { count, visible } from "./format.js";
import { TYPES, register, setLevel } from "./register.js";
import { numbers, table } from "./table.js";

/** @typedef {{name: string, type: string | null, version: number | null, id: number | null}} Subject */
/** @typedef {{version: number, id: number, type: string, text: string, references: {name: string, subject: string, version: number}[]}} Version */

/** @param {string | null} type */
const typeName = (type) => TYPES[type ?? ""] ?? visible(type ?? "–");

/** @type {(name: string, version?: number) => HTMLElement} */
const subjectLink = (name, version) => h("a", { href: href("schema", { name, version }) }, visible(name));

/** @type {(parameters: Record<string, string>, signal: AbortSignal) => unknown} */
export const schemas = (parameters, signal) => {
  /** @param {Subject} subject */
  const name = (subject) => subject.name;
  const list = table({
    label: "Subjects",
    empty: "There are no schemas yet.",
    filter: { label: "Filter subjects", text: name, typed: parameters.filter },
    columns: [
      { title: "Subject", class: "name", value: name, cell: (/** @type {Subject} */ subject) => subjectLink(subject.name) },
      { title: "Type", value: (/** @type {Subject} */ subject) => typeName(subject.type) },
      numbers("Latest version", (/** @type {Subject} */ subject) => subject.version),
      numbers("Id", (/** @type {Subject} */ subject) => subject.id),
    ],
  });
  const absent = notice("", "There is no schema registry. Set schema.registry.listeners, or name another one in console.schema.registry.url.");
  /** @type {string | undefined} */
  let level;
  const actions = h("div", { class: "actions" });
  const update = async () => {
    const subjects = await call("api/schemas", { signal });
    [absent.hidden, list.node.hidden] = [subjects !== null, subjects === null];
    list.set(subjects ?? []);
    if (!subjects) return;
    level = await call("api/compatibility", { signal }).catch(() => undefined);
    replace(actions, button("Default compatibility", () => setLevel(undefined, level)), button("Register a schema", () => register(), "primary"));
  };
  return [heading(null, "Schemas", actions), live(signal, 10_000, [absent, list.node], update)];
};

/** @type {(parameters: Record<string, string>, signal: AbortSignal) => unknown} */
export const schema = (parameters, signal) => {
  const { name = "" } = parameters;
  const [summary, choices, content] = [h("div"), h("div", { class: "search" }), h("div")];
  /** Versions do not change, so each is read once. @type {Map<string, Version>} */
  const known = new Map();
  let { version = "", against = "" } = parameters;
  /** @type {string | undefined} */
  let level;
  /** It starts from the latest version, whichever one is shown. */
  const newVersion = async () => {
    /** @type {Version} */
    const latest = await call("api/schema", { query: { subject: name }, signal });
    const used = latest.references.map((one) => `${one.name}=${one.subject}:${one.version}`).join("\n");
    const editable = latest.type === "PROTOBUF" ? latest.text : h("pre", null, indented(latest)).textContent;
    register({ subject: name, type: latest.type, schema: editable, references: used }, latest.version, () => {
      version = "";
      remember({ version });
    });
  };
  const buttons = [button("Set compatibility", () => setLevel(name, level)), button("New version", () => newVersion().catch((error) => toast(error.message)), "primary")];
  const actions = h("div", { class: "actions", hidden: true }, buttons);

  /** @param {string} number */
  const read = async (number) => {
    const found = known.get(number) ?? (await call("api/schema", { query: { subject: name, version: number }, signal }));
    known.set(number, found);
    return /** @type {Version} */ (found);
  };
  const update = async () => {
    const subject = await call("api/subject", { query: { subject: name }, signal });
    const options = /** @type {number[]} */ (subject.versions).toReversed().map((number) => [String(number), String(number)]);
    const shown = await read(version || options[0][0]);
    const older = against ? await read(against) : null;
    level = subject.compatibility;
    actions.hidden = false;
    const facts = [["Type", typeName(shown.type)], ["Id", String(shown.id)], ["Versions", count(options.length)]];
    replace(summary, figures(...facts, ["Compatibility", visible(subject.compatibility ?? "–")]));
    const others = [["", "Nothing"], ...options];
    const controls = [select("version", "Version", options, String(shown.version)), select("against", "Compare with", others, against)];
    replace(choices, field("Version", controls[0]), field("Compare with", controls[1]));
    replace(content, older ? differences(older, shown) : text(shown), shown.references.length > 0 && section("References", references(shown)));
  };
  choices.addEventListener("change", () => {
    [version, against] = Array.from(choices.querySelectorAll("select"), (/** @type {HTMLSelectElement} */ control) => control.value);
    remember({ version, against });
    dispatchEvent(new Event("changed"));
  });
  return [heading("Schemas", visible(name), actions), live(signal, 30_000, [summary, choices, content], update)];
};

/**
 * The schema that a key or value names, or else the one that its topic expects. It is empty until the registry has responded.
 * @param {string} topic
 * @param {string} part
 * @param {{schema_id?: string, is_invalid?: boolean} | null} data
 */
export function schemaOf(topic, part, data) {
  if (!cluster.registry || !(data?.schema_id || data?.is_invalid)) return null;
  const [node, subject, id] = [h("div"), `${topic}-${part}`, data.schema_id];
  const load = async () => {
    const named = id && (await call("api/schema/of", { query: { subject, id } }).catch((error) => (error.status === 404 ? null : Promise.reject(error))));
    const found = named || (await call("api/schema/of", { query: { subject } }));
    if (!found) return;
    const summary = h("summary", null, named ? "Schema: " : "Expected schema: ", subjectLink(found.subject, found.version), `, version ${found.version}`);
    node.append(h("details", { open: data.is_invalid }, summary, h("pre", { tabindex: 0 }, h("span", null, indented(found)).textContent)));
  };
  load().catch((error) => node.append(notice("warn", error.message)));
  return node;
}

/** @param {Version} version */
const indented = (version) => (version.type !== "PROTOBUF" && json(version.text)) || visible(version.text);

/** @param {Version} version */
function text(version) {
  const shown = h("pre", { class: "schema", tabindex: 0, "aria-label": "Schema" }, indented(version));
  return section(`Version ${version.version}`, shown, copyButton(shown, "Copy the schema"));
}

/** @type {(older: Version, newer: Version) => HTMLElement} */
const differences = (older, newer) => {
  /** @param {Version} version */
  const lines = (version) => [
    ...h("pre", null, indented(version)).textContent.trimEnd().split("\n"),
    ...version.references.map((used) => visible(`(refers to ${used.name}: version ${used.version} of ${used.subject})`)),
  ];
  const compared = diff(lines(older), lines(newer));
  const styles = { same: ["span", " "], removed: ["del", "-"], added: ["ins", "+"] };
  const shown = compared.map(([kind, line]) => h(styles[kind][0], null, `${styles[kind][1]} ${line}\n`));
  const isSame = compared.every(([kind]) => kind === "same");
  const changes = h("pre", { class: "schema diff", tabindex: 0, "aria-label": "Differences" }, shown);
  return section(`From version ${older.version} to ${newer.version}`, isSame && h("p", null, muted("The texts are the same.")), changes);
};

/** @param {Version} version */
function references(version) {
  const item = (/** @type {Version["references"][0]} */ used) =>
    h("li", null, `${visible(used.name)}: version ${used.version} of `, subjectLink(used.subject, used.version));
  return h("ul", null, version.references.map(item));
}
