// One group: its lag over time, partitions, members and rebalances, and the dialogs that change it.

import { call, cluster, live } from "./api.js";
import { chart } from "./chart.js";
import { explainLink } from "./diagnosis.js";
import { badge, bar, button, figures, h, heading, muted, notice, replace, section, select, topicLink } from "./dom.js";
import { count, counted, partitionList, sum, visible } from "./format.js";
import { isRebalancing, stateBadge, typeName } from "./groups.js";
import { deleteGroup, moveOffset, resetList, resetOffsets } from "./offsets.js";
import { loadStalls, showAround, stallNotice } from "./poison.js";
import { hostOf, memberName, rebalances } from "./rebalances.js";
import { numbers, table } from "./table.js";

const SAMPLE_MS = 2000;
/** The past may take a long scan, which is not begun again at once after it has failed. */
const PAST_RETRY_MS = 60_000;
const WINDOWS = [["15", "15 minutes"], ["60", "1 hour"], ["360", "6 hours"], ["1440", "24 hours"]];
/** Where the lag and the rebalances come from. Only classic groups write a record for each generation. */
const ESTIMATED = "The dashed line is estimated from commits and message timestamps; the solid one is measured.";
const SEEN = "what this page has seen since it was opened.";
const SOURCES = { classic: `${ESTIMATED} Triangles mark rebalances.`, share: `Lag and rebalances are ${SEEN}` };

export function group(parameters, signal) {
  const { name = "" } = parameters;
  const [alert, summary, timeline, source] = [h("div"), h("div"), h("div", { class: "card past", tabindex: 0 }), h("p", { class: "muted" })];
  const plot = chart("Lag over time", cluster.is_restricted ? { empty: "The group has no committed offsets that your user may see." } : {});
  const actions = h("div", { class: "actions", hidden: true });
  const minutes = select("minutes", "Time shown", WINDOWS, "60");
  const past = { lag: [], generations: [], next: undefined, minutes: null, lacking: null, retryAt: 0 };
  // Samples of the lag and changes of the members, as this page has seen them.
  let [samples, seen, now] = [[], [], null];
  const [partitions, members] = [partitionTable(name, () => now), memberTable()];

  /** The first answer has the past; each later one only the generations that have come since. */
  async function readPast() {
    const asked = minutes.value;
    const isNew = past.minutes !== asked;
    try {
      const told = await call("api/group/history", { query: { group: name, ...(isNew ? { minutes: asked } : { from: past.next }) }, signal });
      const generations = isNew ? told.generations : [...past.generations, ...told.generations].slice(-100);
      Object.assign(past, { generations, next: told.next, minutes: asked, lacking: null }, isNew && { lag: told.lag });
    } catch (error) {
      Object.assign(past, { lacking: error, retryAt: error.status === 403 ? Infinity : performance.now() + PAST_RETRY_MS });
    }
    draw();
  }

  function draw() {
    const begin = now.time_ms - minutes.value * 60_000;
    const before = past.lag.filter(([ms]) => ms >= begin && !(ms >= samples[0]?.[0]));
    const events = now.type !== "classic" || (past.lacking && !past.generations.length) ? seen : past.generations;
    plot.set(before, samples.filter(([ms]) => ms >= begin), events.filter((event) => event.members.length).map((event) => event.time_ms));
    const why = past.lacking?.status === 403 ? "History requires Read permission on __consumer_offsets." : past.lacking?.message;
    source.textContent = why ? `${why} Lag and rebalances are ${SEEN}` : (SOURCES[now.type] ?? `${ESTIMATED} Rebalances are ${SEEN}`);
    replace(timeline, rebalances(events));
  }

  const positionOf = ({ topic, partition }) => now.partitions.find((other) => other.topic === topic && other.partition === partition);
  let reading = null;
  // The diagnosis links to the messages of one partition.
  let isLinkPending = true;
  const update = async () => {
    const stalling = loadStalls(signal);
    now = await call("api/group", { query: { group: name }, signal });
    // Only a group that exists can be changed.
    actions.hidden = false;
    const lag = now.partitions.some((partition) => partition.lag !== null) ? sum(now.partitions, (partition) => partition.lag) : null;
    if (lag !== null) samples.push([now.time_ms, lag]);
    // A page that stays open keeps every second one of its older samples.
    if (samples.length > 2000) samples = samples.filter((_, index) => index % 2 === 0 || index > 1000);
    const isSettled = !isRebalancing(now.state);
    if (isSettled && JSON.stringify(seen.at(-1)?.members) !== JSON.stringify(now.members)) seen = [...seen.slice(-99), now];
    const facts = [["Members", count(now.members.length)], ["Total lag", count(lag)], ["Assignor", visible(now.assignor) || "–"]];
    if (now.isolation_level) facts.push(["Isolation", badge(now.isolation_level)]);
    if (now.quota) facts.push(["Throttled by", now.quota]);
    // The coordinator's finding may be a few seconds older than the offsets.
    const stuck = (await stalling).filter((stall) => stall.group === name && now.members.length > 0 && positionOf(stall) && positionOf(stall).lag !== 0);
    replace(alert, stallNotice(stuck, (stall) => showAround(name, now, positionOf(stall))), lossNotice(now.partitions));
    replace(summary, figures(["Type", typeName(now.type)], ["State", stateBadge(now.state, stuck.length > 0)], ...facts, ["Coordinator", `Node ${now.coordinator}`]));
    partitions.set(now.partitions);
    members.set(now.members);
    const linked = now.partitions.find(({ topic, partition }) => topic === parameters.topic && String(partition) === parameters.partition);
    if (linked && isLinkPending) showAround(name, now, linked);
    isLinkPending = false;
    draw();
    if (now.type !== "share" && performance.now() >= past.retryAt) reading ??= readPast().then(() => (reading = null));
  };
  minutes.addEventListener("change", () => dispatchEvent(new Event("changed")));
  const lag = section("Lag", h("div", { class: "card plot" }, h("div", { class: "tools" }, plot.reading, minutes), plot.node, source));
  const hidden = cluster.is_restricted && notice("", "Offsets and lag in topics that your user may not describe are hidden.");
  const content = [alert, hidden, summary, lag, section("Rebalances", timeline), section("Partitions", partitions.node), section("Members", members.node)];
  const topics = () => [...new Set(now?.partitions.map((partition) => partition.topic))];
  actions.append(button("Reset offsets", () => resetOffsets(name, now.type, topics())), button("Delete", () => deleteGroup(name, now.type), "danger"));
  return [heading("Groups", visible(name), explainLink("group", name), actions), live(signal, SAMPLE_MS, content, update), resetList(name, signal)];
}

