//! `ottla consumer-groups`: manages consumer groups and their offsets, like
//! `kafka-consumer-groups.sh`.

mod command;
mod csv;
pub(crate) mod delete;
mod describe;
mod explanation;
mod list;
mod options;
pub(crate) mod reset;
mod tables;

pub use command::run;
