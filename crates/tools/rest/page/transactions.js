// Transactional ids with their open transactions, and the dialog that aborts one.

import { call, liveTable } from "./api.js";
import { change } from "./change.js";
import { command } from "./command.js";
import { badge, button, heading, muted } from "./dom.js";
import { count, counted, duration, partitionList, visible } from "./format.js";
import { numbers, table } from "./table.js";

/** @typedef {{id: string, coordinator: number, producer: string, state: string, timeout_ms: number | null, open_ms: number | null, partitions: [string, number][]}} Row */

/** @param {number | null} ms */
const span = (ms) => (ms === null ? "–" : duration(ms));

/** @type {(parameters: Record<string, string>, signal: AbortSignal) => unknown} */
export const transactions = (parameters, signal) => {
  const total = muted();
  const id = (/** @type {Row} */ row) => visible(row.id);
  const state = (/** @type {Row} */ row) => badge(row.state, row.open_ms === null ? "" : "accent");
  const action = (/** @type {Row} */ row) => row.state === "Ongoing" && button("Abort", () => abort(row.id), "small", `Abort ${id(row)}`);
  const list = table({
    label: "Transactions",
    empty: "There are no transactional ids.",
    filter: { label: "Filter transactional ids", text: id, typed: parameters.filter },
    tools: total,
    columns: [
      { title: "Transactional id", class: "name", value: id },
      { title: "State", value: (/** @type {Row} */ row) => row.state, cell: state },
      numbers("Open for", (/** @type {Row} */ row) => row.open_ms, span),
      numbers("Timeout", (/** @type {Row} */ row) => row.timeout_ms, span),
      { title: "Partitions", class: "data", value: (/** @type {Row} */ row) => partitionList(row.partitions) },
      { title: "Producer id", value: (/** @type {Row} */ row) => row.producer },
      { title: "Coordinator", value: (/** @type {Row} */ row) => `Node ${row.coordinator}` },
      { title: "Actions", class: "tight", cell: action },
    ],
  });
  const load = async () => {
    const listed = await call("api/transactions", { signal });
    const shown = listed.transactions.length;
    total.textContent = `${shown < listed.total ? `${count(shown)} of ` : ""}${counted(listed.total, "transactional id")}`;
    return listed.transactions;
  };
  return [heading(null, "Transactions"), liveTable(signal, 5000, list, load)];
};

/** @param {string} id */
function abort(id) {
  change({
    title: `Abort the transaction of ${visible(id)}`,
    verb: "Abort",
    command: () => command("transactions", "force-terminate", ["--transactional-id", id]),
    request: () => ({ kind: "abort_transaction", transactional_id: id }),
  });
}
