//! Kafka Connect, the schema registry and SQL, asked over their HTTP interfaces.

mod answers;
pub mod connect;
pub mod registry;
mod service;
pub mod sql;
mod trust;

use answers::{elements, found, text};
pub use service::{Service, ServiceError, ServiceKind, Services};
