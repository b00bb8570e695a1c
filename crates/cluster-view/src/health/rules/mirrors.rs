//! Health rules for cluster mirrors. Performs no I/O.

use ottla_client::wire::additions::JobFailure;
use ottla_mirror::protocol::{PartitionStatus, State};
use ottla_mirror_client::error_message;

use super::format_names;
use super::jobs::clause;
use crate::format::pluralize;
use crate::health::{Facts, Finding, Subject, Urgency};

/// Reports each mirror at most once per rule.
pub(super) fn problems(facts: &Facts) -> Vec<Finding> {
    let rules = [failed, interrupted, incomplete, paused, lagging];
    let mirrors = || facts.mirrors.chunk_by(|left, right| left.mirror == right.mirror);
    rules.into_iter().flat_map(|rule| mirrors().filter_map(rule)).collect()
}

/// Returns true if a failing job only repeats a partition's error that these rules report.
pub(super) fn covers(facts: &Facts, job: &JobFailure) -> bool {
    let reported = facts.mirrors.iter().filter(|row| is_copying(row) || row.state == State::Failed);
    matches!(job.name.as_str(), "mirror-failed" | "mirror-fetch")
        && reported.filter_map(error_message).any(|message| message.contains(&job.last_error))
}

fn failed(rows: &[PartitionStatus]) -> Option<Finding> {
    let failed = select(rows, |row| row.state == State::Failed)?;
    Some(Finding {
        summary: format!("has {}", pluralize(failed.len(), "failed partition")),
        cause: clause(failed[0].error.as_deref().unwrap_or("unknown error")),
        next_step: "fix the cause, then run `ottla cluster-mirrors --recover`".to_owned(),
        ..finding(Urgency::Now, "mirror-failed", &failed)
    })
}

fn interrupted(rows: &[PartitionStatus]) -> Option<Finding> {
    let waiting = select(rows, |row| is_copying(row) && row.error.is_some())?;
    Some(Finding {
        summary: format!("cannot copy {}", pluralize(waiting.len(), "partition")),
        cause: clause(waiting[0].error.as_deref()?),
        next_step: "check the source and the mirror's login; copying continues by itself"
            .to_owned(),
        ..finding(Urgency::Lagging, "mirror-interrupted", &waiting)
    })
}

fn incomplete(rows: &[PartitionStatus]) -> Option<Finding> {
    let loss = |row: &PartitionStatus| row.notices.iter().find(|notice| notice.is_loss()).cloned();
    let incomplete = select(rows, |row| row.state != State::Stopped && loss(row).is_some())?;
    Some(Finding {
        summary: format!("has missed records in {}", pluralize(incomplete.len(), "partition")),
        cause: clause(&loss(incomplete[0])?.to_string()),
        next_step:
            "review `ottla cluster-mirrors --describe`, then clear the notice with `--recover`"
                .to_owned(),
        ..finding(Urgency::Soon, "mirror-incomplete", &incomplete)
    })
}

fn paused(rows: &[PartitionStatus]) -> Option<Finding> {
    let paused = select(rows, |row| matches!(row.state, State::Pausing | State::Paused))?;
    Some(Finding {
        summary: format!("has {}", pluralize(paused.len(), "paused partition")),
        cause: format!("nothing is copied to {}", names(&paused)),
        next_step: "run `ottla cluster-mirrors --resume`".to_owned(),
        ..finding(Urgency::Info, "mirror-paused", &paused)
    })
}

/// Lag alone needs no attention, because every busy mirror has some.
fn lagging(rows: &[PartitionStatus]) -> Option<Finding> {
    let lagging = select(rows, |row| is_copying(row) && row.lag() > Some(0))?;
    let lag = lagging.iter().filter_map(|row| row.lag()).fold(0, i64::saturating_add);
    Some(Finding {
        summary: format!("has a lag of {}", pluralize(lag, "offset")),
        cause: format!("the source is ahead in {}", names(&lagging)),
        next_step: "follow the lag with `ottla cluster-mirrors --describe`".to_owned(),
        ..finding(Urgency::Info, "mirror-lag", &lagging)
    })
}

fn is_copying(row: &PartitionStatus) -> bool {
    matches!(
        row.state,
        State::LogAlignment | State::EpochFencing | State::Mirroring | State::UleRecovery
    )
}

/// Returns the matching partitions, if there are any.
fn select(
    rows: &[PartitionStatus],
    matches: impl Fn(&PartitionStatus) -> bool,
) -> Option<Vec<&PartitionStatus>> {
    let selected: Vec<_> = rows.iter().filter(|row| matches(row)).collect();
    (!selected.is_empty()).then_some(selected)
}

/// Returns the fields that all of these rules fill in the same way.
fn finding(urgency: Urgency, rule: &'static str, rows: &[&PartitionStatus]) -> Finding {
    Finding {
        urgency,
        rule,
        subject: Subject::Mirror(rows[0].mirror.clone()),
        summary: String::new(),
        cause: String::new(),
        impact: format!("after a failover, {} may lack records", names(rows)),
        next_step: String::new(),
        record: None,
    }
}

fn names(rows: &[&PartitionStatus]) -> String {
    format_names(rows.iter().map(|row| format!("{}-{}", row.topic, row.partition)))
}

#[cfg(test)]
mod tests {
    use ottla_mirror::state::Notice;

    use super::*;
    use crate::health::facts::examples::{cluster, lines};

    #[test]
    fn errors_losses_and_lag_are_reported_until_the_stop() {
        let mut facts = cluster(3);
        facts.mirrors.push(PartitionStatus {
            mirror: "m".to_owned(),
            topic: "t".to_owned(),
            partition: 0,
            state: State::Mirroring,
            leader: 1,
            leader_epoch: 0,
            destination_offset: Some(4),
            source_offset: Some(9),
            is_source_fresh: false,
            is_unstable: false,
            retry_attempt: 0,
            error: Some("No route.".to_owned()),
            notices: vec![Notice::Missed { from: 0, to: 2 }],
            loss: None,
            expired: None,
        });
        let found = lines(&facts);
        assert_eq!(found[0], "behind mirror m cannot copy 1 partition: no route");
        assert!(found[1].starts_with("soon mirror m has missed records in 1 partition"));
        assert_eq!(
            found[2..],
            ["look mirror m has a lag of 5 offsets: the source is ahead in t-0"]
        );
        facts.mirrors[0].state = State::Stopped;
        assert!(lines(&facts).is_empty());
    }
}
