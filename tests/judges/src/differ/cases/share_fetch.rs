//! ShareFetch and ShareAcknowledge: sessions, acquired records, and the precedence of errors.

use super::batches::plain;
use crate::differ::case::{Case, unknown_id};
use crate::differ::cases::terms::{some, text};
use crate::differ::variables::Variables;
use ottla_wire::messages::initialize_share_group_state_request::{
    InitializeStateData, PartitionData,
};
use ottla_wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ottla_wire::messages::share_acknowledge_request::{
    AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch as AcknowledgedBatch,
};
use ottla_wire::messages::share_fetch_request::{
    AcknowledgementBatch, FetchPartition, FetchTopic, ForgottenTopic,
};
use ottla_wire::messages::{
    InitializeShareGroupStateRequest, ProduceRequest, ShareAcknowledgeRequest, ShareFetchRequest,
};
use ottla_wire::{Records, Uuid};

/// First offset, last offset and acknowledgment types.
type AcknowledgedRange = (i64, i64, &'static [i8]);

const TOPIC: &str = "shared-a";

pub fn cases() -> Vec<Case> {
    vec![rejections(), lifecycle()]
}

fn fetch(epoch: i32, topic_id: Uuid, given: &[AcknowledgedRange]) -> ShareFetchRequest {
    let batches = given.iter().map(|(first_offset, last_offset, types)| AcknowledgementBatch {
        first_offset: *first_offset,
        last_offset: *last_offset,
        acknowledge_types: types.to_vec(),
        ..Default::default()
    });
    let partition =
        FetchPartition { acknowledgement_batches: batches.collect(), ..Default::default() };
    let topic = FetchTopic { topic_id, partitions: vec![partition], ..Default::default() };
    ShareFetchRequest {
        group_id: some("share-g"),
        member_id: some("m"),
        share_session_epoch: epoch,
        max_wait_ms: 500,
        min_bytes: 1,
        max_bytes: 1 << 20,
        max_records: 100,
        batch_size: 100,
        topics: vec![topic],
        ..Default::default()
    }
}

fn acknowledge(epoch: i32, topic_id: Uuid, given: AcknowledgedRange) -> ShareAcknowledgeRequest {
    let (first_offset, last_offset, types) = given;
    let batch = AcknowledgedBatch {
        first_offset,
        last_offset,
        acknowledge_types: types.to_vec(),
        ..Default::default()
    };
    let partition =
        AcknowledgePartition { acknowledgement_batches: vec![batch], ..Default::default() };
    let topic = AcknowledgeTopic { topic_id, partitions: vec![partition], ..Default::default() };
    ShareAcknowledgeRequest {
        group_id: some("share-g"),
        member_id: some("m"),
        share_session_epoch: epoch,
        topics: vec![topic],
        ..Default::default()
    }
}

fn rejections() -> Case {
    let mut case = Case::new("requests of share groups that are refused");
    let id = unknown_id();
    let requests = [
        ("no group id", ShareFetchRequest { group_id: None, ..fetch(0, id, &[]) }),
        ("no member id", ShareFetchRequest { member_id: None, ..fetch(0, id, &[]) }),
        ("an empty member id", ShareFetchRequest { member_id: some(""), ..fetch(0, id, &[]) }),
        (
            "a long member id",
            ShareFetchRequest { member_id: Some("m".repeat(37)), ..fetch(0, id, &[]) },
        ),
        ("a session that is not there", fetch(1, id, &[])),
        ("closes a session that is not there", fetch(-1, id, &[])),
        ("acknowledges in the first request", fetch(0, id, &[(0, 0, &[1])])),
        ("a topic that is not there", fetch(0, id, &[])),
    ];
    for (name, request) in requests {
        for version in [1, 2] {
            let request = request.clone();
            case.request(version, name, move |_| request.clone());
        }
    }
    case.request(2, "a renewal that fetches", move |_| ShareFetchRequest {
        is_renew_ack: true,
        ..fetch(1, id, &[])
    });
    for epoch in [0, 7, -1] {
        case.request(2, &format!("acknowledges in epoch {epoch}"), move |_| {
            ShareAcknowledgeRequest { member_id: some("n"), ..acknowledge(epoch, id, (0, 0, &[1])) }
        });
    }
    case
}

fn lifecycle() -> Case {
    let mut case = Case::new("a member of a share group");
    case.topic(TOPIC, 1, &[]);
    for count in [3, 2] {
        case.request(12, "set up records", move |_| ProduceRequest {
            acks: -1,
            timeout_ms: 5_000,
            topic_data: vec![TopicProduceData {
                name: text(TOPIC),
                partition_data: vec![PartitionProduceData {
                    records: Some(Records::Bytes(plain(count))),
                    ..Default::default()
                }],
                ..Default::default()
            }],
            ..Default::default()
        });
    }
    case.request(0, "set up the share partition", |variables| InitializeShareGroupStateRequest {
        group_id: text("share-g"),
        topics: vec![InitializeStateData {
            topic_id: variables.id(TOPIC),
            partitions: vec![PartitionData {
                state_epoch: 1,
                start_offset: 0,
                ..Default::default()
            }],
            ..Default::default()
        }],
        ..Default::default()
    })
    .retry_while_busy();
    let mut next = 0;
    let mut ask = |case: &mut Case, name: &str, given: &'static [AcknowledgedRange]| {
        let epoch = next;
        next += 1;
        // When records are expected, wait long enough even for a busy machine.
        let releases = given.iter().any(|(.., types)| types.contains(&2));
        let max_wait_ms = if epoch == 0 || releases { 5_000 } else { 200 };
        case.request(2, name, move |variables: &Variables| ShareFetchRequest {
            max_wait_ms,
            ..fetch(epoch, variables.id(TOPIC), given)
        });
    };
    ask(&mut case, "acquires all records", &[]);
    ask(&mut case, "accepts, releases and rejects", &[(0, 0, &[1]), (1, 2, &[2]), (3, 3, &[3])]);
    ask(&mut case, "accepts again", &[(3, 3, &[1])]);
    ask(&mut case, "accepts what was never acquired", &[(9, 9, &[1])]);
    ask(&mut case, "accepts beyond the end", &[(4, 9, &[1])]);
    ask(&mut case, "a type for each", &[(1, 2, &[1, 2])]);
    ask(&mut case, "too few types", &[(1, 2, &[1, 1, 1])]);
    ask(&mut case, "no types", &[(2, 2, &[])]);
    ask(&mut case, "an unknown type", &[(2, 2, &[5])]);
    ask(&mut case, "a renewal that is not announced", &[(2, 2, &[4])]);
    ask(&mut case, "ranges out of order", &[(4, 4, &[1]), (2, 2, &[1])]);
    ask(&mut case, "a range that ends before it begins", &[(4, 2, &[1])]);
    case.request(2, "another member acknowledges", |variables| ShareAcknowledgeRequest {
        member_id: some("n"),
        ..acknowledge(1, variables.id(TOPIC), (2, 2, &[1]))
    });
    let epoch = next;
    case.request(2, "forgets the partition", move |variables| ShareFetchRequest {
        topics: Vec::new(),
        forgotten_topics_data: vec![ForgottenTopic {
            topic_id: variables.id(TOPIC),
            partitions: vec![0],
            ..Default::default()
        }],
        ..fetch(epoch, variables.id(TOPIC), &[])
    });
    case.request(2, "renews a lock", move |variables| ShareAcknowledgeRequest {
        is_renew_ack: true,
        ..acknowledge(epoch + 1, variables.id(TOPIC), (4, 4, &[4]))
    });
    case.request(2, "closes the session", |variables| {
        acknowledge(-1, variables.id(TOPIC), (4, 4, &[1]))
    });
    case.request(2, "goes on with it", move |variables| fetch(epoch + 2, variables.id(TOPIC), &[]));
    case
}
