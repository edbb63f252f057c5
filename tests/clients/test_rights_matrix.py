"""Every combination of operation, resource, pattern, host, principal and permission, as two users see it at two listeners."""

import itertools
from typing import NamedTuple

import pytest
from confluent_kafka import KafkaError, KafkaException, TopicCollection
from confluent_kafka.admin import AclBinding, AclBindingFilter, AdminClient, ConfigResource, NewTopic

from test_rights import Guarded

WAIT_S = 120
OPERATIONS = {
    "TOPIC": {"READ", "WRITE", "CREATE", "DELETE", "ALTER", "DESCRIBE", "DESCRIBE_CONFIGS", "ALTER_CONFIGS"},
    "GROUP": {"READ", "DELETE", "DESCRIBE", "DESCRIBE_CONFIGS", "ALTER_CONFIGS"},
}
TRIED = {"TOPIC": ["READ", "WRITE", "DELETE", "DESCRIBE", "ALTER_CONFIGS", "ALL"], "GROUP": ["READ", "DELETE", "DESCRIBE", "ALL"]}
# By an ACL that allows; one that denies implies nothing.
IMPLIED = {"READ": "DESCRIBE", "WRITE": "DESCRIBE", "DELETE": "DESCRIBE", "ALTER_CONFIGS": "DESCRIBE_CONFIGS"}
# The type, and whether the ACL has all of the name, or only its beginning.
PATTERNS = [("LITERAL", True), ("LITERAL", False), ("PREFIXED", False)]
ANY_NAME = ("LITERAL", "*")
WHO_AND_HOW = ["*", "127.0.0.1", "127.0.0.2"], ["User:*", "User:alice", "User:ANONYMOUS"], ["ALLOW", "DENY"]
REFUSALS = {KafkaError.TOPIC_AUTHORIZATION_FAILED, KafkaError.GROUP_AUTHORIZATION_FAILED}


class Case(NamedTuple):
    """One ACL for a resource of its own. Beside one that denies, another allows everybody everything."""

    kind: str
    operation: str
    pattern: tuple
    host: str
    principal: str
    permission: str

    def acls(self, name):
        pattern, is_whole = self.pattern
        named = "*" if self.pattern == ANY_NAME else name if is_whole else name[:-1]
        yield AclBinding(self.kind, named, pattern, self.principal, self.host, self.operation, self.permission)
        if self.permission == "DENY":
            yield AclBinding(self.kind, name, "LITERAL", "User:*", "*", "ALL", "ALLOW")

    def rights(self, principal):
        fits = (
            self.pattern != ("LITERAL", False)
            and self.host in ("*", "127.0.0.1", "127.0.0.0/8")
            and self.principal in ("User:*", principal)
        )
        named = {operation for operation in OPERATIONS[self.kind] if fits and self.operation in (operation, "ALL")}
        if self.permission == "DENY":
            return OPERATIONS[self.kind] - named
        return named | {IMPLIED[operation] for operation in named & IMPLIED.keys()}


def all_cases():
    cases = (Case(kind, *rest) for kind, operations in TRIED.items() for rest in itertools.product(operations, PATTERNS, *WHO_AND_HOW))
    return {f"r{number:03}x": case for number, case in enumerate(cases)}


def unless_refused(future):
    try:
        return future.result(WAIT_S)
    except KafkaException as failure:
        assert failure.args[0].code() in REFUSALS, failure
        return None


def check(client, principal, cases):
    topics, groups = ([name for name, case in cases.items() if case.kind == kind] for kind in TRIED)
    options = {"include_authorized_operations": True, "request_timeout": WAIT_S}
    for name, future in (
        client.describe_topics(TopicCollection(topics), **options) | client.describe_consumer_groups(groups, **options)
    ).items():
        found, rights = unless_refused(future), cases[name].rights(principal)
        told = found and {operation.name for operation in found.authorized_operations}
        assert told == (rights if "DESCRIBE" in rights else None), (principal, cases[name])
    for topic, future in client.describe_configs([ConfigResource("TOPIC", name) for name in topics]).items():
        case = cases[topic.name]
        assert bool(unless_refused(future)) == ("DESCRIBE_CONFIGS" in case.rights(principal)), (principal, case)
    listed = client.list_topics(timeout=WAIT_S).topics.keys() - {"__consumer_offsets"}
    assert listed == {name for name in topics if "DESCRIBE" in cases[name].rights(principal)}


def wait_for(*answers):
    for futures in answers:
        for future in futures.values():
            future.result(WAIT_S)


@pytest.fixture
def clients(tmp_path, request):
    """That of the administrator, and the others by their principals."""
    guarded = Guarded(tmp_path)
    request.addfinalizer(guarded.node.kill)
    login = {"bootstrap.servers": guarded.address, "security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN"}
    # All coordinators are there before anybody asks.
    guarded.tool("consumer-groups", "--describe", "--group", "any", check=False)
    guarded.tool("consumer-groups", "--list")
    others = {
        "User:alice": AdminClient(login | {"sasl.username": "alice", "sasl.password": "b"}),
        "User:ANONYMOUS": AdminClient({"bootstrap.servers": guarded.node.address}),
    }
    return AdminClient(login | {"sasl.username": "admin", "sasl.password": "a"}), others


def test_each_acl_means_what_it_means_in_kafka(clients):
    (admin, others), cases = clients, all_cases()
    topics = admin.create_topics([NewTopic(name, 1, 1) for name, case in cases.items() if case.kind == "TOPIC"])
    wait_for(topics, admin.create_acls([acl for name, case in cases.items() for acl in case.acls(name)]))
    for principal, client in others.items():
        check(client, principal, cases)


def test_so_does_each_acl_for_all_names(clients):
    """One for topics and one for groups at a time, since each is about all of them."""
    admin, others = clients
    wait_for(admin.create_topics([NewTopic("topic", 1, 1)]))
    for topic_operation, group_operation in zip(TRIED["TOPIC"], itertools.cycle(TRIED["GROUP"])):
        for rest in itertools.product([ANY_NAME], *WHO_AND_HOW):
            cases = {"topic": Case("TOPIC", topic_operation, *rest), "group": Case("GROUP", group_operation, *rest)}
            wait_for(admin.create_acls([acl for name, case in cases.items() for acl in case.acls(name)]))
            for principal, client in others.items():
                check(client, principal, cases)
            wait_for(admin.delete_acls([AclBindingFilter("ANY", None, "ANY", None, None, "ANY", "ANY")]))


def test_networks_are_matched_and_a_host_that_matches_nobody_is_refused(clients: tuple[AdminClient, dict[str, AdminClient]]) -> None:
    admin, others = clients
    rules = itertools.product(TRIED, ["READ"], PATTERNS[:1], ["127.0.0.0/8", "127.0.0.2/31", "::/0"], ["User:*"], ["ALLOW", "DENY"])
    cases = {f"r{number}": Case(*rule) for number, rule in enumerate(rules)}
    topics = admin.create_topics([NewTopic(name, 1, 1) for name, case in cases.items() if case.kind == "TOPIC"])
    wait_for(topics, admin.create_acls([acl for name, case in cases.items() for acl in case.acls(name)]))
    for principal, client in others.items():
        check(client, principal, cases)
    for host in ("localhost", "127.0.0.*", "127.0.0.0/33"):
        with pytest.raises(KafkaException, match="would not be enforced"):
            wait_for(admin.create_acls([AclBinding("TOPIC", "r0", "LITERAL", "User:*", host, "READ", "DENY")]))
