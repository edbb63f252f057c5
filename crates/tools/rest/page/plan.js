// Shows the preview of a change. The node works out everything in it; this only formats its times and numbers.

import { h, notice } from "./dom.js";
import { count, duration, roughly, size, time, visible } from "./format.js";
import { table } from "./table.js";

/** @typedef {{label: string, headers: string[], rows: unknown[][]}} Rows */
/** @typedef {{notes: [string, unknown][], tables: Rows[], costs: object, consent: string | null, pinned: object | null, waits_for: string | null, details: any}} Preview */

/** @type {Record<string, (value: number) => string>} */
const FORMATS = { time_ms: time, duration_ms: duration, about_ms: roughly, bytes: size };

/** @type {(text: unknown) => string} */
const format = (text) => {
  if (typeof text === "string") return visible(text);
  if (typeof text === "number") return count(text);
  if (Array.isArray(text)) return text.map(format).join("");
  const [[unit, value]] = Object.entries(/** @type {object} */ (text));
  return FORMATS[unit](value);
};

/** @param {Rows} shown */
function tableOf({ label, headers, rows }) {
  /** @type {(title: string, index: number) => object} */
  const column = (title, index) => ({
    title,
    class: "data",
    number: rows.some((row) => typeof row[index] === "number"),
    cell: (/** @type {unknown[]} */ row) => format(row[index]),
  });
  const list = table({ label, pageRows: 5, columns: headers.map(column) });
  list.set(rows);
  return list.node;
}

/** @type {(preview: Preview, details: unknown) => HTMLElement} */
export const showPreview = ({ notes, tables, waits_for }, details) =>
  h(
    "div",
    { class: "plan" },
    notes.map(([tone, text]) => notice(tone, format(text))),
    details,
    tables.map(tableOf),
    waits_for && notice("", "The group has members. Once you confirm, the change waits for you to stop them."),
  );
