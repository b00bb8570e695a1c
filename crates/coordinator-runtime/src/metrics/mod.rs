//! Coordinator metrics.
//!
//! # Layout
//! - `shards`: the shards' queue, processing and commit times
//! - [`transactions`]: transaction outcomes and pending markers
//! - [`shares`]: share state writes and log pruning
//! - `histogram`: a duration histogram
//! - `families`: renders the metrics page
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
