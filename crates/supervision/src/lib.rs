//! Failures that no client sees directly: background jobs that keep failing, and panics.
//!
//! # Layout
//! - [`jobs`]: the central place where background jobs report failures. `ottla status`, the console
//!   and the metrics read from it.
//! - [`panics`]: decides whether a panic terminates the process or just one task, and counts the
//!   latter.

pub mod jobs;
pub mod panics;

pub use jobs::{FailingJob, Job, JobKind, JobMonitor};
