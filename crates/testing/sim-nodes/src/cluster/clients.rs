//! Connects clients and tools to a cluster.

use anyhow::{Result, ensure};
use dohle_client::cluster::Topics;
use dohle_client::{Admin, ClientConfig, Connection, Consumer, ConsumerConfig, Producer, ProducerConfig, Properties, TopicPartition};
use dohle_protocol::Request;
use serde_json::Value;

use super::{CLIENT_PORT, Cluster};
use crate::clients::REQUEST_TIMEOUT;
use crate::os::host_name;
use crate::time::retry;
use crate::{MachineId, Partition, ToolOutput, TopicBuilder, status, tool};

impl Cluster {
    /// Prepares a topic, by default with one partition on up to three brokers.
    pub fn topic(&self, name: &str) -> TopicBuilder {
        TopicBuilder::new(self, name)
    }

    /// A handle to a partition, which need not exist yet.
    pub fn partition(&self, topic: &str, index: i32) -> Partition {
        Partition::new(self, TopicPartition::new(topic, index))
    }

    /// Runs a tool, such as `"topics --list"`. The command is split at spaces, and gets `--bootstrap-server` at its end.
    pub fn dohle(&self, command: &str) -> ToolOutput {
        let command = format!("{command} --bootstrap-server {}", self.bootstrap_servers());
        tool::dohle(&Vec::from_iter(command.split_whitespace()))
    }

    /// The report of `dohle status --format json`.
    #[track_caller]
    pub fn status(&self) -> Value {
        retry("a status report", async || status::report(self).await)
    }

    /// The findings of `dohle status` that are problems, except that simulated disks do not report their size.
    #[track_caller]
    pub fn problems(&self) -> Vec<Value> {
        status::problems(&self.status()).cloned().collect()
    }

    /// A new admin client. Run its calls with [`block_on`](crate::block_on).
    #[track_caller]
    pub fn admin(&self) -> Admin {
        retry("a connection", async || self.connect_admin().await)
    }

    /// A new producer, by default idempotent and with `acks=all`. With a `transactional.id` it is ready to begin a transaction.
    #[track_caller]
    pub fn producer(&self, settings: &[(&str, &str)]) -> Producer {
        retry("a producer", async || self.connect_producer(settings).await)
    }

    /// A new consumer. By default it reads committed records from the earliest offset, and does not commit by itself.
    #[track_caller]
    pub fn consumer(&self, settings: &[(&str, &str)]) -> Consumer {
        retry("a consumer", async || self.connect_consumer(settings).await)
    }

    /// The addresses of all brokers, running or not.
    pub fn bootstrap_servers(&self) -> String {
        Vec::from_iter(self.brokers().map(|id| format!("{}:{CLIENT_PORT}", host_name(id)))).join(",")
    }

    /// The configuration of any kind of client: the brokers' addresses, short timeouts, and `settings`.
    pub fn client_properties(&self, settings: &[(&str, &str)]) -> Properties {
        let mut properties = Properties::default();
        properties.set("bootstrap.servers", self.bootstrap_servers());
        let request_timeout_ms = REQUEST_TIMEOUT.as_millis().to_string();
        let common = [
            ("request.timeout.ms", &*request_timeout_ms),
            ("default.api.timeout.ms", "20000"),
            ("metadata.max.age.ms", "10000"),
        ];
        common.iter().chain(settings).for_each(|(key, value)| properties.set(*key, *value));
        properties
    }

    pub(crate) async fn connect_admin(&self) -> Result<Admin> {
        Ok(Admin::connect(ClientConfig::from_properties(&self.client_properties(&[]))?).await?)
    }

    /// Sends a request to one broker, even a fenced one, on a new connection.
    pub(crate) async fn call_broker<R: Request>(&self, id: MachineId, request: &R) -> Result<R::Response> {
        let config = ClientConfig::from_properties(&self.client_properties(&[]))?;
        let connection = Connection::open(&format!("{}:{CLIENT_PORT}", host_name(id)), &config).await?;
        Ok(connection.call(request).await?)
    }

    pub(crate) async fn connect_producer(&self, settings: &[(&str, &str)]) -> Result<Producer> {
        let common = [("acks", "all"), ("enable.idempotence", "true"), ("delivery.timeout.ms", "30000")];
        let properties = self.client_properties(&[&common, settings].concat());
        let producer = Producer::connect(ProducerConfig::from_properties(&properties)?).await?;
        if settings.iter().any(|(key, _)| *key == "transactional.id") {
            producer.init_transactions().await?;
        }
        Ok(producer)
    }

    pub(crate) async fn connect_consumer(&self, settings: &[(&str, &str)]) -> Result<Consumer> {
        let common = [
            ("isolation.level", "read_committed"),
            ("auto.offset.reset", "earliest"),
            ("enable.auto.commit", "false"),
        ];
        let properties = self.client_properties(&[&common, settings].concat());
        Ok(Consumer::connect(ConsumerConfig::from_properties(&properties)?).await?)
    }

    pub(crate) async fn ensure_brokers_are_up(&self, admin: &Admin) -> Result<()> {
        let brokers = Vec::from_iter(admin.cluster().refresh(Topics::None).await?.brokers.keys().copied());
        ensure!(brokers.len() == self.brokers().count(), "only the brokers {brokers:?} are up");
        Ok(())
    }
}
