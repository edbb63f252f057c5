// The dialogs that change a group: reset, move, skip, restore and delete. Also the list of its resets.

import { call, pause } from "./api.js";
import { change } from "./change.js";
import { command } from "./command.js";
import { button, field, h, href, input, replace, section, select } from "./dom.js";
import { time, visible } from "./format.js";
import { timeField } from "./timefield.js";

/** @typedef {Record<string, string>} Given */
/** @typedef {{topic: string, partition: number}} Partition */
/** @typedef {{time_ms: number, text: string, can_restore: boolean}} Reset */

/** @type {Record<string, string>} */
const TOOLS = { share: "share-groups", streams: "streams-groups" };
const RESETS_REFRESH_MS = 10_000;

/** @type {(group: string, type: string, partitions: string, target: unknown) => string} */
const resetCommand = (group, type, partitions, target) => {
  const scope = [type === "streams" ? "--input-topic" : "--topic", partitions];
  return command(TOOLS[type] ?? "consumer-groups", "--reset-offsets", ["--group", group], scope, target, "--execute");
};

/** @param {string} group @param {string} type @param {string[]} topics */
export function resetOffsets(group, type, topics) {
  const to = select("to", "Move to", Object.entries({ earliest: "Earliest", latest: "Latest", time: "Timestamp" }));
  const when = timeField("Time", "when", { required: true });
  when.control.disabled = true;
  to.addEventListener("input", () => {
    when.control.disabled = to.value !== "time";
  });
  const topic = Object.assign(select("topic", "Topic", topics.map((name) => [name, name])), { required: true });
  change({
    title: `Reset the offsets of ${visible(group)}`,
    verb: "Reset",
    fields: [field("Topic", topic), h("div", { class: "pair" }, field("Move to", to), when.node)],
    command: () => resetCommand(group, type, topic.value, to.value === "time" ? ["--to-datetime", new FormData(to.form).get("when")] : `--to-${to.value}`),
    request: () => ({ kind: "reset_offsets", group, topic: topic.value, to: to.value === "time" ? { time_ms: when.ms() } : to.value }),
  });
}

/** Proposes to skip one message. @param {string} group @param {string} type @param {Partition & {committed: number | null, end: number | null}} at */
export function moveOffset(group, type, { topic, partition, committed, end }) {
  const next = committed === null ? "" : Math.min(committed + 1, end ?? Number.POSITIVE_INFINITY);
  change({
    title: `Move ${visible(group)} in partition ${partition} of ${topic}`,
    verb: "Move",
    fields: field("Next offset to read", input("offset", { type: "number", required: true, min: 0, max: Number.MAX_SAFE_INTEGER, value: next })),
    command: (/** @type {Given} */ { offset }) => resetCommand(group, type, `${topic}:${partition}`, ["--to-offset", offset && Number(offset)]),
    request: (/** @type {Given} */ { offset }) => ({ kind: "reset_offsets", group, topic, partition, to: { offset: Number(offset) } }),
  });
}

/** Moves the group past `offset`. @param {string} group @param {string} type @param {Partition} at @param {number} offset @param {() => void} [onDone] */
export function skipMessage(group, type, { topic, partition }, offset, onDone) {
  change({
    title: `Skip offset ${offset} of partition ${partition}`,
    verb: "Skip",
    fields: h("p", null, "The message stays in the topic."),
    // To reset a share group would also forget its acknowledgements.
    command: type === "share" ? undefined : () => resetCommand(group, type, `${topic}:${partition}`, ["--to-offset", offset + 1]),
    request: () => ({ kind: "skip_record", group, topic, partition, offset }),
    done: () => void onDone?.(),
  });
}

/** The button that undoes the reset of that time. @type {(group: string, time_ms: number) => HTMLElement} */
export const restoreButton = (group, time_ms) => {
  const title = `Restore the offsets from before ${time(time_ms)}`;
  return button("Restore", () => change({ title, verb: "Restore", request: () => ({ kind: "restore_offsets", group, time_ms }) }), "small", title);
};

/** Stays empty while the group has no resets. A deleted group may have some. @type {(group: string, signal: AbortSignal) => HTMLElement} */
export const resetList = (group, signal) => {
  const node = h("div");
  /** @param {Reset} reset */
  const item = ({ time_ms, text, can_restore }) =>
    h("li", null, h("time", null, time(time_ms)), h("div", null, visible(text), " ", can_restore && restoreButton(group, time_ms)));
  const poll = async () => {
    while (!signal.aborted) {
      // The group's own request reports a failure.
      const resets = await call("api/group/resets", { query: { group }, signal }).catch(() => null);
      const list = resets?.length > 0 && h("ol", { class: "timeline card", "aria-label": "Offset resets" }, resets.map(item));
      if (resets) replace(node, list && section("Offset resets", list));
      await pause(RESETS_REFRESH_MS, signal);
    }
  };
  poll();
  return node;
};

/** @param {string} group @param {string} type */
export function deleteGroup(group, type) {
  change({
    title: `Delete ${visible(group)}`,
    verb: "Delete",
    command: () => command(TOOLS[type] ?? "consumer-groups", "--delete", ["--group", group]),
    request: () => ({ kind: "delete_group", group }),
    done: () => location.assign(href("groups")),
  });
}
