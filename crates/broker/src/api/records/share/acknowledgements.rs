//! Validates and applies the acknowledgments in a request, and collects their results.

use ottla_share_partition::{AcknowledgeError, AcknowledgeType, Acknowledgement};
use ottla_wire::{ErrorCode, TopicIdPartition};
use tokio::sync::oneshot;

use super::topics::TopicCache;
use crate::broker::Broker;
use crate::shares::{AcknowledgeOutcome, Member};

/// A contiguous offset range with either one acknowledgment type or one type per offset.
pub(super) struct AcknowledgedRange<'a> {
    pub first_offset: i64,
    pub last_offset: i64,
    pub types: &'a [i8],
}

/// The acknowledgments for one partition.
pub(super) struct PartitionAcknowledgements<'a> {
    pub id: TopicIdPartition,
    pub batches: Vec<AcknowledgedRange<'a>>,
}

/// The result for one partition.
pub(super) struct AcknowledgeResult {
    pub id: TopicIdPartition,
    pub code: ErrorCode,
    pub message: Option<String>,
}

/// Acknowledgment results, some of which may still be waiting to be persisted.
pub(super) struct PendingAcknowledgements(Vec<(TopicIdPartition, PendingResult)>);

enum PendingResult {
    Done(ErrorCode, Option<String>),
    Persisting(oneshot::Receiver<ErrorCode>),
}

/// Applies acknowledgments to the share partitions, atomically per partition.
pub(super) fn acknowledge(
    broker: &Broker,
    topics: &mut TopicCache<'_>,
    member: &Member,
    partitions: Vec<PartitionAcknowledgements<'_>>,
    may_renew: bool,
) -> PendingAcknowledgements {
    let results = partitions.into_iter().map(|PartitionAcknowledgements { id, batches }| {
        let acknowledgements = match topics.find(id) {
            Err(ErrorCode::UnknownTopicId) => Err(ErrorCode::UnknownTopicId),
            found => parse(&batches, may_renew)
                .and_then(|acknowledgements| found.map(|_| acknowledgements)),
        };
        let pending = match acknowledgements {
            Ok(acknowledgements) => apply(broker, member, id, &acknowledgements),
            Err(code) => PendingResult::Done(code, None),
        };
        (id, pending)
    });
    PendingAcknowledgements(results.collect())
}

fn apply(
    broker: &Broker,
    member: &Member,
    id: TopicIdPartition,
    acknowledgements: &[Acknowledgement],
) -> PendingResult {
    let failed = |code: ErrorCode| PendingResult::Done(code, Some(code.message().to_owned()));
    let Some(leader) = broker.share_groups.find(&member.group_id, id) else {
        return failed(ErrorCode::UnknownTopicOrPartition);
    };
    let outcome = leader.acknowledge(&member.member_id, acknowledgements);
    if matches!(outcome, AcknowledgeOutcome::Done | AcknowledgeOutcome::Pending(_)) {
        broker.share_groups.count(acknowledgements);
    }
    match outcome {
        AcknowledgeOutcome::Done => PendingResult::Done(ErrorCode::None, None),
        AcknowledgeOutcome::Pending(receiver) => PendingResult::Persisting(receiver),
        AcknowledgeOutcome::Failed(code) => failed(code),
        AcknowledgeOutcome::Rejected(error) => {
            let code = match error {
                AcknowledgeError::PastAcquired | AcknowledgeError::EndPastAcquired => {
                    ErrorCode::InvalidRequest
                }
                _ => ErrorCode::InvalidRecordState,
            };
            PendingResult::Done(code, Some(error.to_string()))
        }
    }
}

impl PendingAcknowledgements {
    /// Waits until all acknowledgments are persisted and returns the results.
    pub async fn results(self) -> Vec<AcknowledgeResult> {
        let mut results = Vec::with_capacity(self.0.len());
        for (id, pending) in self.0 {
            let (code, message) = match pending {
                PendingResult::Done(code, message) => (code, message),
                PendingResult::Persisting(receiver) => {
                    let code = receiver.await.unwrap_or(ErrorCode::NotLeaderOrFollower);
                    let is_failed = code != ErrorCode::None;
                    (code, is_failed.then(|| code.message().to_owned()))
                }
            };
            results.push(AcknowledgeResult { id, code, message });
        }
        results
    }
}

