//! Open transactions.
//!
//! This file has the transaction coordinators' view.
//! - `partition`: the partition leaders' view
//! - `idle`: compares both views to find stuck and hanging transactions

mod idle;
mod partition;

use std::sync::Arc;

use futures_util::future::join_all;
use ottla_client::cluster::Topics;
use ottla_client::wire::messages::describe_transactions_response::TransactionState;
use ottla_client::wire::messages::{DescribeTransactionsRequest, ListTransactionsRequest};
use ottla_client::{Admin, ApiError, Error, ErrorCode, Target, TopicPartition};

pub(crate) use self::idle::ALL_IDS;
pub use self::idle::{IdleTransaction, IdleTransactions, find_idle};
pub use self::partition::{PartitionTransaction, open_in_partitions};
use crate::timeouts::with_timeout;

/// State of a transaction that its producer may still add to.
pub const ONGOING: &str = "Ongoing";
/// States in which a transaction blocks `read_committed` consumers.
const OPEN: [&str; 4] = [ONGOING, "PrepareCommit", "PrepareAbort", "PrepareEpochFence"];

/// A transaction that has begun but not yet ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OpenTransaction {
    pub transactional_id: String,
    pub coordinator: i32,
    /// `Ongoing`, `PrepareCommit`, …
    pub state: String,
    pub producer_id: i64,
    pub start_ms: i64,
    pub timeout_ms: i32,
    /// The transaction's partitions, limited to topics that the user may describe.
    pub partitions: Vec<TopicPartition>,
}

/// The open transactions whose IDs the user may describe.
#[derive(Debug, Default)]
pub struct OpenTransactions {
    /// Oldest first.
    pub transactions: Vec<OpenTransaction>,
    /// Brokers whose transactions are missing, with the reason.
    pub failed_brokers: Vec<(i32, Error)>,
}

impl OpenTransaction {
    /// Returns the milliseconds since the transaction started.
    #[must_use]
    pub fn age_ms(&self, now_ms: i64) -> i64 {
        now_ms.saturating_sub(self.start_ms).max(0)
    }

    /// Returns whether the transaction has exceeded its timeout.
    #[must_use]
    pub fn is_overdue(&self, now_ms: i64) -> bool {
        self.age_ms(now_ms) > i64::from(self.timeout_ms)
    }

    /// Returns whether the outcome is still undecided. Only then can the transaction be aborted.
    #[must_use]
    pub fn is_ongoing(&self) -> bool {
        self.state == ONGOING
    }

    fn new(coordinator: i32, described: TransactionState) -> Self {
        let mut partitions = Vec::new();
        for topic in described.topics {
            let name: Arc<str> = topic.topic.into();
            let indexes = topic.partitions.into_iter();
            partitions.extend(indexes.map(|index| TopicPartition::new(Arc::clone(&name), index)));
        }
        partitions.sort_unstable();
        Self {
            transactional_id: described.transactional_id,
            coordinator,
            state: described.transaction_state,
            producer_id: described.producer_id,
            start_ms: described.transaction_start_time_ms,
            timeout_ms: described.transaction_timeout_ms,
            partitions,
        }
    }
}

/// Lists the open transactions on all brokers concurrently, with at most two requests per broker.
///
/// # Errors
/// Fails if no broker responds.
pub async fn list_open(admin: &Admin) -> Result<OpenTransactions, Error> {
    let image = admin.cluster().refresh(Topics::None).await?;
    let fetch = |id: i32| async move {
        (id, with_timeout("ListTransactions", list_open_on_broker(admin, id)).await)
    };
    let mut open = OpenTransactions::default();
    for (id, response) in join_all(image.nodes.keys().copied().map(fetch)).await {
        match response {
            Ok(transactions) => open.transactions.extend(transactions),
            Err(error) => open.failed_brokers.push((id, error)),
        }
    }
    open.transactions.sort_by_key(|transaction| transaction.start_ms);
    Ok(open)
}

async fn list_open_on_broker(admin: &Admin, broker: i32) -> Result<Vec<OpenTransaction>, Error> {
    let cluster = admin.cluster();
    let target = Target::Node(broker);
    let state_filters = OPEN.map(str::to_owned).into();
    let request = ListTransactionsRequest { state_filters, ..ListTransactionsRequest::default() };
    let mut retry = cluster.retry("ListTransactions");
    let listed = loop {
        let listed = cluster.send(&target, &request).await?;
        match ApiError::check(listed.error_code, None) {
            Ok(()) => break listed.transaction_states,
            Err(error) => retry.again(error.into()).await?,
        }
    };
    if listed.is_empty() {
        return Ok(Vec::new());
    }
    let request = DescribeTransactionsRequest {
        transactional_ids: listed.into_iter().map(|item| item.transactional_id).collect(),
        ..DescribeTransactionsRequest::default()
    };
    Ok(still_open(broker, cluster.send(&target, &request).await?.transaction_states)?)
}

/// Filters out transactions that ended after they were listed.
fn still_open(
    broker: i32,
    described: Vec<TransactionState>,
) -> Result<Vec<OpenTransaction>, ApiError> {
    let mut open = Vec::new();
    for item in described {
        if item.error_code != ErrorCode::TransactionalIdNotFound.code() {
            ApiError::check(item.error_code, None)?;
        }
        if OPEN.contains(&item.transaction_state.as_str()) {
            open.push(OpenTransaction::new(broker, item));
        }
    }
    Ok(open)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn transaction_is_not_treated_as_ended_when_its_coordinator_moves() {
        let described = |code: ErrorCode, state: &str| {
            let error_code = code.code();
            let transaction_state = state.to_owned();
            let item = TransactionState { error_code, transaction_state, ..Default::default() };
            still_open(1, vec![item]).map(|open| open.len()).ok()
        };
        assert_eq!(described(ErrorCode::None, ONGOING), Some(1));
        assert_eq!(described(ErrorCode::None, "CompleteCommit"), Some(0));
        assert_eq!(described(ErrorCode::TransactionalIdNotFound, ""), Some(0));
        assert_eq!(described(ErrorCode::NotCoordinator, ""), None);
    }
}
