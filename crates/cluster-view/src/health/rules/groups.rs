//! Health rules for groups. Performs no I/O.

use std::collections::BTreeMap;

use ottla_client::wire::group_explanation::Cause;

use super::format_names;
use crate::format::{count, duration, pluralize, rate};
use crate::groups::{Group, Position, Trend};
use crate::health::{Facts, Finding, Subject, Urgency};
use crate::traffic::{DAY_MS, MINUTE_MS};

/// Minimum lag to report, in seconds of lag growth at the current rates.
const FALLING_SECONDS_MIN: f64 = 300.0;
/// Minimum lag to report, in seconds of writes, so that a late commit is not mistaken for lag.
const WAITING_SECONDS_MIN: f64 = 60.0;
/// Window in which member departures are counted.
const UNSTABLE_WINDOW_MS: i64 = 10 * MINUTE_MS;
/// Thresholds within that window: removals of any member, and voluntary departures of one client.
const REMOVALS_MIN: usize = 3;
const DEPARTURES_MIN: usize = 5;

pub(super) fn falling_behind(facts: &Facts) -> Vec<Finding> {
    let finding = |group: &Group| {
        // The commit rate is unreliable during the first minute after a rebalance.
        let latest = group.history.as_ref()?.rebalances.last();
        if latest.is_some_and(|latest| facts.now_ms - latest.began_at_ms < MINUTE_MS) {
            return None;
        }
        let falling: Vec<&Position> =
            group.positions.iter().filter(|position| is_falling_behind(position)).collect();
        let Trend::FallingBehind(growth) = Trend::from_positions(falling.iter().copied())? else {
            return None;
        };
        let read: f64 = falling.iter().filter_map(|position| position.read_rate).sum();
        let mut members: Vec<&str> =
            falling.iter().filter_map(|item| Some(group.member_of(item)?.name())).collect();
        members.sort_unstable();
        members.dedup();
        let readers =
            if members.is_empty() { "its consumers".to_owned() } else { format_names(members) };
        let partitions = format_names(falling.iter().map(|position| &position.partition));
        Some(Finding {
            urgency: Urgency::Lagging,
            rule: "falls-back",
            subject: Subject::Group(group.id.clone()),
            summary: format!("is falling behind by {}/s", rate(growth)),
            cause: format!(
                "{}/s are written to {partitions}, {}/s read by {readers}",
                rate(read + growth),
                rate(read)
            ),
            impact: describe_lag(group),
            next_step: if read > 0.0 {
                "add members, or make them faster"
            } else {
                "check the application's log: it is not committing offsets"
            }
            .to_owned(),
            record: None,
        })
    };
    facts.groups.iter().filter_map(finding).collect()
}

/// Returns whether a position is falling behind. Stale offsets for a topic that the group no longer
/// consumes are ignored.
fn is_falling_behind(position: &Position) -> bool {
    let Some(Trend::FallingBehind(growth)) = Trend::from_positions([position]) else {
        return false;
    };
    let is_read = position.member.is_some() || position.read_rate > Some(0.0);
    let min = (growth * FALLING_SECONDS_MIN)
        .max(position.write_rate.unwrap_or_default() * WAITING_SECONDS_MIN);
    is_read && position.lag().is_some_and(|lag| lag as f64 >= min)
}

pub(super) fn unstable(facts: &Facts) -> Vec<Finding> {
    let finding = |group: &Group| {
        let rebalances = group.history.as_ref().filter(|_| group.is_active())?.rebalances.iter();
        let recent = rebalances
            .filter(|rebalance| facts.now_ms - rebalance.began_at_ms < UNSTABLE_WINDOW_MS);
        let mut removals = Vec::new();
        let mut departures = BTreeMap::<_, Vec<&Cause>>::new();
        // Members that leave in the same rebalance count as one departure.
        for cause in
            recent.filter_map(|rebalance| rebalance.causes.iter().find(|cause| is_departure(cause)))
        {
            if cause.kind == "member-left" && !cause.reason.contains("poll") {
                departures.entry((&cause.client_id, &cause.host)).or_default().push(cause)
            } else {
                removals.push(cause)
            }
        }
        let causes = if removals.len() >= REMOVALS_MIN {
            removals
        } else {
            departures.into_values().find(|causes| causes.len() >= DEPARTURES_MIN)?
        };
        let last = causes.last()?;
        let reason = if last.reason.is_empty() { &last.kind } else { &last.reason };
        Some(Finding {
            urgency: Urgency::Lagging,
            rule: "unstable",
            subject: Subject::Group(group.id.clone()),
            summary: format!(
                "lost members {} times in {}",
                causes.len(),
                duration(UNSTABLE_WINDOW_MS)
            ),
            cause: format!(
                "the last was {} at {} ({reason})",
                last.client_id,
                last.host.trim_start_matches('/')
            ),
            impact: "each rebalance pauses reading, and records are read twice".to_owned(),
            next_step: "check whether that client is crashing or exceeding max.poll.interval.ms"
                .to_owned(),
            record: None,
        })
    };
    facts.groups.iter().filter_map(finding).collect()
}

