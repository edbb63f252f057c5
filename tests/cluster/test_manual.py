"""The commands of the README and of the manual work as they are written, and print what their page shows.

Each page has a scenario that does what its prose says, and must use all of its blocks. `harness/manual.py` explains the marks in the pages.
"""

import base64
import hashlib
import json
import re
import shutil
import signal
import socket
import ssl
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
import requests
from confluent_kafka import Producer

from harness.certificates import Authority
from harness.changes import example_changes
from harness.consumer_thread import ConsumerThread
from harness.journal import JOURNAL, SMALL_JOURNAL_BYTES
from harness.load import QUIET
from harness.manual import TIMEOUT_S, Machine, Page, Process, Script, Site, blocks_of, check_stays_in_test, wait_until
from harness.node import ROOT
from harness.polling import poll
from harness.search import Search
from harness.tables import extension_files

FOLDERS = ("docs/getting-started", "docs/operating")
PAGES = ["README.md", *sorted(str(path.relative_to(ROOT)) for folder in FOLDERS for path in (ROOT / folder).rglob("*.md"))]
PAGES += [f"docs/developing/{page}.md" for page in ("applications", "rest", "schema-tools", "share-groups")]
# tests/migration follows this page, with a real Kafka.
PAGES.remove("docs/operating/migrating-from-kafka.md")
# tests/agent follows this one, with a real OpenSearch.
PAGES.remove("docs/getting-started/tutorial.md")
BLOCKS_NOT_RUN = {
    "README.md": 1,
    "docs/developing/rest.md": 1,
    "docs/operating/balancer.md": 1,
    "docs/getting-started/install.md": 5,
    "docs/operating/keeper/kafka-tools.md": 1,
    "docs/operating/keeper/migration.md": 1,
}
BLOCKS_NOT_RUN |= {f"docs/operating/{page}.md": 1 for page in ("containers", "profiles", "support-bundle")}
BLOCKS_NOT_RUN["docs/operating/rotation.md"] = 2
BLOCKS_NOT_RUN["docs/operating/threat-model.md"] = 1
BLOCKS_NOT_RUN["docs/operating/kubernetes.md"] = 3
BLOCKS_NOT_RUN["docs/getting-started/releases.md"] = 1

HOSTS = ("one", "two", "three")
SMALL_INTERNAL_TOPICS = "offsets.topic.num.partitions=1\ntransaction.state.log.num.partitions=1"
ADMIN = "--bootstrap-server one.example:9092 --command-config"
START = "dohle start server.properties"

Scenario = Callable[[Page, Site], None]
SCENARIOS: dict[str, Scenario] = {}


def scenario(page: str) -> Callable[[Scenario], Scenario]:
    return lambda function: SCENARIOS.setdefault(page, function)


@pytest.fixture
def site(tmp_path: Path) -> Iterator[Site]:
    site = Site(tmp_path)
    yield site
    site.kill()


@pytest.mark.parametrize("path", [page for page in PAGES if any(block.is_tested for block in blocks_of(page))])
def test_the_commands_of_a_page_work(path: str, site: Site) -> None:
    assert path in SCENARIOS, "write a scenario for this page, or mark its blocks as not run"
    page = Page(path)
    SCENARIOS[path](page, site)
    assert not page.unused


def test_no_block_is_left_out_silently() -> None:
    blocks = {page: blocks_of(page) for page in PAGES}
    for page, found in blocks.items():
        assert sum(4 if block.sample else 2 for block in found) == (ROOT / page).read_text().count("```"), page
        assert {block.language for block in found} <= {"sh", "properties", "json", "yaml", "python", "sql", "text"}, page
        assert not re.search(r"```sh\n[^`]*```\s*```text", (ROOT / page).read_text()), f"{page} has output that is not marked as such"
    not_run = {page: sum(block.not_run is not None for block in found) for page, found in blocks.items()}
    assert {page: count for page, count in not_run.items() if count} == BLOCKS_NOT_RUN
    assert SCENARIOS.keys() == {page for page, found in blocks.items() if any(block.is_tested for block in found)}


def test_the_diagnosis_in_the_readme_is_one_that_a_scenario_checks() -> None:
    (shown,) = (block.text for block in blocks_of("README.md") if block.text.startswith("The cluster is"))
    assert shown in [block.sample.text for block in blocks_of("docs/operating/troubleshooting.md") if block.is_tested and block.sample]


@pytest.mark.parametrize("command", ["dohle status", "echo a | dohle console-producer --topic t", "bin/kafka-server-stop.sh"])
def test_a_command_that_would_reach_other_servers_is_not_run(command: str) -> None:
    with pytest.raises(AssertionError, match="explicit address"):
        check_stays_in_test(command)


def start_node(site: Site, *settings: str) -> Process:
    site["one"].configure("server.properties", "listeners=PLAINTEXT://:9092", SMALL_INTERNAL_TOPICS, *settings)
    site["one"].run("export B=one.example:9092")
    return site["one"].start(START).wait_for()


def configure_node(machine: Machine, node_id: int, *settings: str) -> None:
    """The first node's settings, adapted to this one."""
    adapted = [text.replace("://one.example", f"://{machine.host}.example") for text in settings]
    machine.configure("server.properties", *adapted, f"node.id={node_id}", SMALL_INTERNAL_TOPICS)
    (machine.folder / "var/lib").mkdir(parents=True, exist_ok=True)


def start_nodes(site: Site, *hosts: str) -> dict[str, Process]:
    nodes = {host: site[host].start(START) for host in hosts or HOSTS}
    return {host: node.wait_for() for host, node in nodes.items()}


