// The balancer: its running moves, the marked brokers, what it cannot mend, and its history.

import { call, live } from "./api.js";
import { badge, bar, figures, h, muted, notice, replace, section } from "./dom.js";
import { count, duration, size, time, visible } from "./format.js";
import { jobButton, moveColumns } from "./jobs.js";
import { table } from "./table.js";

/** @typedef {{bytes: number, copied: number, remaining_ms: number, blocked_by: string | null}} Move */
/** @typedef {{id: number, draining: boolean, maintenance: boolean, replicas: number}} Marked */
/** @typedef {{time_ms: number, message: string}} Entry */
/** @typedef {{marked: Marked[], impaired: number[], healed: number[], directories: {broker: number, path: string, replicas: number}[]}} Brokers */
/** @typedef {{moves: Move[], queued: number, is_rebalancing: boolean, problems: string[], waiting: string[]}} Work */
/** @typedef {Brokers & Work & {mode: string, rate: number, history: Entry[]}} State */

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
function notices({ problems, marked, directories, waiting }) {
  const left = (/** @type {number} */ replicas) => (replicas ? `is draining; replicas left: ${replicas < 0 ? "unknown" : count(replicas)}.` : "is drained.");
  const draining = marked.filter((it) => it.draining).map((it) => `Broker ${it.id} ${left(it.replicas)}`);
  const disks = directories.map((it) => `${it.path} of broker ${it.broker} ${left(it.replicas)}`);
  const notes = [...draining, ...disks, ...waiting].map((text) => notice("", visible(text)));
  return [...problems.map((text) => notice("bad", visible(text))), ...notes];
}

/** What the balancer knows of a broker. @param {State} state @param {number} id */
export function brokerBadges({ marked, impaired, healed }, id) {
  const marks = marked.find((it) => it.id === id);
  return [
    impaired.includes(id) && badge("Impaired", "bad"),
    marks?.draining && badge(marks.replicas ? "Draining" : "Drained", "warn"),
    marks?.maintenance && badge("In maintenance", "warn"),
    healed.includes(id) && badge("Replicas replaced"),
  ].filter(Boolean);
}

/** @param {State} state @param {number} broker */
export function brokerButtons({ marked }, broker) {
  const marks = marked.find((it) => it.id === broker);
  return [jobButton({ job: "maintenance", broker }, Boolean(marks?.maintenance)), jobButton({ job: "drain", broker }, Boolean(marks?.draining))];
}

/**
 * A section that stays hidden in a cluster without a balancer, and from users who may not see it. `onState` then gets null.
 * @param {AbortSignal} signal @param {(state: State | null) => void} onState
 */
export function balancerView(signal, onState) {
  const columns = [...moveColumns, { title: "Copied", number: true, cell: progress }, { title: "Time left", cell: remaining }];
  const action = h("span");
  const moves = table({ label: "Moves", empty: "No replica is moving.", pageRows: 10, columns, tools: action });
  const events = table({
    label: "Balancer history",
    pageRows: 5,
    columns: [
      { title: "Time", class: "tight", cell: (/** @type {Entry} */ entry) => time(entry.time_ms) },
      { title: "Event", cell: (/** @type {Entry} */ entry) => visible(entry.message) },
    ],
  });
  const past = section("Balancer history", events.node);
  const [view, summary] = [h("div", { hidden: true }), h("div")];
  const update = async () => {
    /** @type {State | null} */
    const state = await call("api/balancer", { signal }).catch((error) => {
      if (error.status === 403) onState(null);
      throw error;
    });
    onState(state);
    view.hidden = state === null;
    if (state === null) return;
    const facts = figures(["Mode", state.mode], ["Queued moves", count(state.queued)], ["Rate per broker", `${size(state.rate)}/s`]);
    replace(summary, [facts, ...notices(state)]);
    replace(action, jobButton({ job: "balance" }, state.is_rebalancing));
    moves.set(state.moves);
    events.set(state.history);
    past.hidden = !state.history.length;
  };
  replace(view, section("Balancer", live(signal, 5000, [summary, moves.node, past], update)));
  return view;
}