fn is_departure(cause: &Cause) -> bool {
    matches!(
        cause.kind.as_str(),
        "member-left" | "session-expired" | "rebalance-timed-out" | "sync-timed-out"
    )
}

pub(super) fn overtaken_by_retention(facts: &Facts) -> Vec<Finding> {
    let at_risk = |position: &Position| {
        let deletion =
            facts.deletions.get(&position.partition).filter(|_| position.member.is_some())?;
        let expiring_records =
            deletion.before_offset - position.committed?.max(position.log.as_ref()?.start);
        // Without a rate, a group that reads old records quickly is indistinguishable from a stuck
        // group.
        let read = position.read_rate? * deletion.within_ms as f64 / 1e3;
        // Some clients never commit past a trailing transaction marker.
        (expiring_records > 1 && expiring_records as f64 > read)
            .then(|| (position.partition.clone(), expiring_records, *deletion))
    };
    let finding = |group: &Group| {
        let risks: Vec<_> = group.positions.iter().filter_map(at_risk).collect();
        let (partition, _, deletion) = risks.first()?;
        let expiring_records: i64 =
            risks.iter().map(|(_, expiring_records, _)| expiring_records).sum();
        Some(Finding {
            urgency: Urgency::Soon,
            rule: "retention",
            subject: Subject::Group(group.id.clone()),
            summary: "reads more slowly than retention deletes".to_owned(),
            cause: format!(
                "{} keeps records for {}",
                partition.topic,
                duration(deletion.retention_ms)
            ),
            impact: format!(
                "{} may be deleted unread within {}",
                pluralize(expiring_records, "record"),
                duration(deletion.within_ms)
            ),
            // A higher limit would not cover records with much older timestamps.
            next_step: format!(
                "set retention.ms=-1 for {} until the group has caught up",
                partition.topic
            ),
            record: None,
        })
    };
    facts.groups.iter().filter_map(finding).collect()
}

pub(super) fn expiring(facts: &Facts) -> Vec<Finding> {
    let finding = |group: &Group| {
        let left_ms = group.expires_at_ms()?.saturating_sub(facts.now_ms);
        let summary = match left_ms {
            ..=0 => "is about to lose its offsets".to_owned(),
            1..DAY_MS => format!("will lose its offsets in {}", duration(left_ms)),
            _ => return None,
        };
        // Nothing is at risk yet if the partitions with an offset have no lag.
        let is_at_risk = group.lag() > Some(group.uncommitted_lag());
        Some(Finding {
            urgency: if is_at_risk { Urgency::Soon } else { Urgency::Info },
            rule: "offsets-expire",
            subject: Subject::Group(group.id.clone()),
            summary,
            cause: "the offsets of an empty group expire after offsets.retention.minutes"
                .to_owned(),
            impact: format!(
                "{}; the group would start over according to auto.offset.reset",
                describe_lag(group)
            ),
            next_step: "start a consumer, or delete the group if it is not needed".to_owned(),
            record: None,
        })
    };
    facts.groups.iter().filter(|group| is_inactive(group)).filter_map(finding).collect()
}

/// Reports groups without members. The finding is informational, because a group may have been
/// stopped on purpose.
pub(super) fn stopped(facts: &Facts) -> Vec<Finding> {
    let finding = |group: &Group| {
        let idle_ms =
            facts.now_ms - group.positions.iter().filter_map(|item| item.committed_at_ms).max()?;
        let Trend::FallingBehind(growth) = group.trend()? else { return None };
        (5 * MINUTE_MS..DAY_MS).contains(&idle_ms).then(|| Finding {
            urgency: Urgency::Info,
            rule: "no-members",
            subject: Subject::Group(group.id.clone()),
            summary: format!("has no members while {}/s are written", rate(growth)),
            cause: format!("its last commit was {} ago", duration(idle_ms)),
            impact: describe_lag(group),
            next_step: "start its application, or delete the group if it is not needed".to_owned(),
            record: None,
        })
    };
    facts.groups.iter().filter(|group| is_inactive(group)).filter_map(finding).collect()
}

/// Returns whether a group has no members, ignoring throwaway groups created by command-line tools.
fn is_inactive(group: &Group) -> bool {
    !group.is_active()
        && !["console-consumer-", "perf-consumer-"]
            .iter()
            .any(|prefix| group.id.starts_with(prefix))
}

fn describe_lag(group: &Group) -> String {
    let waiting = match group.lag().unwrap_or_default() {
        1 => "1 record is waiting".to_owned(),
        lag => format!("{} records are waiting", count(lag)),
    };
    match group.uncommitted_lag() {
        0 => waiting,
        lag => format!("{waiting} ({} in partitions without a committed offset)", count(lag)),
    }
}