def start_cluster(site: Site, page: Page | None = None, settings: str = "") -> dict[str, Process]:
    """The documented cluster, with the topic `events` and one record in it."""
    page = page or Page("docs/operating/cluster.md")
    for node_id, host in enumerate(HOSTS, 1):
        configure_node(site[host], node_id, page["server.properties"] + settings)
    nodes = start_nodes(site)
    site["one"].run(page["export B="])
    site["one"].run(page["describe --replication"], expect=r"(?s)(.*(Leader|Follower)){3}")
    site["one"].run("dohle topics --bootstrap-server $B --create --topic events --replica-assignment 1:2:3")
    produce(site, "first")
    return nodes


def produce(site: Site, value: str) -> None:
    site["one"].run(f"echo {value} | dohle console-producer --bootstrap-server $B --topic events")


def consume(site: Site, count: int, flags: str = "--topic events --from-beginning") -> list[str]:
    return site["one"].run(f"dohle console-consumer --bootstrap-server $B {flags} --max-messages {count}").split()


def replicas(site: Site, topic: str = "events") -> list[list[int]]:
    described = site["one"].run(f"dohle topics --bootstrap-server $B --describe --topic {topic} --format json")
    return [partition["replicas"] for partition in json.loads(described)]


def wait_until_healthy(site: Site) -> None:
    site["one"].run("dohle status --bootstrap-server $B")


@scenario("README.md")
def readme(page: Page, site: Site) -> None:
    one = site["one"]
    node = one.start(page["cargo quick start"]).wait_for()
    typed = page["dohle produce"]
    export, *tools = typed.splitlines()
    check_quick_build_is_used(one, export)
    # The node has another port than the tools' default, so they need its address.
    addressed = Script("".join(f"{tool} --bootstrap-server localhost:9092\n" for tool in tools))
    addressed.sample = typed.sample
    one.run(addressed)
    node.stop()
    consumed = 0
    # The second run finds the topic, the schema and the group of the first.
    for _ in range(2):
        cluster = one.start(page["--sample-traffic"]).wait_for("Sample traffic: ")
        try:
            consumed = check_demo(one, cluster.output(), consumed)
        finally:
            cluster.stop()
        assert cluster.wait() == 0


def check_demo(machine: Machine, output: str, consumed_before: int) -> int:
    """Follows the sample traffic through the services that `dohle dev` has announced. Returns how many records its group has consumed."""
    urls = dict(re.findall(r"(?m)^(Console|REST proxy|Schema registry): (http://localhost:\d+)", output))

    def get(service: str, path: str, accept: str = "*/*") -> requests.Response:
        return requests.get(urls[service] + path, headers={"Accept": accept}, timeout=TIMEOUT_S)

    def consumed() -> int:
        table = machine.run("dohle consumer-groups --bootstrap-server localhost:9092 --describe --group sample-billing")
        return sum(map(int, re.findall(r"sample-orders +\d+ +(\d+)", table)))

    poll("the group commits new records", lambda: consumed() > consumed_before, TIMEOUT_S, pause_s=1)
    assert "<title>Dohle" in get("Console", "/").text
    assert get("Schema registry", "/subjects/sample-orders-value/versions").json() == [1]
    records = "/topics/sample-orders/partitions/0/records?offset=0&key_format=string"
    wait_until("the proxy decodes an order", lambda: '"product"' in get("REST proxy", records, "application/vnd.kafka.avro.v2+json").text)
    return consumed()


def check_quick_build_is_used(machine: Machine, commands: str) -> None:
    """The commands change their shell, so they run in one."""
    built = machine.folder / "target/quick/dohle"
    built.parent.mkdir(parents=True)
    built.touch(0o755)
    found = machine.run(f"({' && '.join(commands.splitlines())} && command -v dohle)")
    assert Path(found.strip()).samefile(built)


@scenario("docs/getting-started/quickstart.md")
def quickstart(page: Page, site: Site) -> None:
    one = site["one"]
    check_quick_build_is_used(one, page["export PATH"] + 'test -z "$(ls -A)"')
    node = one.start(page["dohle start"]).wait_for().wait_for_sample()
    one.run(page["--create --topic events"])
    one.run(page["console-consumer"])
    one.run(page["--data-dir dohle-data"])
    assert node.wait() == 0
    cluster = one.start(page["dohle dev"]).wait_for("3 nodes are ready")
    try:
        one.run(page["dohle status"])
        one.run(page["node-3"], expect="orders")
    finally:
        cluster.stop()


@scenario("docs/getting-started/install.md")
def install(page: Page, site: Site) -> None:
    site["one"].run(page["completion"])
    share = site["one"].folder / ".local/share"
    assert "console-consumer" in (share / "bash-completion/completions/dohle").read_text()
    assert (share / "man/man1/dohle.1").exists()


@scenario("docs/operating/cluster.md")
def cluster(page: Page, site: Site) -> None:
    assert page["dohle start"].strip() == START
    start_cluster(site, page=page, settings=page["long-link.properties"])
    assert consume(site, 1) == ["first"]


@scenario("docs/operating/racks.md")
def racks(page: Page, site: Site) -> None:
    start_node(site, page["rack.properties"])
    site["one"].run(page["list-endpoints"], expect="zone-a")


@scenario("docs/operating/monitoring.md")
def monitoring(page: Page, site: Site) -> None:
    node = start_node(site, page["metrics.properties"])
    site["one"].run(page["curl"], expect='"node_id":1')
    site["one"].run(page["client-metrics"])
    site["one"].run("dohle client-metrics --bootstrap-server $B --describe --name producers", expect="interval.ms=60000")
    node.stop()
    start_cluster(site)["three"].stop()
    site["one"].run(page["dohle status"], status=1)


@scenario("docs/operating/groups.md")
def groups(page: Page, site: Site) -> None:
    start_node(site, "share.coordinator.state.topic.num.partitions=1", "group.initial.rebalance.delay.ms=0")
    site["one"].run("seq 50 | dohle console-producer --bootstrap-server $B --topic events")
    consume(site, 30, "--topic events --from-beginning --group billing")
    site["one"].run(page["--describe"])
    site["one"].run(page["--reset-offsets"])
    site["one"].run("echo first-job | dohle console-producer --bootstrap-server $B --topic jobs")
    site["one"].start(page["console-share-consumer"]).wait_for("first-job")


