//! Which settings of security are named as not enforced, and to what they can be altered.

use std::collections::BTreeSet;

use super::with;
use crate::config::altered::{is_security_key, must_be_in_force};
use crate::config::not_enforced::lines;
use crate::config::settings::{StaticValues, Values};
use crate::config::{NodeConfig, Overrides};

/// `settings` have spaces between them.
fn file(settings: &str) -> Values {
    let pairs = settings.split_whitespace().map(|pair| pair.split_once('=').unwrap());
    pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}

fn not_enforced(settings: &str) -> String {
    let file = file(settings);
    let pairs: Vec<(&str, &str)> = file.iter().map(|(key, value)| (&**key, &**value)).collect();
    lines(&pairs, &file).join("\n")
}

#[test]
fn a_certificate_that_a_listener_with_sasl_does_not_ask_for_is_named_with_the_key_that_would() {
    let map = "listener.security.protocol.map=IN:SSL,OUT:SASL_SSL,CONTROLLER:SASL_SSL";
    for (listeners, keys) in [
        ("OUT://:1", "set listener.name.out.ssl.client.auth=required,"),
        ("IN://:1,OUT://:2", "set listener.name.out.ssl.client.auth=required,"),
        (
            "OUT://:1,CONTROLLER://:2",
            "required and listener.name.controller.ssl.client.auth=required,",
        ),
    ] {
        let message = not_enforced(&format!("{map} listeners={listeners} ssl.client.auth=required"));
        assert!(
            message.starts_with("NOT ENFORCED: ssl.client.auth: ") && message.contains(keys),
            "{message}"
        );
    }
    for settings in [
        "listeners=IN://:1 ssl.client.auth=required",
        "listeners=OUT://:1 ssl.client.auth=NONE",
        "listeners=OUT://:1 ssl.client.auth=required listener.name.OUT.ssl.client.auth=required",
        "listeners=IN://:1,OUT://:2 ssl.client.auth=required listener.name.out.ssl.client.auth=none",
    ] {
        assert_eq!(not_enforced(&format!("{map} {settings}")), "", "{settings}");
    }
    let only_to_controllers = not_enforced("listener.security.protocol.map=CONTROLLER:SSL ssl.client.auth=required");
    assert!(only_to_controllers.contains("no listener has the protocol SSL"));
}

#[test]
fn a_revocation_list_needs_a_listener_that_asks_for_certificates() {
    let node = "listeners=SSL://:1,SASL_SSL://:2";
    for (settings, is_enforced) in [
        ("ssl.crl.location=f", false),
        ("ssl.crl.location=f listener.name.ssl.ssl.client.auth=requested", true),
        ("listener.name.sasl_ssl.ssl.crl.location=f ssl.client.auth=required", false),
        ("listener.name.ssl.ssl.crl.location=f ssl.client.auth=required", true),
    ] {
        let warnings = not_enforced(&format!("{node} {settings}"));
        assert_eq!(warnings.contains("ssl.crl.location"), !is_enforced, "{settings}: {warnings}");
    }
}

#[test]
fn a_setting_of_one_listener_is_checked_against_that_listener() {
    let node = "listeners=PLAINTEXT://:1,SSL://:2,SASL_PLAINTEXT://:3,OUT://:4 \
                listener.security.protocol.map=OUT:SASL_SSL,SASL_SSL:SASL_SSL,FAR:SSL,CONTROLLER:SSL";
    for (setting, expected) in [
        (
            "plaintext.ssl.client.auth=required",
            "the protocol PLAINTEXT: its connections are not",
        ),
        (
            "sasl_plaintext.ssl.truststore.location=f",
            "the protocol SASL_PLAINTEXT: its connections are not",
        ),
        (
            "ssl.sasl.enabled.mechanisms=PLAIN",
            "SSL has the protocol SSL: it has no SASL authentication",
        ),
        ("ssl.plain.sasl.jaas.config=x", "no SASL authentication"),
        ("plaintext.connections.max.reauth.ms=5", "no SASL authentication"),
        ("out.plain.ssl.client.auth=required", "write listener.name.out.ssl.client.auth"),
        ("sasl_ssl.ssl.client.auth=required", "no listener of this name"),
        ("far.ssl.client.auth=required", "no listener of this name"),
        ("uot.ssl.client.auth=required", "no listener of this name"),
        ("far.max.connection.creation.rate=5", ""),
        ("plaintext.ssl.client.auth=none", ""),
        ("ssl.ssl.client.auth=required", ""),
        ("out.ssl.client.auth=required", ""),
        ("out.plain.sasl.jaas.config=x", ""),
        ("out.oauthbearer.sasl.login.callback.handler.class=x", ""),
        ("controller.ssl.keystore.location=f", ""),
        ("sasl_plaintext.ssl.truststore.location=f sasl.oauthbearer.jwks.endpoint.url=u", ""),
    ] {
        let message = not_enforced(&format!("{node} listener.name.{setting}"));
        assert!(
            message.contains(expected) && message.is_empty() == expected.is_empty(),
            "{setting}: {message}"
        );
    }
    let (config, _) = with(&[("listener.name.plaintext.ssl.client.auth", "required")]).unwrap();
    assert!(config.not_enforced[0].contains("the listener PLAINTEXT has"));
}

