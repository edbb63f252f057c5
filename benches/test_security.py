"""P20: what TLS, logins and ACLs cost, and how well quotas hold, beside Apache Kafka."""

import base64
import collections
import contextlib
import functools
import hashlib
import hmac
import operator
import os
import random
import socket
import statistics
import struct
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest
from confluent_kafka import Consumer, Producer, TopicPartition
from confluent_kafka.admin import AclBinding, AclBindingFilter, AdminClient

from harness.certificates import Authority
from harness.node import dohle
from harness.ports import free_port
from jvm import warm_up
from peers import ApacheKafka, Dohle
from rounds import DEAR_ROUNDS, PAIRS, QUICK, broker_s, column, load, measured, rate_mb, sample, warm_page_cache
from stage import KIB, names, produce
from tables import Goal

QUOTA = 2_000_000
# Kafka lets a new client use ten seconds of its quota at once; the rate is taken after that.
SETTLE_S, SECONDS = 12, 11 if QUICK else 33
LOGINS = 200 if QUICK else 2000
GUESSES_PER_S, GUESSES_AT_ONCE = 2200, 500
VALUE = os.urandom(16 * KIB)
# Records that are written in one turn: sixteen full requests.
SLICE = 1000


def configs(peer, *arguments):
    dohle("configs", "--bootstrap-server", peer.address, "--alter", *arguments)


@contextlib.contextmanager
def quota(peer, client_id, key):
    configs(peer, "--client", client_id, "--add-config", f"{key}={QUOTA}")
    try:
        yield {"bootstrap.servers": peer.address, "client.id": client_id}
    finally:
        configs(peer, "--client", client_id, "--delete-config", key)


def deviation(arrivals):
    """How far the rate is from the quota, in percent. `arrivals` are times with bytes."""
    begin = arrivals[0][0] + SETTLE_S
    return abs(sum(size for at, size in arrivals if begin <= at < begin + SECONDS) / SECONDS / QUOTA - 1) * 100


def is_over(arrivals):
    return bool(arrivals) and time.monotonic() > arrivals[0][0] + SETTLE_S + SECONDS


def flood(settings, topic, arrivals, others_done):
    producer = Producer({**settings, "queue.buffering.max.kbytes": 4096, "batch.size": 128 * KIB})
    while not (is_over(arrivals) and others_done.is_set()):
        try:
            producer.produce(topic, VALUE, on_delivery=lambda error, _: arrivals.append((time.monotonic(), 0 if error else len(VALUE))))
        except BufferError:
            producer.poll(0.1)
    producer.flush(60)


def throttled_beside_another(peer, topic):
    def free_rate():
        return rate_mb(measured(peer, lambda: produce(peer, topic, KIB)))

    before, written, read, done = free_rate(), [], [], threading.Event()
    with quota(peer, topic, "producer_byte_rate") as settings:
        greedy = threading.Thread(target=flood, args=(settings, topic, written, done), daemon=True)
        greedy.start()
        try:
            time.sleep(SETTLE_S)
            beside = free_rate()
        finally:
            done.set()
            greedy.join()
    alone = (before + free_rate()) / 2
    with quota(peer, topic, "consumer_byte_rate") as settings:
        consumer = Consumer({**settings, "group.id": topic, "enable.auto.commit": False})
        consumer.assign([TopicPartition(topic, 0, 0)])
        while not is_over(read):
            if messages := consumer.consume(500, 0.05):
                read.append((time.monotonic(), sum(map(len, messages))))
        consumer.close()
    return {"producer": deviation(written), "consumer": deviation(read), "share": beside / alone}


@pytest.mark.timeout(1800)
def test_p20_quotas(stage, page):
    reports = stage.turns(("dohle", "kafka"), throttled_beside_another, DEAR_ROUNDS)
    for who in ("producer", "consumer"):
        page.security.add(f"throttled {who}: distance from its quota", "%", column(reports, operator.itemgetter(who)), [Goal(10)])
    what = "rate beside a throttled producer, as a share of the rate alone"
    page.security.add(what, "", column(reports, lambda report: report["share"]), [Goal(0.9)], more_is_better=True)