@scenario("docs/operating/consumer-problems.md")
def consumer_problems(page: Page, site: Site) -> None:
    timings = ("group.initial.rebalance.delay.ms=0", "log.initial.task.delay.ms=0", "log.retention.check.interval.ms=500")
    node = start_node(site, "group.min.session.timeout.ms=1000", *timings)
    one, address = site["one"], site.variables["B"]
    one.run("seq 50 | dohle console-producer --bootstrap-server $B --topic events")
    settings = {"client_id": "worker-2", "session_timeout_ms": 2000, "max_poll_interval_ms": 2000}
    slow = ConsumerThread(address, "billing", "events", lambda it, _: it.work(3), **settings)
    try:
        one.run("dohle status --bootstrap-server $B", expect="keep rebalancing")
        one.run(page["group billing"])
    finally:
        slow.stop()
    one.run("dohle consumer-groups --bootstrap-server $B --delete --group billing")

    one.run("dohle topics --bootstrap-server $B --create --topic orders")
    producer = Producer({"bootstrap.servers": address, **QUIET})
    for _ in range(500):
        producer.produce("orders", "order", timestamp=int(time.time() - 6.5 * 86_400) * 1000)
    assert producer.flush(TIMEOUT_S) == 0
    # After a restart, the records are as old as their timestamps.
    node.stop()
    one.start(START).wait_for()
    one.run("dohle consumer-groups --bootstrap-server $B --reset-offsets --group reports --topic orders --to-offset 120 --execute")
    one.run(page["group reports"])
    one.run("dohle configs --bootstrap-server $B --alter --topic orders --add-config retention.ms=86400000")
    one.run(page["dohle status"])


@scenario("docs/operating/troubleshooting.md")
def troubleshooting(page: Page, site: Site) -> None:
    cluster, one = start_cluster(site), site["one"]
    one.run("dohle topics --bootstrap-server $B --create --topic orders --replica-assignment 3:1,1:2 --config min.insync.replicas=2")
    cluster["three"].stop()
    one.run(page["dohle status"], status=1)
    one.run(page["dohle explain topic"])
    for host in "one", "two":
        cluster[host].stop(signal.SIGKILL)
    shutil.rmtree(one.folder / "var/lib")
    start_node(site)
    one.run("seq 42 | dohle console-producer --bootstrap-server $B --topic events")
    settings = {"bootstrap.servers": site.variables["B"], "transaction.timeout.ms": 900_000, **QUIET}
    producers = [Producer({**settings, "transactional.id": name}) for name in ("audit-1", "billing-1")]
    for producer in producers:
        producer.init_transactions(TIMEOUT_S)
        producer.begin_transaction()
        producer.produce("events", "open", partition=0)
        assert producer.flush(TIMEOUT_S) == 0
    produce(site, "behind")
    one.run(page["describe-producers"])
    one.run(page["force-terminate"])
    one.run(page["find-hanging"])
    assert consume(site, 1, "--topic events --partition 0 --offset 42 --isolation-level read_committed") == ["behind"]


@scenario("docs/operating/upgrade.md")
def upgrade(page: Page, site: Site) -> None:
    """Restarts one node. `tests/upgrade` rolls all of them, from the previous release."""
    start_cluster(site)
    site["one"].run(page["describe --status"], expect="LeaderId")
    site["one"].run(page["start --check"], expect="is valid")
    site["one"].start(page["server-stop"]).wait_for()
    site["one"].run(page["--under-replicated-partitions"], expect=r"\A\Z")
    site["one"].run(page["leader-election"])
    site["one"].run(page["upgrade --feature"])
    site["one"].run(page["features --bootstrap-server $B describe"], expect=r"dohle\.metadata.*FinalizedVersionLevel: 8")
    assert consume(site, 1) == ["first"]


@scenario("docs/operating/nodes.md")
def nodes(page: Page, site: Site) -> None:
    cluster, one, five = start_cluster(site), site["one"], site["five"]
    one.run("dohle topics --bootstrap-server $B --alter --topic events --partitions 4 --replica-assignment 1:2:3,2:3:1,3:1:2,1:2:3")
    configure_node(site["four"], 4, page["server.properties"])
    four = site["four"].start(START).wait_for()
    one.run("dohle cluster list-endpoints --bootstrap-server $B", expect=r"(?m)^4 ")
    one.run(page["cluster balance"])
    wait_until("broker 4 has replicas", lambda: one.run(page["--execute"]) and any(4 in ids for ids in replicas(site)))
    decommission = one.start(page["--id 4"]).wait_for("Waiting")
    four.stop()
    assert decommission.wait_for_sample().wait() == 0
    wait_until("broker 4 has no replicas", lambda: all(4 not in ids for ids in replicas(site)))

    cluster["three"].stop(signal.SIGKILL)
    one.run(page["remove-controller"])
    controller = "process.roles=broker,controller\nlisteners=PLAINTEXT://:9092,CONTROLLER://:9093\ncontroller.listener.names=CONTROLLER"
    configure_node(five, 5, page["server.properties"].replace("four.example", "five.example"), controller)
    five.start(START).wait_for()
    five.run(page["add-controller"])
    one.run("export B=five.example:9092")
    one.run(page["--id 3"])
    wait_until("the replicas have moved", lambda: all(sorted(ids) == [1, 2, 5] for ids in replicas(site)))
    wait_until_healthy(site)
    assert consume(site, 1) == ["first"]


@scenario("docs/operating/balancer.md")
def balancer(page: Page, site: Site) -> None:
    start_cluster(site)
    site["one"].run(page["mode=continuous"])
    site["one"].run(page["balancer.exclude"])
    site["one"].run(page["can-stop"], expect="Broker 3 is not in maintenance")


