//! `cargo xtask simulate-bugs`: checks that the simulator finds bugs that Ottla once had.
//!
//! Each patch in `tests/sim-cluster/bugs` reintroduces one bug into a copy of the work tree, behind
//! the placeholder `BUG`. That becomes a test of an environment variable, so one build contains all
//! bugs. The search runs each seed with all bugs that have not been found yet. A bug counts as found
//! if a seed fails with only that bug enabled, and passes with none.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use harness::{TestCounts, cargo, target_directory};

use crate::commands::stdout_of;

const PATCH_DIRECTORY: &str = "tests/sim-cluster/bugs";

/// The environment variable that lists the enabled bugs, separated by commas.
const BUG_VARIABLE: &str = "OTTLA_TEST_BUG";

/// Options for `cargo xtask simulate-bugs`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// Patches in tests/sim-cluster/bugs, without the extension [default: all]
    #[arg(value_name = "NAME")]
    names: Vec<String>,
    /// First seed to run
    #[arg(long, value_name = "N", default_value_t = 1)]
    seed: u64,
    /// Time limit for the search on one core, excluding the build and the replays of failed seeds
    #[arg(long, value_name = "M", default_value_t = 10.0)]
    minutes: f64,
}

/// Searches for each bug, and returns an error if any of them was not found.
pub fn run(root: &Path, options: &Options) -> Result<()> {
    let names = select_bugs(root, &options.names)?;
    let scratch = Scratch::create(root, &root.join(target_directory(root)).join("simulate-bugs"))?;
    println!("The build is in {}", scratch.directory.display());
    scratch.apply_patches(&names)?;
    let binary = scratch.build()?;

    let mut counts = TestCounts::default();
    println!("{:34} {:>10}  violated property", "bug", "seed");
    for has_mirrors in [true, false] {
        let mut bugs: Vec<&str> = names.iter().map(String::as_str).collect();
        bugs.retain(|name| name.starts_with("mirror-") == has_mirrors);
        let simulator = Simulator { binary: &binary, has_mirrors };
        for name in simulator.search(bugs, options, &mut counts)? {
            println!("{name:34} FAILED: no seed failed in {} minutes", options.minutes);
            counts.failed += 1;
        }
    }
    counts.finish("bugs were not found")
}

/// Returns the requested names, or the names of all patches if none is requested.
fn select_bugs(root: &Path, requested: &[String]) -> Result<Vec<String>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(root.join(PATCH_DIRECTORY)).context(PATCH_DIRECTORY)? {
        names.extend(entry?.file_name().to_string_lossy().strip_suffix(".patch").map(String::from));
    }
    names.sort();
    for name in requested {
        ensure!(names.contains(name), "unknown bug {name}\nhint: use one of {}", names.join(", "));
    }
    names.retain(|name| requested.is_empty() || requested.contains(name));
    Ok(names)
}

/// A directory with a copy of the work tree and its build.
struct Scratch {
    directory: PathBuf,
    tree: PathBuf,
}

impl Scratch {
    /// Replaces any earlier copy.
    fn create(root: &Path, directory: &Path) -> Result<Self> {
        let directory = directory.to_owned();
        let tree = directory.join("tree");
        if tree.exists() {
            fs::remove_dir_all(&tree).with_context(|| tree.display().to_string())?;
        }
        let files = git(root, &["ls-files", "-z", "--cached", "--others", "--exclude-standard"])?;
        for file in files.split('\0').filter(|file| root.join(file).is_file()) {
            let copy = tree.join(file);
            fs::create_dir_all(copy.parent().expect("the file is inside the tree"))?;
            // `fs::copy` may keep the modification time, and cargo would then reuse a patched build.
            fs::read(root.join(file))
                .and_then(|contents| fs::write(copy, contents))
                .with_context(|| format!("cannot copy {file}"))?;
        }
        // In a subdirectory of another repository, `git apply` can skip files silently.
        git(&tree, &["init", "--quiet"])?;
        Ok(Self { directory, tree })
    }

    fn apply_patches(&self, names: &[String]) -> Result<()> {
        for name in names {
            let path = format!("{PATCH_DIRECTORY}/{name}.patch");
            let patch = fs::read_to_string(self.tree.join(&path))?;
            ensure!(patch.contains("BUG"), "{path} does not make its change depend on `BUG`");
            let is_enabled = format!(
                r#"std::env::var("{BUG_VARIABLE}").is_ok_and(|bugs| bugs.split(',').any(|bug| bug == "{name}"))"#
            );
            fs::write(self.tree.join(&path), patch.replace("BUG", &is_enabled))?;
            git(&self.tree, &["apply", &path])?;
        }
        Ok(())
    }

