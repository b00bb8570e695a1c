//! `storage restore`: fills a node's empty directories from the object store of a lost cluster, and says what it holds.

use std::fmt::Write as _;
use std::sync::Arc;

use ottla_command_line::options::{Arguments, Stop};
use ottla_command_line::output;
use ottla_java::date_pattern;
use ottla_metadata::config::ServerConfig;
use ottla_metadata::config::tiering::{STORE_URL, SYSTEM_ENABLE};
use ottla_node::{Restore, RestoreReport, store_settings};
use ottla_world::{OsRandom, RealDisk, SystemClock};

use crate::start::{self, Options};

/// Names that one line of the report lists at most.
const NAMES_MAX: usize = 50;

/// Runs the subcommand.
pub(super) fn restore(arguments: &Arguments) -> Result<(), Stop> {
    let (options, config) = node(arguments)?;
    let is_dry_run = arguments.has("dry-run");
    let clock = Arc::new(SystemClock::default());
    let mut restore = Restore::new(&config, Arc::new(RealDisk), clock, Arc::new(OsRandom));
    restore.is_dry_run = is_dry_run;
    restore.skips_damaged = arguments.has("skip-damaged");
    restore.is_forced = arguments.has("force");
    output::log_to_stderr();
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let report = runtime.map_err(Stop::refused)?.block_on(restore.run()).map_err(Stop::refused)?;
    output::text(summary(&report, is_dry_run))?;
    output::line(match is_dry_run {
        true => "Nothing was written. After a run without --dry-run:",
        false => "Next steps:",
    })?;
    output::text(next_steps(&options))
}

/// The command line with which the node will be started, and its configuration.
fn node(arguments: &Arguments) -> Result<(Options, ServerConfig), Stop> {
    let overrides = arguments.texts("override").iter().map(|pair| format!("--override={pair}"));
    let mut options = start::options(&overrides.collect::<Vec<_>>()).map_err(Stop::misused)?;
    options.file = arguments.text("config").map(str::to_owned);
    let read = |options: &Options| match start::configuration(options) {
        Ok((config, _)) => Ok(config),
        Err(error) => Err(Stop::refused(format_args!("{error:#}"))),
    };
    let given = read(&options)?;
    if !given.flag(SYSTEM_ENABLE) {
        options.overrides.push((SYSTEM_ENABLE.to_owned(), "true".to_owned()));
    }
    let from = arguments.text("from").unwrap_or_default();
    let named = store_settings(&given).map_err(Stop::refused)?;
    let url = named.map(|named| named.url);
    if url.as_ref().is_none_or(|url| url.trim_end_matches('/') != from.trim_end_matches('/')) {
        options.overrides.push((STORE_URL.to_owned(), from.to_owned()));
        if let Some(url) = url {
            output::warn(format_args!(
                "the configuration names another store, {url}: never start the restored node on that one"
            ));
        }
    }
    let config = read(&options)?;
    Ok((options, config))
}

fn summary(report: &RestoreReport, is_dry_run: bool) -> String {
    let RestoreReport { cluster_id, url, node_id, .. } = report;
    let verb = if is_dry_run { "Would restore" } else { "Restored" };
    let mut text = format!("{verb} cluster {cluster_id} from {url} as node {node_id}\n");
    let mut row = |name: &str, value: String| {
        let _ = writeln!(text, "  {name:<13}{value}");
    };
    row("metadata", format!("as of {}, its last change in the store", time(report.metadata_ms)));
    if let Some((oldest, newest)) = report.snapshots_ms {
        let (count, oldest, newest) = (report.snapshots, time(oldest), time(newest));
        row(
            "records",
            format!("as of {oldest} to {newest}, the last changes that {count} snapshots have"),
        );
    }
    if report.journaled > 0 {
        let count = report.journaled;
        row("diskless", format!("{count} partitions, with every acknowledged record"));
    }
    row("topics", format!("{}, with {} partitions", report.topics, report.partitions));
    row("remote", format!("{} segments, which stay in the store", report.remote_segments));
    row("access", format!("{} SCRAM credentials, {} ACLs", report.credentials, report.acls));
    let (committed, aborted) = (report.committed_transactions, report.aborted_transactions);
    if committed + aborted > 0 {
        row(
            "transactions",
            format!("open in partitions: {committed} committed, {aborted} aborted"),
        );
    }
    for (name, meaning, names) in [
        ("empty", "the store has no records of these", &report.empty_topics),
        ("set back", "groups whose offsets lay behind a partition's end", &report.groups_set_back),
        ("left out", "settings of single brokers", &report.dropped_settings),
        (
            "unknown",
            "snapshots that the metadata lacks, and that the node will delete, of the topic ids",
            &report.unknown_topics,
        ),
    ] {
        if !names.is_empty() {
            row(name, format!("{meaning}: {}", listed(names)));
        }
    }
    report.expired.iter().for_each(|line| row("expired", line.clone()));
    report.damaged.iter().for_each(|line| row("damaged", line.clone()));
    text
}

fn next_steps(options: &Options) -> String {
    let mut command = vec![start::program(), "start".to_owned()];
    command.extend(options.file.as_deref().map(quoted));
    for (key, value) in &options.overrides {
        command.push(format!("--override {}", quoted(&format!("{key}={value}"))));
    }
    format!(
        "  1. Keep every node of the lost cluster down: this one goes on in the same store.\n  \
         2. Start the node, in this directory:\n       {}\n  \
         3. Start its clients anew, those of Kafka Streams and SQL with an empty state.dir.\n",
        command.join(" ")
    )
}

fn time(ms: i64) -> String {
    date_pattern::format(ms, "yyyy-MM-dd'T'HH:mm:ss'Z'").unwrap_or_default()
}

fn listed(names: &[String]) -> String {
    match names.split_at_checked(NAMES_MAX) {
        Some((first, rest)) if !rest.is_empty() => {
            format!("{} and {} more", first.join(", "), rest.len())
        }
        _ => names.join(", "),
    }
}

/// A word as a shell takes it.
fn quoted(word: &str) -> String {
    match word.chars().all(|one| one.is_ascii_alphanumeric() || "=:/.,_-@+".contains(one)) {
        true => word.to_owned(),
        false => format!("'{}'", word.replace('\'', r"'\''")),
    }
}
