//! The path of a request through the broker.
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
