//! HTTP clients for Kafka Connect, the schema registry and the SQL server, and readers for the
//! topics in which they store their state.

pub mod connect;
pub mod registry;
mod responses;
mod service;
pub mod sql;
pub(crate) mod state_topic;
mod trust;

use responses::{elements, optional, text};
pub use service::{Service, ServiceError, ServiceKind, Services};
