//! The path of a request through the broker.
//!
//! # Layout
//! - [`context`]: the connection, client ID and API version
//! - `router`: a single `match` from API to handler
//! - `interceptor`: the hook for fault injection
//! - [`reply`]: encoded responses
//! - [`delayed_produce`]: produce responses that wait for disks or replicas
pub mod context;
pub mod delayed_produce;
mod interceptor;
pub mod reply;
pub(crate) mod router;

pub(crate) use context::truncate_name;
pub use context::{ClientSoftware, Connection, Mute, RequestContext};
pub use delayed_produce::DelayedProduce;
pub use interceptor::{InterceptedRequest, Interceptor};
pub use reply::{Completion, RequestOutcome, ResponseChunk};
pub use router::REQUEST_ELEMENT_BYTES_MAX;
