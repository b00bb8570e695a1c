//! Producers that write until the node goes down, and remember what was acknowledged.

use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};

use history::{Expect, Guarantee, check_records};
use ottla_wire::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use ottla_wire::messages::offset_fetch_request::OffsetFetchRequestTopic;
use ottla_wire::messages::{OffsetCommitRequest, OffsetFetchRequest};

use crate::harness::client::Client;
use crate::harness::node::Node;
use crate::harness::wait::until;

/// Each topic has its own producer and group.
const TOPICS: [&str; 3] = ["load-a", "load-b", "load-c"];

/// The writes of one topic's producer.
struct Writes {
    sent: Vec<(String, Expect)>,
    committed: i64,
    created: Vec<String>,
}

impl Default for Writes {
    fn default() -> Self {
        Writes { sent: Vec::new(), committed: -1, created: Vec::new() }
    }
}

/// The load generator, with every write that has been acknowledged so far.
#[derive(Default)]
pub struct Load {
    topics: [Mutex<Writes>; TOPICS.len()],
    acknowledged: AtomicUsize,
}

impl Load {
    /// Creates the topics, with segments small enough to roll frequently.
    pub fn prepare(node: &Node) -> Load {
        let mut client = Client::connect(node.address);
        for topic in TOPICS {
            client.create_topic(topic, 1, &[("segment.bytes", "1048576")]);
        }
        Load::default()
    }

    /// Writes from several threads until the connections close. `during` runs concurrently, and can
    /// read the number of acknowledgments so far.
    pub fn run(&self, node: Node, during: impl FnOnce(&AtomicUsize, Node)) {
        self.acknowledged.store(0, Ordering::Relaxed);
        let address = node.address;
        std::thread::scope(|scope| {
            for (topic, writes) in TOPICS.iter().zip(&self.topics) {
                let acknowledged = &self.acknowledged;
                // Connect first, because `during` may kill the node before the thread runs.
                let mut client = Client::connect(address);
                scope.spawn(move || {
                    let mut writes = writes.lock().expect("no thread panicked");
                    while write(&mut client, topic, &mut writes).is_some() {
                        acknowledged.fetch_add(1, Ordering::Relaxed);
                    }
                });
            }
            during(&self.acknowledged, node);
        });
    }

    /// Checks that every acknowledged record is at its offset, and that every stored record was
    /// sent, and is stored once and in order.
    #[track_caller]
    pub fn verify(&self, node: &Node) {
        let mut client = Client::connect(node.address);
        for (topic, writes) in TOPICS.iter().zip(&self.topics) {
            let writes = writes.lock().expect("no thread panicked");
            let values = client.read_all(topic);
            let sent = writes.sent.iter().map(|(value, expect)| (value.as_str(), *expect));
            let found = values.iter().map(|value| str::from_utf8(value).expect("valid text"));
            check_records(topic, Guarantee::InOrder, sent, (0..).zip(found))
                .expect("the log matches the writes");
            let committed = committed(&mut client, topic);
            assert!(
                committed >= writes.committed,
                "{topic}: the committed offset went back to {committed}"
            );
            for created in &writes.created {
                assert_eq!(client.end_offset(created), 0, "{created}");
            }
        }
    }
}

/// Performs one round of writes. Returns `None` if the connection is closed.
fn write(client: &mut Client, topic: &str, writes: &mut Writes) -> Option<()> {
    // The values vary in length, and are long enough to fill many segments.
    let number = writes.sent.len();
    let value = format!("{number}.{}", "x".repeat(2_000 + number % 5_000));
    writes.sent.push((value.clone(), Expect::Optional));
    let written = client.produce(topic, &[value.as_bytes()]).ok()?;
    match written {
        Ok(offset) => writes.sent[number] = (value, Expect::At(offset)),
        // NOT_LEADER_OR_FOLLOWER: the node is shutting down and has given up its partitions.
        Err(6) => return None,
        Err(code) => panic!("{topic} rejected a record with error code {code}"),
    }
    if number % 10 == 3 {
        commit(client, topic, number as i64)?;
        writes.committed = number as i64;
    }
    if number % 50 == 7 {
        let name = format!("{topic}-{number}");
        if !client.try_create_topic(&name).ok()? {
            return None;
        }
        writes.created.push(name);
    }
    Some(())
}

fn commit(client: &mut Client, topic: &str, offset: i64) -> Option<()> {
    let request = OffsetCommitRequest {
        group_id: topic.to_owned(),
        generation_id_or_member_epoch: -1,
        topics: vec![OffsetCommitRequestTopic {
            name: topic.to_owned(),
            partitions: vec![OffsetCommitRequestPartition {
                committed_offset: offset,
                ..OffsetCommitRequestPartition::default()
            }],
            ..OffsetCommitRequestTopic::default()
        }],
        ..OffsetCommitRequest::default()
    };
    // A coordinator that is still loading or being created returns a retriable error.
    until("the coordinator takes a commit", || {
        let response = match client.call(&request, 7) {
            Ok(response) => response,
            Err(_) => return Some(None),
        };
        match response.topics[0].partitions[0].error_code {
            0 => Some(Some(())),
            14..=16 => find_coordinator(client, topic).err().map(|_| None),
            code => panic!("a commit for {topic} was rejected with error code {code}"),
        }
    })
}

/// Triggers creation of the offsets topic if it does not exist.
fn find_coordinator(client: &mut Client, group: &str) -> std::io::Result<()> {
    let request = ottla_wire::messages::FindCoordinatorRequest {
        key: group.to_owned(),
        ..Default::default()
    };
    client.call(&request, 2).map(|_| ())
}

fn committed(client: &mut Client, topic: &str) -> i64 {
    let request = OffsetFetchRequest {
        group_id: topic.to_owned(),
        topics: Some(vec![OffsetFetchRequestTopic {
            name: topic.to_owned(),
            partition_indexes: vec![0],
            ..OffsetFetchRequestTopic::default()
        }]),
        ..OffsetFetchRequest::default()
    };
    until("the coordinator returns the offset", || {
        let response = client.call(&request, 5).expect("the server responds");
        match response.error_code {
            0 => Some(response.topics[0].partitions[0].committed_offset),
            14..=16 => {
                find_coordinator(client, topic).expect("the server responds");
                None
            }
            code => panic!("{topic}: error code {code}"),
        }
    })
}
