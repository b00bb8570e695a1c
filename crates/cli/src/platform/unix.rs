//! Linux and macOS, where the binary includes the servers. `windows.rs` has the same items.

use std::process::ExitCode;

use crate::subcommands::PlatformHelp;

pub(crate) use crate::connect_topics::run as connect_internal_topics;
pub(crate) use crate::connect_worker::run_distributed as connect_distributed;
pub(crate) use crate::connect_worker::run_standalone as connect_standalone;
pub(crate) use crate::container::run as container;
pub(crate) use crate::dev::run as dev;
pub(crate) use crate::mirror_maker::run as connect_mirror_maker;
pub(crate) use crate::start::console::run as console;
pub(crate) use crate::start::registry::run as registry;
pub(crate) use crate::start::run as start;
pub(crate) use crate::start::sql::run as sql_server;
pub(crate) use crate::start::test_cluster::run as test_cluster;
pub(crate) use crate::stop::run as stop;
pub(crate) use crate::storage::run as storage;
pub(crate) use crate::zookeeper::start as zookeeper_start;
pub(crate) use crate::zookeeper::stop as zookeeper_stop;

pub(crate) const HELP: PlatformHelp = PlatformHelp {
    without_subcommand: "start a node on localhost:9092, data under ./ottla-data",
    servers_note: "",
    start_example: "ottla start --override log.dirs=/tmp/ottla &",
};

/// Completion candidates for the server commands that do not use the shared parsers.
pub(crate) const SERVER_OPTIONS: &[(&str, &[&str])] = &[
    ("start", &crate::start::OPTIONS),
    ("registry", &crate::start::registry::OPTIONS),
    ("sql-server", &crate::start::sql::OPTIONS),
    ("connect-standalone", &["--help"]),
    ("connect-distributed", &["--help"]),
    ("connect-internal-topics", &["create", "--worker-config", "--help"]),
    ("connect-mirror-maker", &["--clusters", "--help"]),
    ("zookeeper-start", &["--listen", "--help"]),
    ("zookeeper-stop", &["--help"]),
];

/// Runs the program. Unix needs no preparation.
pub(crate) fn run_main(main: impl FnOnce() -> ExitCode + Send) -> ExitCode {
    main()
}
