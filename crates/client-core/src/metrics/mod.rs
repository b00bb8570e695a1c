//! Metrics of a client, for brokers that ask for them (KIP-714). `cluster/telemetry` pushes them.
//!
//! # Layout
//! - `meters`: counts and times under Kafka's names (pure)
//! - `recorder`: the meters of one cluster, which are off unless a broker asks
//! - `otlp`: values in OpenTelemetry's format (pure)

mod meters;
pub(crate) mod otlp;
mod recorder;

pub use meters::{ClientKind, Meters};
pub(crate) use meters::{Point, Totals};
pub(crate) use recorder::{Recorder, RequestMeter, Timing};