/// Validates and converts a partition's acknowledgments. The checks run in the same order as in
/// Kafka.
fn parse(
    batches: &[AcknowledgedRange<'_>],
    may_renew: bool,
) -> Result<Vec<Acknowledgement>, ErrorCode> {
    let mut acknowledgements: Vec<Acknowledgement> = Vec::with_capacity(batches.len());
    let mut previous_end = -1;
    for &AcknowledgedRange { first_offset, last_offset, types } in batches {
        let count = last_offset.saturating_sub(first_offset).saturating_add(1);
        let fits = types.len() == 1 || i64::try_from(types.len()) == Ok(count);
        if first_offset > last_offset || first_offset < previous_end || types.is_empty() || !fits {
            return Err(ErrorCode::InvalidRequest);
        }
        previous_end = last_offset;
        let mut next = first_offset;
        for same in types.chunk_by(|entry, other| entry == other) {
            let kind = kind(same[0], may_renew).ok_or(ErrorCode::InvalidRequest)?;
            let end = if types.len() == 1 { last_offset } else { next + (same.len() as i64 - 1) };
            acknowledgements.push(Acknowledgement { first_offset: next, last_offset: end, kind });
            next = end.saturating_add(1);
        }
    }
    Ok(acknowledgements)
}

fn kind(number: i8, may_renew: bool) -> Option<AcknowledgeType> {
    Some(match number {
        0 => AcknowledgeType::Gap,
        1 => AcknowledgeType::Accept,
        2 => AcknowledgeType::Release,
        3 => AcknowledgeType::Reject,
        4 if may_renew => AcknowledgeType::Renew,
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn range_that_ends_at_the_highest_offset_does_not_overflow() {
        for types in [&[1][..], &[1, 1], &[1, 2]] {
            let range =
                AcknowledgedRange { first_offset: i64::MAX - 1, last_offset: i64::MAX, types };
            let parsed = parse(&[range], false).expect("the range is well-formed");
            assert_eq!(parsed.last().map(|last| last.last_offset), Some(i64::MAX));
        }
    }

    #[test]
    fn malformed_acknowledgements_are_rejected() {
        let read = |batches: &[(i64, i64, &[i8])], may_renew| {
            let batches: Vec<AcknowledgedRange<'_>> = batches
                .iter()
                .map(|&(first_offset, last_offset, types)| AcknowledgedRange {
                    first_offset,
                    last_offset,
                    types,
                })
                .collect();
            let acknowledgements =
                parse(&batches, may_renew).map_err(|code| code.name())?.into_iter();
            Ok(acknowledgements
                .map(|entry| (entry.first_offset, entry.last_offset, entry.kind))
                .collect::<Vec<_>>())
        };
        let accept = AcknowledgeType::Accept;
        let release = AcknowledgeType::Release;
        assert_eq!(
            read(&[(0, 9, &[1]), (10, 10, &[2])], false),
            Ok(vec![(0, 9, accept), (10, 10, release)])
        );
        assert_eq!(read(&[(4, 6, &[1, 1, 2])], false), Ok(vec![(4, 5, accept), (6, 6, release)]));
        let rejected: [&[(i64, i64, &[i8])]; 7] = [
            &[(3, 2, &[1])],
            &[(5, 6, &[1]), (3, 4, &[1])],
            &[(0, 1, &[])],
            &[(0, 2, &[1, 1])],
            &[(0, 0, &[5])],
            &[(0, 0, &[-1])],
            &[(0, 0, &[4])],
        ];
        for batches in rejected {
            assert_eq!(read(batches, false), Err("INVALID_REQUEST"), "{batches:?}");
        }
        assert_eq!(read(&[(0, 0, &[4])], true), Ok(vec![(0, 0, AcknowledgeType::Renew)]));
    }
}
