//! `cargo xtask clients`: real clients, Apache's tools and Apache Kafka itself against this build.
//!
//! A lane is another command of the project, with its own nodes. Several lanes run side by side. Without names the short
//! lanes run, with the same seeds every time. Long lanes run when they are named, and in `cargo xtask soak`.
//!
//! # Layout
//! - `lane`: one lane, and the selection of lanes by name
//! - `lanes`: the lists of lanes
//! - `work`: runs lanes

pub mod lane;
pub mod lanes;
pub mod work;

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail};
use tooling::{Report, linted, target_folder};

use crate::programs;
use work::Programs;

/// Options of `cargo xtask clients`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// Run only these lanes, short or long. A prefix selects all lanes that begin with it
    lanes: Vec<String>,
    /// List the lanes and their minutes
    #[arg(long)]
    list: bool,
    /// Lanes side by side
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u8).range(1..=16))]
    jobs: u8,
    /// Run the lanes with this seed instead of their fixed seeds
    #[arg(long, env = "OTTLA_TEST_SEED")]
    seed: Option<u64>,
    /// Use this binary; the tests' build when not given
    #[arg(long, value_name = "PATH")]
    binary: Option<PathBuf>,
}

/// Runs the lanes and fails if one of them did.
pub fn run(root: &Path, options: &Options) -> Result<()> {
    let lanes = if options.lanes.is_empty() && !options.list {
        lanes::short()
    } else {
        lane::select([lanes::short(), lanes::long(root)?].concat(), &options.lanes)?
    };
    if options.list {
        for lane in &lanes {
            println!("{:4.1} min  {}", lane.minutes, lane.name);
        }
        return Ok(());
    }
    let lanes = match options.seed {
        Some(seed) => lanes.into_iter().map(|lane| lane.with_seed(seed)).collect(),
        None => lanes,
    };
    let begun = Instant::now();
    let programs = build_programs(root, options.binary.as_deref())?;
    let mut report = Report::default();
    work::side_by_side(root, &programs, lanes, usize::from(options.jobs), &mut report)?;
    report.close(true, begun.elapsed())
}

/// Builds the programs that lanes run. `binary` replaces the node of the tests' build.
pub fn build_programs(root: &Path, binary: Option<&Path>) -> Result<Programs> {
    let ottla = match binary {
        Some(binary) => binary.canonicalize().with_context(|| binary.display().to_string())?,
        None => build(root)?,
    };
    Ok(Programs { ottla, judges: programs::build(root, programs::JUDGES)? })
}

/// The node of the tests' build: with debug assertions, and compiled already when the tests have run.
///
/// Cargo builds it, and the programs that lanes run beside it, for the tests. Asked for the binary alone, it would leave
/// out the features of test dependencies, and compile much anew.
fn build(root: &Path) -> Result<PathBuf> {
    let begun = Instant::now();
    let mut cargo = linted(root, &["test", "--quiet", "--workspace", "--no-run"])?;
    if !cargo.status().context("cannot run cargo")?.success() {
        bail!("the node does not compile");
    }
    if begun.elapsed() > Duration::from_secs(10) {
        println!("== build of the node: {:.1} min", begun.elapsed().as_secs_f64() / 60.0);
    }
    Ok(target_folder(root).join("debug/ottla"))
}