@scenario("docs/operating/reassignment.md")
def reassignment(page: Page, site: Site) -> None:
    start_cluster(site)
    one = site["one"]
    one.write("plan.json", page["plan.json"])
    one.run(page["--execute"])
    one.run(page["--verify"], expect="is completed")
    one.run(page["leader-election"])
    wait_until("the replicas have moved", lambda: replicas(site)[0] == [3, 1])
    one.run(page["--replication-factor"])
    wait_until("a replica was added", lambda: replicas(site)[0] == [3, 1, 2])


@scenario("docs/operating/topic-policies.md")
def topic_policies(page: Page, site: Site) -> None:
    start_cluster(site)
    for block in ("max.partitions", "--create", "protected=", "--delete --topic", "--delete-config"):
        site["one"].run(page[block])
    site["one"].run("dohle topics --bootstrap-server $B --delete --topic events")


@scenario("docs/operating/threat-model.md")
def erasure(page: Page, site: Site) -> None:
    one, secret = site["one"], "alice@example.com"
    prompt = ("log.cleaner.backoff.ms=100", "log.retention.check.interval.ms=100", "log.segment.delete.delay.ms=100")
    start_node(site, "log.dirs=/var/lib/dohle", f"log.journal.bytes={SMALL_JOURNAL_BYTES}", *prompt)
    one.run("dohle topics --bootstrap-server $B --create --topic customers --config cleanup.policy=compact")
    # This topic has its deadline from the start.
    one.run("dohle topics --bootstrap-server $B --create --topic quiet --config cleanup.policy=compact --config max.compaction.lag.ms=1000")
    producer = Producer({"bootstrap.servers": site.variables["B"], **QUIET})

    def files_with(text: str) -> set[str]:
        return {path.name for path in (one.folder / "var/lib/dohle").rglob("*") if path.is_file() and text.encode() in path.read_bytes()}

    def is_journaled() -> bool:
        producer.produce("customers", secret, "alice")
        producer.produce("customers", "bob@example.com", "bob")
        return producer.flush(TIMEOUT_S) == 0 and JOURNAL in files_with(secret)

    poll("the value is in the journal", is_journaled, TIMEOUT_S, ignoring=(FileNotFoundError,))
    for value in (secret, None):
        producer.produce("quiet", value, "alice")
    assert producer.flush(TIMEOUT_S) == 0
    one.run(page["dohle produce"].replace("=3600000", "=1000"))
    poll("the value is in no file", lambda: not files_with(secret), TIMEOUT_S, ignoring=(FileNotFoundError,))
    one.run(
        "dohle console-consumer --bootstrap-server $B --topic customers --partition 0 --offset earliest --max-messages 1", expect="bob@"
    )


@scenario("docs/operating/audit-log.md")
def audit_log(page: Page, site: Site) -> None:
    start_node(site, page["server.properties"])
    site["one"].run(page["--create"])
    wait_until("the record is written", lambda: "CreateTopics" in (site["one"].folder / "audit.log").read_text())
    site["one"].run(page["grep"])


@scenario("docs/operating/disks.md")
def disks(page: Page, site: Site) -> None:
    two = site["two"]
    (two.folder / "disk2").mkdir()
    start_cluster(site)
    configure_node(two, 2, Page("docs/operating/cluster.md")["server.properties"], f"log.dirs=/var/lib/dohle,{two.folder}/disk2/dohle")
    two.start(f"dohle server-stop --data-dir /var/lib/dohle\n{START}").wait_for()
    wait_until_healthy(site)
    two.write("plan.json", page["plan.json"])
    two.run(page["reassign-partitions"])
    wait_until("the log has moved", (two.folder / "disk2/dohle/events-0").exists)
    two.run(page["dohle log-dirs"])
    two.run(page["cluster drain"], expect="has no replicas")
    assert not (two.folder / "disk2/dohle/events-0").exists()
    two.run("dohle topics --bootstrap-server $B --create --topic clicks --replica-assignment 2")
    two.run("echo lost | dohle console-producer --bootstrap-server $B --topic clicks")
    two.start(f"dohle server-stop --data-dir /var/lib/dohle\nrm -r /var/lib/dohle/clicks-0\n{START}").wait_for()
    two.run(page["dohle status"], status=1)
    two.run(page["accept-loss"])
    wait_until_healthy(site)


def bring_back_one_topic(page: Page, site: Site) -> None:
    """On a single node, because controllers with new addresses wait long for one that is missing."""
    start = "dohle start --data-dir data --set offsets.topic.num.partitions=1"
    node = site["five"].start(start).wait_for()
    site["one"].run("export B=five.example:9092")
    produce(site, "lost")
    node.stop()
    shutil.copytree(site["five"].folder / "data", site["four"].folder / "data")
    nodes = [site[host].start(start).wait_for() for host in ("four", "five")]
    site["one"].run("dohle topics --bootstrap-server $B --delete --topic events")
    site["one"].run(page["mirror create"])
    assert consume(site, 1) == ["lost"]
    for node in nodes:
        node.stop(signal.SIGKILL)


@scenario("docs/operating/backup.md")
def backup(page: Page, site: Site) -> None:
    bring_back_one_topic(page, site)
    cluster = start_cluster(site)
    for host in HOSTS:
        (site[host].folder / "backup").mkdir()
        cluster[host] = site[host].start(page["server-stop"]).wait_for()
        wait_until_healthy(site)
        produce(site, f"after-{host}")
    for node in cluster.values():
        node.stop(signal.SIGKILL)
    for host in HOSTS:
        site[host].run(page["-delete"])
    start_nodes(site, "three", "one")
    start_nodes(site, "two")
    site["one"].run(page["accept-loss"], expect="events-0.*Accepted")
    wait_until_healthy(site)
    produce(site, "restored")
    count = int(site["one"].run("dohle get-offsets --bootstrap-server $B --topic events").rpartition(":")[2])
    first, *during_backup, last = consume(site, count)
    assert (first, last) == ("first", "restored") and "after-three" not in during_backup
    site["one"].run(page["dump-log"], expect="first")


