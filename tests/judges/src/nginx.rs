//! `cargo xtask nginx`: sends 100,000 lines of an access log through Kafka's command-line tools,
//! with kill -9 along the way.
//!
//! The test itself is `tests/system/nginx.sh`. This module locates its prerequisites and counts its
//! results.

use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, Result};
use harness::{Clients, TestCounts, cache_directory, ottla_binary};

/// Runs the script against the release build.
pub fn run(root: &Path) -> Result<()> {
    let clients = Clients { root: root.to_owned(), cache: cache_directory()? };
    let mut command = Command::new(root.join("tests/system/nginx.sh"));
    command.env("OTTLA_BINARY", ottla_binary(root));
    match clients.jars() {
        Ok(jars) => drop(command.env("OTTLA_KAFKA_JARS", jars)),
        Err(error) => println!("nginx: no Java consumer: {error:#}"),
    }
    if let Err(error) = clients.kcat() {
        println!("nginx: no kcat: {error:#}");
    }
    let done = command.output().context("cannot run tests/system/nginx.sh")?;
    let text = String::from_utf8_lossy(&done.stdout);
    print!("{text}{}", String::from_utf8_lossy(&done.stderr));
    let mut outcome = count(&text);
    // A nonzero exit status is a failure, even if the script reported none.
    if !done.status.success() && outcome.failed == 0 {
        outcome.failed = 1;
    }
    outcome.finish("checks of the nginx run failed")
}

fn count(text: &str) -> TestCounts {
    let mut outcome = TestCounts::default();
    for line in text.lines() {
        match line.split_whitespace().next() {
            Some("ok") => outcome.passed += 1,
            Some("FAILED") => outcome.failed += 1,
            _ => {}
        }
    }
    outcome
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_of_the_script_are_counted() {
        let text = "ok      kcat\nkilled after 7\nFAILED  a\nskipped b: c\n1 passed, 1 failed\n";
        assert_eq!(count(text), TestCounts { passed: 1, failed: 1 });
        assert_eq!(count(""), TestCounts::default());
    }
}
