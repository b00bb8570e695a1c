//! Client quotas, computed as in Kafka's `ClientQuotaManager`. Callers pass in the time in
//! milliseconds.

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
