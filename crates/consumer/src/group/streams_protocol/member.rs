//! A consumer as a member of a streams group, and its heartbeat task.

use std::sync::Arc;
use std::time::Duration;

use ottla_client_core::{ApiError, Cluster, Error};
use ottla_wire::messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};
use ottla_wire::{ErrorCode, Message};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::state::{MemberState, StreamsMemberConfig};
use super::view::{StreamsGroupView, StreamsTasks, TaskOffsets};
use crate::client::{AbortOnDrop, Consumer, misuse};
use crate::config::{ConsumerConfig, GroupProtocol};
use crate::group::Membership;
use crate::group::heartbeat_loop::{
    HeartbeatLoop, HeartbeatProtocol, MembershipEnd, leaving_epoch,
};

const PROTOCOL_UNSUPPORTED: &str = "The cluster does not support the STREAMS group protocol. Brokers need the feature \
     streams.version=1 and must list streams in group.coordinator.rebalance.protocols. Until then, \
     set group.protocol=classic.";

/// A change in streams group membership.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum StreamsEvent {
    /// The coordinator responded to a heartbeat. Commit and close any tasks that are not in the
    /// view, then call [`StreamsMember::set_held`].
    Heartbeat(Box<StreamsGroupView>),
    /// The member was removed, and its tasks may already belong to another member. Close them
    /// without committing, then rejoin.
    Lost,
}

/// A consumer's membership in a streams group (KIP-1071). Handles the group protocol for one stream
/// thread.
///
/// The coordinator assigns tasks, not partitions. The caller [assigns](Consumer::assign) the tasks'
/// partitions to the consumer, which commits as this member. Heartbeats run in the background as
/// long as [`poll`](Self::poll) is called at least every `max.poll.interval.ms`. If the member is
/// dropped without calling [`leave`](Self::leave), it stays in the group until its session times
/// out.
pub struct StreamsMember {
    sender: Sender,
    /// The current membership, and its heartbeat task.
    joined: Option<(Arc<Shared>, AbortOnDrop)>,
    /// Whether a join has been attempted, in which case the coordinator may know the member.
    has_joined: bool,
}

/// Per-membership state shared between the heartbeat task and the caller.
struct Shared {
    state: Mutex<MemberState>,
    /// Notified when the member has changes to report.
    changed: Notify,
    /// The latest event not yet returned by a poll. A new event overwrites it.
    event: Mutex<Option<Result<StreamsEvent, Error>>>,
    has_event: Notify,
}

impl StreamsMember {
    /// Creates a member that has not joined yet. Fails unless the consumer has a `group.id`, uses
    /// `group.protocol=consumer` (so that it generates its member ID) and has no subscription.
    pub fn new(consumer: &Consumer) -> Result<Self, Error> {
        let membership =
            consumer.membership.clone().filter(|own| own.protocol == GroupProtocol::Consumer);
        let Some(membership) = membership.filter(|_| consumer.subscribed.is_none()) else {
            let detail = "a streams group needs a consumer with a group.id and group.protocol=consumer, without a \
                          subscription";
            return Err(misuse(detail.to_owned()));
        };
        membership.commit_only_as_member();
        let cluster = consumer.cluster.clone();
        let config = consumer.config.clone();
        Ok(Self { sender: Sender { cluster, config, membership }, joined: None, has_joined: false })
    }

    /// Starts joining the group with no tasks. [`poll`](Self::poll) returns the result. A static
    /// member that has joined before must call [`suspend`](Self::suspend) first.
    pub fn join(&mut self, config: StreamsMemberConfig, offsets: TaskOffsets) {
        self.stop_heartbeats();
        self.sender.membership.record_poll();
        let shared = Arc::new(Shared {
            state: Mutex::new(MemberState::new(config, &self.sender.config, offsets)),
            changed: Notify::new(),
            event: Mutex::default(),
            has_event: Notify::new(),
        });
        let task = HeartbeatTask { sender: self.sender.clone(), shared: Arc::clone(&shared) };
        self.joined = Some((shared, AbortOnDrop::new(task.run())));
        self.has_joined = true;
    }

    /// Waits for the next event. Fails if the coordinator rejects the member, or if the member has
    /// not joined.
    ///
    /// Cancel-safe.
    pub async fn poll(&mut self) -> Result<StreamsEvent, Error> {
        self.sender.membership.record_poll();
        let event = loop {
            let Some((shared, _)) = &self.joined else {
                return Err(misuse("the member has not joined its streams group".to_owned()));
            };
            if let Some(event) = shared.event.lock().take() {
                break event;
            }
            shared.has_event.notified().await;
        };
        if !matches!(event, Ok(StreamsEvent::Heartbeat(_))) {
            self.stop_heartbeats();
        }
        event
    }

