// All topics, and the dialog that creates one.

import { call, liveTable } from "./api.js";
import { change } from "./change.js";
import { command } from "./command.js";
import { badge, button, field, h, heading, href, input, muted, remember, topicLink } from "./dom.js";
import { count, counted, size } from "./format.js";
import { numbers, table } from "./table.js";

export function topics(parameters, signal) {
  let [all, sizes] = [[], new Map()];
  const internal = input("internal", { type: "checkbox", checked: Boolean(parameters.internal) });
  const total = muted();
  const list = table({
    label: "Topics",
    empty: "There are no topics yet.",
    filter: { label: "Filter topics", text: (topic) => topic.name, typed: parameters.filter },
    tools: [h("label", { class: "check" }, internal, "Internal topics"), total],
    columns: [
      { title: "Name", class: "name", value: (topic) => topic.name, cell: (topic) => [topicLink(topic.name), topic.isInternal && badge("internal")] },
      { title: "State", value: (topic) => String(topic.offline ? 0 : topic.lacking ? 1 : 2), cell: state },
      numbers("Partitions", (topic) => topic.partitions),
      numbers("Replicas", (topic) => topic.replicas),
      numbers("Size", (topic) => sizes.get(topic.name), size),
    ],
  });
  const shown = () => {
    const rows = all.filter((topic) => internal.checked || !topic.isInternal);
    total.textContent = counted(rows.length, "topic");
    return rows;
  };
  internal.addEventListener("change", () => {
    remember({ internal: internal.checked && "on" });
    list.set(shown());
  });
  let sizing = null;
  const load = async () => {
    const rows = await call("api/topics", { signal });
    all = rows.map(([name, isInternal, partitions, replicas, offline, lacking]) => ({ name, isInternal, partitions, replicas, offline, lacking }));
    // The list does not wait for the sizes, and does without them where the user may not see them.
    sizing ??= call("api/sizes", { signal }).then(
      (pairs) => {
        [sizes, sizing] = [new Map(pairs), null];
        list.set(shown());
      },
      (error) => error.status === 403 || (sizing = null),
    );
    return shown();
  };
  return [heading(null, "Topics", button("Create topic", create, "primary")), liveTable(signal, 10_000, list, load)];
}

function state({ offline, lacking }) {
  if (offline) return badge(`${count(offline)} offline`, "bad");
  return lacking ? badge(`${count(lacking)} under-replicated`, "warn") : badge("In sync", "good");
}

function create() {
  const number = (name, max) => input(name, { type: "number", min: 1, max, placeholder: "The cluster's default" });
  const lines = (text) => text.split("\n").map((line) => line.trim()).filter(Boolean);
  const whole = (text) => (text ? Number(text) : undefined);
  const config = (line) => {
    const [, name, value] = line.match(/^([^=]+)=(.*)$/) ?? [];
    if (!name) throw new Error(`Configuration: write KEY=VALUE instead of ${line}`);
    return { name: name.trim(), value: value.trim() };
  };
  const configs = h("textarea", { name: "configs", rows: 3, spellcheck: "false", placeholder: "retention.ms=86400000" });
  change({
    title: "Create a topic",
    verb: "Create",
    fields: [
      field("Name", input("name", { required: true, maxlength: 249, pattern: "[\\w.\\-]+" }), "Letters, digits, dots, dashes and underscores."),
      h("div", { class: "pair" }, field("Partitions", number("partitions", 2 ** 31 - 1)), field("Replicas", number("replicas", 2 ** 15 - 1))),
      field("Configuration", configs, "One KEY=VALUE per line."),
    ],
    command: (given) => {
      const counts = [["--partitions", whole(given.partitions)], ["--replication-factor", whole(given.replicas)]];
      return command("topics", "--create", ["--topic", given.name], ...counts, ...lines(given.configs).map((line) => ["--config", line]));
    },
    hasPreview: false,
    request: (given) => {
      const counts = { partitions: whole(given.partitions), replicas: whole(given.replicas) };
      return { kind: "create_topic", topic: given.name, ...counts, configs: lines(given.configs).map(config) };
    },
    done: (_, given) => location.assign(href("topic", { name: given.name })),
  });
}
