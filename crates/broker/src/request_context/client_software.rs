//! What the software of a client is known to do, by the name and version that ApiVersions brings (KIP-511).

use dohle_client::producer::SOFTWARE_THAT_RETURNS;

/// Where a transactional producer connects as soon as it has lost the connection to its coordinator, even if it has nothing to say.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Returns {
    /// It asks for metadata: by a connection that it has, or else by a new one to any broker.
    Somewhere,
    ToCoordinator,
}

/// Software that is never without a connection for long.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ClientSoftware {
    pub(crate) returns: Returns,
    /// It asks for its next epoch if its abort is answered with UNKNOWN_PRODUCER_ID, and tells its program that the abort has succeeded.
    pub(crate) renews_after_abort: bool,
}

impl ClientSoftware {
    /// `None` for software that may live without a connection: franz-go connects when it has something to say, and aiokafka tries only once.
    pub(crate) fn named(name: &str, version: &str) -> Option<ClientSoftware> {
        let librdkafka = version_of_librdkafka(name, version);
        let returns = match name {
            "apache-kafka-java" => Returns::Somewhere,
            "kafka-python" if major(version) >= Some(3) => Returns::Somewhere,
            _ if name == SOFTWARE_THAT_RETURNS || librdkafka.is_some() => Returns::ToCoordinator,
            _ => return None,
        };
        Some(ClientSoftware {
            returns,
            renews_after_abort: librdkafka.and_then(major) >= Some(2),
        })
    }
}

/// Some of what is built on librdkafka gives the library's version as its own, and some puts it behind its own.
fn version_of_librdkafka<'a>(name: &str, version: &'a str) -> Option<&'a str> {
    match name {
        "librdkafka" | "confluent-kafka-go" | "confluent-kafka-dotnet" => Some(version),
        _ => version.rsplit_once("rdkafka").map(|(_, library)| library.trim_start_matches('-')),
    }
}

fn major(version: &str) -> Option<u32> {
    version.split_once('.')?.0.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn software_is_known_by_its_name_and_version() {
        use Returns::{Somewhere, ToCoordinator};
        for (name, version, expected) in [
            ("apache-kafka-java", "4.0.0", Some((Somewhere, false))),
            ("kafka-python", "3.0.12", Some((Somewhere, false))),
            ("kafka-python", "2.2.15", None),
            ("librdkafka", "1.9.2", Some((ToCoordinator, false))),
            ("librdkafka", "2.0.2", Some((ToCoordinator, true))),
            ("librdkafka", "", Some((ToCoordinator, false))),
            ("confluent-kafka-go", "2.3.0", Some((ToCoordinator, true))),
            ("confluent-kafka-python", "2.16.1-rdkafka-2.16.0", Some((ToCoordinator, true))),
            ("confluent-kafka-javascript", "1.4.0-librdkafka-2.11.0", Some((ToCoordinator, true))),
            (SOFTWARE_THAT_RETURNS, "0.1.0", Some((ToCoordinator, false))),
            ("dohle", "0.1.0", None),
            ("kgo", "1.19.0", None),
            ("", "", None),
        ] {
            let known = ClientSoftware::named(name, version).map(|software| (software.returns, software.renews_after_abort));
            assert_eq!(known, expected, "{name} {version}");
        }
    }
}
