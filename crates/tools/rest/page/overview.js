// The first page: cluster health, brokers, the balancer, and the groups that lag most.

import { call, cluster, live, liveTable, pause } from "./api.js";
import { balancerView, ofBalancer } from "./balancer.js";
import { explainLink, ofFindings } from "./diagnosis.js";
import { figures, h, heading, muted, replace, section, topicLink } from "./dom.js";
import { count, counted } from "./format.js";
import { groupColumns, loadGroups } from "./groups.js";
import { FULL, LAST_KNOWN, brokerTable, isFromLeader, isSilent, loadBrokers, usedShare } from "./nodes.js";
import { table } from "./table.js";
import { placementColumns } from "./topic.js";
import { ofUploads } from "./uploads.js";

const GROUPS_SHOWN = 5;
/** In a cluster with many groups, so many of those that lag most are watched for progress. */
const GROUPS_WATCHED = 200;
const FENCED = {
  down: "is down. Start it again, or read its log.",
  fenced: "runs, but is fenced. Read its log.",
  full: "runs, but its disk is full. It is fenced until disk space is freed.",
};

export function overview(_, signal) {
  const [verdict, summary, brokers] = [h("div", { role: "status" }), h("div"), brokerTable()];
  const topic = { title: "Topic", value: (partition) => partition.topic, cell: (partition) => topicLink(partition.topic, "partitions") };
  const troubles = table({ label: "Unhealthy partitions", pageRows: 10, columns: [topic, ...placementColumns] });
  const troubled = section("Unhealthy partitions", troubles.node);
  // What is amiss, by subject; null while it is not known, and false if the user may not know.
  const findings = { brokers: null, quorum: null, disks: null, outages: null, uploads: null, balancer: null, "fault tolerance": null, findings: null };
  let writes;
  let isRejecting = false;
  const found = (subject, sentences) => {
    findings[subject] = sentences;
    replace(verdict, verdictOf(findings, isRejecting ? null : writes));
  };
  // These may take long exactly when something is wrong, and hold nothing else up.
  const watch = async (subject, judge) => {
    while (!signal.aborted && findings[subject] !== false) {
      const then = subject === "quorum" ? LAST_KNOWN : "";
      const failed = (error) => error.status !== 403 && [["warn", `The ${subject} cannot be queried (${error.message}). ${then}`]];
      found(subject, await call(`api/${subject.replace(" ", "-")}`, { signal }).then(judge, failed));
      await pause(10_000, signal);
    }
  };
  const update = async () => {
    const [, health] = await loadBrokers(signal).catch((error) => {
      found("brokers", [["bad", "What this page shows may be out of date."]]);
      throw error;
    });
    const up = cluster.brokers.filter((broker) => !broker.is_fenced).length;
    const shown = figures(
      ["Brokers up", `${up} of ${cluster.brokers.length}`, up < cluster.brokers.length ? "bad" : ""],
      ["Topics", count(health.topics)],
      ["Partitions", count(health.partitions)],
      ["Under-replicated", count(health.under_replicated), health.under_replicated ? "warn" : ""],
      ["Offline", count(health.offline), health.offline ? "bad" : ""],
    );
    replace(summary, shown);
    brokers.set([cluster, health]);
    troubles.set(health.troubles);
    troubled.hidden = !health.troubles.length;
    found("brokers", ofBrokers(health));
  };
  const lagging = table({ label: "Groups with the highest lag", empty: "No group lags.", columns: groupColumns });
  const loadLagging = async () => {
    const { rows } = await loadGroups(signal, { sort: "lag", descending: true, limit: GROUPS_WATCHED });
    const groups = rows.filter((group) => group.lag > 0);
    return groups.sort((a, b) => b.isStuck - a.isStuck || b.lag - a.lag).slice(0, GROUPS_SHOWN);
  };
  const content = live(signal, 5000, [verdict, summary, troubled, section("Brokers", brokers.node)], update);
  watch("quorum", ofQuorum);
  watch("disks", ofDisks);
  watch("uploads", ofUploads);
  watch("outages", (outages) => ofOutages((writes = outages)));
  watch("fault tolerance", ofFaultTolerance);
  watch("findings", (advisories) => {
    isRejecting = advisories.some((finding) => finding.fails_writes);
    return ofFindings(advisories);
  });
  const onBalancer = (state) => {
    brokers.setBalancer(state);
    found("balancer", state ? ofBalancer(state) : []);
  };
  const balancer = balancerView(signal, onBalancer, (error) => found("balancer", [["warn", `The balancer cannot be queried (${error.message}).`]]));
  const about = muted(`Cluster ${cluster.id} · Dohle ${cluster.version}`);
  return [heading(null, "Overview", about), content, balancer, section("Groups with the highest lag", liveTable(signal, 10_000, lagging, loadLagging))];
}

