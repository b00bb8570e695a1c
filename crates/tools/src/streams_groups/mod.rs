//! `ottla streams-groups`: manages Kafka Streams groups, like `kafka-streams-groups.sh`.

mod command;
mod delete;
mod describe;
mod internal_topics;
mod list;
mod options;
mod reset;
mod tables;
mod topology;

pub use command::run;
