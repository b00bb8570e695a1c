//! Formats the tables for `--rebalances`, `--expiry` and `--rates`, whose data comes from Ottla's
//! extension to the Kafka protocol. Performs no I/O.

use std::collections::HashMap;
use std::fmt::Write as _;

use ottla_client::TopicPartition;
use ottla_wire::GroupExplanation;
use ottla_wire::group_explanation::{Cause, ExplainedOffset, Rebalance};

use super::tables::{EMPTY_CELL, width};
use crate::datetime::format_datetime;

/// Returns the message for a group whose coordinator does not support the extension.
pub(super) fn unsupported_message(group: &str) -> String {
    format!(
        "The coordinator of consumer group '{group}' does not report rebalance causes, offset \
         expiry or consumption rates. These are not part of the Kafka protocol, and only Ottla \
         brokers provide them."
    )
}

/// Returns the details of each committed offset by partition.
pub(super) fn offsets(explanation: &GroupExplanation) -> HashMap<TopicPartition, ExplainedOffset> {
    let topics = explanation.topics.iter();
    let all = topics.flat_map(|topic| {
        let key =
            |offset: &ExplainedOffset| TopicPartition::new(topic.name.as_str(), offset.partition);
        topic.offsets.iter().map(move |offset| (key(offset), offset.clone()))
    });
    all.collect()
}

/// Formats a rate, given in thousandths, as records per second.
pub(super) fn rate(millis: i64) -> String {
    format!("{:.1}", millis as f64 / 1e3)
}

/// Formats an offset's expiry time.
pub(super) fn expiry(offset: &ExplainedOffset) -> String {
    match offset.expires_at_ms {
        ..0 => "in use".to_owned(),
        expires_at_ms => format_datetime(expires_at_ms),
    }
}

/// Returns the group's total lag and rate, ignoring unknown values.
pub(super) fn totals(explanation: &GroupExplanation) -> (String, String) {
    let offsets = || explanation.topics.iter().flat_map(|topic| &topic.offsets);
    let lags = offsets().map(|offset| offset.lag).filter(|lag| *lag >= 0);
    let millis = offsets().fold(0_i64, |sum, offset| sum.saturating_add(offset.rate_millis));
    let lag = lags.fold(0_i64, i64::saturating_add);
    (lag.to_string(), rate(millis))
}

/// Formats a group's rebalance history, with one line per cause.
pub(super) fn rebalances(group: &str, explanation: &GroupExplanation) -> String {
    let since = format_datetime(explanation.known_since_ms);
    if explanation.rebalances.is_empty() {
        return format!(
            "\nConsumer group '{group}' has not rebalanced since {since}, when its coordinator was loaded.\n"
        );
    }
    let rows: Vec<[String; 10]> =
        explanation.rebalances.iter().flat_map(|item| lines(group, item)).collect();
    let headers = HEADERS.map(str::to_owned);
    let widest = |column: usize| {
        let texts = std::iter::once(&headers).chain(&rows).map(|row| row[column].as_str());
        width(MIN_WIDTHS[column], texts)
    };
    let widths: Vec<usize> = (0..HEADERS.len()).map(widest).collect();
    let mut table = format!(
        "\n\
         Rebalances of consumer group '{group}' since {since}, when its coordinator was \
         loaded, oldest first:\n"
    );
    for row in std::iter::once(&headers).chain(&rows) {
        let mut line = String::new();
        for (text, width) in row.iter().zip(&widths) {
            // Writing to a string can't fail.
            let _ = write!(line, "{text:<width$} ");
        }
        table.push_str(line.trim_end());
        table.push('\n');
    }
    table
}

const HEADERS: [&str; 10] = [
    "GROUP",
    "GENERATION",
    "BEGAN",
    "TOOK-MS",
    "STATE",
    "#MEMBERS",
    "CAUSE",
    "CONSUMER-ID",
    "CLIENT",
    "REASON",
];
const MIN_WIDTHS: [usize; 10] = [15, 10, 24, 10, 10, 10, 15, 15, 15, 6];

