//! The PostgreSQL dialect of the JDBC connectors.

mod debezium_types;
mod literals;
mod semantic;
mod session;
mod sink;
mod source;
mod values;

pub use session::Postgres;
