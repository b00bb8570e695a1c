//! Health rules for transactions, quotas and denied requests. Performs no I/O.

use std::collections::BTreeMap;

use ottla_client::ErrorCode;
use ottla_client::admin::{AclOperation, ResourceType};

use crate::activity::{Event, EventKind};
use crate::format::{count, duration, pluralize};
use crate::health::{Facts, Finding, Subject, Urgency};
use crate::traffic::MINUTE_MS;
use crate::transactions::{ALL_IDS, IdleTransaction};

/// Grace period for a coordinator to abort a timed-out transaction. Coordinators check every ten
/// seconds.
const ABORT_GRACE_MS: i64 = 30_000;
/// A client is reported after this many denials, if the latest was recent.
const DENIALS_MIN: i64 = 20;
const DENIAL_AGE_MS_MAX: i64 = 10 * MINUTE_MS;

pub(super) fn stuck_transactions(facts: &Facts) -> Vec<Finding> {
    let finding = |open: &IdleTransaction| {
        let partition = &open.transaction.partition;
        let offset = open.transaction.start_offset;
        let (name, cause, next_step) = match &open.coordinator_view {
            Some(transaction) if !transaction.is_overdue(facts.now_ms - ABORT_GRACE_MS) => {
                return None;
            }
            Some(transaction) if transaction.is_ongoing() => (
                transaction.transactional_id.clone(),
                format!(
                    "it began {} ago and was not aborted after its timeout",
                    duration(transaction.age_ms(facts.now_ms))
                ),
                "abort it in the console, or with ottla transactions forceTerminateTransaction"
                    .to_owned(),
            ),
            // Aborting in one partition would break the atomicity of a transaction that commits in
            // the others.
            Some(transaction) => (
                transaction.transactional_id.clone(),
                format!(
                    "its outcome is decided ({}), but its coordinator has not written the \
                     marker to this partition",
                    transaction.state
                ),
                format!(
                    "check that {partition} has enough in-sync replicas, and read the log of \
                     broker {}",
                    transaction.coordinator
                ),
            ),
            None => (
                format!("of producer {}", open.transaction.producer.producer_id),
                format!(
                    "its last write was {} ago, and no coordinator has it open",
                    duration(open.transaction.idle_ms(facts.now_ms))
                ),
                format!(
                    "run ottla transactions abort --topic {} --partition {} --start-offset {offset}",
                    partition.topic, partition.partition
                ),
            ),
        };
        Some(Finding {
            urgency: Urgency::Now,
            rule: "transaction-stuck",
            subject: Subject::Transaction(name),
            summary: format!("blocks consumers of {partition}"),
            cause,
            impact: format!(
                "read_committed consumers cannot read {}",
                pluralize(open.end_offset - offset, "record")
            ),
            next_step,
            record: Some((partition.clone(), offset)),
        })
    };
    facts.transactions.iter().filter_map(finding).collect()
}

pub(super) fn throttled(facts: &Facts) -> Vec<Finding> {
    let mut longest = BTreeMap::new();
    for client in facts
        .nodes
        .values()
        .filter_map(|node| node.report.as_ref())
        .flat_map(|report| &report.throttled)
    {
        let names = [client.user.as_str(), client.client_id.as_str()];
        let name = names.into_iter().filter(|name| !name.is_empty()).collect::<Vec<_>>().join("/");
        let delay_ms: &mut i64 = longest.entry((name, client.quota.as_str())).or_default();
        *delay_ms = client.delay_ms.max(*delay_ms);
    }
    let finding = |((name, quota), delay_ms): ((String, &str), i64)| Finding {
        urgency: Urgency::Info,
        rule: "throttled",
        subject: Subject::Client(name),
        summary: "is throttled by a quota".to_owned(),
        cause: format!("it exceeds its {quota}"),
        impact: format!("its requests wait for up to {}", duration(delay_ms)),
        next_step: "raise the quota if this traffic is expected".to_owned(),
        record: None,
    };
    longest.into_iter().map(finding).collect()
}

