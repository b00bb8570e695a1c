//! Coordinator metrics.
mod families;
mod histogram;
mod shards;
mod shares;
mod transactions;

pub use families::{MetricsWriter, Number, render_page};
pub use histogram::Histogram;
pub(crate) use shards::{ShardMetrics, ShardState, Span};
pub(crate) use shares::ShareMetrics;
pub use transactions::TransactionMetrics;
