//! Client metrics for brokers that request them (KIP-714). `cluster/telemetry` pushes them.
//!
//! # Layout
//! - `meters`: counters and timings with Kafka's metric names (no I/O)
//! - `recorder`: a cluster's meters, which are disabled unless a broker requests metrics
//! - `otlp`: OpenTelemetry encoding (no I/O)

mod meters;
pub(crate) mod otlp;
mod recorder;

pub use meters::{ClientKind, Meters};
pub(crate) use meters::{DataPoint, Totals};
pub(crate) use recorder::{Recorder, RequestMeter, RequestTimer};
