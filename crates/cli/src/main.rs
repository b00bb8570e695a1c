//! The `ottla` binary, with one file or directory per subcommand.
//!
//! Without a subcommand, it starts a broker with built-in defaults. The launchers in `bin/` select
//! a subcommand and pass on all other arguments. A link named after a launcher, such as
//! `kafka-topics`, does the same. A subcommand consists of a `run` function that takes its
//! arguments, and a row in `subcommands.rs`.
//!
//! # Layout
//! - `subcommands`: the subcommand table and `ottla --help`
//! - `start`, `stop`, `storage`: managing a local node
//! - `dev`: a local cluster
//! - `configuration`: loading a node's settings
//! - `file_modes`: the permissions of new data
//! - `container`: the entry point of the container image
//! - `completion`: shell completion
//! - `connect_worker`, `connect_topics`: a Kafka Connect worker and its internal topics
//! - `run_class`: running tools by their Java class names
//! - `zookeeper`: commands that scripts for older Kafka versions still call
//! - `platform`: the server commands on Unix, and their replacement on Windows
//! - `wsl`: how to run the server commands on Windows
//!
//! All other subcommands come from `ottla-tools` and `ottla-console-tools`.

use std::process::ExitCode;

mod completion;
#[cfg(unix)]
mod configuration;
#[cfg(unix)]
mod connect_topics;
#[cfg(unix)]
mod connect_worker;
#[cfg(unix)]
mod container;
#[cfg(unix)]
mod dev;
#[cfg(unix)]
#[cfg(test)]
mod documentation_tests;
#[cfg(unix)]
mod file_modes;
#[cfg(unix)]
#[cfg(test)]
mod launcher_tests;
#[cfg(unix)]
mod mirror_maker;
#[cfg_attr(unix, path = "platform/unix.rs")]
#[cfg_attr(windows, path = "platform/windows.rs")]
mod platform;
mod run_class;
#[cfg(unix)]
mod start;
#[cfg(unix)]
mod stop;
#[cfg(unix)]
mod storage;
mod subcommands;
#[cfg(any(windows, test))]
mod wsl;
#[cfg(unix)]
mod zookeeper;

fn main() -> ExitCode {
    let mut words = std::env::args_os().map(|word| word.to_string_lossy().into_owned());
    let program = words.next().unwrap_or_default();
    let arguments: Vec<String> = words.collect();
    platform::run_main(|| subcommands::run(&program, &arguments))
}
