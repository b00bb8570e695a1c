//! The share partition state requests that brokers send to the share coordinator.

use super::terms::text;
use crate::differ::case::{Case, unknown_id};
use crate::differ::variables::Variables;
use ottla_wire::Uuid;
use ottla_wire::messages::write_share_group_state_request::{self as write, StateBatch};
use ottla_wire::messages::{
    DeleteShareGroupStateRequest, FindCoordinatorRequest, InitializeShareGroupStateRequest,
    ReadShareGroupStateRequest, ReadShareGroupStateSummaryRequest, WriteShareGroupStateRequest,
    delete_share_group_state_request as delete, initialize_share_group_state_request as initialize,
    read_share_group_state_request as read, read_share_group_state_summary_request as summary,
};

const TOPIC: &str = "share-state";
const GROUP: &str = "sharers";

pub fn cases() -> Vec<Case> {
    let mut case = Case::new("state of share partitions");
    case.topic(TOPIC, 2, &[]);
    // Any ID works, and a fixed ID is printed identically for both servers.
    let find = |_: &Variables| FindCoordinatorRequest {
        key_type: 2,
        coordinator_keys: vec![format!("{GROUP}:{}:0", unknown_id())],
        ..Default::default()
    };
    case.request(6, "the coordinator", find).until("coordinators[0].errorCode", "0");
    summarize(&mut case, "before there is any");
    read(&mut case, "before there is any", 0);
    write(&mut case, "before there is any", 0, 0, 0);
    for (name, partition, state_epoch) in
        [("no partition", 9, 0), ("a partition below 0", -1, 0), ("an epoch below 0", 0, -1)]
    {
        initialize(&mut case, name, partition, state_epoch, 0);
    }
    initialize(&mut case, "without a start", 0, 2, -1);
    initialize(&mut case, "with an older epoch", 0, 1, 5);
    read(&mut case, "for a leader", 3);
    write(&mut case, "by the leader", 2, 3, 10);
    write(&mut case, "by the leader before", 2, 2, 11);
    write(&mut case, "for the state before", 1, 3, 11);
    write(&mut case, "with an earlier start", 2, 3, 4);
    read(&mut case, "by the leader before", 2);
    read(&mut case, "by a leader below 0", -1);
    case.restart();
    case.request(6, "the coordinator", find).until("coordinators[0].errorCode", "0");
    read(&mut case, "after a start", 3);
    summarize(&mut case, "after a start");
    for name in ["once", "twice"] {
        case.request(0, &format!("deletes {name}"), |variables| DeleteShareGroupStateRequest {
            group_id: text(GROUP),
            topics: vec![deleted(variables.id(TOPIC))],
            ..Default::default()
        })
        .retry_while_busy();
    }
    summarize(&mut case, "after the end");
    vec![case]
}

fn deleted(topic_id: Uuid) -> delete::DeleteStateData {
    delete::DeleteStateData {
        topic_id,
        partitions: vec![delete::PartitionData::default()],
        ..Default::default()
    }
}

fn initialize(case: &mut Case, name: &str, partition: i32, state_epoch: i32, start_offset: i64) {
    case.request(0, &format!("initializes {name}"), move |variables| {
        let part = initialize::PartitionData {
            partition,
            state_epoch,
            start_offset,
            ..Default::default()
        };
        let topic = initialize::InitializeStateData {
            topic_id: variables.id(TOPIC),
            partitions: vec![part],
            ..Default::default()
        };
        InitializeShareGroupStateRequest {
            group_id: text(GROUP),
            topics: vec![topic],
            ..Default::default()
        }
    })
    .retry_while_busy();
}

fn read(case: &mut Case, name: &str, leader_epoch: i32) {
    case.request(0, &format!("reads {name}"), move |variables| ReadShareGroupStateRequest {
        group_id: text(GROUP),
        topics: vec![read::ReadStateData {
            topic_id: variables.id(TOPIC),
            partitions: vec![read::PartitionData { leader_epoch, ..Default::default() }],
            ..Default::default()
        }],
        ..Default::default()
    })
    .retry_while_busy();
}

fn write(case: &mut Case, name: &str, state_epoch: i32, leader_epoch: i32, start_offset: i64) {
    case.versions(&format!("writes {name}"), move |variables, version| {
        let batch = StateBatch {
            first_offset: start_offset + 2,
            last_offset: start_offset + 8,
            delivery_state: 2,
            delivery_count: 1,
            ..Default::default()
        };
        let part = write::PartitionData {
            state_epoch,
            leader_epoch,
            start_offset,
            delivery_complete_count: if version == 0 { -1 } else { 7 },
            state_batches: vec![batch],
            ..Default::default()
        };
        let topic = write::WriteStateData {
            topic_id: variables.id(TOPIC),
            partitions: vec![part],
            ..Default::default()
        };
        WriteShareGroupStateRequest {
            group_id: text(GROUP),
            topics: vec![topic],
            ..Default::default()
        }
    });
}

fn summarize(case: &mut Case, name: &str) {
    case.versions(&format!("summary {name}"), |variables, _| {
        let partitions = [0, 1]
            .map(|partition| summary::PartitionData { partition, ..Default::default() })
            .to_vec();
        let topic_id = variables.id(TOPIC);
        ReadShareGroupStateSummaryRequest {
            group_id: text(GROUP),
            topics: vec![summary::ReadStateSummaryData {
                topic_id,
                partitions,
                ..Default::default()
            }],
            ..Default::default()
        }
    });
}
