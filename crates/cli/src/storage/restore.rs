//! `storage restore`: fills a node's empty directories from a lost cluster's object storage, and
//! reports what was restored.

use std::fmt::Write as _;
use std::sync::Arc;

use ottla_java::date_pattern;
use ottla_metadata::config::ServerConfig;
use ottla_metadata::config::broker::{OTTLA_REMOTE_STORAGE_URL, REMOTE_LOG_STORAGE_SYSTEM_ENABLE};
use ottla_node::{Environment, FixedLogLevels, Restore, RestoreReport, store_settings};
use ottla_tool_options::options::{Arguments, EarlyExit};
use ottla_tool_options::output;

use crate::start::{self, Options};

/// The maximum number of names in one line of the report.
const NAMES_MAX: usize = 50;

/// Runs the subcommand.
pub(super) fn restore(arguments: &Arguments) -> Result<(), EarlyExit> {
    let (options, config) = node(arguments)?;
    let is_dry_run = arguments.has("dry-run");
    let environment = Environment::real(Arc::new(FixedLogLevels));
    let mut restore = Restore::new(&config, &environment);
    restore.is_dry_run = is_dry_run;
    restore.skips_damaged = arguments.has("skip-damaged");
    restore.is_forced = arguments.has("force");
    output::log_to_stderr();
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let report =
        runtime.map_err(EarlyExit::error)?.block_on(restore.run()).map_err(EarlyExit::error)?;
    output::text(summary(&report, is_dry_run))?;
    output::line(if is_dry_run {
        "Nothing was written. After a run without --dry-run:"
    } else {
        "Next steps:"
    })?;
    output::text(next_steps(&options))
}

/// Returns the options that the node must be started with, and the resulting configuration.
fn node(arguments: &Arguments) -> Result<(Options, ServerConfig), EarlyExit> {
    let overrides = arguments.values("override").iter().map(|pair| format!("--override={pair}"));
    let mut options =
        start::options(&overrides.collect::<Vec<_>>()).map_err(EarlyExit::usage_error)?;
    options.file = arguments.value("config").map(str::to_owned);
    let read = |options: &Options| match start::configuration(options) {
        Ok((config, _)) => Ok(config),
        Err(error) => Err(EarlyExit::error(format_args!("{error:#}"))),
    };
    let configured = read(&options)?;
    if !configured.flag(REMOTE_LOG_STORAGE_SYSTEM_ENABLE) {
        options
            .overrides
            .push((REMOTE_LOG_STORAGE_SYSTEM_ENABLE.name().to_owned(), "true".to_owned()));
    }
    let from = arguments.value("from").unwrap_or_default();
    let named = store_settings(&configured).map_err(EarlyExit::error)?;
    let url = named.map(|named| named.url);
    if url.as_ref().is_none_or(|url| url.trim_end_matches('/') != from.trim_end_matches('/')) {
        options.overrides.push((OTTLA_REMOTE_STORAGE_URL.name().to_owned(), from.to_owned()));
        if let Some(url) = url {
            output::warn(format_args!(
                "the configuration points to a different object store, {url}; never start the \
                 restored node with that URL"
            ));
        }
    }
    let config = read(&options)?;
    Ok((options, config))
}

fn summary(report: &RestoreReport, is_dry_run: bool) -> String {
    let RestoreReport { cluster_id, url, node_id, .. } = report;
    let action = if is_dry_run { "Would restore" } else { "Restored" };
    let mut text = format!("{action} cluster {cluster_id} from {url} as node {node_id}\n");
    let mut row = |name: &str, value: String| {
        let _ = writeln!(text, "  {name:<13}{value}");
    };
    row(
        "metadata",
        format!("as of {}, its last change in object storage", time(report.metadata_ms)),
    );
    if let Some((oldest, newest)) = report.snapshots_ms {
        let count = report.snapshots;
        let oldest = time(oldest);
        let newest = time(newest);
        row(
            "records",
            format!("as of {oldest} to {newest}, the last changes in {count} snapshots"),
        );
    }
    if report.journaled > 0 {
        let count = report.journaled;
        row("diskless", format!("{count} partitions, with every acknowledged record"));
    }
    row("topics", format!("{}, with {} partitions", report.topics, report.partitions));
    row("remote", format!("{} segments, which remain in object storage", report.remote_segments));
    row("access", format!("{} SCRAM credentials, {} ACLs", report.credentials, report.acls));
    let committed = report.committed_transactions;
    let aborted = report.aborted_transactions;
    if committed + aborted > 0 {
        row(
            "transactions",
            format!("open in partitions: {committed} committed, {aborted} aborted"),
        );
    }
    for (name, meaning, names) in [
        ("empty", "topics with no records in object storage", &report.empty_topics),
        ("reset", "groups whose offsets were beyond the log end offset", &report.reset_groups),
        ("left out", "per-broker settings", &report.dropped_settings),
        (
            "unknown",
            "topic IDs missing from the metadata, whose snapshots the node will delete",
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
        "  1. Keep every node of the lost cluster down: the restored node uses the same object \
         store.\n  2. Start the node, in this directory:\n       {}\n  3. Restart all clients. \
         Start Kafka Streams applications and SQL servers with an empty state.dir.\n",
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

/// Quotes a word for a shell, if necessary.
fn quoted(word: &str) -> String {
    if word.chars().all(|one| one.is_ascii_alphanumeric() || "=:/.,_-@+".contains(one)) {
        word.to_owned()
    } else {
        format!("'{}'", word.replace('\'', r"'\''"))
    }
}
