//! A request on its way through the broker.
//!
//! # Layout
//! - [`context`]: connection, client id and version
//! - `router`: one `match` from API to handler
//! - [`reply`]: the response; [`delayed_produce`]: one that waits for disks or replicas
pub mod context;
pub mod delayed_produce;
pub mod reply;
pub(crate) mod router;

pub(crate) use context::shortened;
pub use context::{ClientSoftware, Connection, Mute, RequestContext};
pub use delayed_produce::DelayedProduce;
pub use reply::{Answer, Outcome, Piece};
