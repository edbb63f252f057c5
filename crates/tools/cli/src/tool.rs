//! The list of tools.

use std::ffi::OsString;
use std::process::ExitCode;

use crate::commands;

pub(crate) struct Tool {
    /// Kafka's script without `kafka-` and `.sh`.
    pub(crate) name: &'static str,
    pub(crate) about: &'static str,
    run: fn(&[OsString]) -> ExitCode,
}

impl Tool {
    pub(crate) fn run(&self, arguments: &[OsString]) -> ExitCode {
        (self.run)(arguments)
    }
}

pub(crate) const TOOLS: &[Tool] = &[
    Tool {
        name: "status",
        about: "check the health of the cluster, and suggest fixes",
        run: commands::status::run,
    },
    Tool {
        name: "explain",
        about: "show the problems and the last hour of a group, topic, broker or client",
        run: commands::explain::run,
    },
    Tool {
        name: "waste",
        about: "find unused topics, excess partitions and excess retention",
        run: commands::waste::run,
    },
    Tool {
        name: "topics",
        about: "create, list, describe, alter and delete topics",
        run: commands::topics::run,
    },
    Tool {
        name: "consume",
        about: "print the records of a topic: all, a range, the last ones or those that match",
        run: commands::consume::run,
    },
    Tool {
        name: "apply",
        about: "apply topics, configurations, ACLs and quotas from a file",
        run: commands::apply::run,
    },
    Tool {
        name: "export",
        about: "print topics, configurations, ACLs and quotas as a file for apply",
        run: commands::export::run,
    },
    Tool {
        name: "produce",
        about: "write lines, exported records or CSV rows to a topic",
        run: commands::produce::run,
    },
    Tool {
        name: "console-producer",
        about: "send lines of standard input to a topic",
        run: commands::console_producer::run,
    },
    Tool {
        name: "console-consumer",
        about: "print the records of a topic",
        run: commands::console_consumer::run,
    },
    Tool {
        name: "console-share-consumer",
        about: "print the records of a topic as a member of a share group",
        run: commands::console_share_consumer::run,
    },
    Tool {
        name: "schemas",
        about: "list, register, check, export and import the schemas of a registry",
        run: commands::schemas::run,
    },
    Tool {
        name: "groups",
        about: "list the groups of all types",
        run: commands::groups::run,
    },
    Tool {
        name: "consumer-groups",
        about: "list, describe, delete consumer groups, reset their offsets",
        run: commands::consumer_groups::run,
    },
    Tool {
        name: "share-groups",
        about: "list, describe, delete share groups, reset their start offsets",
        run: commands::share_groups::run,
    },
    Tool {
        name: "streams-groups",
        about: "list, describe, delete Streams groups, reset their offsets",
        run: commands::streams_groups::run,
    },
    Tool {
        name: "streams-application-reset",
        about: "make a Kafka Streams application process its input again",
        run: commands::streams_application_reset::run,
    },
    Tool {
        name: "transactions",
        about: "list and describe transactions, abort hanging ones",
        run: commands::transactions::run,
    },
    Tool {
        name: "configs",
        about: "describe and alter configurations, quotas, SCRAM credentials",
        run: commands::configs::run,
    },
    Tool {
        name: "client-metrics",
        about: "choose which metrics clients push to the brokers",
        run: commands::client_metrics::run,
    },
    Tool {
        name: "acls",
        about: "list, add and remove ACLs",
        run: commands::acls::run,
    },
    Tool {
        name: "delegation-tokens",
        about: "create, renew, expire and describe delegation tokens",
        run: commands::delegation_tokens::run,
    },
    Tool {
        name: "security",
        about: "report open listeners and ineffective rules, show who you are",
        run: commands::security::run,
    },
    Tool {
        name: "get-offsets",
        about: "print offsets of partitions, by time",
        run: commands::get_offsets::run,
    },
    Tool {
        name: "delete-records",
        about: "delete the records below given offsets",
        run: commands::delete_records::run,
    },
    Tool {
        name: "accept-loss",
        about: "give up records that no replica has any more",
        run: commands::accept_loss::run,
    },
    Tool {
        name: "log-dirs",
        about: "describe the log directories of brokers",
        run: commands::log_dirs::run,
    },
    Tool {
        name: "dump-log",
        about: "print log segments and their indexes, offline",
        run: commands::dump_log::run,
    },
    Tool {
        name: "cluster",
        about: "print the cluster id or endpoints, balance, decommission a broker",
        run: commands::cluster::run,
    },
    Tool {
        name: "features",
        about: "describe and change the levels of the cluster's features",
        run: commands::features::run,
    },
    Tool {
        name: "broker-api-versions",
        about: "print the API versions of each broker",
        run: commands::broker_api_versions::run,
    },
    Tool {
        name: "metadata-quorum",
        about: "describe the metadata quorum, add and remove controllers",
        run: commands::metadata_quorum::run,
    },
    Tool {
        name: "mirror",
        about: "copy another cluster with its offsets, promote or fail over",
        run: commands::mirror::run,
    },
    Tool {
        name: "leader-election",
        about: "trigger a preferred or unclean leader election",
        run: commands::leader_election::run,
    },
    Tool {
        name: "reassign-partitions",
        about: "move replicas between brokers",
        run: commands::reassign_partitions::run,
    },
    Tool {
        name: "producer-perf-test",
        about: "measure producer throughput and latency",
        run: commands::producer_perf_test::run,
    },
    Tool {
        name: "consumer-perf-test",
        about: "measure consumer throughput",
        run: commands::consumer_perf_test::run,
    },
    Tool {
        name: "e2e-latency",
        about: "measure the time from producer to consumer",
        run: commands::e2e_latency::run,
    },
    Tool {
        name: "verifiable-producer",
        about: "produce numbers, and print each outcome as JSON",
        run: commands::verifiable_producer::run,
    },
    Tool {
        name: "verifiable-consumer",
        about: "consume in a group, and print each event as JSON",
        run: commands::verifiable_consumer::run,
    },
    Tool {
        name: "prove",
        about: "test the transaction guarantees of a cluster",
        run: commands::prove::run,
    },
    Tool {
        name: "storage",
        about: "format and inspect log directories, generate ids",
        run: commands::storage::run,
    },
    Tool {
        name: "profile",
        about: "save a server and its credentials, for the --profile of the tools",
        run: commands::profile::run,
    },
    Tool {
        name: "generate-secrets",
        about: "generate the keys and passwords for start --secrets",
        run: commands::generate_secrets::run,
    },
    Tool {
        name: "allow-scale-down",
        about: "record a finished drain in Kubernetes, for the Helm chart",
        run: commands::allow_scale_down::run,
    },
    Tool {
        name: "support-bundle",
        about: "collect status, configuration, logs and metrics, without secrets",
        run: commands::support_bundle::run,
    },
    Tool {
        name: "dev",
        about: "run a cluster of several nodes on this machine",
        run: commands::dev::run,
    },
    Tool {
        name: "test-cluster",
        about: "run a temporary cluster for a test, with faults on demand",
        run: commands::test_cluster::run,
    },
    Tool {
        name: "server-stop",
        about: "stop the servers on this machine",
        run: commands::server_stop::run,
    },
    Tool {
        name: "zookeeper",
        about: "start, stop, shell: run keeper, read and change znodes",
        run: commands::zookeeper::run,
    },
    Tool {
        name: "completion",
        about: "print a shell completion script",
        run: commands::completion::run,
    },
    Tool {
        name: "man-pages",
        about: "write the man pages into a directory",
        run: commands::man_pages::run,
    },
];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::help::overview;

    #[test]
    fn every_tool_explains_itself_and_refuses_what_it_does_not_know() {
        for tool in TOOLS {
            let exit = |argument: &str| format!("{:?}", tool.run(&[argument.into()]));
            assert_eq!(exit("--help"), format!("{:?}", ExitCode::SUCCESS), "{}", tool.name);
            assert_eq!(exit("--no-such-flag"), format!("{:?}", ExitCode::FAILURE), "{}", tool.name);
            assert!(overview(true).contains(tool.name) && overview(true).contains(tool.about));
        }
    }
}
