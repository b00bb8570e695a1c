//! HTTP clients for Kafka Connect, the schema registry and the SQL server.

pub mod connect;
pub mod registry;
mod responses;
mod service;
pub mod sql;
mod trust;

use responses::{elements, optional, text};
pub use service::{Service, ServiceError, ServiceKind, Services};
