//! `ottla-write-paths DIRECTORY [SCALE [ROUNDS]]`: compares ways of writing batches to segments.
//!
//! Each trial is a process with a minimal server, a producer and optionally a tailing consumer. It
//! counts the CPU time of the whole machine until all data is on disk, so the machine must be idle.
//! The variants of a case run back to back, in a different order in each round. `SCALE` multiplies
//! the amount of data. The tables go to standard output, and each trial's figures to standard error.
//!
//! # Layout
//! - `store`: the interface of a write path, and the variants that write before they acknowledge
//! - `ring`, `slots`: the variants that gather batches
//! - `memory`: the mapped file, and control over the pages that the page cache receives
//! - `server`, `clients`: the two ends of the connections, and verification
//! - `trial`: one measurement

mod clients;
mod memory;
#[path = "../protocol.rs"]
mod protocol;
mod ring;
mod server;
mod slots;
mod store;
mod trial;

use anyhow::{Context, Result, ensure};
use std::collections::BTreeMap;
use std::path::Path;
use std::process::{Command, Stdio};
use std::{env, fs};

use memory::Ballast;
use store::Variant;
use trial::{COLUMNS, Case};

const LARGE: Case =
    Case { batch_kb: 16, partitions: 16, requests: 11_000, rate: None, has_consumer: false };
const SMALL: Case = Case { batch_kb: 1, requests: 64_000, ..LARGE };
/// The first case runs with fresh pages, and the other cases with reused pages.
const CASES: [Case; 9] = [
    LARGE,
    LARGE,
    Case { has_consumer: true, ..LARGE },
    SMALL,
    Case { has_consumer: true, ..SMALL },
    Case { has_consumer: true, requests: 750, rate: Some(500), ..SMALL },
    Case { has_consumer: true, partitions: 1000, ..LARGE },
    Case { has_consumer: true, partitions: 1000, ..SMALL },
    Case { requests: 7500, rate: Some(6000), ..LARGE },
];

fn main() -> Result<()> {
    let arguments: Vec<String> = env::args().skip(1).collect();
    if let [verb, directory, scale, case, variant] = &arguments[..]
        && verb == "trial"
    {
        let mut case = *CASES.get(case.parse::<usize>()?).context("unknown case")?;
        case.requests = (case.requests as f64 * scale.parse::<f64>()?) as u64;
        let variant = *Variant::ALL.get(variant.parse::<usize>()?).context("unknown variant")?;
        let figures = trial::run(Path::new(directory), case, variant)?;
        println!("{}", serde_json::to_string(&figures)?);
        return Ok(());
    }
    let parent = arguments.first().context("usage: DIRECTORY [SCALE [ROUNDS]]")?;
    let directory = Path::new(parent).join("write-paths");
    let scale = arguments.get(1).map_or(Ok(1.0), |text| text.parse())?;
    let rounds = arguments.get(2).map_or(Ok(3), |text| text.parse())?;
    fs::create_dir(&directory).with_context(|| format!("cannot create {}", directory.display()))?;
    trial::print_conditions(&directory)?;
    let mut ballast = Ballast::new(scale)?;
    for (index, case) in CASES.iter().enumerate() {
        println!("\n### {case}, {} pages\n", if index == 0 { "fresh" } else { "reused" });
        compare(&directory, index, scale, rounds)?;
        fs::remove_dir_all(&directory)?;
        ballast.release();
    }
    Ok(())
}

fn compare(directory: &Path, case: usize, scale: f64, rounds: usize) -> Result<()> {
    let mut results: BTreeMap<Variant, Vec<Vec<f64>>> = BTreeMap::new();
    for round in 0..rounds {
        for step in 0..Variant::ALL.len() {
            let index = (step + 2 * round) % Variant::ALL.len();
            let variant = Variant::ALL[index];
            let directory = directory.join(format!("{round}-{index}"));
            let output = Command::new(env::current_exe()?)
                .arg("trial")
                .arg(&directory)
                .args([scale.to_string(), case.to_string(), index.to_string()])
                .stderr(Stdio::inherit())
                .output()?;
            ensure!(output.status.success(), "the trial of {variant:?} failed");
            let figures: Vec<f64> = serde_json::from_slice(&output.stdout)?;
            eprintln!("case {case}, round {round}, {variant:?}: {figures:.3?}");
            results.entry(variant).or_default().push(figures);
            // Deleting the files hands their pages to the next trial.
            if case > 0 {
                fs::remove_dir_all(&directory)?;
            }
        }
    }
    println!("| Variant | Cost / Padded | {} |", COLUMNS.join(" | "));
    println!("|---|--:|{}", "--:|".repeat(COLUMNS.len()));
    for (variant, trials) in &results {
        let pairs = trials.iter().zip(&results[&Variant::Padded]);
        print!("| {variant:?} | {} |", summary(pairs.map(|(trial, padded)| trial[0] / padded[0])));
        for column in 0..COLUMNS.len() {
            print!(" {} |", summary(trials.iter().map(|trial| trial[column])));
        }
        println!();
    }
    Ok(())
}

/// Formats the median and the range.
fn summary(values: impl Iterator<Item = f64>) -> String {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    let digits = if values[0] < 30.0 { 2 } else { 0 };
    let [low, median, high] =
        [0, values.len() / 2, values.len() - 1].map(|index| format!("{:.digits$}", values[index]));
    if low == high { median } else { format!("{median} ({low} to {high})") }
}
