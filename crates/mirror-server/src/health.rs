//! Reports a mirror's failures to `ottla status`.

use std::sync::Arc;
use std::time::Duration;

use ottla_mirror::state::{Rejection, Status, Stored};
use ottla_supervision::jobs::JobKind;

use crate::link::Link;
use crate::rounds;

/// Time between reports.
const INTERVAL: Duration = Duration::from_secs(1);

pub(crate) const FAILED: JobKind = JobKind {
    name: "mirror-failed",
    summary: "A mirror has failed or has missed records",
    hint: "The copy is incomplete. Run `ottla cluster-mirrors --describe`, fix the cause, and then \
           use --recover.",
    grace: Duration::ZERO,
};

const INTERRUPTED: JobKind = JobKind {
    name: "mirror-fetch",
    summary: "A mirror cannot copy records",
    hint: "The copy is falling behind. Check the source cluster, the network and the mirror's login.",
    grace: JobKind::GRACE,
};

const ROUNDS: JobKind = JobKind {
    name: "mirror-metadata",
    summary: "A mirror cannot copy topics, ACLs, group offsets or schemas",
    hint: "Check the source cluster and the permissions of the mirror's login.",
    grace: JobKind::GRACE,
};

const GROUPS: JobKind = JobKind {
    name: "mirror-groups",
    summary: "A mirror no longer copies the offsets of a group that continues on the source",
    hint: "After a switch, the group would repeat records. Delete its offsets in this cluster, or add \
           it to groups.exclude.",
    grace: Duration::ZERO,
};

pub(crate) async fn run(link: Arc<Link>) {
    let jobs = link.host.broker.replicas.jobs();
    let [failed_job, interrupted_job, rounds_job, groups_job] =
        [&FAILED, &INTERRUPTED, &ROUNDS, &GROUPS].map(|kind| jobs.job(kind));
    let subject = |name: &str| format!("{name} of mirror {}", link.name);
    loop {
        let mut failed = Vec::new();
        let mut interrupted = Vec::new();
        for copy in link.copies.all().values() {
            let loss = copy.stored.notices.iter().find(|notice| notice.is_loss());
            let loss = loss.filter(|_| copy.stored.phase.follows_source()).map(ToString::to_string);
            let failure = copy.stored.failure.clone().or(loss);
            failed.extend(failure.map(|reason| (subject(&copy.name()), reason)));
            let error = copy.progress.lock().error.clone();
            interrupted.extend(error.map(|error| (subject(&copy.name()), error)));
        }
        if rounds::is_responsible(&link.host) {
            for (topic, rejection) in Rejection::owned_by(&link.host.image(), &link.name) {
                if rejection.status != Status::Stopped {
                    failed.push((subject(topic), rejection.reason));
                }
            }
        }
        failed_job.finish_round(failed);
        interrupted_job.finish_round(interrupted);
        rounds_job.finish_round(
            link.round_errors.lock().iter().map(|(part, error)| (subject(part), error)),
        );
        groups_job.finish_round(
            link.overtaken_groups.lock().iter().map(|(group, text)| (subject(group), text)),
        );
        tokio::time::sleep(INTERVAL).await;
    }
}
