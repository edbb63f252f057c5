// The first page: what `dohle status` says, the brokers, the balancer, and the groups that lag most.

import { call, cluster, live, liveTable } from "./api.js";
import { balancerView } from "./balancer.js";
import { findingItem } from "./diagnosis.js";
import { figures, h, heading, muted, replace, section, topicLink } from "./dom.js";
import { count } from "./format.js";
import { groupColumns, loadGroups } from "./groups.js";
import { brokerTable } from "./nodes.js";
import { table } from "./table.js";
import { placementColumns } from "./topic.js";

const GROUPS_SHOWN = 5;
/** In a cluster with many groups, a stuck one is looked for among so many of those that lag most. */
const GROUPS_WATCHED = 200;

export function overview(_, signal) {
  const [verdict, summary, brokers] = [h("div", { role: "status" }), h("div"), brokerTable()];
  const topic = { title: "Topic", value: (partition) => partition.topic, cell: (partition) => topicLink(partition.topic, "partitions") };
  const troubles = table({ label: "Unhealthy partitions", pageRows: 10, columns: [topic, ...placementColumns] });
  const troubled = section("Unhealthy partitions", troubles.node);
  const update = async () => {
    const status = await call("api/status", { signal });
    const { health } = status;
    const up = status.brokers.filter((broker) => broker.state === "up").length;
    const shown = figures(
      ["Brokers up", `${up} of ${status.brokers.length}`, up < status.brokers.length ? "bad" : ""],
      ["Topics", count(health.topics)],
      ["Partitions", count(health.partitions)],
      ["Under-replicated", count(health.under_replicated), health.under_replicated ? "warn" : ""],
      ["Offline", count(health.offline), health.offline ? "bad" : ""],
    );
    replace(verdict, verdictOf(status));
    replace(summary, shown);
    brokers.set([status, health]);
    troubles.set(health.troubles);
    troubled.hidden = !health.troubles.length;
  };
  const lagging = table({ label: "Groups with the highest lag", empty: "No group lags.", columns: groupColumns });
  const loadLagging = async () => {
    const { rows } = await loadGroups(signal, { sort: "lag", descending: true, limit: GROUPS_WATCHED });
    const groups = rows.filter((group) => group.lag > 0);
    return groups.sort((a, b) => b.isStuck - a.isStuck || b.lag - a.lag).slice(0, GROUPS_SHOWN);
  };
  // A check is slow when a node hangs, and then the next one should not wait long.
  const content = live(signal, 5000, [verdict, summary, troubled, section("Brokers", brokers.node)], update, 1);
  const about = muted(`Cluster ${cluster.id} · Dohle ${cluster.version}`);
  const groups = section("Groups with the highest lag", liveTable(signal, 10_000, lagging, loadLagging));
  return [heading(null, "Overview", about), content, balancerView(signal, brokers.setBalancer), groups];
}

function verdictOf({ headline, tone, findings }) {
  const [title] = headline.split(/(?<=\.) /);
  const rest = headline.slice(title.length);
  return h("div", { class: `verdict ${tone}` }, h("strong", null, title), rest && h("p", null, rest), findings.length > 0 && h("ul", null, findings.map(findingItem)));
}
