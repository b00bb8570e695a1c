//! Replays an exchange between stream threads and an Apache Kafka 4.4.0 broker, recorded by the
//! program in `tests/golden/streams-groups`. The same requests must produce the same responses and
//! records.

use bytes::Bytes;
use ottla_wire::codec::Message;
use ottla_wire::messages::StreamsGroupHeartbeatResponse;

use super::*;
use crate::{Record, StreamsRecord};

fn bytes(hex: &str) -> Bytes {
    let byte = |at| u8::from_str_radix(&hex[at..at + 2], 16).expect("hexadecimal");
    (0..hex.len()).step_by(2).map(byte).collect()
}

/// Normalizes the expected differences in a response: Ottla's interval is shorter during a
/// rebalance, and Kafka lists entries in hash map order.
fn comparable(mut response: StreamsGroupHeartbeatResponse) -> StreamsGroupHeartbeatResponse {
    response.heartbeat_interval_ms = 0;
    for tasks in [&mut response.active_tasks, &mut response.standby_tasks].into_iter().flatten() {
        tasks.sort_by(|one, other| one.subtopology_id.cmp(&other.subtopology_id));
    }
    for endpoint in response.partitions_by_user_endpoint.iter_mut().flatten() {
        for partitions in [&mut endpoint.active_partitions, &mut endpoint.standby_partitions] {
            partitions.sort_by(|one, other| one.topic.cmp(&other.topic));
        }
    }
    let endpoints = response.partitions_by_user_endpoint.as_mut();
    if let Some(endpoints) = endpoints {
        endpoints.sort_by(|one, other| one.user_endpoint.host.cmp(&other.user_endpoint.host));
    }
    response
}

/// Normalizes timestamps, topic IDs and record order. Kafka writes an assignment's target records
/// in hash map order.
fn comparable_records(mut records: Vec<Record>) -> Vec<Record> {
    for record in &mut records {
        match record {
            Record::Streams(StreamsRecord::Group(entry)) => {
                entry.value.iter_mut().for_each(|value| value.metadata_hash = 0);
            }
            Record::Streams(StreamsRecord::TargetMetadata(entry)) => {
                let values = entry.value.iter_mut();
                values.for_each(|value| {
                    value.assignment_timestamp = value.assignment_timestamp.min(1);
                    // Only Ottla records when the group became empty.
                    value.unknown_tagged_fields.clear();
                });
            }
            _ => {}
        }
    }
    let target = |record: &Record| match record {
        Record::Streams(StreamsRecord::TargetMember(entry)) if entry.value.is_some() => {
            Some(entry.key.member_id.clone())
        }
        _ => None,
    };
    for targets in
        records.chunk_by_mut(|one, other| target(one).is_some() && target(other).is_some())
    {
        targets.sort_by_key(target);
    }
    records
}

#[test]
fn recorded_exchange_matches_kafka() {
    let text = include_str!("../../../../../tests/golden/streams-groups/conversation.txt");
    let mut harness = harness();
    harness.set_topics(&[]);
    let mut written = 0;
    let mut expected = Vec::new();
    let mut reply = None;
    for (number, line) in text.lines().chain(["topics "]).enumerate() {
        let (kind, rest) = line.split_once(' ').expect("a kind");
        match kind {
            "topics" => {
                let records = comparable_records(harness.log[written..].to_vec());
                assert_eq!(
                    records,
                    comparable_records(std::mem::take(&mut expected)),
                    "before line {number}"
                );
                written = harness.log.len();
                let topics: Vec<(&str, i32)> = rest
                    .split(',')
                    .filter_map(|topic| topic.split_once('='))
                    .map(|(name, count)| (name, count.parse().expect("a number")))
                    .collect();
                harness.set_topics(&topics);
            }
            "ask" => {
                let request = StreamsGroupHeartbeatRequest::decode_exact(&bytes(rest), 1);
                let heartbeat = harness.streams_heartbeat(request.expect("a request"));
                reply = Some(comparable(heartbeat.response));
            }
            "answer" => {
                let response = StreamsGroupHeartbeatResponse::decode_exact(&bytes(rest), 1);
                let response = comparable(response.expect("a response"));
                assert_eq!(reply.take(), Some(response), "line {}", number + 1);
            }
            "record" => {
                let (key, value) = rest.split_once(' ').expect("a key and a value");
                let value = (value != "-").then(|| bytes(value));
                let record = Record::decode(bytes(key), value.clone()).expect("a record");
                assert_eq!(
                    record.encode().expect("the record should encode"),
                    (bytes(key), value),
                    "line {}",
                    number + 1
                );
                expected.push(record);
            }
            other => panic!("unknown kind {other}"),
        }
    }
}