@scenario("docs/operating/restore.md")
def restore(page: Page, site: Site) -> None:
    store, settings = site.folder / "store", Page("docs/operating/cluster.md")["server.properties"]
    store.mkdir()
    for node_id, host in enumerate(HOSTS, 1):
        configure_node(site[host], node_id, settings, "remote.log.backup.interval.ms=1000")
        with (site[host].folder / "server.properties").open("a") as file:
            file.write(f"remote.log.storage.url=file://{store}\n")
    nodes, one = start_nodes(site), site["one"]
    one.run("export B=one.example:9092")
    one.run("dohle topics --bootstrap-server $B --create --topic events --config remote.storage.enable=true")
    produce(site, "first")
    one.run("dohle cluster flush --bootstrap-server $B")
    one.run(str(page["restore server.properties"]), expect="events-0 +0 +1 ")
    for host, node in nodes.items():
        node.stop(signal.SIGKILL)
        shutil.rmtree(site[host].folder / "var/lib/dohle")
    wait_until("the cluster has missed its backups", lambda: "Risk" not in one.run(str(page["restore server.properties"])))
    one.run(page["restore server.properties"])
    (site.variables["ID"],) = re.findall(r"--cluster-id (\S+)", one.run(page["--execute"]))
    for host in HOSTS[1:]:
        site[host].run(page["--cluster-id"])
    start_nodes(site)
    assert consume(site, 1) == ["first"]


@scenario("docs/operating/tiered-storage.md")
def tiered_storage(page: Page, site: Site) -> None:
    store = site.folder / "store"
    store.mkdir()
    start_node(site, f"remote.log.storage.url=file://{store}")
    produce(site, "first")
    site["one"].run(page["remote.storage.enable"])
    site["one"].run("dohle cluster flush --bootstrap-server $B")
    site["one"].run("dohle get-offsets --bootstrap-server $B --topic events --time latest-tiered", expect="events:0:0")


@scenario("docs/developing/applications.md")
def applications(page: Page, site: Site) -> None:
    start_node(site)
    site["one"].run(page["streams.num.standby.replicas"])


@scenario("docs/developing/share-groups.md")
def share_groups(page: Page, site: Site) -> None:
    start_node(site)
    site["one"].run(page["share.auto.offset.reset"])
    site["one"].run(page["dlq.jobs"])


@scenario("docs/developing/rest.md")
def rest(page: Page, site: Site) -> None:
    site["one"].start(page["dohle start"]).wait_for()
    for key in ("/topics/events", "export V2", "/subscription", "DELETE", "value_schema", "/partitions/0"):
        site["one"].run(page[key])


@scenario("docs/developing/schema-tools.md")
def schema_tools(page: Page, site: Site) -> None:
    one = site["one"]
    start_node(site, "schema.registry.listeners=http://localhost:8081", "group.initial.rebalance.delay.ms=0")
    site["two"].start("dohle start --set schema.registry.listeners=http://two.example:8081").wait_for()
    for name in ("user.avsc", "user-2.avsc"):
        one.write(name, page[name])
    for key in ("schemas register", "schemas check", "console-producer", "console-consumer", "schemas export", "/contexts/"):
        one.run(page[key])
    one.run("curl -fsS http://two.example:8081/contexts/.old/schemas/ids/1", expect="User")


@scenario("docs/operating/records.md")
def records(page: Page, site: Site) -> None:
    one = site["one"]
    other = site["two"].start("dohle start")
    start_node(site, "schema.registry.listeners=http://localhost:8081")
    other.wait_for()
    one.run(page["profile create"])
    one.write("orders.csv", page["orders.csv"])
    one.run(page["--key id"])
    one.run(page["--latest"])
    assert json.loads(one.run(page["--where"]))["id"] == "8"
    one.run("dohle topics --create --topic orders --partitions 3 --profile test")
    one.run(page["--keep"])
    assert len(one.run("dohle consume orders --profile test").splitlines()) == 6

    one.write("payment.avsc", json.dumps({"type": "record", "name": "Payment", "fields": [{"name": "currency", "type": "string"}]}))
    for topic in ("payments", "payments.dead"):
        one.run(f"dohle topics --create --topic {topic}\ndohle schemas register --subject {topic}-value --file payment.avsc")
    one.run("""echo '{"currency":"?"}' | dohle produce payments.dead""")
    one.run(page["jq -c"])
    (shown,) = (block.text for block in blocks_of("docs/operating/records.md") if block.language == "json")
    assert json.loads(one.run("dohle consume payments --format jsonl")).keys() == json.loads(shown).keys()
    assert one.run("dohle consume payments") == '{"currency":"EUR"}\n'

    one.run(page['"value":null'])
    assert [json.loads(line)["id"] for line in one.run("dohle consume orders --latest").splitlines()] == ["8"]
    one.run(page["--sort-by-size"], expect="(?s)orders.*payments")


@scenario("docs/operating/apply.md")
def apply(page: Page, site: Site) -> None:
    start_node(site, Page("docs/operating/authorization.md")["authorizer.properties"], "super.users=User:ANONYMOUS")
    one = site["one"]
    produce(site, "first")
    one.run(page["dohle export"])
    assert "events" in (one.folder / "cluster.yaml").read_text()
    one.run("dohle configs --bootstrap-server $B --alter --user alice --add-config 'SCRAM-SHA-256=[password=secret]'")
    one.write("cluster.yaml", page["cluster.yaml"].replace("replication-factor: 3", "replication-factor: 1"))
    one.run(page["--yes"])
    one.run(page["--dry-run"])
    assert len(replicas(site, "payments")) == 12


