//! Tests streams groups through their requests and responses.

mod conversation;
mod membership;
mod offsets;
mod topics;

use std::collections::BTreeSet;

use ottla_wire::ErrorCode;
use ottla_wire::messages::streams_group_describe_response::DescribedGroup;
use ottla_wire::messages::streams_group_heartbeat_request::{
    Subtopology, TaskIds, TopicInfo, Topology,
};
use ottla_wire::messages::{StreamsGroupDescribeRequest, StreamsGroupHeartbeatRequest};

use super::StreamsHeartbeat;
use crate::harness::{GROUP, Harness, code, hard_state};
use crate::{Body, Config, Response, StreamsConfig};

const REBALANCE_MS: i32 = 60_000;
/// Source topic, and the internal topics of [`topology`].
const TOPICS: [(&str, i32); 3] =
    [("in", 4), ("app-by-key-repartition", 4), ("app-counts-changelog", 4)];

/// Builds two subtopologies connected by a repartition topic. The second is stateful.
fn topology() -> Topology {
    let topic = |name: &str| TopicInfo { name: name.to_owned(), ..TopicInfo::default() };
    let names = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
    let reader = Subtopology {
        subtopology_id: "0".to_owned(),
        source_topics: names(&["in"]),
        repartition_sink_topics: names(&["app-by-key-repartition"]),
        ..Subtopology::default()
    };
    let counter = Subtopology {
        subtopology_id: "1".to_owned(),
        repartition_source_topics: vec![topic("app-by-key-repartition")],
        state_changelog_topics: vec![topic("app-counts-changelog")],
        ..Subtopology::default()
    };
    Topology { epoch: 0, subtopologies: vec![reader, counter], ..Topology::default() }
}

/// A thread's view of its membership.
#[derive(Clone, Debug, Default)]
struct Thread {
    id: String,
    process: String,
    instance: Option<String>,
    epoch: i32,
    /// Tasks as `subtopology_partition`.
    active: BTreeSet<String>,
    standby: BTreeSet<String>,
}

impl Thread {
    fn new(id: &str, process: &str) -> Self {
        Self { id: id.to_owned(), process: process.to_owned(), ..Self::default() }
    }

    fn joining(&self) -> StreamsGroupHeartbeatRequest {
        StreamsGroupHeartbeatRequest {
            member_epoch: 0,
            rebalance_timeout_ms: REBALANCE_MS,
            topology: Some(topology()),
            process_id: Some(self.process.clone()),
            active_tasks: Some(Vec::new()),
            standby_tasks: Some(Vec::new()),
            warmup_tasks: Some(Vec::new()),
            ..self.short()
        }
    }

    fn short(&self) -> StreamsGroupHeartbeatRequest {
        StreamsGroupHeartbeatRequest {
            group_id: GROUP.to_owned(),
            member_id: self.id.clone(),
            member_epoch: self.epoch,
            instance_id: self.instance.clone(),
            ..StreamsGroupHeartbeatRequest::default()
        }
    }

    /// Builds a heartbeat that reports the thread's tasks.
    fn full(&self) -> StreamsGroupHeartbeatRequest {
        let tasks = |tasks: &BTreeSet<String>| -> Option<Vec<TaskIds>> {
            let ids = tasks.iter().map(|task| {
                let (subtopology, partition) = task.split_once('_').expect("a task");
                TaskIds {
                    subtopology_id: subtopology.to_owned(),
                    partitions: vec![partition.parse().expect("a number")],
                    ..TaskIds::default()
                }
            });
            Some(ids.collect())
        };
        StreamsGroupHeartbeatRequest {
            active_tasks: tasks(&self.active),
            standby_tasks: tasks(&self.standby),
            warmup_tasks: Some(Vec::new()),
            ..self.short()
        }
    }

    fn take(&mut self, heartbeat: &StreamsHeartbeat) {
        use ottla_wire::messages::streams_group_heartbeat_response::TaskIds;
        let response = &heartbeat.response;
        assert_eq!(code(response.error_code), ErrorCode::None, "{:?}", response.error_message);
        self.epoch = response.member_epoch;
        let names = |ids: &TaskIds| {
            let id = ids.subtopology_id.clone();
            ids.partitions
                .iter()
                .map(move |partition| format!("{id}_{partition}"))
                .collect::<Vec<_>>()
        };
        if let Some(tasks) = &response.active_tasks {
            self.active = tasks.iter().flat_map(names).collect();
        }
        if let Some(tasks) = &response.standby_tasks {
            self.standby = tasks.iter().flat_map(names).collect();
        }
    }
}

impl Harness {
    fn streams_heartbeat(&mut self, request: StreamsGroupHeartbeatRequest) -> StreamsHeartbeat {
        match self.call(1, Body::StreamsGroupHeartbeat(request)) {
            Response::StreamsGroupHeartbeat(heartbeat) => *heartbeat,
            other => panic!("expected a heartbeat response, got {other:?}"),
        }
    }

    /// Sends a heartbeat that must be rejected, and returns the error.
    fn rejected_heartbeat(&mut self, request: StreamsGroupHeartbeatRequest) -> (ErrorCode, String) {
        let written = self.log.len();
        let response = self.streams_heartbeat(request).response;
        assert_eq!(self.log.len(), written, "a rejected request should write nothing");
        (code(response.error_code), response.error_message.unwrap_or_default())
    }

    /// Sends a heartbeat and returns the status codes in the response.
    fn send_heartbeat(&mut self, thread: &mut Thread) -> Vec<i8> {
        let request = if thread.epoch <= 0 { thread.joining() } else { thread.full() };
        let heartbeat = self.streams_heartbeat(request);
        thread.take(&heartbeat);
        let statuses = heartbeat.response.status.unwrap_or_default();
        statuses.iter().map(|status| status.status_code).collect()
    }

    fn describe_streams(&mut self) -> DescribedGroup {
        let request = StreamsGroupDescribeRequest {
            group_ids: vec![GROUP.to_owned()],
            ..StreamsGroupDescribeRequest::default()
        };
        match self.call(1, Body::StreamsGroupDescribe(request)) {
            Response::StreamsGroupDescribe(mut response) => response.groups.remove(0),
            other => panic!("expected a describe response, got {other:?}"),
        }
    }

    /// Sends heartbeats from all threads until the group is stable.
    fn settle_threads(&mut self, threads: &mut [&mut Thread]) {
        for _ in 0..20 {
            self.advance(1_000);
            let mut is_quiet = true;
            for thread in threads.iter_mut() {
                let before = (thread.epoch, thread.active.clone(), thread.standby.clone());
                self.send_heartbeat(thread);
                is_quiet &= before == (thread.epoch, thread.active.clone(), thread.standby.clone());
            }
            if is_quiet && self.describe_streams().group_state == "Stable" {
                let (running, loaded) = self.running_and_replayed();
                assert_eq!(hard_state(loaded), hard_state(running));
                return;
            }
        }
        panic!("the group never became stable: {threads:?}");
    }
}

/// Creates a harness with all topics and no assignment delays.
fn harness() -> Harness {
    harness_with(StreamsConfig { assignment_interval_ms: 0, ..StreamsConfig::default() })
}

fn harness_with(streams: StreamsConfig) -> Harness {
    let streams = StreamsConfig { initial_rebalance_delay_ms: 0, ..streams };
    let mut harness = Harness::new(Config { streams, ..Config::default() });
    harness.set_topics(&TOPICS);
    harness
}
