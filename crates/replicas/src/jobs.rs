//! Job monitor entries for background work on local logs. Failures are tracked per partition unless
//! noted otherwise.

use std::path::Path;
use std::time::Duration;

use ottla_supervision::{Job, JobKind, JobMonitor};
use ottla_wire::TopicPartition;

const CREATION: JobKind = JobKind {
    name: "log-creation",
    summary: "Logs of new replicas cannot be created",
    hint: "These replicas are offline. Check the free space and the permissions of the log directories, and the limit on \
           open files. The broker retries every few seconds.",
    grace: JobKind::GRACE,
};

const OPENING: JobKind = JobKind {
    name: "log-open",
    summary: "Logs cannot be opened",
    hint: "These replicas are offline. A log with a damaged segment is replicated again as soon as another broker \
           leads it. For a diskless topic, move the log's directory away. For the only copy of any other log, restore \
           the file in the error, or create an empty file named ottla-salvage in the log's directory to drop only the \
           damaged batches. Then restart the broker.",
    // The broker does not try to open the log again.
    grace: Duration::ZERO,
};

const DAMAGE: JobKind = JobKind {
    name: "log-damage",
    summary: "Log files are damaged",
    hint: "Check the disk. Keep a -stray directory until its replica is back in the ISR, and then remove it. For a \
           segment, stop the broker and move the log's directory away if other replicas have the records. Otherwise, \
           create an empty file named ottla-salvage in that directory and restart the broker to drop only the damaged \
           batches.",
    // Damage is never transient.
    grace: Duration::ZERO,
};

const OUTDATED: JobKind = JobKind {
    name: "log-outdated",
    summary: "Outdated logs cannot be set aside",
    hint: "These logs are not used, but their partitions cannot return to the same directory. Check the permissions and \
           the disk of the path in the error, and restart the broker.",
    // The broker does not try again.
    grace: Duration::ZERO,
};

const DELETION: JobKind = JobKind {
    name: "log-deletion",
    summary: "Deleted logs or segments cannot be removed",
    hint: "Their files still use disk space. Check the permissions and the disk of the path in the error.",
    grace: JobKind::GRACE,
};

const RETENTION: JobKind = JobKind {
    name: "log-retention",
    summary: "Retention cannot delete old segments",
    hint: "These logs grow beyond their retention limits. Check the file in the error and its disk.",
    grace: JobKind::GRACE,
};

const CHECKPOINT: JobKind = JobKind {
    name: "log-checkpoint",
    summary: "Offset checkpoints cannot be written",
    hint: "Recovery after a crash takes longer, and DeleteRecords cannot complete. Check the free space and the \
           permissions of the log directory.",
    grace: JobKind::GRACE,
};

const MOVE: JobKind = JobKind {
    name: "log-move",
    summary: "Replicas cannot be moved to another log directory",
    hint: "These replicas stay in their current directory. A move to a full directory starts again when the log \
           fits. Otherwise, fix the cause, cancel the move by assigning the current directory, and start it again.",
    grace: JobKind::GRACE,
};

const FLUSH: JobKind = JobKind {
    name: "log-flush",
    summary: "Logs cannot be written or flushed to disk",
    hint: "These replicas accept no writes. If the disk is full, free some space. Otherwise fix the cause and restart \
           the broker.",
    grace: JobKind::GRACE,
};

const WAL: JobKind = JobKind {
    name: "log-journal",
    summary: "Write-ahead logs are suspended",
    hint: "Records are as safe as before, but each partition syncs separately, which is slower. If the volume is nearly \
           full, free some space. If the error names a log, repair it and restart the broker.",
    grace: JobKind::GRACE,
};

pub(crate) const CLEANER: JobKind = JobKind {
    name: "log-cleaner",
    summary: "Logs cannot be compacted",
    hint: "These logs keep growing. If the disk is full, free some space. After any other error, fix the cause, then \
           change a log.cleaner setting or restart the broker.",
    grace: JobKind::GRACE,
};

pub(crate) const TOMBSTONES: JobKind = JobKind {
    name: "log-tombstones",
    summary: "Expired tombstones and transaction markers are kept for an unavailable replica",
    hint: "Compaction continues, but these logs grow by their deletions. Start the broker in the error, or reassign \
           its replicas.",
    // A restart of the other broker needs no attention.
    grace: Duration::from_secs(600),
};

pub(crate) const FETCH: JobKind = JobKind {
    name: "replica-fetch",
    summary: "Followers cannot fetch from their leaders",
    hint: "These replicas fall out of the ISR. If the disk is full, free some space. Otherwise check the inter-broker \
           listener, its credentials, and the log of the leader.",
    grace: JobKind::GRACE,
};

/// The replica manager's jobs.
#[derive(Debug)]
pub(crate) struct LogJobs {
    pub creation: Job,
    pub opening: Job,
    /// Tracked per path, for as long as the path exists.
    pub damage: Job,
    /// Tracked per path, until the next startup.
    pub outdated: Job,
    /// Tracked per partition, or per path for deleted logs.
    pub deletion: Job,
    pub retention: Job,
    /// Tracked per checkpoint in each directory.
    pub checkpoint: Job,
    pub moves: Job,
    pub flush: Job,
    /// Tracked per directory.
    pub wal: Job,
}

impl LogJobs {
    pub fn new(monitor: &JobMonitor) -> Self {
        Self {
            creation: monitor.job(&CREATION),
            opening: monitor.job(&OPENING),
            damage: monitor.job(&DAMAGE),
            outdated: monitor.job(&OUTDATED),
            deletion: monitor.job(&DELETION),
            retention: monitor.job(&RETENTION),
            checkpoint: monitor.job(&CHECKPOINT),
            moves: monitor.job(&MOVE),
            flush: monitor.job(&FLUSH),
            wal: monitor.job(&WAL),
        }
    }

    /// Clears the failures for a partition that this broker no longer hosts.
    pub fn forget(&self, partition: &TopicPartition) {
        for job in [&self.creation, &self.deletion, &self.retention, &self.moves, &self.flush] {
            job.succeeded(partition);
        }
        let directory = partition.to_string();
        self.damage
            .retain(|path| !Path::new(path).parent().is_some_and(|log| log.ends_with(&directory)));
    }
}
