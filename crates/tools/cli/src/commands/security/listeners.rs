//! Checks listeners and their certificates. A finding on a loopback-only listener is a note, not a problem.

use dohle_protocol::acl::{Acl, Permission};

use super::node::{Node, Port, Serves};
use super::report::{Certificate, Finding};

const ANONYMOUS: &str = "User:ANONYMOUS";

pub(super) fn check(node: &Node, ports: &[Port], acls: &[Acl]) -> Vec<Finding> {
    let mut findings = Vec::new();
    for port in ports {
        let mut found = |kind, is_grave: bool, text: String| {
            let subject = format!("listener {} of node {}", port.name, node.id);
            findings.push(Finding {
                kind,
                is_problem: is_grave && !port.is_local(),
                subject,
                text,
            });
        };
        if port.allows_unauthenticated() {
            let (is_grave, what, remedy) = match port.serves {
                Serves::Kafka | Serves::SchemaRegistry => {
                    let access = anonymous_access(node, acls);
                    let is_grave = access.is_some();
                    (
                        is_grave,
                        access.unwrap_or("may connect, but is not authorized for anything"),
                        match port.serves {
                            Serves::Kafka => "Use SASL_SSL, or SSL with ssl.client.auth=required",
                            _ => "Give the node a listener with SASL_SSL, and leave schema.registry.authentication.method unset",
                        },
                    )
                }
                Serves::Rest => (
                    true,
                    "has the permissions of the proxy's own user",
                    "Set rest.authentication.method",
                ),
                Serves::Console => (true, "may read and change everything", "Give the node a listener with SASL_SSL"),
                Serves::Metrics => (
                    true,
                    "may read the names of topics and groups",
                    "Set metrics.security.listener.name to a listener with SASL authentication",
                ),
            };
            found("open_listener", is_grave, format!("{} {what}. {remedy}", port.open_to()));
        } else if !port.is_encrypted {
            found(
                "not_encrypted",
                true,
                "credentials and data are sent unencrypted. Use TLS".to_owned(),
            );
        }
    }
    let mut found = |kind, text: &str| {
        findings.push(Finding {
            kind,
            is_problem: !ports.iter().all(Port::is_local),
            subject: format!("node {}", node.id),
            text: text.to_owned(),
        });
    };
    if !node.has_authorizer() {
        found(
            "no_authorizer",
            "there is no authorizer, so any client that connects may do everything and ACLs are ignored. Set authorizer.class.name",
        );
    } else if allows_everyone(node) {
        found(
            "allows_everyone",
            "any client that connects has full access to resources without ACLs. Remove allow.everyone.if.no.acl.found",
        );
    }
    findings
}

fn allows_everyone(node: &Node) -> bool {
    node.text("allow.everyone.if.no.acl.found").eq_ignore_ascii_case("true")
}

fn anonymous_access(node: &Node, acls: &[Acl]) -> Option<&'static str> {
    let is_for_anonymous = |acl: &Acl| acl.permission == Permission::Allow && [ANONYMOUS, "User:*"].contains(&acl.principal.as_str());
    if !node.has_authorizer() || node.is_super_user(ANONYMOUS) {
        Some("may do everything")
    } else if allows_everyone(node) {
        Some("has full access to resources without ACLs")
    } else {
        acls.iter()
            .any(is_for_anonymous)
            .then_some("may do what ACLs allow User:ANONYMOUS and User:*")
    }
}

pub(super) fn check_certificate(certificate: &Certificate, days: u16) -> Option<Finding> {
    let (kind, text) = match certificate.days_left {
        ..0 => ("certificate_ended", "it has expired, and clients reject it".to_owned()),
        left if left < i64::from(days) => ("certificate_ends_soon", format!("it expires in {left} days")),
        _ => return None,
    };
    Some(Finding {
        kind,
        is_problem: true,
        subject: format!("certificate {} of node {}", certificate.seen.subject, certificate.node),
        text: format!("{text}. Replace it in the key store"),
    })
}

