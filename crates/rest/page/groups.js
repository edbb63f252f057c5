// All groups, or those that read one topic.

import { call, liveTable } from "./api.js";
import { badge, h, heading, href, muted, topicLink } from "./dom.js";
import { count, visible } from "./format.js";
import { watch } from "./stuck.js";
import { numbers, table } from "./table.js";

const TOPICS_NAMED = 3;

export const groupLink = (name) => h("a", { href: href("group", { name }) }, name ? visible(name) : "(no name)");

export const isRebalancing = (state) => /Rebalance$|^Assigning$|^Reconciling$/.test(state);

export const typeName = (type) => ({ classic: "Classic", consumer: "Consumer", share: "Share", streams: "Streams" })[type] ?? visible(type);

export const loadGroups = async (signal) => (await call("api/groups", { signal })).map((group) => ({ ...group, isStuck: watch(group.name, group).length > 0 }));

export function stateBadge(state, isStuck) {
  if (isStuck) return [badge("Stuck", "bad"), state !== "Stable" && stateBadge(state)];
  return isRebalancing(state) ? badge("Rebalancing", "warn") : badge(state, { Stable: "good", NotReady: "warn" }[state] ?? "");
}

function topicLinks({ topics }) {
  const links = topics.slice(0, TOPICS_NAMED).map((name, index) => [index > 0 && ", ", topicLink(name)]);
  return [links, topics.length > TOPICS_NAMED && muted(` and ${count(topics.length - TOPICS_NAMED)} more`)];
}

export const groupColumns = [
  { title: "Name", class: "name", value: (group) => group.name, cell: (group) => groupLink(group.name) },
  { title: "Type", value: (group) => typeName(group.type) },
  { title: "State", value: (group) => (group.isStuck ? "Stuck" : group.state), cell: (group) => stateBadge(group.state, group.isStuck) },
  { title: "Topics", cell: topicLinks },
  numbers("Members", (group) => group.members),
  numbers("Total lag", (group) => group.lag),
];

export function groupList(parameters, signal, topic) {
  const list = table({
    label: "Groups",
    empty: topic ? "No group reads this topic." : "There are no groups yet.",
    filter: { label: "Filter by group or topic", text: (group) => [group.name, ...group.topics].join(" "), typed: parameters.filter },
    columns: groupColumns,
  });
  const load = async () => (await loadGroups(signal)).filter((group) => !topic || group.topics.includes(topic));
  return liveTable(signal, 5000, list, load);
}

export const groups = (parameters, signal) => [heading(null, "Groups"), groupList(parameters, signal)];