#[test]
fn a_setting_is_altered_only_to_what_is_in_force() {
    let settings = "listeners=PLAINTEXT://:1,SSL://:2,SASL_SSL://:3 ssl.keystore.location=all ssl.keystore.password=secret \
                    listener.name.ssl.ssl.keystore.location=own ssl.client.auth=required sasl.jaas.config=all \
                    listener.name.sasl_ssl.plain.sasl.jaas.config=own";
    let values = StaticValues::check(file(settings)).unwrap();
    for (setting, expected) in [
        ("ssl.keystore.location=all", ""),
        ("ssl.keystore.password=secret", "restart the node."),
        ("ssl.keystore.type=pkcs12", ""),
        ("ssl.enabled.protocols=TLSv1.2, TLSv1.3", ""),
        ("listener.name.ssl.ssl.keystore.location=own", ""),
        ("listener.name.SASL_SSL.ssl.keystore.location=all", ""),
        ("listener.name.ssl.ssl.client.auth=REQUIRED", ""),
        ("listener.name.sasl_ssl.ssl.client.auth=none", ""),
        ("listener.name.sasl_ssl.plain.sasl.jaas.config=own", "restart the node."),
        ("listener.name.ssl.ssl.keystore.location=all", "replace the file"),
        ("ssl.truststore.location=new", "replace the file"),
        ("ssl.keystore.password=secres", "restart the node."),
        ("ssl.keystore.type=other", "restart the node."),
        ("ssl.enabled.protocols=TLSv1.3", "restart the node."),
        ("ssl.client.auth=none", "restart the node."),
        ("ssl.client.auth=required", "set listener.name.sasl_ssl.ssl.client.auth=required"),
        ("listener.name.sasl_ssl.ssl.client.auth=required", "restart the node."),
        ("listener.name.sasl_ssl.plain.sasl.jaas.config=all", "restart the node."),
        ("listener.name.plaintext.ssl.keystore.location=all", "not encrypted"),
        ("listener.name.other.ssl.keystore.location=all", "no listener of this name"),
        ("principal.builder.class=Own", "ignored by Dohle"),
        ("listener.name.ssl.ssl.engine.factory.class=Own", "ignored by Dohle"),
    ] {
        let (key, value) = setting.split_once('=').unwrap();
        assert!(is_security_key(key), "{key}");
        let message = must_be_in_force(&values, key, Some(value), &BTreeSet::new())
            .err()
            .map(|error| error.to_string())
            .unwrap_or_default();
        assert!(
            message.contains(expected) && message.is_empty() == expected.is_empty(),
            "{setting}: {message}"
        );
        assert!(!message.contains("secre"), "{message}");
    }
    let file = BTreeSet::from(["ssl.keystore.location"]);
    let with_file = |key, value| must_be_in_force(&values, key, Some(value), &file).is_ok();
    assert!(with_file("ssl.key.password", "any"));
    assert!(!with_file("ssl.truststore.password", "new") && !with_file("listener.name.ssl.ssl.keystore.password", "new"));
    assert!(with_file("ssl.keystore.password", "secret") && with_file("ssl.keystore.password", "guess"));
    assert!(!with_file("listener.name.sasl_ssl.plain.sasl.jaas.config", "own"));
    for key in ["num.io.threads", "ssl.principal.mapping.rules", "listener.name.ssl.max.connections"] {
        assert!(!is_security_key(key), "{key}");
    }
}

