//! Pure. The balancer.
//!
//! # Layout
//! - [`status`]: the status that the active controller reports
pub mod status;
