//! Profile-guided optimization: builds an instrumented binary, runs a training workload on it, and
//! builds again with the recorded profile.

mod cluster;
mod training;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};

use self::cluster::Instrumented;
use crate::commands::{self, stdout_of};
use crate::cross::{Target, Toolchain};
use crate::install::CondaEnvironment;

/// Number of the profile's busiest functions that are looked up in the optimized binary.
const CHECKED_FUNCTIONS: usize = 2000;

/// The crates that must each have one of those functions in the optimized binary.
const CHECKED_CRATES: [&str; 4] = ["ottla_wire", "ottla_log", "ottla_broker", "ottla_node_network"];

/// The program that merges and prints profiles. It must be from the compiler's LLVM release.
pub struct ProfileTool {
    path: PathBuf,
}

impl ProfileTool {
    /// Finds rustup's copy of `llvm-profdata`, or installs it from conda-forge.
    pub fn install(root: &Path) -> Result<ProfileTool> {
        let rustlib = harness::sysroot(root)?.join("lib/rustlib").join(Target::host()?.triple());
        let path = rustlib.join("bin/llvm-profdata");
        if path.exists() {
            return Ok(ProfileTool { path });
        }
        let compiler = stdout_of(Command::new("rustc").arg("-vV").current_dir(root))?;
        let version = compiler.lines().find_map(|line| line.strip_prefix("LLVM version: "));
        let version = version.context("`rustc -vV` does not print an LLVM version")?;
        let llvm = CondaEnvironment {
            name: "llvm-tools",
            packages: &[&format!("llvm-tools={version}")],
            with_dependencies: true,
            hint: "run `rustup component add llvm-tools`, or pass --no-pgo",
        };
        Ok(ProfileTool { path: llvm.install()?.join("bin/llvm-profdata") })
    }

    /// Merges the raw profiles in a directory into one file.
    fn merge(&self, raw_profiles: &Path, profile: &Path) -> Result<()> {
        // A sparse profile omits the functions that never ran. The compiler optimizes those as
        // usual, whereas it would optimize a function with a count of zero for size.
        let mut command = Command::new(&self.path);
        command.args(["merge", "--sparse", "--output"]).arg(profile).arg(raw_profiles);
        commands::run(&mut command)
    }

    /// Fails if a binary's symbols differ from those in the profile. The compiler would have ignored
    /// the profile without a warning.
    fn check_symbols(&self, profile: &Path, binary: &Path) -> Result<()> {
        let mut command = Command::new(&self.path);
        command.arg("show").arg(format!("--topn={CHECKED_FUNCTIONS}")).arg(profile);
        let listing = stdout_of(&mut command)?;
        let content = fs::read(binary)?;
        for name in CHECKED_CRATES {
            ensure!(
                contains_a_profiled_function(&listing, name, &content),
                "the profile does not match the functions of {name} in {}\n\
                 hint: both builds must use the same compiler, cargo settings and features",
                binary.display()
            );
        }
        Ok(())
    }
}

/// Builds the `ottla` binary for this machine with a new profile, and returns its path.
pub fn build(root: &Path, toolchain: &Toolchain, tool: &ProfileTool) -> Result<PathBuf> {
    let instrumented = toolchain.build_instrumented()?;
    // An interrupted run leaves this directory behind, and its counts must not be merged.
    let directory = instrumented.with_file_name("training");
    if directory.exists() {
        fs::remove_dir_all(&directory)?;
    }
    let raw_profiles = directory.join("profiles");
    fs::create_dir_all(&raw_profiles)?;
    let ottla =
        Instrumented { binary: &instrumented, raw_profiles: &raw_profiles, directory: &directory };
    training::run(root, ottla)?;
    let profile = instrumented.with_extension("profdata");
    tool.merge(&raw_profiles, &profile)?;
    let binary = toolchain.build_with_profile(&profile)?;
    tool.check_symbols(&profile, &binary)?;
    Ok(binary)
}

/// Returns whether `binary` contains one of a crate's functions in the output of
/// `llvm-profdata show --topn`. Many of them are missing because they were inlined.
fn contains_a_profiled_function(listing: &str, crate_name: &str, binary: &[u8]) -> bool {
    let prefix = format!("_ZN{}{crate_name}", crate_name.len());
    listing
        .lines()
        .filter_map(|line| line.trim().split_once(", max count"))
        // The name of a private function follows the name of its codegen unit.
        .map(|(name, _)| name.split_once(';').map_or(name, |(_, symbol)| symbol))
        .filter(|symbol| symbol.starts_with(&prefix))
        .any(|symbol| memchr::memmem::find(binary, symbol.as_bytes()).is_some())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_crates_functions_with_the_same_hash_match_a_profile() {
        let listing = "Top 2 functions with the largest internal block counts: \n  \
                       _ZN5bytes4drop17h01E, max count = 90\n  \
                       ottla_log.5f-cgu.0;_ZN9ottla_log6append17h02E, max count = 80\n";
        let matches = |binary| contains_a_profiled_function(listing, "ottla_log", binary);
        assert!(matches(b"\0_ZN9ottla_log6append17h02E\0"));
        assert!(!matches(b"\0_ZN9ottla_log6append17h03E\0"));
        assert!(!matches(b"\0_ZN5bytes4drop17h01E\0"));
    }
}
