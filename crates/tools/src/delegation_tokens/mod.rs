//! `ottla delegation-tokens`: manages short-lived credentials (KIP-48), like
//! `kafka-delegation-tokens.sh`.

mod cli;
mod command;

pub use command::run;