@scenario("docs/operating/scripting.md")
def scripting(page: Page, site: Site) -> None:
    start_node(site, "group.initial.rebalance.delay.ms=0")
    produce(site, "first")
    consume(site, 1, "--topic events --from-beginning --group billing")
    site["one"].run(page["--format json"])
    site["one"].run(page["--format table"], expect="billing +events")


@scenario("docs/operating/client-problems.md")
def client_problems(page: Page, site: Site) -> None:
    start_node(site)
    one = site["one"]
    one.run("dohle topics --bootstrap-server $B --create --topic orders --config max.message.bytes=10000")
    for client_id, size, count in (("shop", 9_000, 30), ("uploader", 20_000, 3)):
        producer = Producer({"bootstrap.servers": site.variables["B"], "client.id": client_id, **QUIET})
        for _ in range(count):
            producer.produce("orders", bytes(size))
            assert producer.flush(TIMEOUT_S) == 0
    one.run(page["dohle status"], expect="MESSAGE_TOO_LARGE")
    one.run(page["explain client"])
    one.run(page["explain topic"])


@scenario("docs/operating/quotas.md")
def quotas(page: Page, site: Site) -> None:
    start_node(site)
    site["one"].run(page["--alter"])
    assert "producer_byte_rate" not in site["one"].run(page["--describe"], expect="alice.*consumer_byte_rate")


@scenario("docs/operating/slow-brokers.md")
def slow_brokers(page: Page, site: Site) -> None:
    start_node(site)
    site["one"].run(page["--alter"])


@scenario("docs/operating/schema-registry.md")
def schema_registry(page: Page, site: Site) -> None:
    start_node(site, page["server.properties"])
    site["one"].run(page["/versions"])
    site["one"].run(page["/schemas/ids/1"], expect='"guid".*string')
    site["one"].run(page["/config/orders-value"], expect="FULL")
    site["one"].run(page["dohle topics"], expect="Created")


@scenario("docs/operating/waste.md")
def waste(page: Page, site: Site) -> None:
    start_node(site)
    site["one"].run("dohle topics --bootstrap-server $B --create --topic events")
    site["one"].run(page["dohle waste"], status=1)


@scenario("docs/operating/prove.md")
def prove(page: Page, site: Site) -> None:
    start_node(site)
    site["one"].run(page["dohle prove"], expect="T3")


@scenario("docs/operating/console.md")
def console(page: Page, site: Site) -> None:
    site["one"].start(page["dohle start"]).wait_for()
    site["one"].run("curl -fsS http://localhost:9480/", expect="(?i)<html")


@scenario("docs/operating/security.md")
def security(page: Page, site: Site) -> None:
    one = site["one"]
    one.start(page["--listen one.example"].rstrip() + " --set offsets.topic.num.partitions=1").wait_for()
    admin = f"{ADMIN} dohle-data/security/admin.properties"
    one.run(f"dohle consumer-groups {admin} --describe --group creates-the-offsets-topic || true")
    describe = f"dohle topics {admin} --describe --topic __consumer_offsets"
    one.run(describe, expect="ReplicationFactor: 1")
    for node_id, host in ((2, "two"), (3, "three")):
        shutil.copy(one.folder / "dohle-data/security/join.token", site[host].folder)
        site[host].start(page["--join"].replace("two.example", f"{host}.example").replace("node.id=2", f"node.id={node_id}")).wait_for()
    one.run(describe, expect="ReplicationFactor: 3")
    one.run(page["dohle acls"])
    one.write("alice.properties", page["alice.properties"])
    for host in HOSTS:
        one.run(f"dohle topics --bootstrap-server {host}.example:9092 --command-config alice.properties --list", expect="orders")
    one.run(page["console-producer"])
    assert one.run(f"dohle console-consumer {admin} --topic orders --from-beginning --max-messages 1") == "hello\n"


@scenario("docs/operating/security-report.md")
def security_report(page: Page, site: Site) -> None:
    site["one"].start("dohle start --secure").wait_for()
    site["one"].run(page["security report"], expect="SASL_SSL")


def install_certificates(site: Site, *hosts: str) -> Authority:
    authority = Authority(site.folder / "authority")
    for host in hosts:
        folder = site[host].folder / "etc/dohle"
        folder.mkdir(parents=True)
        shutil.copy(authority.path, folder)
        shutil.copy(authority.sign("broker"), folder)
    return authority


@scenario("docs/operating/tls.md")
def tls(page: Page, site: Site) -> None:
    one, authority = site["one"], install_certificates(site, *HOSTS)
    node = start_node(site, page["server.properties"])
    one.write("client.properties", page["client.properties"])
    shutil.copy(authority.sign("broker"), one.folder / "etc/dohle/renewed.pem")
    one.run(page["dohle configs"])
    one.run(f"dohle configs {ADMIN} client.properties --describe --broker 1", expect="ssl.keystore.location")
    node.stop()

    for node_id, host in enumerate(HOSTS, 1):
        configure_node(site[host], node_id, Page("docs/operating/cluster.md")["server.properties"], page["cluster.properties"])
    start_nodes(site)
    one.configure("client.properties", page["client.properties"], "ssl.keystore.location=/etc/dohle/broker.pem")
    one.run(f"dohle status {ADMIN} client.properties")


def start_with_sasl(site: Site, page: Page, *settings: str) -> None:
    """The node of the authentication page, with the settings of `admin` and of the SCRAM user `alice` in files of their names."""
    one = site["one"]
    install_certificates(site, "one")
    start_node(site, page["server.properties"], *settings)
    one.write("admin.properties", page["admin.properties"])
    one.run(page["dohle configs"])
    module = 'org.apache.kafka.common.security.scram.ScramLoginModule required username="alice" password="secret";'
    one.configure("alice.properties", page["admin.properties"], "sasl.mechanism=SCRAM-SHA-512", f"sasl.jaas.config={module}")
    one.run(f"dohle topics {ADMIN} alice.properties --list")


