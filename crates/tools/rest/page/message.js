// One message: its row in a table, and the drawer that shows all of it.

import { call, request } from "./api.js";
import { decode, dump, json, line, textOf } from "./bytes.js";
import { badge, button, copyButton, dialog, h, muted, notice, replace, section } from "./dom.js";
import { saveFile } from "./download.js";
import { count, size, time, visible } from "./format.js";
import { copyMessage } from "./records.js";
import { schemaOf } from "./schemas.js";
import { numbers, table } from "./table.js";

/** @typedef {{bytes: Uint8Array, size: number}} Bytes */
/** @typedef {Bytes & {decoded?: Bytes & {format: string}, problem?: string, is_invalid?: boolean, schema_id?: string}} Part */
/** @typedef {{partition: number, offset: number, time_ms: number, key: Part | null, value: Part | null, is_uncommitted: boolean, formats: Record<string, string>}} Message */

/** Of an opened key or value; the download has all. */
const SHOWN_BYTES_MAX = 256 * 1024;
const UNCOMMITTED = "Its transaction was aborted, or an open one holds it back. Only consumers with isolation.level=read_uncommitted, Java's default, get it.";

/** @type {(open: (message: Message) => void) => object[]} */
export const messageColumns = (open) => {
  /** @param {Message} message */
  const link = (message) => button(time(message.time_ms, true), () => open(message), "link", `Open offset ${message.offset} of partition ${message.partition}`);
  /** @param {Message} message */
  const badges = ({ key, value, is_uncommitted }) => [is_uncommitted && badge("Not committed", "warn"), key?.problem && formatBadge(key, "Key: "), value && formatBadge(value)];
  return [
    { title: "Time", class: "tight", cell: link },
    numbers("Partition", (/** @type {Message} */ message) => message.partition),
    numbers("Offset", (/** @type {Message} */ message) => message.offset, String),
    { title: "Key", class: "data key", cell: (/** @type {Message} */ message) => line(message.key, 60) },
    { title: "Value", class: "data value", cell: (/** @type {Message} */ message) => line(message.value) },
    { title: "Format", class: "tight", cell: badges },
  ];
};

/** @param {Part} part */
function formatBadge(part, prefix = "") {
  if (part.problem) {
    const text = part.is_invalid ? (part.decoded ? "Violates its schema" : "Cannot be decoded") : "Not decoded";
    return Object.assign(badge(prefix + text, part.is_invalid ? "bad" : "warn"), { title: visible(part.problem) });
  }
  return badge(part.decoded?.format ?? (textOf(part) === null ? "Binary" : "Text"));
}

/** `action` is a further button or notice. @type {(topic: string, message: Message, action?: unknown) => HTMLDialogElement} */
export const openMessage = (topic, message, action) => {
  /** @type {(text: string, target: string) => HTMLElement} */
  const copy = (text, target) => button(text, () => copyMessage(topic, message, target));
  return dialog(
    `Partition ${message.partition}, offset ${message.offset}`,
    "drawer",
    h("p", { class: "muted" }, time(message.time_ms, true)),
    message.is_uncommitted && h("div", null, notice("warn", UNCOMMITTED)),
    h("div", { class: "tools" }, action, copy("Copy to another topic", ""), copy("Produce again", topic)),
    partView(topic, message, "key"),
    partView(topic, message, "value"),
    headersView(topic, message),
  );
};

/** @param {string} topic @param {Message} message */
function headersView(topic, { partition, offset }) {
  const view = h("div", null);
  /** @param {{headers: unknown[][], header_count: number}} found */
  const show = ({ headers, header_count }) => {
    /** @type {(title: string, side: number) => object} */
    const column = (title, side) => ({ title, class: "data whole", cell: (/** @type {unknown[]} */ header) => line(decode(header[side]), Infinity) });
    const list = table({ label: "Headers", pageRows: Math.max(1, headers.length), columns: ["Name", "Value"].map(column) });
    list.set(headers, undefined);
    const unshown = header_count - headers.length;
    replace(view, header_count > 0 && section("Headers", list.node, unshown > 0 && muted(`and ${count(unshown)} more`)));
  };
  call("api/headers", { query: { topic, partition, offset } }).then(show, (error) => replace(view, section("Headers", notice("bad", error.message))));
  return view;
}

/** @param {string} topic @param {Message} message @param {"key" | "value"} name */
function partView(topic, message, name) {
  const title = name === "key" ? "Key" : "Value";
  const { partition, offset, [name]: first } = message;
  const problem = first?.problem && notice("warn", visible(first.problem));
  if (!first || (!first.size && !first.decoded)) return section(title, line(first), problem);
  const [content, forms, note] = [h("pre", { tabindex: 0, "aria-label": title }), h("span", { class: "forms" }), h("div", null)];
  /** @param {Error} error */
  const failed = (error) => replace(note, notice("bad", error.message));
  /** @param {object} more */
  const read = (more) => request("api/bytes", { query: { topic, partition, offset, part: name, ...more } });

  let { bytes, decoded } = first;
  /** What is shown, without the escapes that make hidden characters visible. */
  let original = () => "";

  /** @param {string} [wanted] */
  const show = (wanted) => {
    const stored = { bytes, size: first.size };
    const [text, decodedText] = [textOf(stored), (decoded && textOf(decoded)) ?? ""];
    /** Each form gets the function that its texts pass through. @type {Record<string, (shown: (text: string) => string) => unknown>} */
    const all = {};
    if (decoded) all[decoded.format] = (shown) => json(decodedText, shown) ?? shown(decodedText);
    if (text !== null && json(text)) all.JSON = (shown) => json(text, shown);
    if (text !== null) all.Text = (shown) => shown(text);
    all.Hex = () => dump(bytes);
    const chosen = wanted ?? Object.keys(all)[0];
    /** @param {string} form */
    const choice = (form) => h("button", { class: "small", "aria-pressed": String(form === chosen), onclick: () => show(form) }, form);
    replace(forms, Object.keys(all).map(choice));
    replace(content, all[chosen](visible));
    original = () => h("pre", null, all[chosen](String)).textContent;
    const part = decoded && chosen === decoded.format ? decoded : stored;
    replace(note, part.bytes.length < part.size && muted(`The first ${size(part.bytes.length)} are shown. Download it to see everything.`), problem);
  };

  const download = async () => saveFile(await (await read({})).blob(), `${topic}-${partition}-${offset}-${name}.bin`);
  /** @param {object} more */
  const readMore = async (more) => new Uint8Array(await (await read({ bytes_max: SHOWN_BYTES_MAX, ...more })).arrayBuffer());
  const showMore = async () => {
    if (decoded && decoded.bytes.length < decoded.size) decoded = { ...decoded, bytes: await readMore({ format: message.formats[name] }) };
    if (bytes.length < first.size) bytes = await readMore({});
    if (bytes !== first.bytes || decoded !== first.decoded) show();
  };
  show();
  showMore().catch(failed);
  const save = button("Download", () => download().catch(failed), "small", `Download the ${name}`);
  const tools = h("div", { class: "tools" }, forms, muted(size(first.size)), copyButton(content, `Copy the ${name}`, () => original()), save);
  return section(title, tools, content, note, schemaOf(topic, name, first));
}
