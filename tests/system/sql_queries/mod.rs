//! Results of SQL queries on a real node, with several partitions.

mod backlogs;
mod generated;
mod one_time;
mod output;
mod pull;
mod push;
mod restarts;
mod server;
mod shared_topics;
mod standard;
mod watermarks;
