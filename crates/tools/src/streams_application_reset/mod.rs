//! `ottla streams-application-reset`: resets a Kafka Streams application so that it reprocesses its
//! input, like `kafka-streams-application-reset.sh`.

mod command;
mod error;
mod internal_topics;
mod members;
mod offset_file;
mod options;
mod positions;

pub use command::run;
