// The balancer: its running moves, the marked brokers, and what it cannot mend.

import { call, live } from "./api.js";
import { badge, bar, figures, h, muted, notice, replace, section } from "./dom.js";
import { count, duration, size, visible } from "./format.js";
import { table } from "./table.js";

/** @typedef {{bytes: number, copied: number, remaining_ms: number, blocked_by: string | null}} Progress */
/** @typedef {Progress & {partition: string, from: number, to: number, reason: string}} Move */
/** @typedef {{id: number, draining: boolean, maintenance: boolean, replicas: number}} Marked */
/** @typedef {{mode: string, rate: number, queued: number, moves: Move[], marked: Marked[], problems: string[], waiting: string[]}} State */

/** @type {Record<string, string>} */
const REASONS = { lost: "Lost replica", drain: "Drain", rack: "Rack spread", disk: "Disk space", replicas: "Replica count" };

/** @param {Move} move */
function progress({ bytes, copied }) {
  return bytes <= 0 ? "–" : [size(copied), muted(` of ${size(bytes)}`), bar(copied / bytes, "Copied", "")];
}

/** @param {Move} move */
function remaining({ blocked_by, remaining_ms }) {
  if (blocked_by) return [badge("Waiting", "warn"), " ", blocked_by];
  return remaining_ms < 0 ? "–" : duration(remaining_ms);
}

/** @param {State} state */
function notices({ problems, marked, waiting }) {
  const draining = marked.filter((it) => it.draining).map((it) => `Broker ${it.id} is draining; replicas left: ${count(it.replicas)}.`);
  const maintained = marked.filter((it) => it.maintenance).map((it) => `Broker ${it.id} is in maintenance.`);
  const notes = [...draining, ...maintained, ...waiting].map((text) => notice("", visible(text)));
  return [...problems.map((text) => notice("bad", visible(text))), ...notes];
}

/** A section that stays hidden in a cluster without a balancer. @param {AbortSignal} signal */
export function balancerView(signal) {
  const list = table({
    label: "Moves",
    empty: "No replica is moving.",
    columns: [
      { title: "Partition", class: "name", value: (/** @type {Move} */ move) => move.partition },
      { title: "Reason", value: (/** @type {Move} */ move) => REASONS[move.reason] ?? move.reason },
      { title: "From", value: (/** @type {Move} */ move) => `Node ${move.from}` },
      { title: "To", value: (/** @type {Move} */ move) => (move.to === move.from ? "Another directory" : `Node ${move.to}`) },
      { title: "Copied", number: true, cell: progress },
      { title: "Time left", cell: remaining },
    ],
  });
  const [view, summary] = [h("div", { hidden: true }), h("div")];
  const update = async () => {
    /** @type {State | null} */
    const state = await call("api/balancer", { signal });
    view.hidden = state === null;
    if (state === null) return;
    const facts = figures(["Mode", state.mode], ["Queued moves", count(state.queued)], ["Rate per broker", `${size(state.rate)}/s`]);
    replace(summary, [facts, ...notices(state)]);
    list.set(state.moves);
  };
  replace(view, section("Balancer", live(signal, 5000, [summary, list.node], update)));
  return view;
}
