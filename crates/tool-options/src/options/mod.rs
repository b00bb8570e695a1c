//! Parses command lines and formats help exactly as the Apache tools do.
//!
//! The Apache tools use two libraries: joptsimple (`--name value`, `--name=value`) and argparse4j
//! (subcommands, short flags, abbreviations). Each has a counterpart here.
//!
//! # Layout
//! - `parser`: declaring and parsing options (joptsimple)
//! - `parsed`: parsed values, and the checks that the Apache tools apply to them
//! - `table`: joptsimple's two-column help
//! - `arguments`, `usage`: commands with subcommands, and their help (argparse4j)
//! - `default_server`: the default bootstrap server
//! - `breaks`: line breaking
//! - `similar`: suggestions for misspelled names
//! - `early_exit`: exiting a tool early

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
pub use early_exit::{EarlyExit, KAFKA_VERSION, finish};
pub use parsed::Options;
pub use parser::Parser;
pub use similar::most_similar;
