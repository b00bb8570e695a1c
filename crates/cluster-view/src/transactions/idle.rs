//! Finds open transactions that may be stuck or hanging.
//!
//! The search first compares each partition's last stable offset with its high watermark, so a
//! cluster without open transactions receives only ListOffsets requests. For the partitions that
//! are blocked, it matches idle producers against the coordinators' open transactions.
//!
//! Aborting a transaction in one partition while its coordinator commits the others would break
//! atomicity. A transaction is therefore reported as hanging only if all coordinators responded,
//! the user may describe the wildcard transactional ID, and a second DescribeProducers request
//! shows that it is still open.

use std::collections::HashMap;
use std::sync::Arc;

use ottla_client::admin::{IsolationLevel, OffsetSpec};
use ottla_client::wire::messages::DescribeTransactionsRequest;
use ottla_client::{Admin, Error, ErrorCode, Target, TopicPartition};

use super::{OpenTransaction, PartitionTransaction, list_open, open_in_partitions};
use crate::timeouts::{list_offsets, with_timeout};
use crate::traffic::MINUTE_MS;

/// Idle time after which a transaction is investigated.
const IDLE_MS: i64 = 30_000;
/// The default of `transaction.max.timeout.ms`.
const TRANSACTION_MS_MAX: i64 = 15 * MINUTE_MS;
/// The ACL wildcard for all transactional IDs.
pub(crate) const ALL_IDS: &str = "*";

/// A transaction in one partition whose producer has been idle for a while.
#[derive(Clone, Debug)]
pub struct IdleTransaction {
    pub transaction: PartitionTransaction,
    /// The partition's high watermark.
    pub end_offset: i64,
    /// The coordinator's view. `None` if the transaction is hanging: it has been idle longer than
    /// the maximum transaction timeout, and no coordinator has it open.
    pub coordinator_view: Option<Arc<OpenTransaction>>,
}

/// The result of a search.
#[derive(Debug, Default)]
pub struct IdleTransactions {
    /// Sorted by partition and offset.
    pub transactions: Vec<IdleTransaction>,
    /// The reason why the list may be incomplete.
    pub gap: Option<Error>,
}

/// Searches `partitions` using the client's cached metadata. Skips partitions whose leaders do not
/// respond in time.
///
/// # Errors
/// Fails if the cluster does not respond.
pub async fn find_idle(
    admin: &Admin,
    partitions: Vec<TopicPartition>,
) -> Result<IdleTransactions, Error> {
    let ends = blocked_partitions(admin, partitions).await;
    if ends.is_empty() {
        return Ok(IdleTransactions::default());
    }
    let blocked: Vec<_> = ends.keys().cloned().collect();
    let (mut found, api_error) =
        with_timeout("DescribeProducers", open_in_partitions(admin, &blocked, None)).await?;
    let mut idle = IdleTransactions { transactions: Vec::new(), gap: api_error.map(Error::from) };
    let now_ms = admin.cluster().now_ms();
    found.retain(|part| part.idle_ms(now_ms) > IDLE_MS);
    if found.is_empty() {
        return Ok(idle);
    }
    found.sort_by_key(|part| (part.partition.clone(), part.start_offset));
    let known = list_open(admin).await?;
    let broker_error = known.failed_brokers.into_iter().next().map(|(_, error)| error);
    let by_producer: HashMap<_, _> =
        known.transactions.into_iter().map(|item| (item.producer_id, Arc::new(item))).collect();
    for part in found {
        let transaction = by_producer.get(&part.producer.producer_id);
        let coordinator_view =
            transaction.filter(|item| part.belongs_to(item.producer_id, &item.partitions)).cloned();
        if coordinator_view.is_some() || part.idle_ms(now_ms) > TRANSACTION_MS_MAX {
            let end_offset = ends.get(&part.partition).copied().unwrap_or(part.start_offset);
            idle.transactions.push(IdleTransaction {
                transaction: part,
                end_offset,
                coordinator_view,
            });
        }
    }
    if idle.transactions.iter().any(|item| item.coordinator_view.is_none()) {
        let confirmed = match broker_error {
            Some(error) => Err(error),
            None => with_timeout("DescribeProducers", confirmed(admin, &blocked)).await,
        };
        let still = confirmed.as_deref().unwrap_or_default();
        idle.transactions
            .retain(|item| item.coordinator_view.is_some() || still.contains(&item.transaction));
        idle.gap = confirmed.err().or(idle.gap);
    }
    Ok(idle)
}

/// Returns the high watermarks of the partitions in which `read_committed` consumers are blocked.
async fn blocked_partitions(
    admin: &Admin,
    partitions: Vec<TopicPartition>,
) -> HashMap<TopicPartition, i64> {
    let queries = partitions.into_iter().map(|key| (key, OffsetSpec::Latest)).collect();
    // Fetch the high watermark first, so that records appended between the two requests do not look
    // like an open transaction.
    let ends = list_offsets(admin, queries, IsolationLevel::ReadUncommitted).await;
    let queries = ends.keys().map(|key| (key.clone(), OffsetSpec::Latest)).collect();
    let stable = list_offsets(admin, queries, IsolationLevel::ReadCommitted).await;
    let ends = ends.into_iter().map(|(key, end)| (key, end.offset));
    ends.filter(|(key, end)| stable.get(key).is_some_and(|stable| stable.offset < *end)).collect()
}

/// Returns the parts that are still open. This second check is needed because a transaction that
/// just ended is also missing from its coordinator's list. Fails if the coordinators' lists may be
/// incomplete.
async fn confirmed(
    admin: &Admin,
    blocked: &[TopicPartition],
) -> Result<Vec<PartitionTransaction>, Error> {
    let image = admin.cluster().metadata();
    let state = image.topic("__transaction_state");
    if state.is_some_and(|topic| topic.partitions.iter().any(|item| item.leader.is_none())) {
        return Err(ErrorCode::CoordinatorNotAvailable.into());
    }
    // ListTransactions silently omits IDs that the user may not describe.
    let request = DescribeTransactionsRequest {
        transactional_ids: vec![ALL_IDS.to_owned()],
        ..DescribeTransactionsRequest::default()
    };
    let results = admin.cluster().send(&Target::Any, &request).await?.transaction_states;
    let hidden = ErrorCode::TransactionalIdAuthorizationFailed;
    if results.iter().any(|response| response.error_code == hidden.code()) {
        return Err(hidden.into());
    }
    Ok(open_in_partitions(admin, blocked, None).await?.0)
}
