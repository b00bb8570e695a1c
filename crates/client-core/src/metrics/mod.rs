//! Client metrics for brokers that request them (KIP-714). `cluster/telemetry` pushes them.

mod meters;
pub(crate) mod otlp;
mod recorder;

pub use meters::{ClientKind, Meters};
pub(crate) use meters::{DataPoint, Totals};
pub(crate) use recorder::{Recorder, RequestMeter, RequestTimer};