@scenario("docs/operating/authentication.md")
def authentication(page: Page, site: Site) -> None:
    start_with_sasl(site, page)


@scenario("docs/operating/authorization.md")
def authorization(page: Page, site: Site) -> None:
    start_with_sasl(site, Page("docs/operating/authentication.md"), page["authorizer.properties"])
    site["one"].run(page["--add"])
    assert "User:alice" not in site["one"].run(page["--list"], expect="User:bob")


@scenario("docs/operating/delegation-tokens.md")
def delegation_tokens(page: Page, site: Site) -> None:
    start_with_sasl(site, Page("docs/operating/authentication.md"), page["tokens.properties"])
    site["one"].run(page["--create"])
    describe = "dohle delegation-tokens $ALICE --describe --format json"
    site.variables["HMAC"] = json.loads(site["one"].run(describe, expect="hmac"))[0]["hmac"]
    site["one"].run(page["--renew "])
    site["one"].run(describe, expect=r"\A\[\]")


@scenario("docs/operating/agent/README.md")
def agent(page: Page, site: Site) -> None:
    """Nothing listens on OpenSearch's port, so the line stays in the channel."""
    start_node(site)
    one = site["one"]
    one.write("flume.conf", page["flume.conf"])
    one.write("/var/log/app/app.log", "a-collected-line\n")
    one.run(page["agent check"])
    one.start(page["agent run"]).wait_for()
    one.run("dohle topics --bootstrap-server $B --list", expect=r"a1\.c1")
    assert "a-collected-line" in "".join(consume(site, 1, "--topic a1.c1 --from-beginning"))
    one.run(page["translate"])
    assert "[source r1]" in (one.folder / "agent.conf").read_text()


@scenario("docs/operating/agent/production.md")
def agent_in_production(page: Page, site: Site) -> None:
    one, authority = site["one"], Authority(site.folder / "search")
    one.start("dohle start --secure --listen one.example:9092 --set offsets.topic.num.partitions=1").wait_for()
    one.run(page["dohle acls"])
    one.write("/etc/dohle/authority.pem", (one.folder / "dohle-data/security/authority.pem").read_text())
    shutil.copy(authority.path, one.folder / "etc/dohle/search-ca.pem")
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(authority.sign("search"))
    (sample,) = (block.text for block in blocks_of("docs/operating/agent/production.md") if block.language == "text")
    log = one.folder / "var/log/shop/app.log"
    log.parent.mkdir(parents=True)
    log.write_bytes(f"{sample}2026-03-06 00:00:00.000 INFO 완료\n".encode("cp949") + b"2026-13-01 00:00:00.000 \xff\n")
    search = Search().start(tls)
    try:
        site.map_port("search", 9200, search.port)
        one.write("shop.conf", page["shop.conf"])
        agent = one.start(page["agent run"])
        assert search.wait_for(3, TIMEOUT_S), agent.output()
        for counter in "source_timestamp_errors", "source_encoding_errors", "sink_events_altered":
            one.run("curl -sS -H 'Accept: text/plain' http://localhost:41414/metrics", expect=rf"{counter}_total\S* 1\n")
    finally:
        search.stop()
    documents = {index: json.loads(document) for (index, _), document in search.documents.items()}
    trace, next_day = documents.pop("shop-2026-03-05"), documents.pop("shop-2026-03-06")
    assert (trace["@message"], trace["@timestamp"]) == (sample.strip().replace("4111-1111-1111", "****"), "2026-03-04T23:30:00.250Z")
    assert next_day["@message"].endswith("완료")
    (damaged,) = documents.values()
    assert base64.b64decode(damaged["@message_base64"]).endswith(b" \xff")
    assert (damaged["@fields"]["timestampError"], damaged["@fields"]["encodingError"]) == ("unreadable", "kept")


@scenario("docs/operating/agent/delivery.md")
def agent_delivery(page: Page, site: Site) -> None:
    start_node(site)
    site["one"].write("flume.conf", Page("docs/operating/agent/README.md")["flume.conf"])
    site["one"].run(page["adopt"])
    site["one"].run(page["replay"])
    site["one"].run(page["losses"], expect="a1")


