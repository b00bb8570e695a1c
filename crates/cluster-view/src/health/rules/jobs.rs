//! Health rule for background jobs that keep failing. Performs no I/O.

use ottla_client::wire::additions::JobFailure;

use super::{JOB_RULE, NAMES_MAX, mirrors, stalls};
use crate::format::{count, duration, pluralize};
use crate::health::{Facts, Finding, Subject, Urgency};

/// The job whose failure already blocks clients.
const COORDINATOR_JOB: &str = "coordinator-creation";

pub(super) fn failing(facts: &Facts) -> Vec<Finding> {
    let stalls = stalls::by_broker(facts);
    let others = facts.failing_jobs.values().filter(|job| job.name != stalls::JOB);
    let jobs = stalls.values().chain(others.filter(|job| !mirrors::covers(facts, job)));
    jobs.map(|job| finding(facts, job)).collect()
}

fn finding(facts: &Facts, job: &JobFailure) -> Finding {
    let is_broker = job.name == stalls::JOB
        || facts.nodes.get(&job.node_id).is_some_and(|node| node.address.is_some());
    let (subject, location) = if is_broker {
        (Subject::Broker(job.node_id), String::new())
    } else {
        (Subject::Quorum, format!(" on controller {}", job.node_id))
    };
    Finding {
        urgency: if job.name == COORDINATOR_JOB { Urgency::Now } else { Urgency::Soon },
        rule: JOB_RULE,
        subject,
        summary: format!(
            "has a failing background job{location}, {} (for {}, {})",
            job.name,
            duration(job.failing_for_ms),
            pluralize(job.attempts, "attempt")
        ),
        cause: job.last_error.split_whitespace().collect::<Vec<_>>().join(" "),
        impact: format!("{}{}", clause(&job.summary), subjects(job)),
        next_step: clause(&job.hint),
        record: None,
    }
}

/// Lists the first few subjects in parentheses. Returns an empty string for a job without subjects.
fn subjects(job: &JobFailure) -> String {
    let named = &job.subjects[..job.subjects.len().min(NAMES_MAX)];
    match usize::try_from(job.subject_count).unwrap_or(0).saturating_sub(named.len()) {
        _ if named.is_empty() => String::new(),
        0 => format!(" ({})", named.join(", ")),
        others => format!(" ({} and {} more)", named.join(", "), count(others)),
    }
}

/// Converts sentences to a finding's style by dropping the final period and lowercasing the first
/// letter, unless it starts a name or acronym.
pub(super) fn clause(sentences: &str) -> String {
    let mut text = sentences.trim_end_matches('.').to_owned();
    let starts_with_name = text.starts_with("Iceberg") || text.starts_with("Kafka");
    let is_acronym = text.chars().nth(1).is_some_and(char::is_uppercase);
    if !starts_with_name
        && !is_acronym
        && let Some(first) = text.get_mut(..1)
    {
        first.make_ascii_lowercase();
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::Health;
    use crate::health::facts::examples::cluster;

    fn health(node_id: i32, subject_count: i32) -> Health {
        let job = JobFailure {
            node_id,
            name: "remote-copy".to_owned(),
            summary: "Segments cannot be copied".to_owned(),
            hint: "Check the bucket. The disk fills up.".to_owned(),
            subjects: vec!["t-0".to_owned(), "t-1".to_owned()],
            subject_count,
            failing_for_ms: 60_000,
            attempts: 4,
            last_error: "access\n  denied".to_owned(),
        };
        let mut facts = cluster(1);
        facts.failing_jobs.insert((job.name.clone(), node_id), job);
        Health::from_facts(facts)
    }

    #[test]
    fn failing_job_needs_attention_and_shows_its_last_error() {
        let health = health(1, 30);
        assert!(health.needs_attention());
        let finding = &health.findings[0];
        assert_eq!(finding.subject, Subject::Broker(1));
        assert_eq!(
            finding.summary,
            "has a failing background job, remote-copy (for 1 min, 4 attempts)"
        );
        assert_eq!(finding.cause, "access denied");
        assert_eq!(finding.impact, "segments cannot be copied (t-0, t-1 and 28 more)");
        assert_eq!(finding.next_step, "check the bucket. The disk fills up");
    }

    #[test]
    fn only_jobs_of_the_same_kind_are_grouped() {
        let mut facts = cluster(2);
        for (name, node_id) in [("copy", 1), ("copy", 2), ("upload", 1)] {
            let hint = format!("Repair the {name}.");
            let job = JobFailure { node_id, hint, ..JobFailure::default() };
            facts.failing_jobs.insert((name.to_owned(), node_id), job);
        }
        let sizes: Vec<usize> = Health::from_facts(facts).by_rule().map(<[Finding]>::len).collect();
        assert_eq!(sizes, [2, 1]);
    }

    #[test]
    fn job_of_a_separate_controller_is_not_attributed_to_a_broker() {
        let finding = &health(3000, 2).findings[0];
        assert_eq!(finding.subject, Subject::Quorum);
        assert!(finding.summary.contains("on controller 3000"), "{finding:?}");
    }
}