#[cfg(test)]
mod tests {
    use ottla_client::TopicPartition;
    use ottla_client::wire::group_explanation::Rebalance;

    use super::*;
    use crate::groups::{GroupKind, History, Member};
    use crate::health::facts::Deletion;
    use crate::health::facts::examples::{NOW_MS, cluster, lines};

    /// Returns a cluster with a one-member group, whose partition receives 100 records per second.
    fn reading(lag: i64, read_rate: f64) -> Facts {
        let position = Position {
            committed: Some(0),
            committed_at_ms: Some(NOW_MS),
            log: Some(0..lag),
            member: Some(0),
            read_rate: Some(read_rate),
            write_rate: Some(100.0),
            ..Position::new(TopicPartition::new("t", 0))
        };
        let group = Group {
            members: vec![Member { client_id: "app".to_owned(), ..Member::default() }],
            positions: vec![position],
            history: Some(History::default()),
            ..Group::new("g".to_owned(), GroupKind::Classic)
        };
        Facts { groups: vec![group], ..cluster(1) }
    }

    fn abandoned(lag: i64, days: f64) -> Facts {
        let mut facts = reading(lag, 0.0);
        let group = &mut facts.groups[0];
        let left_ms = NOW_MS - (days * DAY_MS as f64) as i64;
        group.members.clear();
        let position = &mut group.positions[0];
        position.member = None;
        position.committed_at_ms = Some(left_ms);
        position.expires_at_ms = Some(left_ms + 7 * DAY_MS);
        facts
    }

    fn rebalanced(mut facts: Facts, kind: &str, clients: &[&str], ago_ms: i64) -> Facts {
        let rebalance = |client: &&str| Rebalance {
            began_at_ms: NOW_MS - ago_ms,
            causes: vec![Cause {
                kind: kind.to_owned(),
                client_id: (*client).to_owned(),
                ..Cause::default()
            }],
            ..Rebalance::default()
        };
        facts.groups[0].history =
            Some(History { since_ms: 0, rebalances: clients.iter().map(rebalance).collect() });
        facts
    }

    #[test]
    fn group_is_reported_after_five_minutes_of_lag_growth() {
        let expected =
            "behind group g is falling behind by 40/s: 100/s are written to t-0, 60/s read by app";
        assert_eq!(lines(&reading(12_000, 60.0)), [expected]);
        assert!(lines(&reading(11_000, 60.0)).is_empty());
        assert!(lines(&reading(1_000_000, 150.0)).is_empty(), "the group is catching up");
        assert!(
            lines(&rebalanced(reading(1_000_000, 0.0), "member-joined", &["app"], 5000)).is_empty()
        );
    }

    #[test]
    fn abandoned_group_needs_attention_only_before_offsets_with_lag_expire() {
        assert!(lines(&abandoned(1_000_000, 3.0)).is_empty());
        assert!(
            lines(&abandoned(1_000_000, 0.5))[0]
                .starts_with("look group g has no members while 100/s")
        );
        assert!(
            lines(&abandoned(9, 6.5))[0].starts_with("soon group g will lose its offsets in 12 h")
        );
        assert!(lines(&abandoned(0, 6.5))[0].starts_with("look"));
        let mut facts = abandoned(9, 6.5);
        facts.groups[0].id = "console-consumer-17".to_owned();
        assert!(lines(&facts).is_empty());
    }

    #[test]
    fn flapping_members_differ_from_a_rolling_restart() {
        let found = |kind, clients: &[&str], ago_ms| {
            lines(&rebalanced(reading(0, 100.0), kind, clients, ago_ms))
        };
        assert!(
            found("session-expired", &["a", "b", "a"], 0)[0]
                .starts_with("behind group g lost members 3 times")
        );
        assert_eq!(found("member-left", &["a"; 5], 0).len(), 1);
        assert!(found("member-left", &["a", "b", "c", "d", "e", "f"], 0).is_empty());
        assert!(found("session-expired", &["a"; 3], UNSTABLE_WINDOW_MS).is_empty());
    }

    #[test]
    fn retention_risk_is_reported_if_the_group_cannot_catch_up() {
        let facts = |before_offset| {
            let deletion =
                Deletion { before_offset, within_ms: MINUTE_MS, retention_ms: 4 * MINUTE_MS };
            Facts {
                deletions: [(TopicPartition::new("t", 0), deletion)].into(),
                ..reading(20_000, 100.0)
            }
        };
        assert!(lines(&facts(5000)).is_empty());
        assert_eq!(
            lines(&facts(7000)),
            ["soon group g reads more slowly than retention deletes: t keeps records for 4 min"]
        );
        assert!(overtaken_by_retention(&facts(7000))[0].next_step.contains("retention.ms=-1"));
    }
}