function ofBrokers({ offline, under_replicated }) {
  return [
    ...cluster.brokers.filter((broker) => broker.is_fenced).map(({ id, state }) => ["warn", `Node ${id} ${FENCED[state]}`]),
    offline > 0 && ["bad", `${counted(offline, "partition")} without a leader can be neither read nor written.`],
    under_replicated > 0 && ["warn", `A replica is not in sync in ${counted(under_replicated, "partition")}.`],
  ].filter(Boolean);
}

function ofQuorum(quorum) {
  const voters = quorum.members.filter((member) => member.votes);
  const silent = voters.filter((voter) => isFromLeader(quorum) && isSilent(quorum, voter));
  const lost = !quorum.has_majority && ["bad", `The quorum has no majority. ${LAST_KNOWN}`];
  return [lost, ...silent.map(({ id }) => ["warn", `Voter ${id} of the quorum is unreachable.`])].filter(Boolean);
}

function ofOutages({ unreachable, unwritable, unchecked, partitions, with_lost_records, with_possible_loss }) {
  const silent = cluster.brokers.filter((broker) => !broker.is_fenced && unreachable.includes(broker.id));
  return [
    ...silent.map(({ id }) => [unwritable > 0 ? "bad" : "warn", `Node ${id} does not respond.`]),
    unchecked > 0 && ["warn", `Writes to ${count(unchecked)} of ${counted(partitions, "partition")} could not be checked.`],
    unwritable > 0 && ["bad", `Writes with acks=all fail on ${count(unwritable)} of ${counted(partitions, "partition")}.`],
    with_lost_records > 0 && ["warn", [`The newest records of ${counted(with_lost_records, "partition")} were lost in the last day. `, explainLink(undefined, undefined)]],
    with_possible_loss > 0 && ["warn", [`${counted(with_possible_loss, "partition")} may have lost records in the last day. `, explainLink(undefined, undefined)]],
  ].filter(Boolean);
}

function ofFaultTolerance({ sharing_rack, needs_third_voter }) {
  return [
    sharing_rack > 0 && ["warn", `${counted(sharing_rack, "partition")} would not survive the failure of a rack. Balance the cluster to spread the replicas.`],
    needs_third_voter && ["warn", "Two voters tolerate no failure. Add a third."],
  ].filter(Boolean);
}

function ofDisks(disks) {
  return disks.flatMap((disk) => {
    const where = `${disk.path ?? "The disks"} of node ${disk.broker}`;
    if (disk.error) return [[disk.path ? "bad" : "warn", `${where}: ${disk.error}.`]];
    if (disk.is_full) return [["bad", `${where} is on a full disk.`]];
    return usedShare(disk) >= FULL ? [["warn", `${where} is on a volume that is ${Math.round(100 * usedShare(disk))} % full.`]] : [];
  });
}

function verdictOf(findings, writes) {
  const all = Object.values(findings).filter(Boolean).flat();
  const box = (tone, title, ...more) => h("div", { class: `verdict ${tone}` }, h("strong", null, title), more);
  const list = all.length > 0 && h("ul", null, all.map(([, sentence]) => h("li", null, sentence)));
  if (all.some(([tone]) => tone)) {
    const tone = all.some(([tone]) => tone === "bad") ? "bad" : "warn";
    const succeed = writes?.is_complete && writes.unwritable === 0 && h("p", null, "Writes succeed.");
    return box(tone, "The cluster needs attention", list, succeed);
  }
  if (Object.values(findings).includes(null)) return box("", "Checking the cluster", h("p", null, "The quorum or the disks have not responded yet."));
  if (Object.values(findings).includes(false)) return box("good", "No problems in what you can see", h("p", null, "Checking the quorum and the disks requires Describe permission on the cluster."));
  return box("good", "The cluster is well", h("p", null, "All brokers are up, all replicas are in sync, and there is enough disk space."), list);
}