pub(super) fn denied(facts: &Facts) -> Vec<Finding> {
    let is_recent = |event: &&Event| {
        event.kind != EventKind::Change && facts.now_ms - event.last_ms < DENIAL_AGE_MS_MAX
    };
    // The console sends these requests for every user.
    let is_read_only = |event: &Event| {
        let is_general = match ResourceType::from_code(event.resource_type) {
            Some(ResourceType::TransactionalId) => event.resource == ALL_IDS,
            kind => kind == Some(ResourceType::Cluster),
        };
        is_general && event.missing_operation == Some(AclOperation::Describe.code())
    };
    // Each SQL server tries to delete a terminated query's group and topics until one of them has succeeded.
    let is_cleanup = |event: &Event| {
        let codes = [
            ErrorCode::NonEmptyGroup,
            ErrorCode::GroupIdNotFound,
            ErrorCode::UnknownTopicOrPartition,
        ];
        event.request.starts_with("Delete")
            && codes.iter().any(|code| code.code() == event.error_code)
    };
    let is_denial = |event: &&Event| !is_read_only(event) && !is_cleanup(event);
    let mut clients: BTreeMap<&str, (i64, &Event)> = BTreeMap::new();
    // Events are sorted newest first.
    for event in facts.events.iter().filter(is_recent).filter(is_denial) {
        let name = if event.principal.is_empty() { &event.address } else { &event.principal };
        clients.entry(name).or_insert((0, event)).0 += event.count;
    }
    let finding = |(name, (times, last)): (&str, (i64, &Event))| Finding {
        urgency: Urgency::Info,
        rule: "refused",
        subject: Subject::Client(name.to_owned()),
        summary: format!("was denied {} times", count(times)),
        cause: match last.kind {
            EventKind::RefusedLogin => format!("the last was a login from {}", last.address),
            _ => format!("the last was {} on {}", last.request, last.resource),
        },
        impact: "an application is failing, or someone is attempting unauthorized access"
            .to_owned(),
        next_step: "see Activity in the console, or the ottla_audit log lines".to_owned(),
        record: None,
    };
    clients.into_iter().filter(|(_, (times, _))| *times >= DENIALS_MIN).map(finding).collect()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ottla_client::TopicPartition;
    use ottla_client::admin::ActiveProducer;

    use super::*;
    use crate::health::facts::examples::{NOW_MS, cluster, lines, node};
    use crate::traffic::{NodeReport, ThrottledClient};
    use crate::transactions::{OpenTransaction, PartitionTransaction};

    #[test]
    fn partition_abort_is_suggested_only_for_hanging_transactions() {
        let next_step = |coordinated: Option<(&str, i64)>| {
            let producer = ActiveProducer {
                producer_id: 7,
                producer_epoch: 0,
                last_sequence: 0,
                last_timestamp: 0,
                coordinator_epoch: None,
                transaction_start_offset: Some(5),
            };
            let transaction = |(state, overdue_ms): (&str, i64)| OpenTransaction {
                transactional_id: "pay".to_owned(),
                coordinator: 1,
                state: state.to_owned(),
                producer_id: 7,
                start_ms: NOW_MS - 1000 - overdue_ms,
                timeout_ms: 1000,
                partitions: Vec::new(),
            };
            let open = IdleTransaction {
                transaction: PartitionTransaction {
                    partition: TopicPartition::new("t", 0),
                    producer,
                    start_offset: 5,
                },
                end_offset: 9,
                coordinator_view: coordinated.map(transaction).map(Arc::new),
            };
            let facts = Facts { transactions: vec![open], ..cluster(1) };
            stuck_transactions(&facts).pop().map(|finding| finding.next_step)
        };
        assert_eq!(next_step(Some(("Ongoing", 5000))), None);
        assert!(next_step(Some(("Ongoing", MINUTE_MS))).unwrap().contains("forceTerminate"));
        assert!(!next_step(Some(("PrepareCommit", MINUTE_MS))).unwrap().contains("abort"));
        assert!(next_step(None).unwrap().ends_with("--topic t --partition 0 --start-offset 5"));
    }

    #[test]
    fn client_throttled_by_several_brokers_is_reported_once() {
        let mut facts = cluster(2);
        let client = ThrottledClient {
            user: "bob".to_owned(),
            quota: "producer_byte_rate".to_owned(),
            ..Default::default()
        };
        for id in [1, 2] {
            node(&mut facts, id).report =
                Some(NodeReport { throttled: vec![client.clone()], ..NodeReport::default() });
        }
        assert_eq!(
            lines(&facts),
            ["look client bob is throttled by a quota: it exceeds its producer_byte_rate"]
        );
    }

    #[test]
    fn only_frequent_and_recent_denials_are_reported() {
        let event = |principal: &str, count, last_ms| Event {
            kind: EventKind::Refusal,
            principal: principal.to_owned(),
            request: "Produce".to_owned(),
            resource: "t".to_owned(),
            count,
            last_ms,
            ..Event::default()
        };
        let events = vec![
            event("a", 15, NOW_MS),
            event("b", 3, NOW_MS),
            event("a", 10, NOW_MS),
            event("c", 99, 0),
        ];
        let expected = "look client a was denied 25 times: the last was Produce on t";
        assert_eq!(lines(&Facts { events, ..cluster(1) }), [expected]);
    }
}