fn lines(group: &str, rebalance: &Rebalance) -> Vec<[String; 10]> {
    let (state, is_complete) = match (rebalance.is_superseded, rebalance.took_ms) {
        (true, _) => ("superseded", false),
        (false, ..0) => ("under way", false),
        (false, _) => ("completed", true),
    };
    let or_dash = |is_known: bool, value: &dyn ToString| {
        if is_known { value.to_string() } else { EMPTY_CELL.to_owned() }
    };
    let line = |[cause, member, client, reason]: [String; 4]| {
        [
            group.to_owned(),
            or_dash(rebalance.generation >= 0, &rebalance.generation),
            format_datetime(rebalance.began_at_ms),
            or_dash(rebalance.took_ms >= 0, &rebalance.took_ms),
            state.to_owned(),
            or_dash(is_complete, &rebalance.members),
            cause,
            member,
            client,
            reason,
        ]
    };
    let nothing = || EMPTY_CELL.to_owned();
    let mut lines: Vec<_> =
        rebalance.causes.iter().map(|cause| line(cause_columns(cause))).collect();
    let listed_count = i32::try_from(lines.len()).unwrap_or(i32::MAX);
    if rebalance.cause_count > listed_count {
        let more = format!("{} more", rebalance.cause_count - listed_count);
        lines.push(line([more, nothing(), nothing(), String::new()]));
    } else if lines.is_empty() {
        lines.push(line([nothing(), nothing(), nothing(), String::new()]));
    }
    lines
}

/// Returns the cause, member, client and reason columns. Clients control this text, so control
/// characters are replaced before it reaches the terminal.
fn cause_columns(cause: &Cause) -> [String; 4] {
    let sanitize = |text: &str| {
        let clean: String = text
            .chars()
            .map(|character| if character.is_control() { ' ' } else { character })
            .collect();
        if clean.is_empty() { EMPTY_CELL.to_owned() } else { clean }
    };
    let client = match (cause.client_id.is_empty(), cause.host.is_empty()) {
        (true, true) => EMPTY_CELL.to_owned(),
        _ => sanitize(&format!("{}{}", cause.client_id, cause.host)),
    };
    [sanitize(&cause.kind), sanitize(&cause.member_id), client, sanitize(&cause.reason)]
}

#[cfg(test)]
mod tests {
    use ottla_wire::group_explanation::ExplainedTopic;

    use super::*;

    fn cause(kind: &str, member: &str, reason: &str) -> Cause {
        let host = if member.is_empty() { "" } else { "/10.0.0.1" };
        Cause {
            kind: kind.to_owned(),
            member_id: member.to_owned(),
            client_id: member.to_owned(),
            host: host.to_owned(),
            reason: reason.to_owned(),
        }
    }

    #[test]
    fn rebalances_have_one_line_per_cause() {
        let started = Rebalance {
            began_at_ms: 1_700_000_000_000,
            took_ms: -1,
            generation: -1,
            cause_count: 3,
            causes: vec![
                cause("member-left", "a", "bye\u{1b}[2J"),
                cause("topics-changed", "", ""),
            ],
            ..Rebalance::default()
        };
        let completed = Rebalance { took_ms: 250, generation: 3, members: 2, ..started.clone() };
        let completed = Rebalance { causes: Vec::new(), cause_count: 0, ..completed };
        let explanation = GroupExplanation {
            known_since_ms: 1_700_000_000_000,
            rebalances: vec![completed, started],
            topics: Vec::new(),
        };
        assert_eq!(
            rebalances("g", &explanation),
            "\nRebalances of consumer group 'g' since 2023-11-14T22:13:20.000Z, when its coordinator was loaded, oldest first:\n\
             GROUP           GENERATION BEGAN                    TOOK-MS    STATE      #MEMBERS   CAUSE           CONSUMER-ID     CLIENT          REASON\n\
             g               3          2023-11-14T22:13:20.000Z 250        completed  2          -               -               -\n\
             g               -          2023-11-14T22:13:20.000Z -          under way  -          member-left     a               a/10.0.0.1      bye [2J\n\
             g               -          2023-11-14T22:13:20.000Z -          under way  -          topics-changed  -               -               -\n\
             g               -          2023-11-14T22:13:20.000Z -          under way  -          1 more          -               -\n"
        );
        let none = GroupExplanation { rebalances: Vec::new(), ..explanation };
        let text = rebalances("g", &none);
        assert!(text.contains("has not rebalanced since 2023-11-14T22:13:20.000Z"), "{text}");
    }

    #[test]
    fn totals_ignore_unknown_values() {
        let offset = |lag, rate_millis, expires_at_ms| ExplainedOffset {
            lag,
            rate_millis,
            expires_at_ms,
            ..ExplainedOffset::default()
        };
        let offsets = vec![offset(5, 1_500, -1), offset(-1, 250, 1_700_000_000_000)];
        assert_eq!(
            offsets.iter().map(expiry).collect::<Vec<_>>(),
            ["in use", "2023-11-14T22:13:20.000Z"]
        );
        let topic = ExplainedTopic { name: "t".to_owned(), offsets };
        let explanation = GroupExplanation { topics: vec![topic], ..Default::default() };
        assert_eq!(totals(&explanation), ("5".to_owned(), "1.8".to_owned()));
    }
}
