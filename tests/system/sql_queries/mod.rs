//! Results of SQL queries on a real node, with several partitions.
//!
//! # Layout
//! - `server`: a node with SQL and a schema registry, and helpers for sending it requests
//! - `generated`: seeded queries, compared with a model
//! - `backlogs`: persistent queries that repartition a long backlog
//! - `restarts`: persistent queries whose server crashes or whose source topic changes
//! - `shared_topics`: joins between sources that read the same topic
//! - `push`, `pull`: specific cases for these query types; `output`: warnings and `PRINT`

mod backlogs;
mod generated;
mod output;
mod pull;
mod push;
mod restarts;
mod server;
mod shared_topics;
