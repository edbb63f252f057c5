import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.common.acl.*;
import org.apache.kafka.common.resource.*;
import org.apache.kafka.common.security.auth.KafkaPrincipal;
import org.apache.kafka.common.security.token.delegation.*;

/** Manages delegation tokens with Apache's admin client, and prints each outcome. Arguments: a plaintext address and a SASL address. */
public class DelegationTokens {
    static String sasl;

    public static void main(String[] arguments) throws Exception {
        sasl = arguments[1];
        try (Admin root = Admin.create(Map.of("bootstrap.servers", arguments[0]));
                Admin alice = user("alice"); Admin bob = user("bob"); Admin carol = user("carol")) {
            show("create in plaintext", () -> create(root, new CreateDelegationTokenOptions()));
            show("describe in plaintext", () -> count(root, null));
            DelegationToken token = create(alice, new CreateDelegationTokenOptions().renewers(List.of(principal("bob"))));
            show("created", () -> summary(token));
            await(() -> count(alice, null) == 1);
            show("described", () -> alice.describeDelegationToken().delegationTokens().get().equals(List.of(token)));
            visibility(root, bob, carol, token);
            otherOwner(root, alice, carol);
            authentication(root, alice, token);
            expiry(alice, bob, carol, token);
        }
    }

    static void visibility(Admin root, Admin bob, Admin carol, DelegationToken token) throws Exception {
        show("the renewer sees", () -> count(bob, null));
        show("filtered by renewer", () -> count(bob, List.of(principal("bob"))));
        show("filtered by another user", () -> count(bob, List.of(principal("carol"))));
        show("filtered by an empty list", () -> count(bob, List.of()));
        show("another user sees", () -> count(carol, null));
        for (AclBinding acl : List.of(
                acl("carol", AclOperation.DESCRIBE, ResourceType.DELEGATION_TOKEN, token.tokenInfo().tokenId()),
                acl("carol", AclOperation.DESCRIBE_TOKENS, ResourceType.USER, "User:alice"))) {
            root.createAcls(List.of(acl)).all().get();
            show("visible with " + acl.entry().operation(), () -> await(() -> count(carol, null) == 1));
            root.deleteAcls(List.of(acl.toFilter())).all().get();
            await(() -> count(carol, null) == 0);
        }
    }

    static void otherOwner(Admin root, Admin alice, Admin carol) throws Exception {
        var group = new KafkaPrincipal("Group", "ops");
        show("a group as renewer", () -> create(alice, new CreateDelegationTokenOptions().renewers(List.of(group))));
        var forAlice = new CreateDelegationTokenOptions().owner(principal("alice")).maxLifetimeMs(600_000);
        show("for another owner", () -> create(carol, forAlice));
        root.createAcls(List.of(acl("carol", AclOperation.CREATE_TOKENS, ResourceType.USER, "User:alice"))).all().get();
        await(() -> root.describeAcls(AclBindingFilter.ANY).values().get().size() == 1);
        DelegationToken token = create(carol, forAlice);
        show("with CREATE_TOKENS", () -> summary(token));
        show("the requester sees it", () -> await(() -> count(carol, null) == 1));
        show("the requester renews", () -> renew(carol, token.hmac()));
        show("renewed up to the maximum", () -> renew(alice, token.hmac()) == token.tokenInfo().maxTimestamp());
    }

    static void authentication(Admin root, Admin alice, DelegationToken token) throws Exception {
        String id = token.tokenInfo().tokenId(), password = token.hmacAsBase64String();
        root.createAcls(List.of(acl("alice", AclOperation.CREATE, ResourceType.TOPIC, "of-alice"))).all().get();
        for (String mechanism : List.of("SCRAM-SHA-256", "SCRAM-SHA-512")) {
            try (Admin worker = scram(mechanism, id, password, true)) {
                show(mechanism + " as the owner", () -> await(() -> outcome(() -> validate(worker, "of-alice")).equals("valid")));
                show(mechanism + " beyond the owner", () -> validate(worker, "other"));
            }
        }
        try (Admin worker = scram("SCRAM-SHA-256", id, password, true)) {
            show("create with a token", () -> create(worker, new CreateDelegationTokenOptions().owner(principal("bob"))));
            show("renew with a token", () -> renew(worker, token.hmac()));
            show("expire with a token", () -> expire(worker, token.hmac(), -1));
            show("describe with a token", () -> count(worker, null));
        }
        try (Admin wrong = scram("SCRAM-SHA-256", id, "wrong", true); Admin asUser = scram("SCRAM-SHA-256", id, password, false)) {
            show("a wrong HMAC", () -> validate(wrong, "of-alice"));
            show("without tokenauth", () -> validate(asUser, "of-alice"));
        }
    }