def listens(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def start_keeper(machine: Machine, number: int, *settings: str) -> Process:
    machine.configure("zoo.cfg", *settings, "clientPortAddress=localhost")
    machine.write("/var/lib/keeper/myid", str(number))
    return machine.start("dohle zookeeper start zoo.cfg")


def start_ensemble(site: Site, page: Page, *settings: str) -> list[Process]:
    members = [start_keeper(site[host], number, page["zoo.cfg"], page["ensemble.cfg"], *settings) for number, host in enumerate(HOSTS, 1)]
    for member in members:
        member.wait_for()
    # An election may still interrupt the write, before or after it is applied.
    shell = "dohle zookeeper shell two.example:2181"
    wait_until("the znode exists", lambda: "kept" in site["two"].run(f"{shell} create /shared kept || true; {shell} get /shared || true"))
    # A member that has started late refuses sessions until it has caught up.
    for host in HOSTS:
        get = f"dohle zookeeper shell {host}.example:2181 get /shared || true"
        wait_until(f"{host} serves the znode", lambda get=get: "kept" in site["two"].run(get))
    return members


def start_two_sites(site: Site) -> Process:
    """Two single nodes. The first, which is returned, has a record in `orders` that the group `g` has read."""
    first = start_node(site)
    site["two"].configure("server.properties", "listeners=PLAINTEXT://:9092", SMALL_INTERNAL_TOPICS)
    site["two"].start(START).wait_for()
    assert_resumes(site, "one", "first")
    return first


def assert_resumes(site: Site, host: str, value: str) -> None:
    """The next record that the group reads at this host is the one written now."""
    where = f"--bootstrap-server {host}.example:9092 --topic orders"
    site[host].run(f"echo {value} | dohle console-producer {where}")
    site[host].run(f"dohle console-consumer {where} --group g --from-beginning --max-messages 1", expect=f"^{value}$")


@scenario("docs/operating/mirroring.md")
def mirroring(page: Page, site: Site) -> None:
    start_two_sites(site)
    site["two"].run(page["mirror create"], expect="lag: 0 records")
    site["two"].run(page["mirror add"], expect="Changed the filters")
    site["two"].run(page["--dry-run"], expect="A promote would succeed")
    site["two"].run(page["mirror verify"], expect="Promoted with all records")
    assert_resumes(site, "two", "second")
    site["two"].run(page["mirror delete"], expect="Deleted mirror")
    assert_resumes(site, "two", "third")


@scenario("docs/operating/disaster-recovery.md")
def disaster_recovery(page: Page, site: Site) -> None:
    main, two = start_two_sites(site), site["two"]
    two.run(page["export MAIN"], expect="mirroring")
    two.run("dohle consumer-groups --bootstrap-server $STANDBY --describe --group g", expect=r"orders +0 +1 ")
    two.run(page["mirror drill"], expect="The drill has begun")
    assert_resumes(site, "two", "rehearsed")
    two.run(page["--undo"], expect="The drill is undone, and")
    two.run("dohle mirror pause standby --bootstrap-server $STANDBY")
    assert_resumes(site, "one", "lost")
    two.run("dohle mirror describe standby --bootstrap-server $STANDBY", expect="lag: 1 record")
    main.stop(signal.SIGKILL)
    two.run(page["mirror failover"], expect="accept writes")
    assert_resumes(site, "two", "second")
    site["one"].start(START).wait_for()
    two.run(page["create back"], expect="Set aside from orders-0: offsets 1 to 1")
    two.run(page["promote back"])
    assert_resumes(site, "one", "third")
    read = "dohle console-consumer --bootstrap-server $STANDBY --topic orders --from-beginning --max-messages 3"
    two.run(read, expect="^first\nsecond\nthird$")


@scenario("docs/operating/keeper/README.md")
def keeper(page: Page, site: Site) -> None:
    one = site["one"]
    one.configure("zoo.cfg", page["zoo.cfg"], "clientPortAddress=localhost")
    member = one.start(page["zookeeper start"]).wait_for()
    one.run(page["zookeeper shell"])
    assert member.wait() == 0
    shutil.rmtree(one.folder / "var/lib/keeper")
    start_ensemble(site, page)
    one.run("printf 'sync /shared\\nget /shared\\n' | dohle zookeeper shell three.example:2181", expect="kept")


@scenario("docs/operating/keeper/membership.md")
def keeper_membership(page: Page, site: Site) -> None:
    readme, two = Page("docs/operating/keeper/README.md"), site["two"]
    reconfig = page["reconfig.cfg"].replace("HASH", base64.b64encode(hashlib.sha1(b"super:PASSWORD").digest()).decode())
    members = start_ensemble(site, readme, reconfig)
    members.append(start_keeper(site["four"], 4, readme["zoo.cfg"], readme["ensemble.cfg"], reconfig, "server.4=four.example:2888:3888"))
    wait_until("member 4 listens", lambda: listens(site.port("four", 2888)))
    assert "server.1=" not in two.run(page["reconfig -add"], expect="server.4=")

    for member in members:
        member.stop(signal.SIGKILL)
    two.configure("zoo.cfg", readme["zoo.cfg"], "clientPortAddress=localhost")
    two.run(page["recover zoo.cfg\n"])
    two.run(page["--execute"])
    two.start("dohle zookeeper start zoo.cfg").wait_for()
    two.run("dohle zookeeper shell two.example:2181 get /shared", expect="kept")


@scenario("docs/operating/keeper/kafka-tools.md")
def kafka_tools(page: Page, site: Site) -> None:
    one = site["one"]
    for name, addition in {"config/zookeeper.properties": "", "config/server.properties": "port=0\n"}.items():
        one.write(name, (ROOT / name).read_text() + addition)
    one.start(page["zookeeper-server-start"]).wait_for()
    one.start(page["kafka-server-start"]).wait_for()
    one.run("dohle topics --zookeeper localhost:2181 --list")
    one.run(page["kafka-topics"], expect="Created topic test")


@scenario("docs/operating/tables.md")
def tables(page: Page, site: Site) -> None:
    start_node(site)
    one = site["one"]
    one.write("order.json", page["order.json"])
    for key in ("console-producer", "tables run", "tables describe"):
        one.run(page[key])
    run_duckdb(page, site, "query.py")


@scenario("docs/operating/tables-change-data.md")
def change_data(page: Page, site: Site) -> None:
    start_node(site)
    one = site["one"]
    producer = Producer({"bootstrap.servers": one.localize("one.example:9092"), "enable.idempotence": True})
    for record in example_changes():
        producer.produce("shop.public.customers", **record)
    assert producer.flush(TIMEOUT_S) == 0
    one.run(page["tables run"])
    one.write("current.sql", page["current.sql"])
    run_duckdb(page, site, "current.py")


def run_duckdb(page: Page, site: Site, program: str) -> None:
    one = site["one"]
    # DuckDB would download its extensions.
    offline = "set autoinstall_known_extensions = false; " + "".join(f"load '{path}';" for path in extension_files())
    (one.folder / program).write_text(f"import duckdb\nduckdb.sql({offline!r})\n{page[program]}")
    python = site.folder / "path/python3"
    python.write_text(f'#!/bin/sh\nexec "{sys.executable}" "$@"\n')
    python.chmod(0o755)
    one.run(page["python3"])
