//! `cargo xtask streams`: compares applications on `ottla-streams` with the same applications on
//! Apache Kafka Streams.
//!
//! The Java program is in `tests/conformance/streams`, and the Rust program is the
//! `streams-instance` example in `ottla-streams`. Both run on the same cluster, over the same
//! out-of-order records, while the Rust instances are killed and restarted. Then an application
//! migrates between the two libraries with its state, and runs on both at once.

mod application;
mod environment;
mod results;
mod shared;
mod takeover;

use std::path::Path;
use std::time::Instant;

use anyhow::{Result, bail, ensure};
use harness::TestCounts;

use crate::conformance::Target;
use application::{Application, Library};
use environment::Environment;

/// Options for `cargo xtask streams`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// Number of input records
    #[arg(long, default_value_t = 200_000, value_parser = clap::value_parser!(u64).range(1_000..))]
    records: u64,
    /// Number of instances per application
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=9))]
    instances: u8,
    /// The cluster to run on: `ottla` or `kafka`
    #[arg(long, default_value = "ottla")]
    against: Target,
    /// Run only these parts
    #[arg(long, value_enum, value_delimiter = ',')]
    only: Vec<Part>,
    /// Seed for the input records
    #[arg(long, env = "OTTLA_TEST_SEED", default_value_t = 1)]
    seed: u64,
    /// Keep the directories and logs
    #[arg(long)]
    keep: bool,
}

/// The checks that the command can run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Part {
    /// Both libraries print the same topology description
    Describe,
    /// Both libraries produce the same results, while Ottla's instances are killed
    Results,
    /// State migrates from one library to the other and back
    Takeover,
    /// Broker-side and client-side assignment produce the same results
    Groups,
    /// Instances of both libraries share a streams group and hand tasks over to each other
    Shared,
}

/// Runs a part and returns a summary.
type Check = fn(&Environment, &Options) -> Result<String>;

/// Runs the selected parts, and returns an error if any of them fails.
pub fn run(root: &Path, options: &Options) -> Result<()> {
    let mut counts = TestCounts::default();
    let parts: [(Part, Check); 5] = [
        (Part::Describe, describe),
        (Part::Results, compare),
        (Part::Takeover, takeover::verify),
        (Part::Groups, groups),
        (Part::Shared, shared::verify),
    ];
    for (part, judge) in parts {
        if !options.only.is_empty() && !options.only.contains(&part) {
            continue;
        }
        let started_at = Instant::now();
        let outcome = Environment::prepare(root, options)
            .and_then(|environment| judge(&environment, options));
        let seconds = started_at.elapsed().as_secs();
        match outcome {
            Ok(output) => {
                counts.passed += 1;
                println!("ok      {part:?}, {seconds} s: {output}");
            }
            Err(error) => {
                counts.failed += 1;
                println!("FAILED  {part:?}, {seconds} s, seed {}: {error:#}", options.seed);
            }
        }
    }
    counts.finish("parts failed")
}

fn describe(environment: &Environment, _: &Options) -> Result<String> {
    let jvm = environment.description(Library::Jvm)?;
    let ours = environment.description(Library::Ottla)?;
    let lines =
        |text: &str| text.lines().map(|line| line.trim_end().to_owned()).collect::<Vec<_>>();
    let jvm = lines(jvm.trim_end());
    let ours = lines(ours.trim_end());
    let differing = jvm.iter().zip(&ours).find(|(one, other)| one != other);
    if let Some((one, other)) = differing {
        bail!("the JVM says\n{one}\nand ours\n{other}");
    }
    ensure!(jvm.len() == ours.len(), "{} lines, and ours has {}", jvm.len(), ours.len());
    Ok(format!("{} lines", ours.len()))
}

/// Compares two JVM runs, which must agree, with an Ottla run whose instances are killed. The JVM
/// instances are not killed, because Kafka Streams 4.4 then loses records, even on Apache Kafka
/// brokers, and its runs differ.
fn compare(environment: &Environment, options: &Options) -> Result<String> {
    environment.feed(options, 0, 1)?;
    let mut output = Vec::new();
    let mut first = None;
    for (id, library) in
        [("jvm-1", Library::Jvm), ("jvm-2", Library::Jvm), ("ottla", Library::Ottla)]
    {
        let started_at = Instant::now();
        let mut application = Application::start(environment, library, id, options.instances, &[])?;
        let kills = match library {
            Library::Jvm => Vec::new(),
            Library::Ottla => application.kill_in_turn()?,
        };
        application.settle()?;
        application.stop()?;
        let seconds = started_at.elapsed().as_secs();
        let results = results::read(environment, id)?;
        println!(
            "{id}: {seconds} s, killed at {kills:?} % of the input, {}",
            results::sizes(&results)
        );
        output.push(format!("{id} {seconds} s"));
        match &first {
            None => first = Some(results),
            Some(expected) => results::check_equal(expected, &results)
                .map_err(|error| error.context(format!("jvm-1 and {id} differ")))?,
        }
    }
    Ok(output.join(", "))
}

/// Runs the JVM application with both group protocols.
fn groups(environment: &Environment, options: &Options) -> Result<String> {
    environment.feed(options, 0, 1)?;
    let run = |protocol: &str| {
        let setting = format!("group.protocol={protocol}");
        let mut application = Application::start(
            environment,
            Library::Jvm,
            protocol,
            options.instances,
            &[&setting],
        )?;
        application.settle()?;
        application.stop()?;
        results::read(environment, protocol)
    };
    let by_members = run("classic")?;
    let by_brokers = run("streams")?;
    results::check_equal(&by_members, &by_brokers)?;
    Ok(results::sizes(&by_brokers))
}
