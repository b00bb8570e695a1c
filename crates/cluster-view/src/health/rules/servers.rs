//! Health rules for connectors and queries. Performs no I/O.

use std::collections::BTreeSet;

use ottla_client::TopicPartition;

use crate::format::{count, duration, pluralize};
use crate::groups::Group;
use crate::health::facts::SkippedRecords;
use crate::health::{Facts, Finding, Subject, Urgency};
use crate::services::connect::{Connector, WarningKind};
use crate::services::sql::{ERROR, INCOMPLETE, PAUSED, Query, RUNNING};
use crate::traffic::{DAY_MS, MINUTE_MS};

/// Number of a connector's warnings that a finding lists.
const WARNINGS_LISTED_MAX: usize = 5;
/// How long a gap in a query's input is reported.
const GAP_AGE_MS_MAX: i64 = DAY_MS;
/// Dropped rows and skipped records older than this are not reported.
pub(in crate::health) const SKIPPED_AGE_MS_MAX: i64 = 60 * MINUTE_MS;
/// Number of gaps that a finding lists.
const GAPS_LISTED_MAX: usize = 10;
/// The words with which a query reports records that it has not read.
const DELETED: &str = "were deleted before they were read";
const RECREATED: &str = "was deleted and created again";
/// The words with which a query reports that a state store has lost its rows.
const STATE_LOST: &str = "-changelog was deleted and created again";

/// Returns true if a query's error message reports a gap in its input.
pub(in crate::health) fn is_input_gap(message: &str) -> bool {
    message.contains(DELETED) || message.contains(RECREATED)
}

pub(super) fn failed_connectors(facts: &Facts) -> Vec<Finding> {
    let finding = |connector: &Connector| {
        let (task, failure) = connector.failures().next()?;
        let record = failure.records.first().filter(|_| failure.is_single_record());
        let summary = match (task, connector.failures().count()) {
            (Some(_), failed) if failed < connector.tasks.len() => {
                format!("has failed in {failed} of {} tasks", connector.tasks.len())
            }
            _ => "has failed".to_owned(),
        };
        Some(Finding {
            urgency: Urgency::Now,
            rule: "connector-failed",
            subject: Subject::Connector(connector.name.clone()),
            summary,
            cause: failure.cause.clone(),
            impact: describe_lag(facts, connector.group.as_deref())
                .unwrap_or_else(|| "records are not copied".to_owned()),
            next_step: "fix the cause, then restart the connector and its tasks".to_owned(),
            record: record.map(|item| {
                (TopicPartition::new(item.topic.as_str(), item.partition), *item.offsets.start())
            }),
        })
    };
    check_connectors(facts, finding)
}

/// Reports each connector once for each kind of warning.
pub(super) fn connector_warnings(facts: &Facts) -> Vec<Finding> {
    [WarningKind::Retrying, WarningKind::Skipped, WarningKind::Condition]
        .into_iter()
        .flat_map(|kind| {
            check_connectors(facts, |connector| warning_finding(facts, connector, kind))
        })
        .collect()
}

fn warning_finding(facts: &Facts, connector: &Connector, kind: WarningKind) -> Option<Finding> {
    let warnings =
        || connector.warnings().map(|(_, warning)| warning).filter(|warning| warning.kind == kind);
    let since_ms = warnings().map(|warning| warning.since_ms).min()?;
    let age = duration(facts.now_ms.saturating_sub(since_ms).max(0));
    let times = warnings().map(|warning| warning.count).fold(0, u64::saturating_add);
    // The tasks of one connector often have the same warnings.
    let messages: BTreeSet<&str> = warnings().map(|warning| warning.message.as_str()).collect();
    let (urgency, rule, summary, impact, next_step) = match kind {
        WarningKind::Retrying => (
            Urgency::Lagging,
            "connector-retrying",
            format!("has been retrying for {age}"),
            "records are delayed",
            "fix the cause; the connector continues automatically",
        ),
        WarningKind::Skipped => (
            Urgency::Info,
            "connector-skipped",
            format!("has skipped data {} within {age}", pluralize(times, "time")),
            "the skipped data is missing from its output",
            "fix the cause; restarting the tasks resets the count",
        ),
        WarningKind::Condition => (
            Urgency::Info,
            "connector-warning",
            format!("has {}", pluralize(messages.len(), "warning")),
            "its output may not be what you expect",
            "check the connector's configuration and its external system",
        ),
    };
    Some(Finding {
        urgency,
        rule,
        subject: Subject::Connector(connector.name.clone()),
        summary,
        cause: messages.into_iter().take(WARNINGS_LISTED_MAX).collect::<Vec<_>>().join("; "),
        impact: impact.to_owned(),
        next_step: next_step.to_owned(),
        record: None,
    })
}