#[test]
fn kafkas_own_classes_and_config_providers_cause_no_warning() {
    let builder = "org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder";
    let validator = "org.apache.kafka.common.security.oauthbearer.OAuthBearerValidatorCallbackHandler";
    let (config, warnings) = with(&[
        ("principal.builder.class", builder),
        ("sasl.server.callback.handler.class", validator),
        ("config.providers", "env"),
        (
            "config.providers.env.class",
            "org.apache.kafka.common.config.provider.EnvVarConfigProvider",
        ),
    ])
    .unwrap();
    assert_eq!((config.not_enforced, warnings), (vec![], vec![]));
    let (config, _) = with(&[("sasl.server.callback.handler.class", builder)]).unwrap();
    assert_eq!(config.not_enforced.len(), 1);
}

#[test]
fn a_gssapi_listener_on_all_interfaces_is_reached_at_the_host_of_its_principal() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let entry = [
        &b"\0\x02\0\x01R\0\x05kafka\0\x0bone.example"[..],
        &[0; 9],
        &[0, 17, 0, 16],
        &[7; 16],
    ]
    .concat();
    std::fs::write(&file, [&[5, 2, 0, 0, 0, entry.len() as u8], &entry[..]].concat()).unwrap();
    let module = format!(
        "Krb5LoginModule required useKeyTab=true keyTab='{}' principal='kafka/one.example@R';",
        file.path().display()
    );
    let set = [("listeners", "PLAINTEXT://:1,SASL_PLAINTEXT://:2"), ("sasl.jaas.config", &module)];
    let overrides = Overrides {
        set: set.map(|(key, value)| (key.to_owned(), value.to_owned())).into(),
        ..Overrides::default()
    };
    let (config, _) = NodeConfig::load(None, &overrides).unwrap();
    assert_eq!(config.listeners.clients[1].reachable().to_string(), "one.example:2");
}

#[test]
fn a_restriction_that_cannot_work_prevents_the_start() {
    let check = |settings: &str| crate::config::not_enforced::check(&file(&format!("listeners=PLAINTEXT://:1 {settings}")));
    for settings in [
        "principal.builder.class=a.B",
        "listener.name.plaintext.principal.builder.class=a.B",
        "create.topic.policy.class.name=a.B",
        "alter.config.policy.class.name=a.B",
        "listener.name.externl.ssl.client.auth=required",
        "super.users=User:a",
        "super.users=User:a process.roles=controller",
        "allow.everyone.if.no.acl.found=false authorizer.class.name=",
        "ssl.client.auth=required",
        "listener.name.plaintext.ssl.client.auth=required listeners=PLAINTEXT://:1,SSL://:2",
        "ssl.crl.location=f listeners=SSL://:1",
        "listener.name.ssl.ssl.crl.location=f listeners=SSL://:1",
    ] {
        let key = settings.split('=').next().unwrap();
        assert!(check(settings).unwrap_err().to_string().contains(key), "{settings}");
    }
    for settings in [
        "principal.builder.class=org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder",
        "create.topic.policy.class.name=",
        "super.users=User:a authorizer.class.name=kafka.security.authorizer.AclAuthorizer",
        "super.users= allow.everyone.if.no.acl.found=true",
        "listener.name.controller.ssl.client.auth=required",
        "listener.name.controller.ssl.client.auth=required controller.listener.names=CONTROLLER",
        "ssl.client.auth=requested ssl.keystore.location=f sasl.enabled.mechanisms=PLAIN",
        "ssl.client.auth=required listeners=SASL_SSL://:1",
        "ssl.client.auth=required ssl.crl.location=f listeners=SSL://:1",
        "ssl.client.auth=required ssl.crl.location=f process.roles=controller",
    ] {
        assert!(check(settings).is_ok(), "{settings}");
    }
}
