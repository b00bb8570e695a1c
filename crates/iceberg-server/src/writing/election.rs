//! Assigns each table to one node, using a Kafka group.
//!
//! The group only establishes which nodes are alive. Each node then computes the same owner for a
//! table by rendezvous hashing. The election only avoids wasted work: even if two nodes write the
//! same table, compare-and-set commits prevent duplicate rows.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use ottla_client::consumer::group::{
    BoxFuture, GroupEvent, GroupMember, GroupMemberConfig, GroupPeer, GroupProtocolHandler,
};
use ottla_client::wire::murmur2::murmur2;
use ottla_client::{ClientConfig, Cluster, Error};
use ottla_iceberg::Mode;
use ottla_supervision::Job;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::sleep;

use crate::topics::TableTopic;

const GROUP: &str = "ottla-tables";
/// Backoff after a failure to join the group.
const RETRY_BACKOFF: Duration = Duration::from_secs(10);

/// A node that writes tables.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Member {
    pub node_id: i32,
    pub has_registry: bool,
}

impl Member {
    fn encode(self) -> Bytes {
        [&self.node_id.to_be_bytes()[..], &[u8::from(self.has_registry)]].concat().into()
    }

    /// Decodes an assignment, which is the concatenation of all encoded members.
    fn decode_all(bytes: &[u8]) -> Vec<Self> {
        let decode = |&[id @ .., has_registry]: &[u8; 5]| Self {
            node_id: i32::from_be_bytes(id),
            has_registry: has_registry != 0,
        };
        bytes.as_chunks().0.iter().map(decode).collect()
    }
}

/// This node as a member of the group.
pub(super) struct Election {
    local: Member,
    /// The members as of the last rebalance. The list stays in effect while the coordinator is
    /// unavailable.
    members: watch::Receiver<Vec<Member>>,
    stop: oneshot::Sender<()>,
    membership_task: JoinHandle<()>,
}

impl Election {
    /// Joins the group. A background task maintains the membership and reports failures to `job`.
    pub fn join(client: &ClientConfig, local: Member, job: Job) -> Self {
        let (members_sender, members) = watch::channel(Vec::new());
        let (stop, stopped) = oneshot::channel();
        let membership_task =
            tokio::spawn(maintain_membership(client.clone(), local, members_sender, job, stopped));
        Self { local, members, stop, membership_task }
    }

    /// Returns true if this node writes the topic's table.
    pub fn is_owner(&self, topic: &TableTopic) -> bool {
        owner(&self.members.borrow(), topic) == Some(self.local.node_id)
    }

    /// Leaves the group, so that the other nodes take over immediately.
    pub async fn leave(self) {
        drop(self.stop);
        // This fails only if the task panicked, in which case there is nothing to leave.
        let _ = self.membership_task.await;
    }
}

/// Returns the member with the highest hash, preferring members with a registry if the topic needs
/// one. When a member joins or leaves, only its own tables move.
fn owner(members: &[Member], topic: &TableTopic) -> Option<i32> {
    let rank = |&Member { node_id, has_registry }: &Member| {
        let is_eligible = has_registry || topic.source.mode == Mode::Raw;
        (is_eligible, murmur2(format!("{node_id} {}", topic.name).as_bytes()), node_id)
    };
    members.iter().map(rank).max().map(|(_, _, node_id)| node_id)
}

impl GroupProtocolHandler for Member {
    fn protocols(&mut self) -> Vec<(String, Bytes)> {
        vec![("v0".to_owned(), self.encode())]
    }

    fn assign(
        &mut self,
        _: &str,
        _: &str,
        members: Vec<GroupPeer>,
    ) -> BoxFuture<'_, Result<BTreeMap<String, Bytes>, Error>> {
        let all: Bytes = members.iter().flat_map(|peer| peer.metadata.iter().copied()).collect();
        let assignments = members.into_iter().map(|peer| (peer.member_id, all.clone())).collect();
        Box::pin(async move { Ok(assignments) })
    }
}

async fn maintain_membership(
    client: ClientConfig,
    local: Member,
    members: watch::Sender<Vec<Member>>,
    job: Job,
    mut stopped: oneshot::Receiver<()>,
) {
    let cluster = match Cluster::new(client.clone()) {
        Ok(cluster) => cluster,
        Err(error) => return tracing::error!(%error, "this node writes no Iceberg tables"),
    };
    let config = GroupMemberConfig::new(client, GROUP, "tables");
    let mut member = GroupMember::new(cluster, config, Box::new(local));
    let membership_task = async {
        loop {
            match member.poll().await {
                Ok(GroupEvent::Assigned { assignment, .. }) => {
                    job.succeeded("");
                    members.send_replace(Member::decode_all(&assignment));
                }
                Ok(GroupEvent::Lost) => drop(members.send_replace(Vec::new())),
                Ok(_) => {}
                Err(error) => {
                    tracing::warn!(%error, "cannot join {GROUP}, the group of the nodes that write Iceberg tables, will retry");
                    job.failed("", format_args!("cannot join the group {GROUP}: {error}"));
                    sleep(RETRY_BACKOFF).await;
                }
            }
        }
    };
    tokio::select! {
        () = membership_task => {}
        _ = &mut stopped => {}
    }
    member.leave("the node is being stopped").await;
}

#[cfg(test)]
mod tests {
    use ottla_client::Uuid;

    use super::*;

    #[test]
    fn tables_stay_with_living_owners_and_schemas_go_to_nodes_with_a_registry() {
        let members = [1, 2, 3].map(|node_id| Member { node_id, has_registry: node_id == 2 });
        assert_eq!(Member::decode_all(&members.map(Member::encode).concat()), members);
        let mut counts = BTreeMap::new();
        for name in (0..300).map(|number| format!("t{number}")) {
            let topic = |mode| TableTopic::read(&name, Uuid::default(), 1, move |_| Some(mode));
            let raw = topic("raw").expect("Iceberg is enabled");
            let schema = topic("schema").expect("Iceberg is enabled");
            assert_eq!(owner(&members, &schema), Some(2));
            let first = owner(&members, &raw);
            assert!(first == Some(3) || owner(&members[..2], &raw) == first, "{name}");
            *counts.entry(first).or_insert(0) += 1;
        }
        assert!(counts.len() == 3 && counts.values().all(|count| *count > 60), "{counts:?}");
    }
}
