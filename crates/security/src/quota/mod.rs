//! Client quotas, computed as in Kafka's `ClientQuotaManager`. Callers pass in the time in
//! milliseconds.
//!
//! # Layout
//! - [`limits`]: resolves the quota for a user and client ID
//! - [`rate`]: rates over sampled windows
//! - [`token_bucket`]: bursts of controller mutations
//! - [`clients`]: per-client counters and throttle times
//! - [`connections`]: connection creation rates per broker, listener and IP address

pub mod clients;
pub mod connections;
pub mod limits;
pub mod rate;
pub mod token_bucket;

pub use clients::{ClientQuotas, ClientReport, MutationQuotas};
pub use connections::{ConnectionRates, Decision};
pub use limits::{Limits, QuotaKey, Scope};
pub use rate::{Rate, Windows};
pub use token_bucket::TokenBucket;
