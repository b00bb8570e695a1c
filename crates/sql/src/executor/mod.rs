//! Runs the plans of standard queries, and of stateless ksqlDB statements, a batch at a time.
//!
//! A [`PhysicalPlan`] chooses the operators and the shuffles between them, and a dataflow passes
//! batches through those operators. A persistent query hosts its dataflows in Kafka Streams tasks.
//! A push or one-time query is a [`LocalQuery`], which has one dataflow with its state in memory.
//!
//! A batch has typed columns, and a negative weight retracts a row. A persistent query has a
//! stateless stage for each source topic and at most one stateful stage (ADR 12).

mod byte_map;
pub(crate) mod collect;
mod dataflow;
mod distribution;
mod entries;
mod explain;
mod failure;
mod failure_log;
mod indexes;
mod local;
mod lowering;
mod operator;
mod operators;
mod page;
mod physical;
mod placement;
mod progress;
mod read_back;
pub(crate) mod result;
mod result_key;
mod scan_range;
mod shuffle;
mod sink;
mod sorted_maps;
mod source;
mod stage;
mod state;
mod status;
mod steps;
#[cfg(test)]
mod testing;
mod topic_input;
mod topology;
mod view_rows;
mod watermarks;
mod window_expiry;

use std::str::FromStr;

pub use distribution::ResultPartitioner;
pub use failure::{FailedRows, statement_error};
pub use failure_log::FAILURE_TOPIC_SUFFIX;
pub(crate) use indexes::Ordering;
pub use indexes::{RowCursor, RowRequest, Selection};
pub use local::LocalQuery;
pub(crate) use local::{check_supervisor, query_budget};
pub(crate) use lowering::LoweredQuery;
pub(crate) use physical::PhysicalPlan;
pub(crate) use result_key::{KeySerde, ordered_columns};
pub use scan_range::ScanRange;
pub use shuffle::barrier;
pub use status::{HoldReason, Holder, QueryMonitor, TaskStatus};
pub(crate) use steps::SteppedView;
pub use steps::Steps;
pub(crate) use topology::{ResultSink, ResultWriter};
pub use view_rows::{StoredRow, ViewRows};
pub(crate) use window_expiry::with_expiry;

use crate::error::{Error, Result};
use crate::expression::Settings;
use crate::row_error::{ON_ERROR_SETTING, OnError};

/// The setting for how far a partition's watermark stays behind its highest event time.
pub const WATERMARK_DELAY: &str = "ottla.sql.watermark.delay.ms";
/// The setting for how long a fully read partition must be silent before windows close without it.
pub const WATERMARK_IDLE: &str = "ottla.sql.watermark.idle.ms";
/// The setting that limits the memory of a one-time query or a standard push query.
pub const MEMORY_LIMIT: &str = "ottla.sql.query.memory.max.bytes";

/// Returns what a one-time query or a subscription does with a failed row.
pub fn on_error(settings: &Settings) -> OnError {
    let choice = settings.get(ON_ERROR_SETTING).and_then(|name| OnError::parse(name).ok());
    choice.unwrap_or_default()
}

/// Returns the value of a numeric setting, or `default` if it is not set.
fn number_setting<T: FromStr>(settings: &Settings, name: &str, default: T) -> Result<T> {
    let Some(text) = settings.get(name) else { return Ok(default) };
    text.trim().parse().map_err(|_| {
        Error::new(format!("Invalid value {text} for property {name}: expected a number"))
    })
}
