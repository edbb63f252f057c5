// One topic: messages, partitions, configuration and groups, and the dialogs that change it.

import { call, live } from "./api.js";
import { change } from "./change.js";
import { command, onlyTopic } from "./command.js";
import { configs } from "./configs.js";
import { explainLink } from "./diagnosis.js";
import { badge, button, field, figures, h, heading, href, input, replace, tabs } from "./dom.js";
import { count, size, sum, visible } from "./format.js";
import { groupList } from "./groups.js";
import { messages } from "./messages.js";
import { produce } from "./produce.js";
import { deleteMessages } from "./records.js";
import { numbers, table } from "./table.js";
import { trafficPlots } from "./traffic.js";
import { validation } from "./validation.js";

export function topic(parameters, signal) {
  const { name = "" } = parameters;
  const names = { messages: "Messages", partitions: "Partitions", configs: "Configuration", groups: "Groups", traffic: "Traffic" };
  const [tab, links] = tabs("topic", parameters, names);
  const [summary, actions, view] = [h("div"), h("div", { class: "actions" }), h("div")];
  const offsets = (partition) => (partition.end === null ? null : partition.end - partition.start);
  const list = table({
    label: "Partitions",
    columns: [
      ...placementColumns,
      numbers("Start", (partition) => partition.start),
      numbers("End", (partition) => partition.end),
      numbers("Offsets", offsets),
      numbers("Size", (partition) => partition.size, size),
    ],
  });
  const views = {
    messages: () => messages(name, parameters, signal),
    partitions: () => list.node,
    configs: () => configs("topics", name, parameters, signal),
    groups: () => groupList(parameters, signal, name),
    traffic: () => trafficPlots(signal, name),
  };
  let partitions = [];
  const update = async () => {
    const described = await call("api/topic", { query: { topic: name }, signal });
    partitions = described.partitions;
    const amiss = partitions.filter((partition) => partition.leader < 0 || partition.is_under_replicated).length;
    const hasSizes = partitions.some((partition) => partition.size !== null);
    const shown = figures(
      ["Partitions", count(partitions.length)],
      ["Replicas", count(partitions[0]?.replicas.length)],
      ["Under-replicated partitions", count(amiss), amiss ? "warn" : ""],
      ["Offsets kept", count(sum(partitions, offsets))],
      ["Size of one replica", size(hasSizes ? sum(partitions, (partition) => partition.size) : null)],
    );
    replace(summary, shown);
    list.set(partitions);
    // Only a topic that exists gets its view, and can be changed.
    if (!view.firstChild) view.append(validation(name, signal), views[tab]());
    const grow = button("Add partitions", () => addPartitions(name, partitions.length));
    const send = button("Produce", () => produce(name, partitions.length));
    const trim = button("Delete messages", () => deleteMessages(name, partitions), "danger");
    const destructive = described.is_protected ? badge("protected") : [trim, button("Delete", () => remove(name), "danger")];
    replace(actions, !described.is_internal && [send, grow, destructive]);
  };
  return [heading("Topics", visible(name), explainLink("topic", name), actions), links, live(signal, 5000, summary, update), view];
}

/** Where a partition lies. */
export const placementColumns = [
  { title: "Partition", value: (partition) => String(partition.partition) },
  { title: "Leader", value: ({ leader }) => String(leader), cell: ({ leader }) => (leader < 0 ? badge("offline", "bad") : String(leader)) },
  { title: "Replicas", cell: ({ replicas, in_sync }) => replicas.map((id) => (in_sync.includes(id) ? badge(id) : badge(`${id} not in sync`, "warn"))) },
];

function addPartitions(name, now) {
  const total = input("total", { type: "number", required: true, min: now + 1, max: 2 ** 31 - 1, value: now + 1 });
  change({
    title: `Add partitions to ${name}`,
    verb: "Add",
    fields: field("Total partitions", total),
    command: ({ total }) => command("topics", "--alter", onlyTopic(name), ["--partitions", Number(total)]),
    request: ({ total }) => ({ kind: "add_partitions", topic: name, total: Number(total) }),
  });
}

function remove(name) {
  change({
    title: `Delete ${name}`,
    verb: "Delete",
    confirm: name,
    command: () => command("topics", "--delete", onlyTopic(name)),
    request: () => ({ kind: "delete_topic", topic: name }),
    done: () => location.assign(href("topics")),
  });
}
