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

use super::{OpenTransaction, Part, open, parts};
use crate::timeouts::{list_offsets, within};
use crate::traffic::MINUTE_MS;

/// Idle time after which a transaction is investigated.
const QUIET_MS: i64 = 30_000;
/// The default of `transaction.max.timeout.ms`.
const TRANSACTION_MS_MAX: i64 = 15 * MINUTE_MS;
/// The ACL wildcard for all transactional IDs.
pub(crate) const ALL_IDS: &str = "*";

/// A transaction in one partition whose producer has been idle for a while.
#[derive(Clone, Debug)]
pub struct QuietTransaction {
    pub part: Part,
    /// High watermark of the partition.
    pub end_offset: i64,
    /// The coordinator's view. `None` if the transaction is hanging: it has been idle longer than
    /// the maximum transaction timeout, and no coordinator has it open.
    pub coordinated: Option<Arc<OpenTransaction>>,
}

/// The result of a search.
#[derive(Debug, Default)]
pub struct Quiet {
    /// Sorted by partition and offset.
    pub transactions: Vec<QuietTransaction>,
    /// The reason why the list may be incomplete.
    pub gap: Option<Error>,
}

/// Searches `partitions` using the client's cached metadata. Skips partitions whose leaders do not
/// respond in time.
///
/// # Errors
/// Fails if the cluster does not respond.
pub async fn quiet(admin: &Admin, partitions: Vec<TopicPartition>) -> Result<Quiet, Error> {
    let ends = held_back(admin, partitions).await;
    if ends.is_empty() {
        return Ok(Quiet::default());
    }
    let held: Vec<_> = ends.keys().cloned().collect();
    let (mut found, refusal) = within("DescribeProducers", parts(admin, &held, None)).await?;
    let mut quiet = Quiet { transactions: Vec::new(), gap: refusal.map(Error::from) };
    let now_ms = admin.cluster().now_ms();
    found.retain(|part| part.quiet_ms(now_ms) > QUIET_MS);
    if found.is_empty() {
        return Ok(quiet);
    }
    found.sort_by_key(|part| (part.partition.clone(), part.start_offset));
    let known = open(admin).await?;
    let silence = known.silent.into_iter().next().map(|(_, error)| error);
    let by_producer: HashMap<_, _> =
        known.transactions.into_iter().map(|one| (one.producer_id, Arc::new(one))).collect();
    for part in found {
        let whole = by_producer.get(&part.producer.producer_id);
        let coordinated = whole.filter(|one| part.is_of(one.producer_id, &one.partitions)).cloned();
        if coordinated.is_some() || part.quiet_ms(now_ms) > TRANSACTION_MS_MAX {
            let end_offset = ends.get(&part.partition).copied().unwrap_or(part.start_offset);
            quiet.transactions.push(QuietTransaction { part, end_offset, coordinated });
        }
    }
    if quiet.transactions.iter().any(|one| one.coordinated.is_none()) {
        let confirmed = match silence {
            Some(error) => Err(error),
            None => within("DescribeProducers", confirmed(admin, &held)).await,
        };
        let still = confirmed.as_deref().unwrap_or_default();
        quiet.transactions.retain(|one| one.coordinated.is_some() || still.contains(&one.part));
        quiet.gap = confirmed.err().or(quiet.gap);
    }
    Ok(quiet)
}

/// Returns the high watermarks of the partitions in which `read_committed` consumers are blocked.
async fn held_back(admin: &Admin, partitions: Vec<TopicPartition>) -> HashMap<TopicPartition, i64> {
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
async fn confirmed(admin: &Admin, held: &[TopicPartition]) -> Result<Vec<Part>, Error> {
    let image = admin.cluster().metadata();
    let state = image.topic("__transaction_state");
    if state.is_some_and(|topic| topic.partitions.iter().any(|one| one.leader.is_none())) {
        return Err(ErrorCode::CoordinatorNotAvailable.into());
    }
    // ListTransactions silently omits IDs that the user may not describe.
    let request = DescribeTransactionsRequest {
        transactional_ids: vec![ALL_IDS.to_owned()],
        ..DescribeTransactionsRequest::default()
    };
    let answers = admin.cluster().send(&Target::Any, &request).await?.transaction_states;
    let hidden = ErrorCode::TransactionalIdAuthorizationFailed;
    if answers.iter().any(|answer| answer.error_code == hidden.code()) {
        return Err(hidden.into());
    }
    Ok(parts(admin, held, None).await?.0)
}
