//! Results of SQL queries on a real node, with several partitions.

mod backlogs;
mod generated;
mod notices;
mod one_time;
mod output;
mod pull;
mod push;
mod restarts;
mod server;
mod shared_topics;
mod standard;
mod undeclared;
mod watermarks;
