//! `cargo xtask differ`: the same requests to Apache Kafka and to Ottla, answer against answer.
//!
//! Both start fresh and with the same settings; a case that needs others comes with the servers that
//! have them. What differs by nature (ids, ports, times) becomes a symbol, everything else is compared
//! field by field. A difference that stays on purpose is an entry of `expected`, which names its row of
//! `docs/compatibility.md`.
//!
//! # Layout
//! - `book`, `known`: the words in which a case is written; `cases`: the cases
//! - `side`, `connection`, `play`: a case is asked on both sides
//! - `answer`, `batches`: what comes back, as a tree; `symbols`: what differs by nature
//! - `compare`, `expected`: what is different, and what may be

mod answer;
mod batches;
mod book;
mod cases;
mod compare;
mod connection;
mod expected;
mod known;
mod play;
mod side;
mod symbols;

use anyhow::Result;
use std::path::{Path, PathBuf};

/// Options of `cargo xtask differ`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// Ask only the cases whose name holds this, or one of these
    #[arg(long, value_name = "TEXT")]
    only: Vec<String>,
    /// Leave out the cases that need further servers with special settings
    #[arg(long, conflicts_with = "only")]
    short: bool,
    /// The binary that is compared; the release build when not given
    #[arg(long, value_name = "PATH")]
    binary: Option<PathBuf>,
    /// Print every exchange, and the differences that are expected
    #[arg(long)]
    verbose: bool,
}

/// Asks every case and fails if something is different without a reason.
pub fn run(root: &Path, options: &Options) -> Result<()> {
    let mut play = play::Play::new(expected::read(root)?, options.verbose);
    let mut cases = if options.short { cases::short() } else { cases::all() };
    if !options.only.is_empty() {
        cases.extend(cases::when_named());
    }
    let is_wanted = |name: &str| options.only.iter().any(|text| name.contains(text));
    cases.retain(|case| options.only.is_empty() || is_wanted(&case.name));
    for alike in cases.chunk_by(|one, next| one.settings == next.settings) {
        let settings = alike.first().map_or("", |case| case.settings);
        let start = || side::Pair::start(root, options.binary.as_deref(), settings);
        let mut pair = start()?;
        let open: Result<Vec<_>> = alike.iter().map(|case| play.case(&mut pair, case)).collect();
        let mut open = open?;
        pair.stop()?;
        // A case sees the topics and groups of those before it, so they are asked again too.
        if let Some(last) = open.iter().rposition(|steps| !steps.is_empty()) {
            let mut pair = start()?;
            for (case, open) in alike[..=last].iter().zip(&mut open) {
                play.ask_kafka_again(&mut pair, case, open)?;
            }
            pair.stop()?;
        }
        alike.iter().zip(&open).for_each(|(case, open)| play.fail(case, open));
    }
    play.close(options.only.is_empty() && !options.short).close("exchanges differ")
}
