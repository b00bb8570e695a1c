//! A test suite (`TestSuite`) is a project command or a cargo command, with its expected duration.

use anyhow::{Result, ensure};

/// A test suite: one command that starts its own nodes.
#[derive(Clone, Debug)]
pub struct TestSuite {
    pub name: String,
    /// Expected duration on two cores while other suites are running.
    pub minutes: f64,
    pub program: Program,
    pub arguments: Vec<String>,
    /// Environment variables. A later entry replaces an earlier entry of the same name.
    pub environment: Vec<(&'static str, String)>,
    pub seed_input: SeedInput,
}

/// The program that a suite runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Program {
    Judges,
    Xtask,
    Cargo,
}

/// How a suite's program receives a seed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SeedInput {
    /// Only the `OTTLA_TEST_SEED` variable.
    Variable,
    /// The disk simulator's `--from` option.
    FromOption,
    /// The cluster simulator's `--seed` option.
    SeedOption,
}

impl TestSuite {
    /// Creates a suite that runs a subcommand of the `judges` program.
    pub fn new(name: &str, minutes: f64, arguments: &[&str]) -> TestSuite {
        TestSuite {
            name: name.to_owned(),
            minutes,
            program: Program::Judges,
            arguments: arguments.iter().map(|argument| (*argument).to_owned()).collect(),
            environment: Vec::new(),
            seed_input: SeedInput::Variable,
        }
    }

    /// Creates a suite that runs a `cargo xtask` subcommand.
    pub fn xtask(name: &str, minutes: f64, arguments: &[&str]) -> TestSuite {
        TestSuite { program: Program::Xtask, ..TestSuite::new(name, minutes, arguments) }
    }

    /// Creates a suite that runs Rust tests. `selection` holds space-separated `cargo test`
    /// arguments.
    pub fn tests(name: &str, minutes: f64, selection: &str) -> TestSuite {
        let mut arguments = vec!["test", "--quiet", "--workspace"];
        arguments.extend(selection.split(' '));
        TestSuite { program: Program::Cargo, ..TestSuite::new(name, minutes, &arguments) }
    }

    /// Sets an environment variable to a number, unless the user has set it.
    pub fn env(mut self, name: &'static str, value: u64) -> TestSuite {
        self.environment.push((name, std::env::var(name).unwrap_or_else(|_| value.to_string())));
        self
    }

    /// Appends arguments. An option replaces the suite's own option of the same name, and `--only`
    /// also replaces `--part`.
    pub fn with_arguments(mut self, extra: &[String]) -> TestSuite {
        let has = |name: &str| extra.iter().any(|other| other.split('=').next() == Some(name));
        let mut is_replaced = false;
        self.arguments.retain(|argument| {
            if argument.starts_with("--") {
                is_replaced =
                    argument != "--" && has(argument) || argument == "--part" && has("--only");
            }
            !is_replaced
        });
        self.arguments.extend_from_slice(extra);
        self
    }

    /// Makes the suite use this seed, or consecutive seeds starting from it.
    pub fn with_seed(mut self, seed: u64) -> TestSuite {
        match self.seed_input {
            SeedInput::Variable => {}
            SeedInput::FromOption => self.arguments.extend(["--from".to_owned(), seed.to_string()]),
            SeedInput::SeedOption => self.arguments.extend(["--seed".to_owned(), seed.to_string()]),
        }
        self.environment.push(("OTTLA_TEST_SEED", seed.to_string()));
        self
    }
}

/// Returns the named suites, or all suites if `names` is empty. A name without an exact match is
/// treated as a prefix.
pub fn select(suites: Vec<TestSuite>, names: &[String]) -> Result<Vec<TestSuite>> {
    if names.is_empty() {
        return Ok(suites);
    }
    let matches = |suite: &TestSuite, name: &String| {
        let is_prefix = suites.iter().all(|other| other.name != *name);
        suite.name == *name || is_prefix && suite.name.starts_with(name)
    };
    for name in names {
        let exists = suites.iter().any(|suite| matches(suite, name));
        ensure!(exists, "no test suite starts with {name}\nhint: --list shows the test suites");
    }
    Ok(suites
        .iter()
        .filter(|suite| names.iter().any(|name| matches(suite, name)))
        .cloned()
        .collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn selected(name: &str) -> Result<Vec<String>> {
        let suites = ["groups", "groups-long", "java"].map(|name| TestSuite::new(name, 1.0, &[]));
        let suites = select(suites.to_vec(), &[name.to_owned()])?;
        Ok(suites.into_iter().map(|suite| suite.name).collect())
    }

    #[test]
    fn an_exact_name_selects_one_suite_and_a_prefix_several() {
        assert_eq!(selected("groups").unwrap(), ["groups"]);
        assert_eq!(selected("gro").unwrap(), ["groups", "groups-long"]);
        assert!(selected("kcat").is_err());
    }

    #[test]
    fn the_seed_reaches_each_kind_of_program() {
        let seeded =
            |seed_input| TestSuite { seed_input, ..TestSuite::new("a", 1.0, &[]) }.with_seed(7);
        assert_eq!(seeded(SeedInput::Variable).environment, [("OTTLA_TEST_SEED", "7".to_owned())]);
        assert_eq!(seeded(SeedInput::FromOption).arguments, ["--from", "7"]);
        assert_eq!(seeded(SeedInput::SeedOption).arguments, ["--seed", "7"]);
    }

    #[test]
    fn extra_arguments_replace_options_of_the_same_name() {
        let suite =
            TestSuite::new("a", 1.0, &["drill", "--minutes", "1", "--short", "--only", "x"]);
        let suite = suite.with_arguments(&["--minutes=9", "--short"].map(str::to_owned));
        assert_eq!(suite.arguments, ["drill", "--only", "x", "--minutes=9", "--short"]);
    }
}
