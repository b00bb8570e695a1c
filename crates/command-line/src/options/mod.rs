//! Command lines as Apache's tools read them, and help laid out as they print it.
//!
//! Apache's tools use two libraries: joptsimple (`--name value`, `--name=value`) and argparse4j
//! (subcommands, short flags, abbreviations). Each has its counterpart here.
//!
//! # Layout
//! - `parser`: declaring options, and reading a command line (joptsimple)
//! - `parsed`: values of a command line, and the checks of Kafka's tools on them
//! - `table`: help of joptsimple, in two columns
//! - `arguments`, `usage`: commands with subcommands, and their help (argparse4j)
//! - `default_server`: brokers of a command line that names none
//! - `breaks`: line breaks
//! - `similar`: suggestions for misspelt names
//! - `stop`: early end of a tool

mod arguments;
mod breaks;
mod default_server;
mod parsed;
mod parser;
mod similar;
mod stop;
mod table;
mod usage;

pub use arguments::{Argument, Arguments, Command};
pub use default_server::default_server;
pub use parsed::Options;
pub use parser::Parser;
pub use similar::most_similar;
pub use stop::{KAFKA_VERSION, Stop, end};
