//! Judging `server.properties`.

use super::{kraft_cluster, names, properties, zookeeper_cluster};
use crate::settings::evaluate;
use crate::{Plan, Report, Severity};

#[test]
fn an_old_file_keeps_its_addresses_and_its_retention() {
    let file = properties(&[
        ("broker.id", "1"),
        ("port", "9999"),
        ("advertised.host.name", "kafka-1"),
        ("log.retention.bytes", "-5"),
        ("log.segment.bytes", "${env:SEGMENT}"),
        ("authorizer.class.name", "kafka.security.authorizer.AclAuthorizer"),
    ]);
    let evaluation = evaluate(&file, &Plan::new(&zookeeper_cluster("")));
    let expected = properties(&[
        ("advertised.listeners", "PLAINTEXT://kafka-1:9999"),
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("listeners", "PLAINTEXT://:9999"),
        ("log.dirs", "/tmp/kafka-logs"),
        ("log.retention.bytes", "-1"),
        ("broker.session.timeout.ms", "18000"),
        ("log.message.timestamp.after.max.ms", "9223372036854775807"),
    ]);
    assert_eq!(evaluation.set, expected);
    assert_eq!(evaluation.remove, ["advertised.host.name", "port"]);
    let text = Report {
        findings: evaluation.findings,
    }
    .to_string();
    assert!(text.contains("retention.ms=3153600000000, retention.bytes=-1"), "{text}");
    assert!(text.contains("log.message.timestamp.after.max.ms"), "{text}");
}

#[test]
fn plug_ins_are_lost_or_refused_and_kafkas_own_classes_pass() {
    let plan = Plan::new(&zookeeper_cluster(""));
    let table = [
        ("authorizer.class.name", "com.example.Ranger", (0, 1)),
        (
            "listener.name.a.plain.sasl.server.callback.handler.class",
            "com.example.Ldap",
            (0, 1),
        ),
        ("sasl.enabled.mechanisms", "PLAIN,GSSAPI", (0, 0)),
        ("zookeeper.metadata.migration.enable", "true", (0, 1)),
        (
            "metric.reporters",
            "org.apache.kafka.common.metrics.JmxReporter, com.example.Reporter",
            (1, 0),
        ),
        ("log.message.format.version", "0.10.2", (1, 0)),
        ("log.message.format.version", "2.8", (0, 0)),
        ("quota.producer.default", "1000", (1, 0)),
        (
            "replica.selector.class",
            "org.apache.kafka.common.replica.RackAwareReplicaSelector",
            (0, 0),
        ),
        ("group.consumer.assignors", "uniform,range", (0, 0)),
    ];
    for (name, value, expected) in table {
        let findings = evaluate(
            &properties(&[
                ("listeners", "A://:1"),
                ("listener.security.protocol.map", "A:SASL_SSL"),
                (name, value),
            ]),
            &plan,
        )
        .findings;
        let report = Report { findings };
        assert_eq!((report.losses().count(), report.refusals().count()), expected, "{report}");
    }
}

#[test]
fn a_password_that_kafka_encrypted_goes_into_the_file_of_its_own_node() {
    const KEY: &str = "listener.name.tls.ssl.keystore.password";
    let encrypted = include_str!("../../testdata/kafka-2.8.2-password.txt").trim();
    let plan = Plan::new(&zookeeper_cluster(&format!(
        r#"/kafka/config/brokers/1 {{"config":{{"{KEY}":"{encrypted}"}}}}"#
    )));
    assert!(plan.image().configs().broker(Some(dohle_protocol::id::BrokerId(1))).is_empty());
    let evaluated = |id: &str, secret: &str| evaluate(&properties(&[("broker.id", id), ("password.encoder.secret", secret)]), &plan);
    assert_eq!(evaluated("1", "encoder-secret").set[KEY], "störe pass");
    assert!(!evaluated("2", "encoder-secret").set.contains_key(KEY));
    let findings = evaluated("1", "wrong").findings;
    assert_eq!(names(&Report { findings }, Severity::Lost), ["encrypted-passwords"]);
}

#[test]
fn what_kafka_ignored_is_left_out_and_blocks_nothing() {
    let (kraft, zookeeper) = (Plan::new(&kraft_cluster()), Plan::new(&zookeeper_cluster("")));
    let sasl = "listeners=SASL_SSL://:1 listener.name.sasl_ssl.sasl.enabled.mechanisms=PLAIN";
    let parse = |text: &str| properties(&Vec::from_iter(text.split_whitespace().filter_map(|it| it.split_once('='))));
    for (plan, applied, ignored) in [
        (
            &zookeeper,
            "",
            "sasl.enabled.mechanisms=GSSAPI sasl.server.callback.handler.class=a.B ssl.engine.factory.class=a.B",
        ),
        (
            &zookeeper,
            sasl,
            "sasl.enabled.mechanisms=GSSAPI sasl.kerberos.service.name=kafka sasl.jaas.config=x",
        ),
        (
            &zookeeper,
            sasl,
            "listener.name.SASL_SSL.ssl.client.auth=required listener.name.b.sasl.enabled.mechanisms=GSSAPI",
        ),
        (
            &zookeeper,
            "inter.broker.protocol.version=3.4",
            "advertised.host.name=old quota.producer.default=5",
        ),
        (
            &zookeeper,
            "",
            "controller.quorum.voters=1@a:1 log.flush.policy=os rest.listeners=http://a:1",
        ),
        (
            &kraft,
            "",
            "zookeeper.connect=a:1 log.message.timestamp.difference.max.ms=5 delegation.token.master.key=k port=1",
        ),
        (
            &kraft,
            "",
            "super.users=User:a allow.everyone.if.no.acl.found=false ssl.client.auth=required",
        ),
        (
            &kraft,
            "listeners=PLAINTEXT://:1,SSL://:2 ssl.client.auth=required authorizer.class.name=kafka.security.authorizer.AclAuthorizer \
             super.users=User:a",
            "listener.name.plaintext.ssl.client.auth=required",
        ),
        (&kraft, "process.roles=broker min.insync.replicas=2", "delete.topic.enable=false"),
    ] {
        let evaluation = evaluate(&parse(&format!("{applied} {ignored}")), plan);
        assert_eq!(evaluation.remove, Vec::from_iter(parse(ignored).into_keys()));
        assert_eq!(evaluation.set, evaluate(&parse(applied), plan).set);
        assert_eq!(evaluation.set.contains_key("log.message.timestamp.after.max.ms"), !plan.is_kraft());
        assert!(evaluation.findings.iter().all(|it| it.severity < Severity::Lost), "{ignored}");
    }
}

#[test]
fn a_stored_setting_that_kafka_takes_only_from_its_file_stays_without_effect() {
    let stored = r#"/kafka/config/brokers/1 {"config":{"log.retention.hours":"1","num.partitions":"9","log.cleaner.threads":"2"}}"#;
    let image = Plan::new(&zookeeper_cluster(stored)).image();
    assert_eq!(
        *image.configs().broker(Some(dohle_protocol::id::BrokerId(1))),
        properties(&[("log.cleaner.threads", "2")])
    );
}
