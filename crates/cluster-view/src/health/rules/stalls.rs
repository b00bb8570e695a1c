//! Attributes a hung disk to its broker. Performs no I/O.
//!
//! A broker that gives up its partitions may be fenced, so the active controller lists it under the
//! same job as its own stalls, with the subject `broker ID`.

use std::collections::BTreeMap;

use ottla_client::wire::additions::JobFailure;

use crate::health::Facts;

/// The name of the job that reports stalls.
pub(super) const JOB: &str = "log-stall";

/// The next step for the other symptoms of a stall.
pub(super) const NEXT_STEP: &str = "check its disk, which does not respond";

/// Returns the stall of each broker that has one, by broker ID.
pub(super) fn by_broker(facts: &Facts) -> BTreeMap<i32, JobFailure> {
    let mut stalls = BTreeMap::new();
    for job in facts.failing_jobs.values().filter(|job| job.name == JOB) {
        let mut own = job.clone();
        own.subjects.retain(|subject| {
            let Some(node_id) = relayed_broker(subject) else { return true };
            own.subject_count -= 1;
            let relayed =
                || JobFailure { node_id, subjects: Vec::new(), subject_count: 0, ..job.clone() };
            stalls.entry(node_id).or_insert_with(relayed);
            false
        });
        if !own.subjects.is_empty() {
            stalls.insert(own.node_id, own);
        }
    }
    stalls
}

fn relayed_broker(subject: &str) -> Option<i32> {
    subject.strip_prefix("broker ")?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::facts::StaleView;
    use crate::health::facts::examples::cluster;
    use crate::health::{Health, Subject};

    #[test]
    fn stall_and_its_symptoms_are_attributed_to_the_disk_of_the_stalled_broker() {
        for has_own_report in [false, true] {
            let mut facts = cluster(3);
            let reports = [(2, "broker 1"), (1, "/data")];
            for (node_id, subject) in &reports[..=usize::from(has_own_report)] {
                let job = JobFailure {
                    node_id: *node_id,
                    name: JOB.to_owned(),
                    subjects: vec![(*subject).to_owned()],
                    subject_count: 1,
                    ..JobFailure::default()
                };
                facts.failing_jobs.insert((JOB.to_owned(), *node_id), job);
            }
            let view = StaleView { broker: 1, newest_broker: 2, brokers: 0, partitions: 1 };
            facts.stale_views.push(view);
            let findings = Health::from_facts(facts).findings;
            let [stale, stall] = findings.as_slice() else { panic!("{findings:?}") };
            assert_eq!(stale.next_step, NEXT_STEP);
            assert_eq!(stall.subject, Subject::Broker(1));
            assert_eq!(stall.impact.contains("/data"), has_own_report);
        }
    }
}
