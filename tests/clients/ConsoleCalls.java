import java.time.Duration;
import java.util.*;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.quota.ClientQuotaFilter;
import org.apache.kafka.common.serialization.*;

/** What AKHQ and Kafka UI ask for their pages and buttons, one line for each answer. Compiles with the clients 2.8 and 4.x. */
public class ConsoleCalls {
    static Admin admin;
    static String name;
    static TopicPartition first;

    /** The arguments: a broker, and a name for the topic and the group. */
    public static void main(String[] arguments) throws Exception {
        Map<String, Object> settings = Map.of("bootstrap.servers", arguments[0], "group.id", arguments[1], "auto.offset.reset", "earliest");
        name = arguments[1];
        first = new TopicPartition(name, 0);
        admin = Admin.create(settings);
        topics();
        try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            long now = System.currentTimeMillis();
            for (int i = 0; i < 5; i++) producer.send(new ProducerRecord<>(name, 0, now + i, "key", "value")).get();
            say("offset by time", () -> offset(OffsetSpec.forTimestamp(now + 3)));
        }
        cluster();
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            groupWith(consumer);
        }
        emptyGroup();
        admin.deleteRecords(Map.of(first, RecordsToDelete.beforeOffset(2))).all().get();
        say("offsets after deleting records", () -> offset(OffsetSpec.earliest()) + ".." + offset(OffsetSpec.latest()));
        say("topic deleted", () -> admin.deleteTopics(List.of(name)).all().get() == null);
        admin.close();
    }

    static void topics() throws Exception {
        admin.createTopics(List.of(new NewTopic(name, Optional.of(1), Optional.empty()).configs(Map.of("retention.ms", "7200000")))).all().get();
        admin.createPartitions(Map.of(name, NewPartitions.increaseTo(2))).all().get();
        until("partitions", () -> described().partitions().size() == 2);
        say("listed", () -> admin.listTopics(new ListTopicsOptions().listInternal(true)).names().get().contains(name));
        say("topic may be read", () -> described().authorizedOperations().toString().contains("READ"));
        var topic = new ConfigResource(ConfigResource.Type.TOPIC, name);
        var change = new AlterConfigOp(new ConfigEntry("retention.ms", "3600000"), AlterConfigOp.OpType.SET);
        admin.incrementalAlterConfigs(Map.of(topic, List.of(change))).all().get();
        until("altered", () -> entry(topic, "retention.ms").value().equals("3600000"));
        var entry = entry(topic, "retention.ms");
        say("retention", () -> List.of(entry.source(), entry.type(), entry.synonyms().get(0).name(), !entry.documentation().isEmpty()));
        say("reassignments", () -> admin.listPartitionReassignments(Set.of(first)).reassignments().get());
    }

    static void cluster() throws Exception {
        var cluster = admin.describeCluster(new DescribeClusterOptions().includeAuthorizedOperations(true));
        var controller = cluster.controller().get();
        say("controller is a node", () -> cluster.nodes().get().contains(controller));
        say("cluster id", () -> cluster.clusterId().get().length());
        say("cluster may be altered", () -> cluster.authorizedOperations().get().toString().contains("ALTER_CONFIGS"));
        say("topics may be deleted", () -> entry(new ConfigResource(ConfigResource.Type.BROKER, controller.idString()), "delete.topic.enable").value());
        int leader = described().partitions().get(0).leader().id();
        var directory = admin.describeLogDirs(List.of(leader)).allDescriptions().get().get(leader).values().iterator().next();
        say("partition has a size", () -> directory.replicaInfos().get(first).size() > 0);
        say("features", () -> admin.describeFeatures().featureMetadata().get().finalizedFeatures().containsKey("metadata.version"));
        say("acls", () -> admin.describeAcls(AclBindingFilter.ANY).values().get());
        say("quotas", () -> admin.describeClientQuotas(ClientQuotaFilter.all()).entities().get() != null);
    }

    static void groupWith(KafkaConsumer<String, String> consumer) throws Exception {
        consumer.subscribe(List.of(name));
        for (int read = 0; read < 5; ) read += consumer.poll(Duration.ofSeconds(1)).count();
        consumer.commitSync();
        say("offsets", () -> consumer.beginningOffsets(List.of(first)).get(first) + ".." + consumer.endOffsets(List.of(first)).get(first));
        say("group listed", () -> admin.listConsumerGroups().all().get().stream().anyMatch(group -> group.groupId().equals(name)));
        var group = admin.describeConsumerGroups(List.of(name)).all().get().get(name);
        say("group", () -> List.of(group.state(), group.partitionAssignor(), group.members().iterator().next().assignment().topicPartitions().size()));
        say("committed", ConsoleCalls::committed);
        say("deleting a group with a member", () -> admin.deleteConsumerGroups(List.of(name)).all().get());
    }

    static void emptyGroup() throws Exception {
        admin.alterConsumerGroupOffsets(name, Map.of(first, new OffsetAndMetadata(1))).all().get();
        say("committed after a reset", ConsoleCalls::committed);
        admin.deleteConsumerGroupOffsets(name, Set.of(first)).all().get();
        say("committed after deleting", ConsoleCalls::committed);
        say("group deleted", () -> admin.deleteConsumerGroups(List.of(name)).all().get() == null);
    }

    static Object committed() throws Exception {
        var offset = admin.listConsumerGroupOffsets(name).partitionsToOffsetAndMetadata().get().get(first);
        return offset == null ? "none" : offset.offset();
    }

    static long offset(OffsetSpec which) throws Exception {
        return admin.listOffsets(Map.of(first, which)).partitionResult(first).get().offset();
    }

    static ConfigEntry entry(ConfigResource resource, String key) throws Exception {
        var options = new DescribeConfigsOptions().includeSynonyms(true).includeDocumentation(true);
        return admin.describeConfigs(List.of(resource), options).all().get().get(resource).get(key);
    }

    /** The two clients have no method for it in common. */
    static TopicDescription described() throws Exception {
        var result = admin.describeTopics(List.of(name), new DescribeTopicsOptions().includeAuthorizedOperations(true));
        boolean isNew = Arrays.stream(result.getClass().getMethods()).anyMatch(method -> method.getName().equals("allTopicNames"));
        var all = (KafkaFuture<?>) result.getClass().getMethod(isNew ? "allTopicNames" : "all").invoke(result);
        return (TopicDescription) ((Map<?, ?>) all.get()).get(name);
    }

    /** Another broker may hear of a change a moment later. */
    static void until(String what, Callable<Boolean> holds) throws Exception {
        while (!holds.call()) Thread.sleep(20);
        say(what, () -> true);
    }

    static void say(String what, Callable<Object> answer) throws Exception {
        try {
            System.out.println(what + ": " + answer.call());
        } catch (ExecutionException refused) {
            System.out.println(what + ": " + refused.getCause().getClass().getSimpleName());
        }
    }
}
