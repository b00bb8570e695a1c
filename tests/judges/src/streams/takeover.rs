//! An application that moves between the libraries, with its offsets, repartition topics and changelogs.

use std::collections::BTreeMap;

use anyhow::{Context, Result, ensure};

use super::Options;
use super::application::{Application, Instance, Library};
use super::environment::Environment;
use super::results;

const MOVED: &str = "moved";
const UNMOVED: &str = "unmoved";
/// Without a cache, every update produces a record.
const SETTINGS: [&str; 1] = ["statestore.cache.max.bytes=0"];
/// The libraries run in this order, each on one part of the input.
const TURNS: [Library; 4] = [Library::Jvm, Library::Ottla, Library::Jvm, Library::Ottla];

/// Returns an error if the results differ from those of an application that never migrates, or if a
/// count is skipped or repeated.
pub fn verify(environment: &Environment, options: &Options) -> Result<String> {
    let parts = u32::try_from(TURNS.len())?;
    for (part, library) in (0..parts).zip(TURNS) {
        let turn = || format!("turn {part}, {library:?}");
        environment.feed(options, part, parts)?;
        let mut application =
            Application::start(environment, library, MOVED, 1, &SETTINGS).with_context(turn)?;
        application.settle().with_context(turn)?;
        if part == 0 {
            check_rejected(environment)?;
            application.settle().context("after ours was refused")?;
        }
        application.stop().with_context(turn)?;
        println!("{}: done", turn());
    }
    check(environment, MOVED)
}

/// Compares an uncached application's results against a single JVM instance that processes the
/// whole input.
pub fn check(environment: &Environment, id: &str) -> Result<String> {
    let counts = check_no_gaps(&results::records(environment, &format!("{id}.words"))?)?;
    let mut application = Application::start(environment, Library::Jvm, UNMOVED, 1, &[])?;
    application.settle()?;
    application.stop()?;
    results::check_equal(&results::read(environment, UNMOVED)?, &results::read(environment, id)?)?;
    Ok(format!("{counts} counts without a gap"))
}

/// Checks that an Ottla instance cannot join the JVM instances' group, and that it reports why.
fn check_rejected(environment: &Environment) -> Result<()> {
    let instance = Instance::start(environment, Library::Ottla, MOVED, "refused", &SETTINGS)?;
    let output = instance.failure()?.context("ours joined a group of the JVM")?;
    ensure!(output.contains("JVM"), "ours was refused without a reason:\n{output}");
    Ok(())
}

/// Checks that each word's counts start at 1 and increase by one. Returns the number of counts.
fn check_no_gaps(records: &[(String, String)]) -> Result<usize> {
    let mut last: BTreeMap<&str, u64> = BTreeMap::new();
    for (word, count) in records {
        let before = last.entry(word).or_default();
        let count = count.parse().with_context(|| format!("{word} has the count {count}"))?;
        ensure!(count == *before + 1, "{word} was counted to {before}, and then to {count}");
        *before = count;
    }
    Ok(records.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gaps_and_repetitions_are_found() {
        let records = |text: &str| -> Vec<(String, String)> {
            let pairs = text.split_whitespace().filter_map(|pair| pair.split_once('='));
            pairs.map(|(word, count)| (word.to_owned(), count.to_owned())).collect()
        };
        assert_eq!(
            check_no_gaps(&records("a=1 b=1 a=2 a=3 b=2")).expect("the counts should have no gaps"),
            5
        );
        for text in ["a=2", "a=1 a=3", "a=1 a=1", "a=1 a=NULL"] {
            assert!(check_no_gaps(&records(text)).is_err(), "{text}");
        }
    }
}
