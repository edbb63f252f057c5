// The dialogs that copy one message, and delete the oldest ones.

import { change } from "./change.js";
import { command, piped } from "./command.js";
import { field, h, input } from "./dom.js";

/** @typedef {Record<string, string>} Given */
/** @typedef {{partition: number, offset: number}} Position */

const announce = () => void dispatchEvent(new Event("produced"));

/** `target` is the message's own topic to produce it again, or empty. @type {(topic: string, message: Position, target: string) => void} */
export const copyMessage = (topic, { partition, offset }, target) =>
  change({
    title: target ? `Produce offset ${offset} again` : `Copy offset ${offset} to another topic`,
    verb: target ? "Produce" : "Copy",
    fields: [
      field("Topic", input("target", { required: true, value: target }), "It must exist. Key, value and headers keep their bytes; the timestamp is new."),
      h("label", { class: "check" }, input("force", { type: "checkbox" }), "Even if the topic's consumers cannot decode it"),
    ],
    hasPreview: false,
    uncertain: "The message may have been written.",
    request: (/** @type {Given} */ given) => ({ kind: "copy_record", topic, partition, offset, target: given.target, force: Boolean(given.force) }),
    done: announce,
  });

/** @type {(topic: string, partitions: {partition: number}[]) => void} */
export const deleteMessages = (topic, partitions) => {
  const partition = input("partition", { type: "number", min: 0, max: partitions.length - 1, placeholder: "All" });
  const before = input("before", { type: "number", min: 0, max: Number.MAX_SAFE_INTEGER, placeholder: "The end" });
  /** @param {string} text */
  const number = (text) => (text ? Number(text) : null);
  // Offsets of different partitions have nothing to do with each other.
  const oninput = () => {
    partition.required = Boolean(before.value) && partitions.length > 1;
  };
  change({
    title: `Delete messages of ${topic}`,
    verb: "Delete",
    confirm: topic,
    fields: h("div", { class: "pair", oninput }, field("Partition", partition), field("Before offset", before)),
    command: () => {
      const chosen = partitions.filter((one) => !partition.value || one.partition === Number(partition.value));
      const plan = { version: 1, partitions: chosen.map((one) => ({ topic, partition: one.partition, offset: number(before.value) ?? -1 })) };
      return piped(JSON.stringify(plan), command("delete-records", ["--offset-json-file", "/dev/stdin"]));
    },
    request: () => ({ kind: "delete_records", topic, partition: number(partition.value), before: number(before.value) }),
    done: announce,
  });
};
