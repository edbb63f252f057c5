// The dialog that produces one message.

import { call, cluster } from "./api.js";
import { change } from "./change.js";
import { command, piped } from "./command.js";
import { field, h, input } from "./dom.js";
import { encoder } from "./encoding.js";
import { counted } from "./format.js";

/** @typedef {{key: string | null, value: string | null, partition: string, headers: [string, string | null][]}} Message */

/** @type {(given: Record<string, string>) => Message} */
const messageOf = (given) => ({
  key: given.key || null,
  value: given.tombstone ? null : given.value.replaceAll("\r\n", "\n"),
  partition: given.partition,
  headers: given.headers.split(/\r?\n/).filter(Boolean).map((line) => {
    // A name may have a colon in it, as in `ce:type=order`.
    const [, name, value] = /^(.*?)(?:=|: )(.*)$/.exec(line) ?? /^(.*?):(.*)$/.exec(line) ?? [];
    return name === undefined ? [line, null] : [name, value];
  }),
});

/** @typedef {import("./encoding.js").Encoding | undefined} Chosen */

/** @type {(part: string, chosen: Chosen) => string[]} */
const schemaProperties = (part, chosen) => {
  if (!chosen) return [`${part}.serializer=org.apache.kafka.common.serialization.StringSerializer`];
  const message = chosen.message ? [`${part}.message.full.name=${chosen.message}`] : [];
  return [`${part}.subject=${chosen.subject}`, `${part}.schema.version=${chosen.version}`, ...message];
};

/** Such a tombstone goes to every partition that has its key. @param {Message} message */
const isUnplacedTombstone = ({ key, value, partition }) => key !== null && value === null && !partition;

/** @type {(topic: string, message: Message, ofKey: Chosen) => string} */
const tombstoneCommand = (topic, { key, headers }, ofKey) => {
  const written = ofKey ? `"key":${key?.replace(/\n\s*/g, " ")}` : `"key":${JSON.stringify(key)},"key_encoding":"text"`;
  const listed = headers.length ? `,"headers":${JSON.stringify(headers.map(([name, value]) => ({ name, value })))}` : "";
  const flags = [["--format", "jsonl"], ofKey && ["--schema-registry", cluster.registry]];
  return piped(`{${written},"value":null${listed}}`, `${command("produce", ...flags)} ${topic.startsWith("-") ? "-- " : ""}${topic}`);
};

/** @type {(topic: string, message: Message, ofKey: Chosen, ofValue: Chosen) => string} */
const produceCommand = (topic, message, ofKey, ofValue) => {
  if (isUnplacedTombstone(message)) return tombstoneCommand(topic, message, ofKey);
  const { key, value: typed, partition, headers } = message;
  const value = ofValue && typed ? typed.replace(/\n\s*/g, " ") : typed;
  if (value?.includes("\n")) return "# The tool takes one message per line, so it cannot send this value.";
  const texts = [key, value, ...headers.flat()];
  /** A marker that occurs in none of the texts, not even across their ends. @param {string} marker */
  const unused = (marker) => {
    while (texts.some((text) => `${text}${marker}`.indexOf(marker) < `${text}`.length)) marker += "|";
    return marker;
  };
  const [afterKey, afterHeaders, betweenHeaders, afterName, nothing] = [":", ";", ",", "~", "NULL"].map(unused);
  const separators = [`headers.delimiter=${afterHeaders}`, `headers.separator=${betweenHeaders}`, `headers.key.separator=${afterName}`];
  const properties = [
    ...(key === null ? [] : ["parse.key=true", `key.separator=${afterKey}`]),
    ...(headers.length ? ["parse.headers=true", ...separators] : []),
    ...(texts.slice(1).includes(null) ? [`null.marker=${nothing}`] : []),
  ];
  const line = [
    headers.length ? headers.map(([name, text]) => name + afterName + (text ?? nothing)).join(betweenHeaders) + afterHeaders : "",
    key === null ? "" : key + afterKey,
    value ?? nothing,
  ];
  const hasSchema = ofValue || (ofKey && key !== null);
  if (hasSchema) properties.push("json.style=plain", ...(key === null ? [] : schemaProperties("key", ofKey)), ...schemaProperties("value", ofValue));
  const flags = [hasSchema && ["--schema-registry", cluster.registry], ...properties.map((property) => ["--reader-property", property])];
  return piped(line.join(""), command("console-producer", ["--topic", topic], ["--partition", partition && Number(partition)], ...flags));
};

/** @type {(topic: string, partitions: number) => void} */
export const produce = (topic, partitions) => {
  const [key, tombstone] = [input("key"), input("tombstone", { type: "checkbox" })];
  const value = h("textarea", { name: "value", rows: 5, spellcheck: "false", required: true });
  const [keys, values] = [encoder(topic, "key", key), encoder(topic, "value", value)];
  tombstone.addEventListener("input", () => {
    [value.disabled, key.required] = [tombstone.checked, tombstone.checked];
  });
  const partition = input("partition", { type: "number", min: 0, max: partitions - 1, placeholder: "By the key" });
  const headers = h("textarea", { name: "headers", rows: 2, spellcheck: "false", placeholder: "trace-id=4bf92f35" });
  change({
    title: `Produce to ${topic}`,
    verb: "Produce",
    fields: [
      h("div", { class: "pair" }, field("Key", key, "Without a key it is null."), field("Partition", partition)),
      keys.node,
      field("Value", value),
      values.node,
      h("label", { class: "check" }, tombstone, "Tombstone: a null value, which deletes the key from a compacted topic"),
      field("Headers", headers, "One NAME=VALUE or NAME: VALUE per line. A name alone has a null value."),
    ],
    command: (/** @type {Record<string, string>} */ given) => produceCommand(topic, messageOf(given), keys.chosen(), values.chosen()),
    hasPreview: false,
    uncertain: "The message may have been written.",
    request: async (/** @type {Record<string, string>} */ given) => {
      const message = messageOf(given);
      const chosen = message.partition ? Number(message.partition) : null;
      return { kind: "produce", topic, partition: chosen, key: await keys.encode(message.key), value: await values.encode(message.value), headers: message.headers };
    },
    done: async (/** @type {import("./attempt.js").Result} */ { message: result, details }, /** @type {Record<string, string>} */ given) => {
      const message = messageOf(given);
      const { offset, partition: index } = details;
      try {
        // Older versions of the key's schema encode it differently.
        const key_json = keys.chosen() && message.key;
        const needsSearch = isUnplacedTombstone(message) && (partitions > 1 || key_json);
        const { copies, unknown_keys } = needsSearch ? await call("api/records/spread", { body: { topic, partition: index, offset, key_json } }) : { copies: 0, unknown_keys: 0 };
        if (unknown_keys) return `${result} The topic had no value for this key.`;
        return copies ? `${result} The key was also in other partitions or in older versions of its schema, which took ${counted(copies, "more tombstone")}.` : result;
      } catch (error) {
        throw new Error(`${result} But the key may remain in other partitions: ${/** @type {Error} */ (error).message}`);
      } finally {
        dispatchEvent(new Event("produced"));
      }
    },
  });
};