/// Applies a rule to all connectors. A connector that is known only from a status topic cannot be
/// addressed by its name, so its finding is about the group of its workers.
fn check_connectors(facts: &Facts, rule: impl Fn(&Connector) -> Option<Finding>) -> Vec<Finding> {
    let mut findings: Vec<Finding> = facts.connectors.iter().filter_map(&rule).collect();
    for (group, connectors) in &facts.group_connectors {
        findings.extend(connectors.iter().filter_map(&rule).map(|finding| Finding {
            subject: Subject::Group(group.clone()),
            summary: format!("runs {}, which {}", finding.subject, finding.summary),
            ..finding
        }));
    }
    findings
}

pub(super) fn failed_queries(facts: &Facts) -> Vec<Finding> {
    let finding = |query: &Query| Finding {
        urgency: Urgency::Now,
        rule: "query-failed",
        subject: Subject::Query(query.id.clone()),
        summary: "has failed".to_owned(),
        cause: query
            .cause
            .as_deref()
            .and_then(|cause| cause.lines().next())
            .unwrap_or("the server gives no reason")
            .to_owned(),
        impact: describe_lag(facts, Some(&query.group))
            .unwrap_or_else(|| "its results are not written".to_owned()),
        next_step: "fix the cause; the server retries the query automatically".to_owned(),
        record: None,
    };
    facts.queries.iter().filter(|query| query.has_failed()).map(finding).map(with_repair).collect()
}

/// Describes a query that runs but misses matches. Its cause ends with the steps that repair it.
fn with_repair(failed: Finding) -> Finding {
    let Some((cause, repair)) = failed.cause.split_once(" To repair it, ") else { return failed };
    Finding {
        summary: "needs repair".to_owned(),
        cause: cause.to_owned(),
        impact: "its results are incomplete".to_owned(),
        next_step: repair.to_owned(),
        ..failed
    }
}

/// Reports queries that are blocked. Their state remains `RUNNING`, but they have a cause.
pub(super) fn waiting_queries(facts: &Facts) -> Vec<Finding> {
    let finding = |query: &Query| {
        Some(Finding {
            urgency: Urgency::Now,
            rule: "query-waiting",
            subject: Subject::Query(query.id.clone()),
            summary: "is waiting".to_owned(),
            cause: query.cause.as_deref()?.lines().next()?.to_owned(),
            impact: describe_lag(facts, Some(&query.group))
                .unwrap_or_else(|| "its results are not written".to_owned()),
            next_step: "fix the cause; the query continues automatically".to_owned(),
            record: None,
        })
    };
    facts.queries.iter().filter(|query| query.state == RUNNING).filter_map(finding).collect()
}

/// Reports the materialized views that have failed rows, that may have missed records, or that a server has paused.
pub(super) fn views_needing_attention(facts: &Facts) -> Vec<Finding> {
    let finding = |query: &Query| {
        let view = query.view.as_ref()?;
        let materialization = view.materialization.as_ref()?;
        let (rule, condition, impact, next_step) = match &materialization.status[..] {
            INCOMPLETE => (
                "view-incomplete",
                INCOMPLETE,
                "its rows may differ from the result of its query",
                "drop the view and create it again",
            ),
            // A query that has failed has its own finding.
            ERROR if query.state != ERROR => (
                "view-failed-rows",
                "unreadable",
                "queries that read it fail",
                "correct the source rows, or set the view's ON_ERROR to 'skip'",
            ),
            PAUSED => (
                "view-paused",
                "paused",
                "its rows are not updated",
                "fix the cause; the view continues automatically",
            ),
            _ => return None,
        };
        Some(Finding {
            urgency: Urgency::Now,
            rule,
            subject: Subject::Query(query.id.clone()),
            summary: format!("maintains the view {}, which is {condition}", view.name),
            // A view that a user has paused has no cause.
            cause: materialization.cause.clone()?,
            impact: impact.to_owned(),
            next_step: next_step.to_owned(),
            record: None,
        })
    };
    facts.queries.iter().filter_map(finding).collect()
}

