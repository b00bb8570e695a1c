//! The `ottla` binary: one file or folder a verb.
//!
//! Without a verb it starts a broker with embedded defaults. The launchers in `bin/` name a verb and
//! pass everything else on. A link with the name of a launcher, such as `kafka-topics`, does the same.
//! A verb is a `run` that takes its arguments and a row in `verbs.rs`.
//!
//! # Layout
//! - `verbs`: the table, `ottla --help`
//! - `start`, `stop`, `storage`: a node of this machine; `dev`: a cluster on it
//! - `configuration`: its settings
//! - `completion`: options and verbs for the shell
//! - `connect_worker`: a worker of Kafka Connect, `connect_topics`: the topics of its group
//! - `run_class`: tools by the names of their Java classes
//! - `zookeeper`: commands that scripts for older Kafkas still call
//! - `platform`: the server commands on Unix, and their replacement on Windows
//! - `wsl`: how to run the server commands on Windows
//!
//! All other verbs are those of `ottla-tools` and `ottla-console-tools`.

use std::process::ExitCode;

mod completion;
#[cfg(unix)]
mod configuration;
#[cfg(unix)]
mod connect_topics;
#[cfg(unix)]
mod connect_worker;
#[cfg(unix)]
mod dev;
#[cfg(unix)]
#[cfg(test)]
mod documentation_tests;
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
mod verbs;
#[cfg(any(windows, test))]
mod wsl;
#[cfg(unix)]
mod zookeeper;

fn main() -> ExitCode {
    let mut words = std::env::args_os().map(|word| word.to_string_lossy().into_owned());
    let program = words.next().unwrap_or_default();
    let arguments: Vec<String> = words.collect();
    platform::run_main(|| verbs::run(&program, &arguments))
}
