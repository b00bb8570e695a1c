//! Membership in groups that use a custom protocol.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_client_core::{ClientConfig, Cluster, Error};
use ottla_wire::ErrorCode;
use tokio::sync::{Mutex, Notify, oneshot};

use super::join::{GroupJoin, JoinedGroup, is_removal};
use super::{
    GroupMetadata, GroupProtocolHandler, GroupTiming, Heartbeats, Membership, RejoinReason, leave,
};
use crate::client::AbortOnDrop;
use crate::config::GroupProtocol;

/// Configuration for a [`GroupMember`].
#[derive(Clone, Debug)]
pub struct GroupMemberConfig {
    /// Connection and retry settings.
    pub client: ClientConfig,
    /// `group.id`.
    pub group_id: String,
    /// The group's protocol type, such as `connect`. The coordinator rejects members with a
    /// different type.
    pub protocol_type: String,
    /// `group.instance.id`: makes the member static (KIP-345).
    pub instance_id: Option<String>,
    /// `session.timeout.ms`.
    pub session_timeout: Duration,
    /// `heartbeat.interval.ms`.
    pub heartbeat_interval: Duration,
    /// `rebalance.timeout.ms`: the maximum time between [`GroupEvent::Rebalancing`] and the next
    /// poll. After that, the rebalance completes without this member.
    pub rebalance_timeout: Duration,
}

impl GroupMemberConfig {
    /// Creates the configuration for a dynamic member, with the default timeouts of a Kafka Connect
    /// worker.
    pub fn new(
        client: ClientConfig,
        group_id: impl Into<String>,
        protocol_type: impl Into<String>,
    ) -> Self {
        Self {
            client,
            group_id: group_id.into(),
            protocol_type: protocol_type.into(),
            instance_id: None,
            session_timeout: Duration::from_secs(10),
            heartbeat_interval: Duration::from_secs(3),
            rebalance_timeout: Duration::from_mins(1),
        }
    }
}

/// A change in group membership.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum GroupEvent {
    /// A rebalance is starting. Release whatever the protocol requires, then poll again to rejoin.
    Rebalancing,
    /// The member joined or rejoined the group.
    Assigned {
        /// Protocol that the group uses.
        protocol: String,
        /// The group leader's member ID.
        leader_id: String,
        /// The member's own identity.
        metadata: GroupMetadata,
        /// This member's assignment, as computed by the leader's [`GroupProtocolHandler::assign`].
        assignment: Bytes,
    },
    /// The coordinator removed the member, and its assignment may already belong to another member.
    /// The next poll joins as a new member.
    Lost,
}

/// A member of a classic group with any protocol type, such as a group of Connect workers.
///
/// [`poll`](Self::poll) joins the group and waits for changes. Heartbeats run in the background, so
/// the member stays in the group between polls. If it is dropped without calling
/// [`leave`](Self::leave), it stays in the group until its session times out.
///
/// ```no_run
/// # mod ottla_client {
/// #     pub use ottla_consumer as consumer;
/// #     pub use ottla_client_core::{ClientConfig, Cluster, Error};
/// #     pub use bytes::Bytes;
/// # }
/// use std::collections::BTreeMap;
///
/// use ottla_client::consumer::group::{
///     BoxFuture, GroupEvent, GroupMember, GroupMemberConfig, GroupPeer, GroupProtocolHandler,
/// };
/// use ottla_client::{Bytes, ClientConfig, Cluster, Error};
///
/// /// Elects the group's leader to write.
/// struct Election;
///
/// impl GroupProtocolHandler for Election {
///     fn protocols(&mut self) -> Vec<(String, Bytes)> {
///         vec![("v0".to_owned(), Bytes::from_static(b"http://me:8081"))]
///     }
///
///     fn assign(
///         &mut self,
///         _protocol: &str,
///         leader_id: &str,
///         members: Vec<GroupPeer>,
///     ) -> BoxFuture<'_, Result<BTreeMap<String, Bytes>, Error>> {
///         let leader = members.iter().find(|peer| peer.member_id == leader_id);
///         let address = leader.map(|peer| peer.metadata.clone()).unwrap_or_default();
///         let assignments = members.into_iter().map(|peer| (peer.member_id, address.clone()));
///         let assignments = assignments.collect();
///         Box::pin(async move { Ok(assignments) })
///     }
/// }
///
/// # async fn example() -> Result<(), Error> {
/// let client = ClientConfig::new("127.0.0.1:9092");
/// let config = GroupMemberConfig::new(client.clone(), "writers", "election");
/// let mut member = GroupMember::new(Cluster::new(client)?, config, Box::new(Election));
/// loop {
///     match member.poll().await? {
///         GroupEvent::Assigned { assignment, .. } => println!("the writer is {assignment:?}"),
///         change => println!("{change:?}"),
///     }
/// }
/// # }
/// ```
pub struct GroupMember {
    cluster: Cluster,
    config: GroupMemberConfig,
    /// Locked while a join is in progress.
    handler: Arc<Mutex<Box<dyn GroupProtocolHandler>>>,
    membership: Arc<Membership>,
    /// Notified when the member needs to rejoin.
    changed: Arc<Notify>,
    joining: Option<PendingJoin>,
    heartbeats: Option<AbortOnDrop>,
    must_join: bool,
    has_assignment: bool,
    /// The reason for a rejoin that the application requested.
    requested: Option<String>,
}

/// A join in progress.
struct PendingJoin {
    outcome: oneshot::Receiver<Result<JoinedGroup, Error>>,
    _task: AbortOnDrop,
}

