// Brokers, the quorum and the disks; and the configuration of one broker.

import { call, live, liveTable, loadCluster } from "./api.js";
import { balancerView, brokerBadges, brokerButtons } from "./balancer.js";
import { configs } from "./configs.js";
import { explainLink } from "./diagnosis.js";
import { badge, bar, figures, h, heading, href, muted, notice, replace, section } from "./dom.js";
import { count, duration, size, visible } from "./format.js";
import { numbers, table } from "./table.js";
import { uploadView } from "./uploads.js";

/** From this share on a disk counts as nearly full. */
const FULL = 0.9;
/** A voter that the leader has not heard of for so long counts as silent. */
const SILENT_MS = 5000;
/** Only the quorum can note that a broker is down. */
const LAST_KNOWN = "Brokers and partitions are shown as they were last known.";

const STATES = { up: "Up", down: "Down", silent: "Not responding", fenced: "Fenced", full: "Disk full" };

const usedShare = (disk) => (disk.total > 0 && disk.free !== null ? 1 - disk.free / disk.total : null);

/** How long the leader has not heard of a member, by its own clock; null if it never has. */
function silence(quorum, member) {
  const leader = quorum.members.find(({ id }) => id === quorum.leader);
  if (member === leader) return 0;
  return member.fetched_ms < 0 ? null : Math.max(0, (leader?.fetched_ms ?? 0) - member.fetched_ms);
}

/** Only a leader knows who is silent. If there is none, a broker responds with the last one that it knew. */
const isFromLeader = (quorum) => quorum.members.some(({ id, fetched_ms }) => id === quorum.leader && fetched_ms >= 0);

const isSilent = (quorum, member) => (silence(quorum, member) ?? Infinity) > SILENT_MS;

/** The balancer's state arrives separately, since it needs the controller. */
export function brokerTable() {
  let rows = [];
  let balancer = null;
  const state = (broker) => {
    const marks = balancer ? brokerBadges(balancer, broker.id) : [];
    const isUp = broker.state === "up";
    const own = (!isUp || !marks.length) && badge(STATES[broker.state], isUp ? "good" : "bad");
    return [own, marks.map((mark) => [" ", mark])];
  };
  const link = ({ id, state }) => (state !== "up" ? `Node ${id}` : h("a", { href: href("node", { name: id }) }, `Node ${id}`));
  const list = table({
    label: "Brokers",
    columns: [
      { title: "Broker", class: "name", value: (broker) => String(broker.id), cell: link },
      { title: "State", cell: state },
      { title: "Address", class: "data unbroken", value: (broker) => broker.address ?? "–" },
      { title: "Rack", value: (broker) => visible(broker.rack ?? "–") },
      numbers("Leads", (broker) => broker.leads),
      numbers("Replicas", (broker) => broker.replicas),
      { title: "Actions", class: "tight", cell: (broker) => balancer && brokerButtons(balancer, broker.id) },
    ],
  });
  const row = (health) => (broker) => ({ ...broker, leads: health.leaders[broker.id] ?? 0, replicas: health.replicas[broker.id] ?? 0 });
  return {
    node: list.node,
    set([cluster, health]) {
      rows = cluster.brokers.map(row(health)).sort((a, b) => a.id - b.id);
      list.set(rows);
    },
    setBalancer(latest) {
      balancer = latest;
      list.set(rows);
    },
  };
}

const loadBrokers = (signal) => Promise.all([loadCluster({ signal }), call("api/health", { signal })]);

function quorumView(signal) {
  const summary = h("div");
  let quorum;
  const role = (member) => (quorum.has_majority && member.id === quorum.leader ? badge("Leader", "accent") : badge(member.votes ? "Voter" : "Observer"));
  const heard = (member) => {
    if (!isFromLeader(quorum)) return badge("Unknown");
    const ms = silence(quorum, member);
    return isSilent(quorum, member) ? badge(ms === null ? "Unreachable" : `No contact for ${duration(ms)}`, "bad") : badge("Online", "good");
  };
  const end = (member) => (member.end < 0 ? null : member.end);
  const list = table({
    label: "Quorum",
    columns: [
      { title: "Node", value: (member) => `Node ${member.id}` },
      { title: "Role", cell: role },
      { title: "State", cell: heard },
      { title: "Address", class: "data unbroken", cell: (member) => member.address ?? "–" },
      numbers("Log end", end),
      numbers("Lag", (member) => (member.end < 0 ? null : Math.max(0, quorum.high_watermark - member.end))),
    ],
  });
  return live(signal, 5000, [summary, list.node], async () => {
    quorum = await call("api/quorum", { signal });
    const voters = quorum.members.filter((member) => member.votes);
    const inTouch = voters.filter((member) => !isSilent(quorum, member)).length;
    const leader = quorum.has_majority ? `Node ${quorum.leader}` : "None";
    const online = isFromLeader(quorum) ? `${inTouch} of ${voters.length}` : "Unknown";
    const facts = [["Leader", leader], ["Epoch", count(quorum.epoch)], ["High watermark", count(quorum.high_watermark)]];
    const lost = !quorum.has_majority && notice("bad", `The quorum has no majority. ${LAST_KNOWN}`);
    replace(summary, lost, figures(...facts, ["Voters online", online, inTouch < voters.length ? "warn" : ""]));
    list.set(quorum.members);
  });
}

function diskView(signal) {
  const used = (disk) => {
    const share = usedShare(disk);
    if (disk.error) return badge(disk.error, "bad");
    return share === null ? "–" : [`${Math.round(100 * share)} %`, muted(` of ${size(disk.total)}`), bar(share, "Used", share >= FULL ? "bad" : "")];
  };
  const list = table({
    label: "Disks",
    empty: "No broker has reported its log directories.",
    columns: [
      { title: "Node", value: (disk) => `Node ${disk.broker}` },
      { title: "Directory", class: "data", value: (disk) => visible(disk.path ?? "–") },
      numbers("Replicas", (disk) => disk.replicas),
      numbers("Logs", (disk) => disk.size, size),
      numbers("Free", (disk) => disk.free, size),
      { title: "Volume used", number: true, value: usedShare, cell: used },
    ],
  });
  return liveTable(signal, 10_000, list, () => call("api/disks", { signal }));
}

export function nodes(_, signal) {
  const brokers = brokerTable();
  return [
    heading(null, "Nodes and disks"),
    section("Brokers", liveTable(signal, 5000, brokers, () => loadBrokers(signal))),
    section("Quorum", quorumView(signal)),
    section("Disks", diskView(signal)),
    balancerView(signal, brokers.setBalancer),
    uploadView(signal),
  ];
}

export function node(parameters, signal) {
  const id = String(Number(parameters.name));
  return [heading("Nodes", `Node ${id}`, explainLink("broker", id)), configs("brokers", id, parameters, signal)];
}
