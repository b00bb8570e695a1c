//! The heartbeat task for the consumer protocol. It joins the group, acknowledges assignments and
//! leaves.
//!
//! The task exits when the membership ends. The next poll checks the reason and either rejoins or
//! fails.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use ottla_client_core::{ApiError, Cluster, Error, Target};
use ottla_wire::Message;
use ottla_wire::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};
use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc};

use super::member::{Member, Partitions, TopicSelection};
use crate::Event;
use crate::config::ConsumerConfig;
use crate::group::heartbeat_loop::{
    HeartbeatLoop, HeartbeatProtocol, MembershipEnd, leaving_epoch,
};
use crate::group::{GroupMetadata, Membership};

/// The first version that supports regular expressions.
const REGEX_VERSION: i16 = 1;

const REGEX_UNSUPPORTED: &str = "The cluster does not support regular expressions resolution on \
     ConsumerGroupHeartbeat API version 0. It must be upgraded to use ConsumerGroupHeartbeat API version >= 1 to \
     allow to subscribe to a SubscriptionPattern.";
const PROTOCOL_UNSUPPORTED: &str = "The cluster does not support the new CONSUMER group protocol. Set \
     group.protocol=classic on the consumer configs to revert to the CLASSIC protocol until the cluster is \
     upgraded.";

/// Member state shared between the heartbeat task and polls.
pub(crate) struct MemberHandle {
    state: Mutex<(Member, Option<MembershipEnd>)>,
    changed: Notify,
}

impl MemberHandle {
    pub(crate) fn new(topics: TopicSelection) -> Self {
        Self { state: Mutex::new((Member::new(topics), None)), changed: Notify::new() }
    }

    /// Changes the subscription. A change triggers an immediate heartbeat.
    pub(crate) fn subscribe(&self, topics: TopicSelection) {
        self.change(|member| member.subscribe(topics));
    }

    /// Sets the owned partitions. A change triggers an immediate heartbeat.
    pub(crate) fn set_owned(&self, owned: Partitions) {
        self.change(|member| member.set_owned(owned));
    }

    /// Returns the target assignment, or `None` once it has been reconciled.
    pub(crate) fn target(&self) -> Option<Partitions> {
        self.state.lock().0.target().cloned()
    }

    /// Returns why the membership ended, or `None` if it is still active.
    pub(crate) fn ended(&self) -> Option<MembershipEnd> {
        self.state.lock().1.clone()
    }

    fn change(&self, change: impl FnOnce(&mut Member)) {
        let mut state = self.state.lock();
        let had_changes = state.0.has_unreported_changes();
        change(&mut state.0);
        if !had_changes && state.0.has_unreported_changes() {
            self.changed.notify_one();
        }
    }
}

/// The heartbeat task for a single membership.
pub(crate) struct HeartbeatTask {
    pub(crate) cluster: Cluster,
    pub(crate) config: ConsumerConfig,
    pub(crate) membership: Arc<Membership>,
    pub(crate) member: Arc<MemberHandle>,
    pub(crate) events: mpsc::Sender<Event>,
}

impl HeartbeatTask {
    /// Sends heartbeats until the membership ends.
    pub(crate) async fn run(self) {
        let heartbeats = HeartbeatLoop {
            cluster: &self.cluster,
            config: &self.config,
            membership: &self.membership,
            changed: &self.member.changed,
        };
        let ended = heartbeats.run(&self).await;
        self.member.state.lock().1 = Some(ended);
        // Wake a waiting poll. If the queue is full, the events already in it will do so.
        let _ = self.events.try_send(Event::GroupChanged);
    }
}

impl HeartbeatProtocol for HeartbeatTask {
    fn has_unreported_changes(&self) -> bool {
        self.member.state.lock().0.has_unreported_changes()
    }

    async fn send_heartbeat(&self) -> Result<Duration, Error> {
        let metadata = self.membership.metadata();
        let (mut request, is_full) = self.member.state.lock().0.next_heartbeat();
        request.group_id.clone_from(&metadata.group_id);
        request.member_id.clone_from(&metadata.member_id);
        request.instance_id.clone_from(&metadata.instance_id);
        if is_full {
            let timeout = self.config.poll_interval_max.as_millis();
            request.rebalance_timeout_ms = i32::try_from(timeout).unwrap_or(i32::MAX);
            request.server_assignor.clone_from(&self.config.remote_assignor);
            let rack = &self.config.client.rack;
            request.rack_id = Some(rack.clone()).filter(|rack| !rack.is_empty());
        }
        let mut versions = <ConsumerGroupHeartbeatRequest as Message>::VERSIONS;
        if request.subscribed_topic_regex.is_some() {
            versions = REGEX_VERSION..=*versions.end();
        }
        let target = self.membership.target();
        let attempt = self.cluster.attempt(&target, &versions, &|_| request.clone(), None).await;
        let checked = attempt.and_then(|(response, _)| {
            ApiError::check(response.error_code, response.error_message.clone())?;
            Ok(response)
        });
        let mut state = self.member.state.lock();
        let response = checked.inspect_err(|_| state.0.heartbeat_failed())?;
        self.membership.mark_joined(metadata.member_id, response.member_epoch);
        state.0.heartbeat_succeeded(response.member_epoch, assignment(&response));
        if state.0.target().is_some() {
            // Wake a waiting poll. If the queue is full, the events already in it will do so.
            let _ = self.events.try_send(Event::GroupChanged);
        }
        Ok(Duration::from_millis(u64::try_from(response.heartbeat_interval_ms).unwrap_or(0)))
    }

    async fn leave(&self) {
        leave(&self.cluster, &self.membership.metadata()).await;
    }

    fn unsupported(error: &Error) -> &'static str {
        let supports_older =
            matches!(error, Error::UnsupportedVersion { detail, .. } if !detail.is_empty());
        if supports_older { REGEX_UNSUPPORTED } else { PROTOCOL_UNSUPPORTED }
    }
}

fn assignment(response: &ConsumerGroupHeartbeatResponse) -> Option<Partitions> {
    let topics = &response.assignment.as_ref()?.topic_partitions;
    let mut assigned = Partitions::new();
    for topic in topics {
        let partitions: &mut BTreeSet<i32> = assigned.entry(topic.topic_id).or_default();
        partitions.extend(&topic.partitions);
    }
    assigned.retain(|_, partitions| !partitions.is_empty());
    Some(assigned)
}

/// Sends the leave heartbeat. A dynamic member leaves permanently, and a static member leaves
/// temporarily.
pub(crate) async fn leave(cluster: &Cluster, metadata: &GroupMetadata) {
    let member_epoch = leaving_epoch(metadata);
    let build = |_| ConsumerGroupHeartbeatRequest {
        group_id: metadata.group_id.clone(),
        member_id: metadata.member_id.clone(),
        instance_id: metadata.instance_id.clone(),
        member_epoch,
        ..ConsumerGroupHeartbeatRequest::default()
    };
    let target = Target::Group(metadata.group_id.clone());
    let versions = <ConsumerGroupHeartbeatRequest as Message>::VERSIONS;
    if let Err(error) = cluster.attempt(&target, &versions, &build, None).await {
        // The coordinator removes the member when its session times out.
        tracing::debug!(%error, group = %metadata.group_id, "leaving the group failed");
    }
}