    /// Builds the simulator and returns its path.
    fn build(&self) -> Result<PathBuf> {
        let target = self.directory.join("target");
        let build =
            ["build", "--quiet", "--profile", "simulation", "--package", "ottla-sim-cluster"];
        stdout_of(cargo(&self.tree, &build).arg("--target-dir").arg(&target))?;
        Ok(target.join("simulation/ottla-sim-cluster"))
    }
}

/// The simulator that contains the bugs, and the kind of seeds to run.
struct Simulator<'a> {
    binary: &'a Path,
    has_mirrors: bool,
}

impl Simulator<'_> {
    /// Prints and counts the bugs that are found in time, and returns the others.
    fn search<'a>(
        &self,
        mut bugs: Vec<&'a str>,
        options: &Options,
        counts: &mut TestCounts,
    ) -> Result<Vec<&'a str>> {
        let mut time_left = Duration::try_from_secs_f64(options.minutes * 60.0)?;
        let mut first_seed = options.seed;
        while !bugs.is_empty() && !time_left.is_zero() {
            let started_at = Instant::now();
            let minutes = (time_left.as_secs_f64() / 60.0).to_string();
            let failure = self.first_failure(&bugs, first_seed, ["--minutes", &minutes])?;
            let Some((seed, _)) = failure else { break };
            time_left = time_left.saturating_sub(started_at.elapsed());
            first_seed = seed + 1;

            let replay = |bugs: &[&str]| self.first_failure(bugs, seed, ["--seeds", "1"]);
            ensure!(replay(&[])?.is_none(), "seed {seed} also fails without any bug");
            for name in std::mem::take(&mut bugs) {
                if let Some((_, property)) = replay(&[name])? {
                    println!("{name:34} {seed:10}  {property}");
                    counts.passed += 1;
                } else {
                    bugs.push(name);
                }
            }
        }
        Ok(bugs)
    }

    /// Runs seeds with `bugs` enabled, and returns the first one that fails with its violated
    /// property.
    fn first_failure(
        &self,
        bugs: &[&str],
        first_seed: u64,
        limit: [&str; 2],
    ) -> Result<Option<(u64, String)>> {
        let output = Command::new(self.binary)
            .args(["--jobs", "1", "--fail-fast", "--no-shrink", "--seed", &first_seed.to_string()])
            .args(limit)
            .args(self.has_mirrors.then_some("--mirrors"))
            .env(BUG_VARIABLE, bugs.join(","))
            .output()?;
        let text = String::from_utf8_lossy(&output.stdout);
        let failure = text.lines().find_map(parse_failure);
        ensure!(
            failure.is_some() || text.contains(" passed, 0 failed"),
            "the simulator ended without a result: {}",
            String::from_utf8_lossy(&output.stderr)
        );
        Ok(failure.map(|(seed, property)| (seed, property.to_owned())))
    }
}

fn git(directory: &Path, arguments: &[&str]) -> Result<String> {
    stdout_of(Command::new("git").args(arguments).current_dir(directory))
}

/// Parses the seed and the violated property from the line that reports a failed seed.
fn parse_failure(line: &str) -> Option<(u64, &str)> {
    let (seed, rest) = line.strip_prefix("seed ")?.split_once(' ')?;
    let (_, failure) = rest.split_once(" FAILED ")?;
    let (property, _) = failure.split_once(':')?;
    Some((seed.parse().ok()?, property))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_patches_apply_together() {
        let root = harness::root();
        let names = select_bugs(root, &[]).unwrap();
        assert!(!names.is_empty());
        let directory = tempfile::tempdir().unwrap();
        Scratch::create(root, directory.path())
            .unwrap()
            .apply_patches(&names)
            .expect("a patch must be updated along with the code that it changes");
    }

    #[test]
    fn only_a_failed_seed_counts_as_a_finding() {
        let failed = "seed 7 hash 00000000000000ff  12.5s FAILED log matching: node 1: differs";
        assert_eq!(parse_failure(failed), Some((7, "log matching")));
        assert_eq!(parse_failure("seed 7 hash 00000000000000ff  12.5s ok"), None);
        assert_eq!(parse_failure("        0 truncation FAILED: never reached"), None);
    }
}
