//! A deployment with everything that a release stores for SQL, mirrors and connectors. The same
//! workload writes one archive for each release.

mod connectors;
mod headless;
mod mirrors;
mod views;
mod write_ahead_log;

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use super::node::{Depot, pack_paths, setup_without_bucket, unpack_into};
use super::standard;
use crate::harness::node::{Setup, program};
use crate::harness::records::{self, Settings, text};
use crate::harness::tools::Tools;
use crate::harness::wait::{WAIT_TIMEOUT, retry};
use crate::kept::golden;

/// The version of a release, such as `0.4.0`.
#[derive(Clone, Copy, Debug)]
struct Release(&'static str);

const RELEASES: [Release; 2] = [Release("0.3.0"), Release("0.4.0")];

const STATE_DIRECTORIES: [&str; 2] = ["sql/state", "headless/state"];

impl Release {
    /// Returns true if the release has views, and remembers the columns of a headless server.
    fn has_views(self) -> bool {
        self.0 != "0.3.0"
    }

    fn archive(self) -> PathBuf {
        golden().join(format!("release-{}.tar.gz", self.0))
    }

    fn unpack(self) -> Setup {
        println!("opening the archive of {}", self.0);
        unpack_into(setup_without_bucket(), &self.archive())
    }
}

#[test]
fn queries_and_views_continue_from_their_stores() {
    for release in RELEASES {
        continue_sql(release, release.unpack());
    }
}

#[test]
fn queries_and_views_continue_from_their_changelogs() {
    for release in RELEASES {
        let setup = release.unpack();
        for state in STATE_DIRECTORIES {
            fs::remove_dir_all(setup.directory().join(state)).expect("the removal succeeds");
        }
        continue_sql(release, setup);
    }
}

fn continue_sql(release: Release, setup: Setup) {
    let mut depot = Depot::start(setup);
    standard::continue_query(&mut depot);
    if release.has_views() {
        views::continue_views(&depot);
    }
    depot.sql.process.stop();
    headless::continue_queries(&depot, release);
}

#[test]
fn mirrors_and_connectors_continue() {
    for release in RELEASES {
        let depot = Depot::start(release.unpack());
        let source = mirrors::Source::start(&depot);
        mirrors::continue_mirror(&depot, &source);
        connectors::continue_connectors(&depot, &source);
    }
}

#[test]
fn write_ahead_log_restores_the_records_that_a_power_failure_removes() {
    for release in RELEASES {
        for durability in ["os", "fsync"] {
            write_ahead_log::recover(release.unpack().set("ottla.durability", durability));
        }
    }
}

/// Writes the archive of the program in `OTTLA_TEST_PROGRAM`. See `tests/golden/state`.
#[test]
fn write_the_release() {
    if std::env::var_os("OTTLA_TEST_WRITE_STATE").is_none() {
        println!("skipped: OTTLA_TEST_WRITE_STATE is not set");
        return;
    }
    let output = Command::new(program()).arg("--version").output().expect("the program starts");
    let output = String::from_utf8_lossy(&output.stdout);
    let release = RELEASES.into_iter().find(|release| output.contains(release.0));
    let release = release.expect("the program's version is in RELEASES");

    let mut depot = Depot::start(setup_without_bucket().set("ottla.durability", "os"));
    standard::begin(&mut depot);
    if release.has_views() {
        views::begin(&mut depot);
    }
    headless::begin(&depot, release);
    let source = mirrors::Source::start(&depot);
    mirrors::begin(&depot, &source);
    connectors::begin(&depot, &source);
    let Depot { node, setup, .. } = depot;
    node.stop();
    source.stop();
    let setup = write_ahead_log::write_and_kill(setup);
    let files = ["data", mirrors::SOURCE_DIRECTORY, connectors::INPUT, connectors::OUTPUT];
    pack_paths(&setup, &release.archive(), &[&files[..], &STATE_DIRECTORIES].concat());
}

/// Runs a tool that must succeed.
#[track_caller]
fn tool(setup: &Setup, subcommand: &str, arguments: &str) -> String {
    let arguments: Vec<&str> = arguments.split(' ').collect();
    Tools::at(setup, setup.address().port(), "")
        .run(subcommand, &arguments)
        .unwrap_or_else(|error| panic!("{subcommand} {arguments:?}: {error}"))
}

/// Returns the committed values of a topic, ordered by partition and offset.
fn values(depot: &Depot, cluster: &Settings, topic: &str) -> Vec<String> {
    let records = depot.runtime.block_on(records::read(cluster, topic));
    records.iter().map(|record| text(record.value.as_ref())).collect()
}

/// Waits until a topic of the depot exists and has exactly these values.
#[track_caller]
fn await_values(depot: &Depot, topic: &str, expected: &[&str]) {
    retry(WAIT_TIMEOUT, || {
        if !tool(&depot.setup, "topics", "--list").lines().any(|name| name == topic) {
            return Err(format!("{topic} does not exist"));
        }
        let found = values(depot, &depot.client_settings(), topic);
        if found == expected { Ok(()) } else { Err(format!("{topic} has {found:?}")) }
    });
}
