//! Parses command lines and formats help exactly as the Apache tools do.
//!
//! The Apache tools use two libraries: joptsimple (`--name value`, `--name=value`) and argparse4j
//! (subcommands, short flags, abbreviations). Each has a counterpart here.

mod arguments;
mod breaks;
mod default_server;
mod early_exit;
mod parsed;
mod parser;
mod similar;
mod table;
mod usage;

pub use arguments::{Argument, Arguments, Command};
pub use default_server::default_server;
pub(crate) use default_server::given_setting;
pub use early_exit::{EarlyExit, KAFKA_VERSION, finish};
pub use parsed::Options;
pub use parser::Parser;
pub use similar::most_similar;