/// Reports the stored views whose text has another meaning in a new statement.
pub(super) fn views_with_earlier_rules(facts: &Facts) -> Vec<Finding> {
    let finding = |query: &Query| {
        let view = query.view.as_ref()?;
        let note = view.materialization.as_ref()?.note.as_ref()?;
        let (cause, rebuild) = note.split_once(" To rebuild it, ")?;
        Some(Finding {
            urgency: Urgency::Info,
            rule: "view-earlier-rules",
            subject: Subject::Query(query.id.clone()),
            summary: format!("maintains the view {} with earlier rules", view.name),
            cause: cause.to_owned(),
            impact: "its results are the same as before the upgrade".to_owned(),
            next_step: format!("for PostgreSQL's results, {rebuild}"),
            record: None,
        })
    };
    facts.queries.iter().filter_map(finding).collect()
}

/// Reports the gaps of queries other than views, which are incomplete instead.
pub(super) fn input_gaps(facts: &Facts) -> Vec<Finding> {
    let finding = |query: &Query| {
        let mut gaps: Vec<&str> = Vec::new();
        for (time_ms, message) in &query.errors {
            let is_recent = facts.now_ms - time_ms < GAP_AGE_MS_MAX;
            if is_recent && is_input_gap(message) && !gaps.contains(&message.as_str()) {
                gaps.push(message);
            }
        }
        // Recreating a topic is deliberate, and the query may have read all of the old topic.
        let (urgency, impact, next_step) = if gaps.iter().any(|gap| gap.contains(STATE_LOST)) {
            (
                Urgency::Now,
                "it has lost its state, so its results are incomplete",
                "create the query again with auto.offset.reset=earliest",
            )
        } else if gaps.iter().any(|gap| gap.contains(DELETED)) {
            (
                Urgency::Soon,
                "the deleted records are missing from its results",
                "increase the topic's retention, and write the records again if possible",
            )
        } else {
            (
                Urgency::Info,
                "it reads the new topic from the beginning",
                "check that the query had read all of the old topic",
            )
        };
        gaps.truncate(GAPS_LISTED_MAX);
        (!gaps.is_empty()).then(|| Finding {
            urgency,
            rule: "query-input-gap",
            subject: Subject::Query(query.id.clone()),
            summary: "has found a gap in its input within the last day".to_owned(),
            cause: gaps.join("; "),
            impact: impact.to_owned(),
            next_step: next_step.to_owned(),
            record: None,
        })
    };
    facts.queries.iter().filter(|query| query.view.is_none()).filter_map(finding).collect()
}

/// Reports the queries whose counters show that they have dropped rows recently.
pub(super) fn dropped_rows(facts: &Facts) -> Vec<Finding> {
    let finding = |query: &Query| {
        let drops = || query.dropped_rows.iter();
        let total = drops().map(|dropped| dropped.rows).fold(0, u64::saturating_add);
        let counts: Vec<_> =
            drops().map(|dropped| format!("{} {}", dropped.rows, dropped.reason)).collect();
        let mut cause = counts.join(", ");
        let logged = facts.skipped_records.get(&query.id);
        if let Some(logged) = logged {
            cause += &format!("; latest error: {}", logged.reason);
        }
        Finding {
            urgency: Urgency::Info,
            rule: "query-dropped-rows",
            subject: Subject::Query(query.id.clone()),
            summary: format!("has dropped {}", pluralize(total, "row")),
            cause,
            impact: "the dropped rows are missing from its results".to_owned(),
            next_step: "read the processing log, then correct the producer or the query".to_owned(),
            record: logged.and_then(|logged| logged.record.clone()),
        }
    };
    let queries = facts.queries.iter().chain(&facts.push_queries);
    queries.filter(|query| has_recent_drops(facts, query)).map(finding).collect()
}

fn has_recent_drops(facts: &Facts, query: &Query) -> bool {
    let since_ms = facts.now_ms - SKIPPED_AGE_MS_MAX;
    query.dropped_rows.iter().any(|dropped| dropped.last_drop_ms > since_ms)
}

