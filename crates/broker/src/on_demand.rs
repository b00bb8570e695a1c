//! Work that normally happens on first use or on a timer, and that a test cluster runs on demand.
//! No Kafka API leads here.

use std::io;
use std::sync::Arc;

use ottla_group_coordinator::{self as groups, Disruption};
use ottla_transaction_coordinator::{self as transactions, TxnState};
use ottla_wire::ErrorCode;
use ottla_world::Worker;

use crate::broker::Broker;
use crate::forward::Requester;
use crate::internal_topics::COORDINATOR_TOPICS;

impl Broker {
    /// Asks the controller to create the coordinators' topics, and returns their names. A topic
    /// that cannot be created is logged.
    pub async fn create_coordinator_topics(&self) -> [String; 3] {
        let names = COORDINATOR_TOPICS.map(str::to_owned);
        self.topics.create(&names, Requester::BROKER).await;
        names
    }

    /// Forces a rebalance or a session timeout on a group.
    ///
    /// # Errors
    /// Returns `GROUP_ID_NOT_FOUND`, `UNKNOWN_MEMBER_ID` for an empty group, or the errors of a
    /// broker that is not the group's coordinator.
    pub async fn disrupt_group(
        &self,
        group_id: &str,
        disruption: Disruption,
    ) -> Result<(), ErrorCode> {
        let body = groups::Body::Disrupt { group_id: group_id.to_owned(), disruption };
        let request = groups::Request { caller: groups::Caller::default(), body };
        match self.groups.call(group_id, request).await? {
            groups::Response::Disrupted(result) => result,
            other => unreachable!("{other:?} is not a response to a disruption"),
        }
    }

    /// Aborts timed-out transactions and removes expired transactional IDs. Returns false if the
    /// call must be repeated, because more work is due or markers are still being written.
    pub async fn expire_transactions(&self) -> bool {
        let responses = self.transactions.call_all(|| transactions::Body::ExpireNow.into()).await;
        let finished = Ok(transactions::Response::Expired { has_more: false });
        let snapshots = self.transactions.snapshots().await;
        responses.iter().all(|response| *response == finished)
            && snapshots.iter().all(|counts| !counts.contains_key(&TxnState::PrepareAbort))
    }

    /// Removes expired offsets and unused groups. Returns false if the call must be repeated.
    pub async fn expire_offsets(&self) -> bool {
        let request = || groups::Request {
            caller: groups::Caller::default(),
            body: groups::Body::ExpireOffsets,
        };
        let finished = Ok(groups::Response::OffsetsExpired { has_more: false });
        self.groups.call_all(request).await.iter().all(|response| *response == finished)
    }

    /// Returns true if this broker leads a partition that it must first recover from object storage.
    #[must_use]
    pub fn is_recovering(&self) -> bool {
        self.replicas.all().iter().any(|partition| partition.is_serving_blocked())
    }

    /// Starts a worker that rolls the segments older than `segment.ms`, applies retention, expires
    /// producer IDs and compacts the logs.
    ///
    /// # Errors
    /// Fails if the thread cannot be spawned.
    pub fn maintain_logs(self: Arc<Self>) -> io::Result<Worker> {
        Worker::spawn("log-maintenance", async move {
            let now_ms = self.clock.now_ms();
            self.replicas.roll_old_segments(now_ms);
            self.replicas.run_retention(now_ms);
            self.replicas.expire_producers(now_ms);
            self.cleaner.clean_all().await;
            self.replicas.remove_deleted(now_ms);
        })
    }
}
