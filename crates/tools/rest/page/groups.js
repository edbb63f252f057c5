// All groups, or those that read one topic.

import { live, request } from "./api.js";
import { badge, h, heading, href, muted, topicLink } from "./dom.js";
import { count, visible } from "./format.js";
import { loadStalls } from "./poison.js";
import { numbers, table } from "./table.js";

const TOPICS_NAMED = 3;

export const groupLink = (name) => h("a", { href: href("group", { name }) }, name ? visible(name) : "(no name)");

export const isRebalancing = (state) => /Rebalance$|^Assigning$|^Reconciling$/.test(state);

export const typeName = (type) => ({ classic: "Classic", consumer: "Consumer", share: "Share", streams: "Streams" })[type] ?? visible(type);

/** Whether the cluster has had more groups than fit into one response. */
let isPaged = false;

async function loadPage(signal, query) {
  const [response, stalls] = await Promise.all([request("api/groups", { signal, query }), loadStalls(signal)]);
  const stuck = new Set(stalls.map((stall) => stall.group));
  const rows = (await response.json()).map((group) => ({ ...group, isStuck: stuck.has(group.name) && group.members > 0 && group.lag !== 0 }));
  return { rows, total: Number(response.headers.get("X-Total-Count")) };
}

/** All groups, if they fit into one response. Otherwise the page that `query` selects, and the `total` of all pages. */
export async function loadGroups(signal, query) {
  if (!isPaged) {
    const { rows, total } = await loadPage(signal);
    if (total <= rows.length) return { rows };
    isPaged = true;
  }
  return loadPage(signal, query);
}

export function stateBadge(state, isStuck) {
  if (isStuck) return [badge("Stuck", "bad"), state !== "Stable" && stateBadge(state)];
  return isRebalancing(state) ? badge("Rebalancing", "warn") : badge(state, { Stable: "good", NotReady: "warn" }[state] ?? "");
}

function topicLinks({ topics, is_hidden }) {
  if (is_hidden) return muted("Needs Describe permission on the group");
  const links = topics.slice(0, TOPICS_NAMED).map((name, index) => [index > 0 && ", ", topicLink(name)]);
  return [links, topics.length > TOPICS_NAMED && muted(` and ${count(topics.length - TOPICS_NAMED)} more`)];
}

export const groupColumns = [
  { title: "Name", key: "name", class: "name", value: (group) => group.name, cell: (group) => groupLink(group.name) },
  { title: "Type", key: "type", value: (group) => typeName(group.type) },
  { title: "State", key: "state", value: (group) => (group.isStuck ? "Stuck" : group.state), cell: (group) => stateBadge(group.state, group.isStuck) },
  { title: "Topics", cell: topicLinks },
  { ...numbers("Members", (group) => group.members), key: "members" },
  { ...numbers("Total lag", (group) => group.lag), key: "lag" },
];

export function groupList(parameters, signal, topic) {
  const list = table({
    label: "Groups",
    empty: topic ? "No group reads this topic." : "There are no groups yet.",
    filter: { label: "Filter by group or topic", text: (group) => [group.name, ...group.topics].join(" "), typed: parameters.filter },
    columns: groupColumns,
  });
  const update = async () => {
    const query = list.query();
    const isOutdated = () => JSON.stringify(list.query()) !== JSON.stringify(query);
    const { rows, total } = await loadGroups(signal, { ...query, topic: topic ?? "" });
    // The user may have typed meanwhile, and the page may lie beyond the end of the list.
    if (!isOutdated() || total === undefined) list.set(rows.filter((group) => !topic || group.topics.includes(topic)), total);
    if (isOutdated() && total !== undefined) await update();
  };
  return live(signal, 5000, list.node, update);
}

export const groups = (parameters, signal) => [heading(null, "Groups"), groupList(parameters, signal)];
