//! Job monitor entries for snapshots, failovers and the journal.

use ottla_supervision::{Job, JobKind, JobMonitor};

use super::progress::StoragePhase;

const SNAPSHOT: JobKind = JobKind {
    name: "partition-snapshot",
    summary: "Partition snapshots cannot be written to object storage",
    hint: "A restore would lack recent records, and the journals of diskless topics keep growing. Check the bucket and \
           the broker's credentials.",
    grace: JobKind::GRACE,
};

const RECOVERY: JobKind = JobKind {
    name: "partition-recovery",
    summary: "New leaders cannot load their partitions from object storage",
    hint: "These partitions are unavailable to producers and consumers. Check the bucket, the broker's credentials and \
           ottla.remote.storage.url.",
    grace: JobKind::GRACE,
};

const CLAIM: JobKind = JobKind {
    name: "diskless-claim",
    summary: "Diskless partitions cannot register their leader in object storage",
    hint: "These partitions cannot fail over to another broker, and their producers may wait. Check the bucket and the \
           broker's credentials.",
    grace: JobKind::GRACE,
};

pub(super) const FENCED: JobKind = JobKind {
    name: "diskless-fenced",
    summary: "Diskless partitions are fenced by a later leader in object storage",
    hint: "These partitions are unavailable on this broker. Check its connection to the controller, and that no other \
           cluster uses the bucket. After a restore from a backup, see the controller's log.",
    grace: JobKind::GRACE,
};

pub(super) const JOURNAL_UPLOAD: JobKind = JobKind {
    name: "journal-upload",
    summary: "Records of diskless topics cannot be written to object storage",
    hint: "Diskless topics acknowledge no records on this broker. Check the bucket and the broker's credentials.",
    grace: JobKind::GRACE,
};

pub(super) const JOURNAL_TRIM: JobKind = JobKind {
    name: "journal-trim",
    summary: "Old journal objects cannot be deleted from object storage",
    hint: "The bucket keeps growing. Check the broker's permission to list and delete objects.",
    grace: JobKind::GRACE,
};

/// A partition leader's jobs.
#[derive(Debug)]
pub(super) struct LeaderJobs {
    recovery: Job,
    claim: Job,
    snapshot: Job,
}

impl LeaderJobs {
    pub fn new(monitor: &JobMonitor) -> Self {
        Self {
            recovery: monitor.job(&RECOVERY),
            claim: monitor.job(&CLAIM),
            snapshot: monitor.job(&SNAPSHOT),
        }
    }

    /// Returns the job that a leader runs in this phase.
    pub fn for_phase(&self, phase: StoragePhase) -> &Job {
        match phase {
            StoragePhase::Recovering => &self.recovery,
            StoragePhase::Switching => &self.claim,
            StoragePhase::Diskless | StoragePhase::Snapshots => &self.snapshot,
        }
    }
}
