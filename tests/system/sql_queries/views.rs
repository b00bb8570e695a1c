//! Views on real brokers and SQL servers, with default settings.

mod consistency;
mod event_time;
mod failed_rows;
mod flush;
mod generated;
mod history;
mod indexes;
mod lifecycle;
mod monitoring;
mod platform;
mod state_reads;
mod types;