#[cfg(test)]
mod tests {
    use dohle_protocol::acl::{Operation, PatternType, ResourceType};
    use dohle_tls::SeenCertificate;

    use super::super::node::tests::node;
    use super::*;

    fn problems(settings: &str, acls: &[Acl]) -> String {
        let node = node(&format!("authorizer.class.name=some {settings}"));
        let mut ports = node.ports();
        ports.extend(node.metrics_port(&ports));
        let found = check(&node, &ports, acls).into_iter().filter(|finding| finding.is_problem);
        found.map(|finding| finding.kind).collect::<Vec<_>>().join(" ")
    }

    fn acl(text: &str) -> Acl {
        let words: Vec<&str> = text.split(' ').collect();
        Acl {
            permission: Permission::from_name(words[0]).unwrap(),
            principal: words[1].into(),
            host: words[2].into(),
            operation: Operation::from_name(words[3]).unwrap(),
            resource_type: ResourceType::from_name(words[4]).unwrap(),
            pattern_type: PatternType::from_name(words[5]).unwrap(),
            resource_name: words[6].into(),
        }
    }

    #[test]
    fn unauthenticated_access_from_other_machines_is_a_problem() {
        for (settings, expected) in [
            ("listeners=PLAINTEXT://:1 authorizer.class.name=", "open_listener no_authorizer"),
            ("listeners=PLAINTEXT://localhost:1 authorizer.class.name=", ""),
            ("listeners=SSL://:1", ""),
            ("listeners=CONTROLLER://:1 super.users=User:a;User:ANONYMOUS", "open_listener"),
            (
                "listeners=SSL://:1 allow.everyone.if.no.acl.found=true",
                "open_listener allows_everyone",
            ),
            ("listeners=SSL://:1 ssl.client.auth=required super.users=User:ANONYMOUS", ""),
            ("listeners=A://:1 listener.security.protocol.map=A:SASL_PLAINTEXT", "not_encrypted"),
            ("rest.listeners=https://:1", "open_listener"),
            (
                "rest.listeners=http://:1,https://:2 rest.authentication.method=BASIC",
                "not_encrypted",
            ),
            ("listeners=SSL://:1 console.listener=:2", "open_listener"),
            ("listeners=SASL_SSL://:1 console.listener=:2", "not_encrypted"),
            ("listeners=SASL_SSL://:1 schema.registry.listeners=http://:2", "not_encrypted"),
            ("listeners=SASL_SSL://:1 schema.registry.listeners=https://:2", ""),
            (
                "listeners=PLAINTEXT://localhost:1 super.users=User:ANONYMOUS schema.registry.listeners=https://:2",
                "open_listener",
            ),
            ("listeners=SASL_SSL://:1 console.listener=https://:2", ""),
            ("listeners=SASL_SSL://:1 metrics.listener=:2", "open_listener"),
            (
                "listeners=SASL_SSL://:1 metrics.listener=:2 metrics.security.listener.name=sasl_ssl",
                "",
            ),
        ] {
            assert_eq!(problems(settings, &[]), expected, "{settings}");
        }
        assert_eq!(
            problems("listeners=SSL://:1", &[acl("Allow User:* * Read Topic Literal t")]),
            "open_listener"
        );
    }

    #[test]
    fn certificates_are_named_before_and_after_their_end() {
        let kind = |days_left| {
            let seen = SeenCertificate {
                subject: "CN=a".into(),
                ends_s: 0,
            };
            check_certificate(
                &Certificate {
                    node: 1,
                    listeners: Vec::new(),
                    seen,
                    days_left,
                },
                21,
            )
            .map(|finding| finding.kind)
        };
        assert_eq!(
            [-1, 20, 21].map(kind),
            [Some("certificate_ended"), Some("certificate_ends_soon"), None]
        );
    }
}
