//! With one partition instead of twelve, the floor would get another load than the brokers beside it, and no row would say so.

use dohle_protocol::builder::RecordBatchBuilder;
use dohle_protocol::messages::metadata::{MetadataRequest, MetadataRequestTopic};
use dohle_protocol::messages::produce::{PartitionProduceData, ProduceRequest, TopicProduceData};
use dohle_protocol::{Request, frame};
use std::io::{Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::process::{Child, Command};
use std::time::Duration;

const VERSION: i16 = 9;

struct Floor(Child);

impl Drop for Floor {
    fn drop(&mut self) {
        self.0.kill().ok();
        self.0.wait().ok();
    }
}

/// Starts a floor, and sends it one request.
#[expect(clippy::disallowed_methods, reason = "nothing announces that another process listens")]
fn call<R: Request>(request: &R) -> R::Response {
    // No other test takes a port on this address.
    let [_, high, middle, low] = std::process::id().to_be_bytes();
    let host = Ipv4Addr::new(127, high + 1, middle, low);
    let address = TcpListener::bind((host, 0)).unwrap().local_addr().unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_dohle-floor"));
    let mut floor = Floor(command.args([&address.to_string(), "/dev/null", "sink"]).spawn().unwrap());
    let mut socket = loop {
        if let Ok(socket) = TcpStream::connect(address) {
            break socket;
        }
        assert!(floor.0.try_wait().unwrap().is_none(), "the floor has exited");
        std::thread::sleep(Duration::from_millis(10));
    };
    let bytes = frame::request(VERSION, 1, None, request).unwrap().to_bytes();
    socket.write_all(&bytes).unwrap();
    let mut length = [0; 4];
    socket.read_exact(&mut length).unwrap();
    let mut bytes = vec![0; u32::from_be_bytes(length) as usize];
    socket.read_exact(&mut bytes).unwrap();
    frame::read_response::<R>(bytes.into(), VERSION).unwrap().1
}

#[test]
fn the_name_of_a_topic_gives_its_partitions() {
    let topics = ["a", "a.b", "a.3"].map(|name| MetadataRequestTopic {
        name: Some(name.to_owned()),
        ..MetadataRequestTopic::default()
    });
    let response = call(&MetadataRequest {
        topics: Some(topics.to_vec()),
        ..MetadataRequest::default()
    });

    let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    assert_eq!(Vec::from_iter(partitions.map(|each| each.partition_index)), [0, 0, 0, 1, 2]);
}

#[test]
fn a_response_to_produce_names_each_partition() {
    let mut builder = RecordBatchBuilder::new();
    builder.append(0, None, Some(b"a"), &[]);
    let batch = builder.build();
    let partitions = [2, 1].map(|index| PartitionProduceData {
        index,
        records: Some(batch.clone()),
        ..PartitionProduceData::default()
    });
    let response = call(&ProduceRequest {
        acks: -1,
        topic_data: vec![TopicProduceData {
            name: "a.3".to_owned(),
            partition_data: partitions.to_vec(),
            ..TopicProduceData::default()
        }],
        ..ProduceRequest::default()
    });

    let partitions = &response.responses[0].partition_responses;
    assert_eq!(Vec::from_iter(partitions.iter().map(|each| each.index)), [2, 1]);
}
