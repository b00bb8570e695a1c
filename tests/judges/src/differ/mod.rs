//! `cargo xtask differ`: sends the same requests to Apache Kafka and Ottla, and compares the
//! responses.
//!
//! Both servers start fresh with identical settings. Cases that need other settings run on a
//! separate pair of servers. Values that inherently differ (IDs, ports and timestamps) are replaced
//! with symbols, and everything else is compared field by field. Each intentional difference has an
//! entry in `expected` that refers to a row in `docs/compatibility.md`.

mod batches;
mod case;
mod cases;
mod compare;
mod connection;
mod expected;
mod response;
mod runner;
mod side;
mod symbols;
mod variables;

use anyhow::Result;
use std::path::{Path, PathBuf};

/// Options for `cargo xtask differ`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// Run only the cases whose name contains this text; may be repeated
    #[arg(long, value_name = "TEXT")]
    only: Vec<String>,
    /// Skip the cases that need additional servers with special settings
    #[arg(long, conflicts_with = "only")]
    short: bool,
    /// The binary to test; defaults to the release build
    #[arg(long, value_name = "PATH")]
    binary: Option<PathBuf>,
    /// Print every exchange, and the expected differences
    #[arg(long)]
    verbose: bool,
}

/// Runs the cases and returns an error if there is an unexplained difference.
pub fn run(root: &Path, options: &Options) -> Result<()> {
    let mut runner = runner::Runner::new(expected::read(root)?, options.verbose);
    let mut cases = if options.short { cases::short() } else { cases::all() };
    if !options.only.is_empty() {
        cases.extend(cases::when_named());
    }
    let is_selected = |name: &str| options.only.iter().any(|text| name.contains(text));
    cases.retain(|case| options.only.is_empty() || is_selected(&case.name));
    for alike in cases.chunk_by(|one, next| one.settings == next.settings) {
        let settings = alike.first().map_or("", |case| case.settings);
        let start = || side::Pair::start(root, options.binary.as_deref(), settings);
        let mut pair = start()?;
        let open: Result<Vec<_>> = alike.iter().map(|case| runner.case(&mut pair, case)).collect();
        let mut open = open?;
        pair.stop()?;
        // A case sees the topics and groups from earlier cases, so those cases are rerun too.
        if let Some(last) = open.iter().rposition(|steps| !steps.is_empty()) {
            let mut pair = start()?;
            for (case, open) in alike[..=last].iter().zip(&mut open) {
                runner.retry_on_kafka(&mut pair, case, open)?;
            }
            pair.stop()?;
        }
        alike.iter().zip(&open).for_each(|(case, open)| runner.fail(case, open));
    }
    runner.close(options.only.is_empty() && !options.short).finish("exchanges differ")
}
