// The buttons and dialogs that start and end maintenance, a drain and a rebalance. Each start shows its moves first.

import { change } from "./change.js";
import { command } from "./command.js";
import { button, h } from "./dom.js";
import { count, counted, size } from "./format.js";
import { table } from "./table.js";

/** @typedef {{partition: string, from: number, to: number, reason: string, bytes: number}} PlannedMove */
/** @typedef {{job: "maintenance" | "drain" | "balance", broker?: number}} Instruction */

/** @type {Record<string, string>} */
const REASONS = {
  lost: "Lost replica",
  drain: "Drain",
  rack: "Rack spread",
  disk: "Disk space",
  "leader-rack": "Leader's rack",
  traffic: "Traffic",
  bytes: "Size",
  replicas: "Replica count",
  leader: "Leadership",
};

export const moveColumns = [
  { title: "Partition", class: "name", value: (/** @type {PlannedMove} */ move) => move.partition },
  { title: "Reason", value: (/** @type {PlannedMove} */ move) => REASONS[move.reason] ?? move.reason },
  { title: "From", value: (/** @type {PlannedMove} */ move) => `Node ${move.from}` },
  { title: "To", value: (/** @type {PlannedMove} */ move) => (move.to === move.from ? "Another directory" : `Node ${move.to}`) },
];

const JOBS = {
  maintenance: {
    start: {
      verb: "Start maintenance",
      flag: "--enable",
      effect: "Other brokers take over its leadership. It keeps its replicas however long it is down, and balancing pauses.",
    },
    end: { verb: "End maintenance", flag: "--disable", effect: "The broker leads its partitions again." },
  },
  drain: {
    start: { verb: "Drain", flag: "", effect: "All its replicas move to other brokers, and it gets no new ones." },
    end: { verb: "Cancel drain", flag: "--cancel", effect: "The broker takes replicas again. Finished moves stay." },
  },
  balance: {
    start: { verb: "Balance", flag: "--execute", effect: "The controller evens out racks, disks and load once." },
    end: { verb: "Cancel rebalance", flag: "--cancel", effect: "Finished moves stay." },
  },
};

/** @param {{total: number, bytes: number, moves: PlannedMove[]}} plan */
function plannedMoves({ total, bytes, moves }) {
  const toCopy = { title: "Size", number: true, cell: (/** @type {PlannedMove} */ move) => (move.bytes > 0 ? size(move.bytes) : "–") };
  const list = table({ label: "Planned moves", pageRows: 5, columns: [...moveColumns, toCopy] });
  list.set(moves);
  const outcome = total ? `${counted(total, "move")}, with ${bytes ? size(bytes) : "nothing"} to copy.` : "nothing would move.";
  const summary = h("p", null, h("strong", null, "Dry run: "), outcome, moves.length < total && ` The first ${count(moves.length)} are listed.`);
  return [summary, total > 0 && list.node];
}

/** Ends the job if it is running, and starts it otherwise. @param {Instruction} instruction @param {boolean} isRunning */
export function jobButton(instruction, isRunning) {
  const { job, broker } = instruction;
  const step = isRunning ? "end" : "start";
  const { verb, flag, effect } = JOBS[job][step];
  const title = broker === undefined ? verb : `${verb}: node ${broker}`;
  const open = () =>
    change({
      title,
      verb,
      fields: h("p", null, effect),
      hasPreview: !isRunning,
      details: plannedMoves,
      command: () => command(`cluster ${job}`, ["--id", broker], flag),
      request: () => ({ kind: `${step}_job`, ...instruction }),
    });
  return button(verb, open, "small", title);
}