    /// Reports that the caller has closed all tasks except `tasks`, which come from the latest
    /// view. The closed tasks are not reassigned to other members until this is called.
    pub fn set_held(&self, tasks: &StreamsTasks) {
        let Some((shared, _)) = &self.joined else { return };
        let mut state = shared.state.lock();
        state.set_held(tasks);
        if state.has_unreported_changes() {
            shared.changed.notify_one();
        }
    }

    /// Sets the offsets that the next heartbeat reports.
    pub fn set_task_offsets(&self, offsets: TaskOffsets) {
        if let Some((shared, _)) = &self.joined {
            shared.state.lock().set_offsets(offsets);
        }
    }

    /// Stops the heartbeats. Until the session times out, the group reserves the tasks for this
    /// member's next join, or for the next member with the same `group.instance.id`.
    pub async fn suspend(&mut self) {
        match self.sender.config.group_instance_id {
            Some(_) => self.leave().await,
            None => self.stop_heartbeats(),
        }
    }

    /// Leaves the group, so that other members take over the tasks immediately. A static member is
    /// only [suspended](Self::suspend).
    pub async fn leave(&mut self) {
        self.stop_heartbeats();
        if self.has_joined {
            self.sender.leave().await;
        }
    }

    fn stop_heartbeats(&mut self) {
        self.joined = None;
        self.sender.membership.mark_left();
    }
}

/// Sends a member's requests to its coordinator.
#[derive(Clone)]
struct Sender {
    cluster: Cluster,
    config: ConsumerConfig,
    membership: Arc<Membership>,
}

impl Sender {
    async fn send(
        &self,
        request: &StreamsGroupHeartbeatRequest,
    ) -> Result<StreamsGroupHeartbeatResponse, Error> {
        let target = self.membership.target();
        let build = |_| request.clone();
        let versions = <StreamsGroupHeartbeatRequest as Message>::VERSIONS;
        let (response, _) = self.cluster.attempt(&target, &versions, &build, None).await?;
        ApiError::check(response.error_code, response.error_message.clone())?;
        Ok(response)
    }

    async fn leave(&self) {
        let metadata = self.membership.metadata();
        let request = StreamsGroupHeartbeatRequest {
            member_epoch: leaving_epoch(&metadata),
            group_id: metadata.group_id,
            member_id: metadata.member_id,
            instance_id: metadata.instance_id,
            ..StreamsGroupHeartbeatRequest::default()
        };
        if let Err(error) = self.send(&request).await {
            // The coordinator removes the member when its session times out.
            tracing::debug!(%error, group = %request.group_id, "leaving the streams group failed");
            self.cluster.invalidate_on_error(&self.membership.target(), &error);
        }
    }
}

/// The heartbeat task for a single membership.
struct HeartbeatTask {
    sender: Sender,
    shared: Arc<Shared>,
}

impl HeartbeatTask {
    async fn run(self) {
        let Sender { cluster, config, membership } = &self.sender;
        let heartbeats =
            HeartbeatLoop { cluster, config, membership, changed: &self.shared.changed };
        let event = match heartbeats.run(&self).await {
            MembershipEnd::Fenced | MembershipEnd::PollTimeout => Ok(StreamsEvent::Lost),
            MembershipEnd::Rejected(error) => Err(error),
        };
        self.publish_event(event);
    }

    fn publish_event(&self, event: Result<StreamsEvent, Error>) {
        *self.shared.event.lock() = Some(event);
        self.shared.has_event.notify_one();
    }
}

impl HeartbeatProtocol for HeartbeatTask {
    fn has_unreported_changes(&self) -> bool {
        self.shared.state.lock().has_unreported_changes()
    }

    async fn send_heartbeat(&self) -> Result<Duration, Error> {
        let metadata = self.sender.membership.metadata();
        let request = self.shared.state.lock().next_heartbeat(&metadata);
        let response = self.sender.send(&request).await.map_err(|error| {
            self.shared.state.lock().heartbeat_failed();
            // The group was deleted after the member's session timed out. Joining recreates it.
            let is_gone =
                request.member_epoch > 0 && error.code() == Some(ErrorCode::GroupIdNotFound);
            if is_gone { ErrorCode::UnknownMemberId.into() } else { error }
        })?;
        self.sender.membership.mark_joined(metadata.member_id.clone(), response.member_epoch);
        let view = self.shared.state.lock().heartbeat_succeeded(metadata, response);
        let interval = view.heartbeat_interval;
        self.publish_event(Ok(StreamsEvent::Heartbeat(Box::new(view))));
        Ok(interval)
    }

    async fn leave(&self) {
        self.sender.leave().await;
    }

    fn unsupported(_: &Error) -> &'static str {
        PROTOCOL_UNSUPPORTED
    }
}
