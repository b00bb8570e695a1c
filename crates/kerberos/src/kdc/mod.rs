//! Requests to the key distribution center (KDC).
//!
//! An [`Exchange`] produces requests and consumes replies until it has a ticket. The caller sends
//! each request to a KDC of the realm that the exchange names.

mod error;
mod exchange;
mod initial;
mod service;

pub use error::{ErrorCode, KdcError};
pub use exchange::Exchange;
pub use initial::InitialExchange;
pub use service::ServiceExchange;
