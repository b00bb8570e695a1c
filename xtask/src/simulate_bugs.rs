//! `cargo xtask simulate-bugs`: checks that the simulator finds bugs that Ottla once had.
//!
//! Each patch in `tests/sim-cluster/bugs` reintroduces one bug into a copy of the work tree. The bug
//! counts as found if a seed fails with the patch and passes without it.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Instant;

use anyhow::{Context as _, Result, ensure};
use harness::{TestCounts, cargo, target_directory};

use crate::commands::stdout_of;

const PATCH_DIRECTORY: &str = "tests/sim-cluster/bugs";

/// Options for `cargo xtask simulate-bugs`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// Patches in tests/sim-cluster/bugs, without the extension [default: all]
    #[arg(value_name = "NAME")]
    names: Vec<String>,
    /// First seed to run
    #[arg(long, value_name = "N", default_value_t = 1)]
    seed: u64,
    /// Time limit for each bug on one core, excluding the build
    #[arg(long, value_name = "M", default_value_t = 10.0)]
    minutes: f64,
}

/// Searches for each bug, and returns an error if any of them was not found.
pub fn run(root: &Path, options: &Options) -> Result<()> {
    let names = select_bugs(root, &options.names)?;
    let scratch = Scratch::create(root)?;
    println!("Builds and logs are in {}", scratch.directory.display());
    let unpatched = scratch.build("unpatched")?;

    let mut counts = TestCounts::default();
    println!("{:34} {:>7} {:>10}  violated property", "bug", "seconds", "seed");
    for name in &names {
        match scratch.find_bug(name, &unpatched, options) {
            Ok(Finding { seconds, seed, property }) => {
                println!("{name:34} {seconds:7} {seed:10}  {property}");
                counts.passed += 1;
            }
            Err(error) => {
                println!("{name:34} FAILED: {error:#}");
                counts.failed += 1;
            }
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

struct Finding {
    seconds: u64,
    seed: u64,
    property: String,
}

/// A directory with a copy of the work tree, its builds and the simulator's logs.
struct Scratch {
    directory: PathBuf,
    tree: PathBuf,
}

impl Scratch {
    /// Replaces any earlier copy, which an interrupted run may have left patched.
    fn create(root: &Path) -> Result<Self> {
        let directory = root.join(target_directory(root)).join("simulate-bugs");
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

    /// Builds the simulator, and returns a copy of the binary that later builds leave intact.
    fn build(&self, binary_name: &str) -> Result<PathBuf> {
        let target = self.directory.join("target");
        let build =
            ["build", "--quiet", "--profile", "simulation", "--package", "ottla-sim-cluster"];
        stdout_of(cargo(&self.tree, &build).arg("--target-dir").arg(&target))?;
        let binary = self.directory.join(binary_name);
        fs::copy(target.join("simulation/ottla-sim-cluster"), &binary)?;
        Ok(binary)
    }

    fn find_bug(&self, name: &str, unpatched: &Path, options: &Options) -> Result<Finding> {
        let patch = patch_path(name);
        git(&self.tree, &["apply", &patch])?;
        let patched = self.build("patched");
        git(&self.tree, &["apply", "--reverse", &patch])?;

        let log = self.directory.join(format!("{name}.log"));
        let started_at = Instant::now();
        simulator(&patched?, name, options.seed)
            .args(["--minutes", &options.minutes.to_string()])
            .stdout(File::create(&log)?)
            .status()?;
        let seconds = started_at.elapsed().as_secs();
        let output = fs::read_to_string(&log)?;
        let (seed, property) = output
            .lines()
            .find_map(parse_failure)
            .with_context(|| format!("no seed failed in {seconds} seconds"))?;

        let status = simulator(unpatched, name, seed).output()?.status;
        ensure!(status.success(), "seed {seed} also fails without the patch");
        Ok(Finding { seconds, seed, property: property.to_owned() })
    }
}

fn patch_path(name: &str) -> String {
    format!("{PATCH_DIRECTORY}/{name}.patch")
}

fn git(directory: &Path, arguments: &[&str]) -> Result<String> {
    stdout_of(Command::new("git").args(arguments).current_dir(directory))
}

fn simulator(binary: &Path, bug: &str, first_seed: u64) -> Command {
    let mut command = Command::new(binary);
    command.args(["--jobs", "1", "--fail-fast", "--no-shrink", "--seed", &first_seed.to_string()]);
    command.args(bug.starts_with("mirror-").then_some("--mirrors"));
    command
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
    fn every_patch_applies() {
        let root = harness::root();
        let names = select_bugs(root, &[]).unwrap();
        assert!(!names.is_empty());
        for name in names {
            git(root, &["apply", "--check", &patch_path(&name)])
                .expect("a patch must be updated along with the code that it changes");
        }
    }

    #[test]
    fn only_a_failed_seed_counts_as_a_finding() {
        let failed = "seed 7 hash 00000000000000ff  12.5s FAILED log matching: node 1: differs";
        assert_eq!(parse_failure(failed), Some((7, "log matching")));
        assert_eq!(parse_failure("seed 7 hash 00000000000000ff  12.5s ok"), None);
        assert_eq!(parse_failure("        0 truncation FAILED: never reached"), None);
    }
}