impl GroupMember {
    /// Creates a member that uses the connections of `cluster` and joins on the first
    /// [`poll`](Self::poll).
    pub fn new(
        cluster: Cluster,
        config: GroupMemberConfig,
        handler: Box<dyn GroupProtocolHandler>,
    ) -> Self {
        let metadata = GroupMetadata {
            instance_id: config.instance_id.clone(),
            ..GroupMetadata::new(config.group_id.clone())
        };
        Self {
            cluster,
            config,
            handler: Arc::new(Mutex::new(handler)),
            membership: Arc::new(Membership::new(GroupProtocol::Classic, metadata)),
            changed: Arc::default(),
            joining: None,
            heartbeats: None,
            must_join: true,
            has_assignment: false,
            requested: None,
        }
    }

    /// Waits for the next membership change. Joins the group when necessary, retrying network and
    /// coordinator failures.
    ///
    /// Fails if the coordinator rejects the member, for example with `InconsistentGroupProtocol` if
    /// the group has a different protocol type. Polling again retries the join. `FencedInstanceId`
    /// is fatal: another member with the same `group.instance.id` has replaced this member.
    ///
    /// Cancel-safe: a join in progress continues, and the next poll returns its result.
    pub async fn poll(&mut self) -> Result<GroupEvent, Error> {
        loop {
            if let Some(joining) = &mut self.joining {
                // The task ends without an outcome only if the handler panicked.
                let result = (&mut joining.outcome).await.unwrap_or(Err(Error::Closed));
                self.joining = None;
                match result {
                    Ok(joined) => return Ok(self.complete_join(joined)),
                    Err(error) if is_removal(&error) => {}
                    Err(error) => return Err(error),
                }
                if std::mem::take(&mut self.has_assignment) {
                    return Ok(GroupEvent::Lost);
                }
            }
            if let Some(event) = self.check_membership()? {
                return Ok(event);
            }
            if self.must_join {
                self.begin_join();
            } else {
                self.changed.notified().await;
            }
        }
    }

    /// Triggers a rebalance, for example because the member's metadata has changed. The next poll
    /// returns [`GroupEvent::Rebalancing`]. The coordinator logs the reason.
    pub fn request_rejoin(&mut self, reason: &str) {
        self.requested = Some(reason.to_owned());
    }

    /// Returns the member's identity. The generation is -1 while the member is not in the group.
    pub fn metadata(&self) -> GroupMetadata {
        self.membership.metadata()
    }

    /// Leaves the group, which triggers an immediate rebalance. A static member instead stays until
    /// its session times out, so that it can restart without a rebalance.
    pub async fn leave(mut self, reason: &str) {
        // Cancel any join in progress, which would add the member back to the group.
        let is_joining = self.joining.take().is_some();
        self.heartbeats = None;
        let metadata = self.membership.metadata();
        self.membership.mark_left();
        leave(&self.cluster, &metadata, reason, is_joining).await;
    }

    /// Returns the pending rebalance or removal event, if any.
    fn check_membership(&mut self) -> Result<Option<GroupEvent>, Error> {
        let is_due = match self.membership.rejoin_reason() {
            None => self.requested.is_some(),
            Some(RejoinReason::Rebalance) => true,
            Some(RejoinReason::Fenced) => {
                self.heartbeats = None;
                return Err(ErrorCode::FencedInstanceId.into());
            }
            Some(RejoinReason::UnknownMember | RejoinReason::PollTimeout) => {
                self.must_join = true;
                let is_lost = std::mem::take(&mut self.has_assignment);
                return Ok(is_lost.then_some(GroupEvent::Lost));
            }
        };
        let is_new = is_due && !self.must_join;
        self.must_join |= is_due;
        Ok(is_new.then_some(GroupEvent::Rebalancing))
    }

    fn begin_join(&mut self) {
        // The coordinator expects no heartbeats from a member waiting for a JoinGroup response.
        self.heartbeats = None;
        let joining = GroupJoin {
            cluster: self.cluster.clone(),
            membership: Arc::clone(&self.membership),
            protocol_type: self.config.protocol_type.clone(),
            timing: self.timing(),
            reason: self.requested.take(),
        };
        let handler = Arc::clone(&self.handler);
        let (sender, result) = oneshot::channel();
        let task = AbortOnDrop::new(async move {
            let mut handler = handler.lock().await;
            // Sending fails only after the member was dropped.
            let _ = sender.send(joining.join(&mut **handler).await);
        });
        self.joining = Some(PendingJoin { outcome: result, _task: task });
    }

    fn complete_join(&mut self, joined: JoinedGroup) -> GroupEvent {
        self.must_join = false;
        self.has_assignment = true;
        let heartbeats = Heartbeats {
            cluster: self.cluster.clone(),
            membership: Arc::clone(&self.membership),
            timing: self.timing(),
            poll_interval_max: None,
        };
        let changed = Arc::clone(&self.changed);
        self.heartbeats = Some(AbortOnDrop::new(heartbeats.run(move || changed.notify_one())));
        tracing::info!(
            group = %joined.metadata.group_id,
            generation = joined.metadata.generation,
            member = %joined.metadata.member_id,
            "joined the group"
        );
        GroupEvent::Assigned {
            protocol: joined.protocol,
            leader_id: joined.leader_id,
            metadata: joined.metadata,
            assignment: joined.assignment,
        }
    }

    fn timing(&self) -> GroupTiming {
        GroupTiming {
            session_timeout: self.config.session_timeout,
            heartbeat_interval: self.config.heartbeat_interval,
            rebalance_timeout: self.config.rebalance_timeout,
            request_timeout: self.config.client.request_timeout,
        }
    }
}