    static void expiry(Admin alice, Admin bob, Admin carol, DelegationToken token) throws Exception {
        show("the renewer renews", () -> renew(bob, token.hmac()) > token.tokenInfo().expiryTimestamp());
        show("another user renews", () -> renew(carol, token.hmac()));
        show("another user expires", () -> expire(carol, token.hmac(), -1));
        show("an unknown HMAC", () -> renew(alice, new byte[] {1}));
        try (Admin worker = scram("SCRAM-SHA-512", token.tokenInfo().tokenId(), token.hmacAsBase64String(), true)) {
            show("re-authenticated", () -> await(() -> validate(worker, "of-alice") != null && reauthentications(worker) > 0));
            expire(bob, token.hmac(), 0);
            show("renew when expired", () -> await(() -> outcome(() -> expire(alice, token.hmac(), 0)).contains("Expired")) ? renew(alice, token.hmac()) : 0);
            show("remove when expired", () -> expire(alice, token.hmac(), -1) > 0);
            show("locked out", () -> await(() -> outcome(() -> validate(worker, "of-alice")).equals("SaslAuthenticationException")));
        }
        show("renew when removed", () -> renew(alice, token.hmac()));
    }

    static Admin user(String name) {
        return connect("PLAIN", "plain.PlainLoginModule required username=" + name + " password=secret;");
    }

    static Admin scram(String mechanism, String id, String password, boolean isToken) {
        return connect(mechanism, "scram.ScramLoginModule required username=\"%s\" password=\"%s\" tokenauth=%s;".formatted(id, password, isToken));
    }

    static Admin connect(String mechanism, String module) {
        return Admin.create(Map.of("bootstrap.servers", sasl, "security.protocol", "SASL_PLAINTEXT", "sasl.mechanism", mechanism,
                "sasl.jaas.config", "org.apache.kafka.common.security." + module));
    }

    static KafkaPrincipal principal(String name) {
        return new KafkaPrincipal("User", name);
    }

    static AclBinding acl(String user, AclOperation operation, ResourceType type, String name) {
        return new AclBinding(new ResourcePattern(type, name, PatternType.LITERAL),
                new AccessControlEntry("User:" + user, "*", operation, AclPermissionType.ALLOW));
    }

    static DelegationToken create(Admin admin, CreateDelegationTokenOptions options) throws Exception {
        return admin.createDelegationToken(options).delegationToken().get();
    }

    static long renew(Admin admin, byte[] hmac) throws Exception {
        return admin.renewDelegationToken(hmac).expiryTimestamp().get();
    }

    static long expire(Admin admin, byte[] hmac, long periodMs) throws Exception {
        return admin.expireDelegationToken(hmac, new ExpireDelegationTokenOptions().expiryTimePeriodMs(periodMs)).expiryTimestamp().get();
    }

    static int count(Admin admin, List<KafkaPrincipal> owners) throws Exception {
        return admin.describeDelegationToken(new DescribeDelegationTokenOptions().owners(owners)).delegationTokens().get().size();
    }

    static String validate(Admin admin, String topic) throws Exception {
        admin.createTopics(List.of(new NewTopic(topic, 1, (short) 1)), new CreateTopicsOptions().validateOnly(true)).all().get();
        return "valid";
    }

    static double reauthentications(Admin admin) {
        return admin.metrics().values().stream().filter(metric -> metric.metricName().name().equals("successful-reauthentication-total"))
                .mapToDouble(metric -> (Double) metric.metricValue()).sum();
    }

    static String summary(DelegationToken token) {
        TokenInformation info = token.tokenInfo();
        return "owner %s, requester %s, id of %d, HMAC of %d, valid for %d, at most %d".formatted(info.owner(), info.tokenRequester(),
                info.tokenId().length(), token.hmac().length, info.expiryTimestamp() - info.issueTimestamp(), info.maxTimestamp() - info.issueTimestamp());
    }

    static boolean await(Callable<Boolean> condition) throws Exception {
        for (long end = System.currentTimeMillis() + 60_000; !condition.call(); Thread.sleep(50)) {
            if (System.currentTimeMillis() > end) throw new AssertionError("the condition did not come true");
        }
        return true;
    }

    static String outcome(Callable<?> call) throws Exception {
        try {
            return String.valueOf(call.call());
        } catch (ExecutionException failure) {
            return failure.getCause().getClass().getSimpleName();
        }
    }

    static void show(String what, Callable<?> call) throws Exception {
        System.out.println(what + ": " + outcome(call));
    }
}