@pytest.fixture(scope="module")
def secured(tmp_path_factory):
    """Both brokers with an authorizer, and with listeners for TLS and for logins beside the plain one."""
    folder = tmp_path_factory.mktemp("secured")
    authority = Authority(folder)
    common = {
        "ssl.keystore.type": "PEM",
        "ssl.keystore.location": authority.sign("broker"),
        "sasl.enabled.mechanisms": "SCRAM-SHA-512",
        "listener.name.logins.scram-sha-512.sasl.jaas.config": "org.apache.kafka.common.security.scram.ScramLoginModule required;",
        "listener.security.protocol.map": "PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL,LOGINS:SASL_PLAINTEXT",
        "inter.broker.listener.name": "PLAINTEXT",
        "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        "allow.everyone.if.no.acl.found": "true",
    }
    ours, theirs = Dohle(folder / "dohle"), ApacheKafka(folder / "kafka")
    controller = f",CONTROLLER://127.0.0.1:{theirs.kafka.port + 101}"
    with contextlib.ExitStack() as running:
        for peer, settings, more in ((ours, ours.node.settings, ""), (theirs, theirs.kafka.settings, controller)):
            tls, peer.login_port = f"127.0.0.1:{free_port()}", free_port()
            peer.tls = {"bootstrap.servers": tls, "security.protocol": "SSL", "ssl.ca.location": authority.path}
            listeners = f"SSL://{tls},LOGINS://127.0.0.1:{peer.login_port},PLAINTEXT://{peer.address}"
            settings |= {**common, "listeners": listeners + more, "advertised.listeners": listeners}
            running.callback(peer.start().discard)
            configs(peer, "--user", "alice", "--add-config", "SCRAM-SHA-512=[password=secret]")
        yield ours, theirs


def in_turns(peers, work):
    """What `work` returns for each peer and a fresh topic, after a warm-up."""

    def turn(peer):
        topic = next(names)
        peer.create(topic, file_delete_delay_ms=1000)
        result = work(peer, topic)
        peer.delete(topic)
        return result

    for peer in peers:
        warm_up([peer.pid], functools.partial(turn, peer))
    values = {peer.name: [] for peer in peers}
    for peer in list(peers) * DEAR_ROUNDS:
        values[peer.name].append(turn(peer))
    return values


def cost_of_slice(peer, producer, topic):
    """CPU of the broker in s/GB."""
    before = broker_s(peer)
    for _ in range(SLICE):
        producer.produce(topic, VALUE)
    assert producer.flush(300) == 0
    return (broker_s(peer) - before) / (SLICE * len(VALUE) / 1e9)


@pytest.mark.timeout(1800)
def test_p20_tls(secured, page):
    """With the librdkafka of Python's client: that of the load program has no TLS.

    What a write costs changes within a second by more than TLS adds to it. So two producers take turns with slices of some hundredths of a
    second, and either is first as often as the other.
    """

    def work(peer, topic):
        failed = []
        settings = {"delivery.report.only.error": True, "on_delivery": lambda error, _: failed.append(error)}
        plain, tls = Producer({"bootstrap.servers": peer.address, **settings}), Producer({**peer.tls, **settings})

        def pairs():
            first, second, third, fourth = (cost_of_slice(peer, producer, topic) for producer in (plain, tls, tls, plain))
            return [(first, second), (fourth, third)]

        # They connect.
        pairs()
        reports = []
        for _ in range(PAIRS):
            warm_page_cache(peer.folder, 512 << 20)
            reports.append(measured(peer, lambda: {"pairs": pairs() + pairs() + pairs()}))
        taken = [pair for report in reports for pair in report["pairs"]]
        assert not any(failed)
        return [
            sample(statistics.median(values), *reports) for values in ([base for base, _ in taken], [both - base for base, both in taken])
        ]

    reports = in_turns(secured, work)
    page.security.add("produce 16 KiB in plain text: broker CPU", "s/GB", column(reports, operator.itemgetter(0)))
    above = column(reports, operator.itemgetter(1))
    page.security.add("produce 16 KiB over TLS: broker CPU on top of plain text", "s/GB", above, [Goal(0.75, "kafka")])


@functools.cache
def client_key(salt, iterations):
    return hmac.digest(hashlib.pbkdf2_hmac("sha512", b"secret", base64.b64decode(salt), int(iterations)), b"Client Key", "sha512")


class Login:
    """One connection that does nothing else: SaslHandshake 0, then the bare messages of RFC 5802. No step waits for its own answer."""

    def __init__(self, port, user=b"alice"):
        self.connection = socket.create_connection(("127.0.0.1", port), timeout=60)
        self.answers = self.connection.makefile("rb")
        self.first = b"n=" + user + b",r=" + os.urandom(12).hex().encode()
        self.send(struct.pack(">hhihh", 17, 0, 1, 0, 13) + b"SCRAM-SHA-512")

    def send(self, message):
        self.connection.sendall(struct.pack(">i", len(message)) + message)

    def answer(self):
        """Empty if the broker has closed the connection, which is how this version refuses."""
        return self.answers.read(int.from_bytes(self.answers.read(4), "big"))

    def begin(self):
        self.answer()
        self.send(b"n,," + self.first)
        return self

    @functools.cached_property
    def challenge(self):
        return self.answer()

    def prove(self, is_right):
        nonce, salt, iterations = (part[2:] for part in self.challenge.split(b","))
        key, final = client_key(salt, iterations) if is_right else bytes(64), b"c=biws,r=" + nonce
        signature = hmac.digest(hashlib.sha512(key).digest(), b",".join([self.first, self.challenge, final]), "sha512")
        self.send(final + b",p=" + base64.b64encode(bytes(a ^ b for a, b in zip(key, signature))))
        return self

    def is_in(self):
        """Closes the connection."""
        with self.connection, self.answers:
            return self.answer().startswith(b"v=")


