//! Converts failing background jobs to the form sent to clients and other nodes.

use ottla_ids::NodeId;
use ottla_supervision::{FailingJob, JobMonitor};
use ottla_wire::additions::{JobFailure, JobFailures};

use crate::broker::Broker;

/// Maximum number of subjects listed per job in a response.
const SUBJECTS_MAX: usize = 10;

/// Maximum length of a subject's name. Group names are client-controlled.
const SUBJECT_BYTES_MAX: usize = 300;

/// Looks up the failing jobs that the active controller reported in its last heartbeat response.
pub type ControllerJobs = Box<dyn Fn() -> Vec<JobFailure> + Send + Sync>;

/// Returns a node's failing jobs.
#[must_use]
pub fn job_failures(monitor: &JobMonitor, node_id: NodeId) -> JobFailures {
    let jobs = monitor.failing().into_iter().map(|job| describe(job, node_id));
    JobFailures { jobs: jobs.collect() }
}

fn describe(job: FailingJob, node_id: NodeId) -> JobFailure {
    let shorten = |name: &String| name[..name.floor_char_boundary(SUBJECT_BYTES_MAX)].to_owned();
    JobFailure {
        node_id: node_id.0,
        name: job.kind.name.to_owned(),
        summary: job.kind.summary.to_owned(),
        hint: job.kind.hint.to_owned(),
        subjects: job.subjects.iter().take(SUBJECTS_MAX).map(shorten).collect(),
        subject_count: i32::try_from(job.subjects.len()).unwrap_or(i32::MAX),
        failing_for_ms: i64::try_from(job.failing_for.as_millis()).unwrap_or(i64::MAX),
        attempts: i64::try_from(job.attempts).unwrap_or(i64::MAX),
        last_error: job.last_error,
    }
}

impl Broker {
    /// Returns the failing jobs on this node and on the active controller, which clients cannot
    /// query directly.
    pub(crate) fn job_failures(&self) -> JobFailures {
        let mut failures = job_failures(self.replicas.jobs(), self.node_id);
        if let Some(controller_jobs) = self.controller_jobs.get() {
            let remote_jobs =
                controller_jobs().into_iter().filter(|job| NodeId(job.node_id) != self.node_id);
            failures.jobs.extend(remote_jobs);
        }
        failures
    }
}
