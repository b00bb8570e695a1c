//! Leader election among the registry instances that share a topic, using Kafka's group membership
//! protocol.
//!
//! Only the leader normally writes, and other instances forward writes to it. This is an
//! optimization: instances that wrote in turn would keep fencing each other's transactions. The
//! uniqueness of schema IDs depends on that fencing (see `writer`), not on the election.

mod protocol;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::consumer::group::{
    BoxFuture, GroupEvent, GroupMember, GroupMemberConfig, GroupPeer, GroupProtocolHandler,
};
use ottla_client::{Bytes, Cluster, Error};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::config::RegistryConfig;
use crate::error::RestError;
use protocol::{Assignment, PROTOCOL, PROTOCOL_TYPE, elect_each};

pub(crate) use protocol::Identity;

/// Backoff after a failure to reach the group coordinator.
const RETRY_BACKOFF: Duration = Duration::from_secs(1);

/// Timeout for the first election. A new group delays its first rebalance by a few seconds.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(20);

/// The instance that handles writes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Leader {
    /// This instance. Also used if instances advertise the same address, in which case each handles
    /// its own writes.
    Here,
    There(Identity),
    /// No member is eligible to lead.
    Nobody,
}

/// The outcome of the last election.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Term {
    /// Incremented on every leader change.
    pub(crate) number: u64,
    pub(crate) leader: Leader,
}

/// This instance's membership in the election group.
pub(crate) struct Election {
    term: watch::Receiver<Option<Term>>,
    stop: watch::Sender<bool>,
    member: Mutex<Option<JoinHandle<()>>>,
}

impl Election {
    /// Joins the group, and maintains the membership in a background task.
    pub(crate) fn join(cluster: Cluster, config: &RegistryConfig, identity: &Identity) -> Self {
        let (term, result) = watch::channel(None);
        let (stop, stopping) = watch::channel(false);
        let identity = Arc::new(Mutex::new(identity.clone()));
        let group = GroupMemberConfig {
            session_timeout: config.group_session_timeout,
            heartbeat_interval: config.group_heartbeat_interval,
            rebalance_timeout: config.group_rebalance_timeout,
            ..GroupMemberConfig::new(config.client.clone(), &config.group_id, PROTOCOL_TYPE)
        };
        let handler = Box::new(Protocol(Arc::clone(&identity)));
        let member = GroupMember::new(cluster, group, handler);
        let following = tokio::spawn(follow(member, identity, term, stopping));
        Self { term: result, stop, member: Mutex::new(Some(following)) }
    }

    /// Returns true if this instance believes that it is the leader.
    pub(crate) fn is_leader(&self) -> bool {
        self.term.borrow().as_ref().is_some_and(|term| term.leader == Leader::Here)
    }

    /// Returns the result of the latest election, waiting for the first election if necessary.
    pub(crate) async fn term(&self) -> Result<Term, RestError> {
        let mut term = self.term.clone();
        let known = tokio::time::timeout(ELECTION_TIMEOUT, term.wait_for(Option::is_some)).await;
        match known {
            Ok(Ok(term)) => term.clone().ok_or_else(RestError::unknown_leader),
            _ => Err(RestError::unknown_leader()),
        }
    }

    /// Waits until `leader` has lost leadership.
    pub(crate) async fn wait_for_leader_change(&self, leader: &Identity) {
        let authority = leader.authority();
        let is_other = |term: &Option<Term>| match term {
            Some(Term { leader: Leader::There(elected), .. }) => elected.authority() != authority,
            Some(_) => true,
            None => false,
        };
        if self.term.clone().wait_for(is_other).await.is_err() {
            // This instance is shutting down and will see no further elections.
            std::future::pending::<()>().await;
        }
    }

    /// Leaves the group, so that another instance is elected immediately.
    pub(crate) async fn leave(&self) {
        self.stop.send_replace(true);
        let member = self.member.lock().take();
        if let Some(member) = member {
            // This fails only if the task panicked, in which case there is nothing to leave.
            let _ = member.await;
        }
    }
}

/// The group protocol handler for elections.
struct Protocol(Arc<Mutex<Identity>>);

impl GroupProtocolHandler for Protocol {
    fn protocols(&mut self) -> Vec<(String, Bytes)> {
        vec![(PROTOCOL.to_owned(), encoded(&*self.0.lock()))]
    }

    fn assign(
        &mut self,
        _: &str,
        _: &str,
        members: Vec<GroupPeer>,
    ) -> BoxFuture<'_, Result<BTreeMap<String, Bytes>, Error>> {
        let known = members.into_iter().filter_map(|member| {
            let identity = serde_json::from_slice(&member.metadata);
            let identity = identity.inspect_err(|error| {
                tracing::warn!(%error, member = member.member_id, "cannot decode a member of the registry's group");
            });
            Some((member.member_id, identity.ok()?))
        });
        let results = elect_each(&known.collect::<Vec<_>>()).into_iter();
        let assignments = results.map(|(id, result)| (id, encoded(&result))).collect();
        Box::pin(async move { Ok(assignments) })
    }
}

fn encoded(message: &impl serde::Serialize) -> Bytes {
    serde_json::to_vec(message).expect("election messages serialize to JSON").into()
}

/// Waits until shutdown begins.
async fn stopped(stop: &mut watch::Receiver<bool>) {
    // A dropped sender also means shutdown.
    let _ = stop.wait_for(|stop| *stop).await;
}

async fn follow(
    mut member: GroupMember,
    identity: Arc<Mutex<Identity>>,
    term: watch::Sender<Option<Term>>,
    mut stop: watch::Receiver<bool>,
) {
    loop {
        let event = tokio::select! {
            biased;
            () = stopped(&mut stop) => break,
            event = member.poll() => event,
        };
        match event {
            Ok(GroupEvent::Assigned { assignment, metadata, .. }) => {
                let Ok(assignment) = serde_json::from_slice::<Assignment>(&assignment) else {
                    tracing::error!(
                        "cannot decode the result of the registry's election: does another version run in this group?"
                    );
                    continue;
                };
                let leader = leader_of(assignment, &metadata.member_id);
                identity.lock().is_leader = leader == Leader::Here;
                term.send_if_modified(|term| {
                    let is_new = term.as_ref().is_none_or(|term| term.leader != leader);
                    if is_new {
                        tracing::info!(?leader, "elected the schema registry leader");
                        let number = term.as_ref().map_or(0, |term| term.number) + 1;
                        *term = Some(Term { number, leader });
                    }
                    is_new
                });
            }
            // Writing continues until another instance is elected.
            Ok(_) => {}
            Err(error) => {
                tracing::warn!(%error, "cannot reach the coordinator of the registry's group, will retry");
                tokio::time::sleep(RETRY_BACKOFF).await;
            }
        }
    }
    member.leave("the registry is being stopped").await;
}

fn leader_of(assignment: Assignment, member_id: &str) -> Leader {
    if assignment.has_duplicates() {
        tracing::warn!(
            "several registry instances advertise the same address: set host.name to a name that is unique and \
             reachable"
        );
        return Leader::Here;
    }
    match assignment.master_identity {
        _ if assignment.master.as_deref() == Some(member_id) => Leader::Here,
        Some(identity) => Leader::There(identity),
        None => Leader::Nobody,
    }
}