def log_in(port):
    return Login(port).begin().prove(is_right=True).is_in()


def seconds_of(step):
    begin = time.perf_counter()
    step()
    return time.perf_counter() - begin


@pytest.mark.timeout(1800)
def test_p20_unknown_users(secured, page):
    """Dohle alone: Kafka refuses an unknown user without a challenge."""

    def times(user):
        login = Login(secured[0].login_port, user)
        return seconds_of(lambda: login.begin().challenge), seconds_of(lambda: login.prove(is_right=False).is_in())

    taken = {b"alice": [], b"alica": []}
    for _ in range(LOGINS // 10):
        for user in random.sample(list(taken), 2):
            taken[user].append(times(user))
    for step, what in enumerate(("challenge", "refusal")):
        known, unknown = (statistics.median(steps[step] for steps in of_user) for of_user in taken.values())
        measure = f"SCRAM's {what}: median time for an unknown user less that for a known one"
        page.security.add(measure, "µs", {"dohle": [(unknown - known) * 1e6]}, ["no difference"])


def guess(port, stop):
    """Refusals per second. So many guesses are on their way at once that neither round trips nor the delay of a refusal set the rate."""
    waiting, begin, count = collections.deque(), time.monotonic(), 0
    while not stop.is_set():
        logins = [Login(port, user) for user in (b"alice", b"nobody") * 25]
        logins = [login.begin() for login in logins]
        waiting.extend(login.prove(is_right=False) for login in logins)
        while len(waiting) > GUESSES_AT_ONCE:
            assert not waiting.popleft().is_in()
            count += 1
        time.sleep(max(0, begin + count / GUESSES_PER_S - time.monotonic()))
    rate = count / (time.monotonic() - begin)
    assert not any(login.is_in() for login in waiting)
    return rate


@pytest.mark.timeout(1800)
def test_p20_wrong_passwords(secured, page):
    """The guesses are made on the broker's machine, and take their share of it."""

    one_by_one = "--connections", 1, "--depth", 1, "--seconds", 5

    def work(peer, topic):
        def rate():
            return load("requests", "--bootstrap-server", peer.address, "--topic", topic, *one_by_one)["requests"]

        alone, stop = rate(), threading.Event()
        with ThreadPoolExecutor() as pool:
            stranger = pool.submit(guess, peer.login_port, stop)
            try:
                beside = rate()
                assert log_in(peer.login_port)
            finally:
                stop.set()
        return stranger.result(), beside / statistics.mean([alone, rate()])

    reports = in_turns(secured[:1], work)
    what = "wrong passwords that are refused beside a producer"
    page.security.add(what, "/s", column(reports, operator.itemgetter(0)), [Goal(2000)], more_is_better=True)
    what = "that producer's rate, as a share of its rate alone"
    page.security.add(what, "", column(reports, operator.itemgetter(1)), more_is_better=True)


@pytest.mark.timeout(1800)
def test_p20_logins(secured, page):
    def work(peer, _topic):
        report = measured(peer, lambda: {"logins": sum(log_in(peer.login_port) for _ in range(LOGINS))})
        assert report["logins"] == LOGINS
        return sample(report["broker_cpu_s"] / LOGINS * 1000, report)

    page.security.add("SCRAM-SHA-512 authentication: CPU", "ms", in_turns(secured, work), [Goal(20)])


@pytest.mark.timeout(1800)
def test_p20_acls(secured, page):
    def work(peer, topic):
        def cost():
            arguments = ["--bootstrap-server", peer.address, "--topic", topic, "--depth", 8, "--seconds", 1]
            report = measured(peer, lambda: load("requests", *arguments))
            return report["broker_cpu_s"] / report["requests"]

        admin = AdminClient({"bootstrap.servers": peer.address})
        patterns = [(f"other{number}", "PREFIXED" if number % 2 else "LITERAL") for number in range(9_999)] + [(topic, "LITERAL")]
        acls = [AclBinding("TOPIC", *pattern, "User:ANONYMOUS", "*", "ALL", "ALLOW") for pattern in patterns]
        without, ratios = [cost()], []
        for _ in range(PAIRS):
            for created in admin.create_acls(acls).values():
                created.result()
            with_acls = cost()
            for pattern in ("LITERAL", "PREFIXED"):
                (deleted,) = admin.delete_acls([AclBindingFilter("TOPIC", None, pattern, None, None, "ANY", "ANY")]).values()
                deleted.result()
            without.append(cost())
            ratios.append(with_acls / statistics.mean(without[-2:]))
        return statistics.median(ratios)

    page.security.add("CPU of a Produce request with 10,000 ACLs, as a multiple of none", "", in_turns(secured, work), [Goal(1.01)])
