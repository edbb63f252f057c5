// The configuration of a topic or a broker, and the dialogs that change it.

import { call, liveTable, v3 } from "./api.js";
import { change } from "./change.js";
import { configCommand } from "./command.js";
import { badge, button, field, input, muted } from "./dom.js";
import { duration, size, visible } from "./format.js";
import { table } from "./table.js";

const SOURCES = {
  DYNAMIC_TOPIC_CONFIG: "this topic",
  DYNAMIC_BROKER_CONFIG: "the broker",
  DYNAMIC_DEFAULT_BROKER_CONFIG: "the cluster",
  STATIC_BROKER_CONFIG: "server.properties",
};

/** `type` is topics or brokers. What is set comes first. */
export function configs(type, name, parameters, signal) {
  const isOwn = (entry) => entry.source === (type === "topics" ? "DYNAMIC_TOPIC_CONFIG" : "DYNAMIC_BROKER_CONFIG");
  const source = (entry) => SOURCES[entry.source] ?? "default";
  const target = type === "topics" ? { kind: "topic_config", topic: name } : { kind: "broker_config", broker: Number(name) };
  const alter = (entry, title, verb, fields, valueOf) =>
    change({
      title,
      verb,
      fields,
      // A secret is sent only once it is complete.
      hasPreview: !entry.is_sensitive,
      command: (given) => configCommand(type, name, entry.name, valueOf(given)),
      request: (given) => ({ ...target, name: entry.name, value: valueOf(given) }),
    });
  const edit = (entry) => {
    // A secret is not told, so its field opens empty, and must not be sent so.
    const secret = entry.is_sensitive && { required: true, pattern: ".*\\S.*", placeholder: "The new value" };
    const fields = field("Value", input("value", { value: entry.value, ...secret }));
    alter(entry, `Change ${entry.name}`, "Change", fields, ({ value }) => value.trim());
  };
  const reset = (entry) => alter(entry, `Reset ${entry.name}`, "Reset", null, () => null);
  const actions = (entry) => [
    !entry.is_read_only && button("Change", () => edit(entry), "small", `Change ${entry.name}`),
    isOwn(entry) && button("Reset", () => reset(entry), "small", `Reset ${entry.name}`),
  ];
  const value = (entry) => (entry.is_sensitive ? muted("hidden") : [visible(entry.value ?? ""), " ", muted(meaning(entry.name, entry.value))]);
  const list = table({
    label: "Configuration",
    empty: "There are no keys.",
    pageRows: 1000,
    filter: { label: "Filter keys", text: (entry) => entry.name, typed: parameters.filter },
    columns: [
      { title: "Key", class: "data", value: (entry) => entry.name },
      { title: "Value", class: "data", cell: value },
      { title: "Set by", value: source, cell: (entry) => (SOURCES[entry.source] ? badge(source(entry), isOwn(entry) ? "accent" : "") : muted("default")) },
      { title: "Actions", class: "tight", cell: actions },
    ],
  });
  return liveTable(signal, 30_000, list, async () => {
    const { data } = await call(v3(type, name, "configs"), { signal });
    const rank = (entry) => (isOwn(entry) ? 0 : SOURCES[entry.source] ? 1 : 2);
    // The topic with the name "-" has the path of all topics.
    const own = data.filter((entry) => type !== "topics" || entry.topic_name === name);
    return own.sort((a, b) => rank(a) - rank(b) || a.name.localeCompare(b.name));
  });
}

/** A long number of milliseconds or bytes in a larger unit. */
function meaning(key, value) {
  if (!/^\d{4,}$/.test(value ?? "")) return "";
  if (Number(value) >= 2 ** 62) return "no limit";
  return key.endsWith(".ms") ? duration(Number(value)) : key.endsWith(".bytes") ? size(Number(value)) : "";
}
