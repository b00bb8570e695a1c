//! Finds open transactions that may be stuck. A cluster without open ones is asked for offsets alone.
//!
//! The abort of a part whose coordinator commits the rest breaks a transaction in two. So none is called hanging
//! unless all coordinators have answered, to a user from whom they hide no transactional id.

use std::collections::HashMap;
use std::sync::Arc;

use ottla_client::admin::{IsolationLevel, OffsetSpec};
use ottla_client::wire::messages::DescribeTransactionsRequest;
use ottla_client::{Admin, Error, ErrorCode, Target, TopicPartition};

use super::{OpenTransaction, Part, open, parts};
use crate::patience::{list_offsets, within};
use crate::traffic::MINUTE_MS;

/// Time without a write after which a transaction is asked about.
const QUIET_MS: i64 = 30_000;
/// The default of `transaction.max.timeout.ms`.
const TRANSACTION_MS_MAX: i64 = 15 * MINUTE_MS;
/// The name of all transactional ids in an ACL.
pub(crate) const ALL_IDS: &str = "*";

/// A transaction in one partition, whose producer has been quiet for a while.
#[derive(Clone, Debug)]
pub struct QuietTransaction {
    pub part: Part,
    /// High watermark of the partition.
    pub end_offset: i64,
    /// The whole transaction. `None` if it hangs: it is older than any may be, and no coordinator has it open.
    pub coordinated: Option<Arc<OpenTransaction>>,
}

/// The result of a search.
#[derive(Debug, Default)]
pub struct Quiet {
    /// Sorted by partition and offset.
    pub transactions: Vec<QuietTransaction>,
    /// The reason why some may be missing.
    pub gap: Option<Error>,
}

/// Searches partitions of the client's metadata. Those whose leaders do not answer in time are left out.
///
/// # Errors
/// The cluster does not answer.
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

/// High watermarks of the partitions in which readers of committed records wait.
async fn held_back(admin: &Admin, partitions: Vec<TopicPartition>) -> HashMap<TopicPartition, i64> {
    let queries = partitions.into_iter().map(|key| (key, OffsetSpec::Latest)).collect();
    // In this order, records that come between the two do not look like a transaction.
    let ends = list_offsets(admin, queries, IsolationLevel::ReadUncommitted).await;
    let queries = ends.keys().map(|key| (key.clone(), OffsetSpec::Latest)).collect();
    let stable = list_offsets(admin, queries, IsolationLevel::ReadCommitted).await;
    let ends = ends.into_iter().map(|(key, end)| (key, end.offset));
    ends.filter(|(key, end)| stable.get(key).is_some_and(|stable| stable.offset < *end)).collect()
}

/// The parts that are still open, for one that has ended meanwhile is unknown to its coordinator too. Fails if a
/// coordinator may know more than it has told.
async fn confirmed(admin: &Admin, held: &[TopicPartition]) -> Result<Vec<Part>, Error> {
    let image = admin.cluster().metadata();
    let state = image.topic("__transaction_state");
    if state.is_some_and(|topic| topic.partitions.iter().any(|one| one.leader.is_none())) {
        return Err(ErrorCode::CoordinatorNotAvailable.into());
    }
    // ListTransactions leaves out the ids that the user may not describe, and does not say so.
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
