//! `ottla share-groups`: manages share groups and their offsets, like `kafka-share-groups.sh`.

mod command;
mod delete;
mod describe;
mod list;
mod options;
mod redrive;
mod reset;
mod tables;

pub use command::run;
