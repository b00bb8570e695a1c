//! A node's persistently failing background jobs.

use super::Addition;
use crate::codec::{DecodeError, EncodeError, Reader, Writer};

/// Minimum encoded size of a job: its length prefixes and numeric fields.
const JOB_BYTES_MIN: usize = 29;

/// The failing background jobs that a node knows of. Requested and returned in DescribeCluster and BrokerHeartbeat.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JobFailures {
    /// One entry per failing job kind per node.
    pub jobs: Vec<JobFailure>,
}

/// A kind of background job that keeps failing on a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JobFailure {
    /// The node that runs the job. A broker also reports the active controller's jobs.
    pub node_id: i32,
    /// The `job_name` label of the job's metric, such as `remote-copy`.
    pub name: String,
    /// A summary of the failure for operators.
    pub summary: String,
    /// The consequence and the next step.
    pub hint: String,
    /// The first few partitions, topics or groups for which the job fails.
    pub subjects: Vec<String>,
    /// The total number of affected partitions, topics or groups.
    pub subject_count: i32,
    /// How long the job has been failing, in milliseconds.
    pub failing_for_ms: i64,
    /// The number of failed attempts.
    pub attempts: i64,
    /// The error message from the latest failed attempt.
    pub last_error: String,
}

impl JobFailure {
    fn write(&self, writer: &mut Writer) -> Result<(), EncodeError> {
        writer.i32(self.node_id);
        writer.string(true, &self.name)?;
        writer.string(true, &self.summary)?;
        writer.string(true, &self.hint)?;
        writer.array(true, &self.subjects, |writer, subject| writer.string(true, subject))?;
        writer.i32(self.subject_count);
        writer.i64(self.failing_for_ms);
        writer.i64(self.attempts);
        writer.string(true, &self.last_error)
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            node_id: reader.i32()?,
            name: reader.string(true)?,
            summary: reader.string(true)?,
            hint: reader.string(true)?,
            subjects: reader.array(true, 1, |reader| reader.string(true))?,
            subject_count: reader.i32()?,
            failing_for_ms: reader.i64()?,
            attempts: reader.i64()?,
            last_error: reader.string(true)?,
        })
    }
}

impl Addition for JobFailures {
    const TAG: u32 = 0x4f78;

    fn write(&self, writer: &mut Writer) -> Result<(), EncodeError> {
        writer.array(true, &self.jobs, |writer, job| job.write(writer))
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { jobs: reader.array(true, JOB_BYTES_MIN, JobFailure::read)? })
    }
}