/// Reports the other queries that have recent entries in the processing log.
pub(super) fn skipped_records(facts: &Facts) -> Vec<Finding> {
    let finding = |(query, skipped): (&String, &SkippedRecords)| Finding {
        urgency: Urgency::Info,
        rule: "records-passed-over",
        subject: Subject::Query(query.clone()),
        summary: format!("has skipped {} within the last hour", pluralize(skipped.count, "record")),
        cause: skipped.reason.clone(),
        impact: "the skipped records are missing from its results".to_owned(),
        next_step: "correct the producer, or the columns of the stream".to_owned(),
        record: skipped.record.clone(),
    };
    let is_reported = |id: &str| {
        facts.queries.iter().any(|query| query.id == id && has_recent_drops(facts, query))
    };
    facts.skipped_records.iter().filter(|(id, _)| !is_reported(id)).map(finding).collect()
}

fn describe_lag(facts: &Facts, group: Option<&str>) -> Option<String> {
    let lag =
        facts.groups.iter().find(|known| Some(known.id.as_str()) == group).and_then(Group::lag)?;
    (lag > 1).then(|| format!("{} records are waiting", count(lag)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::facts::examples::{cluster, lines};
    use crate::services::connect::{FailedRecords, Failure, Status, Task};

    #[test]
    fn failed_task_names_its_connector_and_record() {
        let records = vec![FailedRecords { topic: "t".to_owned(), partition: 1, offsets: 8..=8 }];
        let failure =
            Some(Failure { cause: "no column".to_owned(), records, trace: String::new() });
        let tasks =
            vec![Task::default(), Task { id: 1, status: Status { failure, ..Status::default() } }];
        let connectors = vec![
            Connector::default(),
            Connector { name: "sink".to_owned(), tasks, ..Connector::default() },
        ];
        let facts = Facts { connectors, ..cluster(1) };
        assert_eq!(lines(&facts), ["failed connector sink has failed in 1 of 2 tasks: no column"]);
        assert_eq!(failed_connectors(&facts)[0].record, Some((TopicPartition::new("t", 1), 8)));
    }

    #[test]
    fn recent_gaps_of_a_running_query_are_reported() {
        let gap = "Offsets 3 to 7 of a-0 were deleted before they were read";
        let now_ms = cluster(1).now_ms;
        let errors = vec![
            (now_ms, gap.to_owned()),
            (now_ms, gap.to_owned()),
            (now_ms, "no topic".to_owned()),
            (now_ms - GAP_AGE_MS_MAX, "Topic a was deleted and created again".to_owned()),
        ];
        let queries = vec![Query { id: "A".to_owned(), errors, ..Query::default() }];
        let found = input_gaps(&Facts { queries, ..cluster(1) });
        let found: Vec<_> = found.iter().map(|gap| (gap.urgency, gap.cause.as_str())).collect();
        assert_eq!(found, [(Urgency::Soon, gap)]);
    }

    #[test]
    fn failed_query_is_urgent_and_skipped_records_are_informational() {
        let query = |id: &str, state: &str| Query {
            id: id.to_owned(),
            state: state.to_owned(),
            ..Query::default()
        };
        let failed = Query { cause: Some("no topic\ntrace".to_owned()), ..query("A", "ERROR") };
        let skipped = SkippedRecords { count: 2, reason: "no JSON".to_owned(), record: None };
        let queries = vec![failed, query("B", "RUNNING"), query("C", "PAUSED")];
        let facts =
            Facts { queries, skipped_records: [("B".to_owned(), skipped)].into(), ..cluster(1) };
        let look = "look query B has skipped 2 records within the last hour: no JSON";
        assert_eq!(lines(&facts), ["failed query A has failed: no topic", look]);
    }

    #[test]
    fn waiting_query_is_reported_unless_it_is_paused() {
        let query = |id: &str, state: &str| Query {
            id: id.to_owned(),
            state: state.to_owned(),
            cause: Some("no topic\ntrace".to_owned()),
            ..Query::default()
        };
        let facts =
            Facts { queries: vec![query("A", RUNNING), query("B", "PAUSED")], ..cluster(1) };
        assert_eq!(lines(&facts), ["failed query A is waiting: no topic"]);
    }
}