function lossNotice(partitions) {
  const behind = partitions.filter(({ committed, start }) => committed !== null && committed < start);
  const [lost, where] = [sum(behind, ({ committed, start }) => start - committed), partitionList(behind.map(({ topic, partition }) => [topic, partition]))];
  return lost > 0 && notice("bad", `The group has lost ${counted(lost, "offset")} of ${where}: the messages were deleted before it committed them.`);
}

function partitionTable(name, group) {
  const largest = () => group().partitions.reduce((most, partition) => Math.max(most, partition.lag), 1);
  const member = (id) => group().members.find((member) => member.id === id);
  const reader = ({ readers, member: id }) => (readers > 1 ? counted(readers, "member") : id ? memberName(member(id)) : muted("none"));
  const actions = ({ topic, partition, start, end }) => {
    // The row may be older than the offsets.
    const latest = () => group().partitions.find((other) => other.topic === topic && other.partition === partition);
    const next = end > start && button("Messages", () => showAround(name, group(), latest()), "small", `Messages of ${topic} ${partition}`);
    return [button("Move", () => moveOffset(name, group().type, latest()), "small", `Move ${topic} ${partition}`), next];
  };
  return table({
    label: "Partitions",
    empty: "The group has neither partitions nor offsets.",
    pageRows: 20,
    columns: [
      { title: "Topic", value: (partition) => partition.topic, cell: (partition) => topicLink(partition.topic) },
      { title: "Partition", value: (partition) => String(partition.partition) },
      { title: "Member", cell: reader },
      numbers("Committed", (partition) => partition.committed),
      numbers("End", (partition) => partition.end),
      numbers("Lag", (partition) => partition.lag, (lag) => [count(lag), bar(lag / largest(), "Share of the largest lag")]),
      { title: "Actions", class: "tight", cell: actions },
    ],
  });
}

function memberTable() {
  const text = (title, of) => ({ title, class: "data", value: (member) => visible(of(member) ?? "–") });
  return table({
    label: "Members",
    empty: "The group has no members.",
    pageRows: 20,
    columns: [
      text("Member", (member) => member.id),
      text("Instance", (member) => member.instance),
      { ...text("Host", hostOf), class: "data unbroken" },
      text("Partitions", (member) => partitionList(member.partitions)),
    ],
  });
}
