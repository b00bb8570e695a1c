//! The MySQL and MariaDB dialect of the JDBC connectors.

mod debezium_types;
mod literals;
mod session;
mod sink;
mod source;
mod types;

pub use session::MySql;
