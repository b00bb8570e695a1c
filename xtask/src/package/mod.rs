//! `cargo xtask package`: writes archives, Debian packages, container image files and the test kit
//! to `target/package`, with checksums.

mod archive;
mod chart;
mod debian;
mod glibc;
mod image;
mod pgo;
mod test_kit;
mod trial;
mod windows;

use std::ffi::OsString;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};

use crate::commands::{capture, stdout_of};
use crate::cross::{GlibcVersion, Os, Runner, Target, Toolchain};
pub use trial::unpack;

/// Files from the project root that every archive includes.
const DOCUMENTS: [&str; 6] =
    ["LICENSE", "README.md", "CHANGELOG.md", "ARCHITECTURE.md", "CONTRIBUTING.md", "SECURITY.md"];

/// The configuration line that packages uncomment.
const CONSOLE: &str = "ottla.console.listener=localhost:9021";

/// The cargo profile for release packages.
const DIST_PROFILE: &str = "dist";

/// The file that holds the checksums of all other files.
const CHECKSUMS: &str = "SHA256SUMS";

/// Options for `cargo xtask package`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// Package for this target; may be repeated [default: Linux on x86-64 and ARM64; on a Mac or with --binary, this machine]
    #[arg(long = "target", value_name = "TRIPLE")]
    targets: Vec<Target>,
    /// Build with this cargo profile
    #[arg(long, value_name = "NAME", default_value = DIST_PROFILE, conflicts_with = "binary")]
    profile: String,
    /// Skip profile-guided optimization, which compiles this machine's Linux binary twice
    #[arg(long, conflicts_with = "binary")]
    no_pgo: bool,
    /// Package this binary instead of building one
    #[arg(long, value_name = "PATH", env = "OTTLA_BINARY")]
    binary: Option<PathBuf>,
    /// Write only these packages
    #[arg(long, value_name = "GROUP")]
    only: Option<Group>,
    /// Write to this directory under `target`, deleting its previous contents
    #[arg(long, value_name = "NAME", default_value = "package", value_parser = ["package", "package-trial", "package-test-kit"], hide = true)]
    folder: String,
    /// Install each package in a scratch root, and run the README's first commands there (as root)
    #[arg(long)]
    trial: bool,
    /// Install this package from an earlier release in a scratch root, and upgrade it to the new
    /// package (as root)
    #[arg(long, value_name = "DEB")]
    upgrade_from: Option<PathBuf>,
}

/// A group of packages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum Group {
    /// Archives, Debian packages and container image files
    Server,
    /// Packages for Python, JavaScript, Java, Go and Rust test suites; these need Maven and a JDK
    TestKit,
}

impl Options {
    /// Returns the targets to package on `host`, without duplicates.
    fn targets(&self, host: Target) -> Result<Vec<Target>> {
        let mut targets = self.targets.clone();
        if targets.is_empty() {
            targets = if self.binary.is_none() && host.os == Os::Linux {
                vec![Target::LINUX_X86_64, Target::LINUX_ARM64]
            } else {
                vec![host]
            };
        }
        targets.sort();
        targets.dedup();
        ensure!(
            self.binary.is_none() || targets.len() == 1,
            "one binary cannot be packaged for several targets\n\
             hint: pass one --target, or omit --binary and OTTLA_BINARY"
        );
        ensure!(
            !self.has_trial() || (host.os == Os::Linux && targets.contains(&host)),
            "--trial and --upgrade-from need a Linux package for this machine\n\
             hint: run them on Linux, and include this machine's --target"
        );
        ensure!(
            !self.has_trial() || self.includes(Group::Server),
            "--trial and --upgrade-from need the server packages\nhint: omit `--only test-kit`"
        );
        ensure!(
            self.includes(Group::Server) || targets.iter().copied().any(test_kit::supports),
            "there is no test kit for Windows\nhint: pass a --target for Linux or macOS"
        );
        Ok(targets)
    }

    fn includes(&self, group: Group) -> bool {
        self.only.is_none_or(|only| only == group)
    }

    /// Returns whether the binary for `target` is optimized with a profile. Recording the profile
    /// requires running the binary natively.
    fn uses_pgo(&self, target: Target, host: Target) -> bool {
        let builds_dist = self.binary.is_none() && self.profile == DIST_PROFILE;
        builds_dist && !self.no_pgo && target == host && host.os == Os::Linux
    }

    fn has_trial(&self) -> bool {
        self.trial || self.upgrade_from.is_some()
    }
}

/// Everything that goes into a target's packages.
pub struct Package {
    root: PathBuf,
    /// Output directory.
    directory: PathBuf,
    target: Target,
    binary: PathBuf,
    version: String,
    /// Time of the packaged commit in seconds since the Unix epoch, so that one binary always
    /// gives the same packages.
    date: String,
    compression: Compression,
}

/// Compression of the Debian package and the test kit.
#[derive(Clone, Copy)]
pub enum Compression {
    /// For checks, which often package a large development build.
    Fast,
    Small,
}

impl Compression {
    /// Returns the level for xz and deflate.
    fn level(self) -> u8 {
        match self {
            Compression::Fast => 1,
            Compression::Small => 6,
        }
    }

    /// Returns the corresponding `dpkg-deb` option.
    fn option(self) -> String {
        format!("-z{}", self.level())
    }
}

/// The files written for a target.
pub struct Artifacts {
    /// A tarball, or a zip for Windows.
    pub archive: PathBuf,
    pub debian: Option<PathBuf>,
}

/// Writes the packages and prints their paths.
pub fn run(root: &Path, options: &Options) -> Result<()> {
    let host = Target::host()?;
    let targets = options.targets(host)?;
    if options.binary.is_none() {
        ensure_committed(root)?;
    }
    let directory = root.join("target").join(&options.folder);
    let earlier =
        options.upgrade_from.as_deref().map(|path| ensure_outside(path, &directory)).transpose()?;
    // A missing toolchain or emulator is reported before the first long build.
    let has_test_kit =
        options.includes(Group::TestKit) && targets.iter().copied().any(test_kit::supports);
    if has_test_kit {
        test_kit::check_toolchains()?;
    }
    let runners =
        targets.iter().map(|target| Runner::install(root, *target)).collect::<Result<Vec<_>>>()?;
    let uses_pgo = targets.iter().any(|target| options.uses_pgo(*target, host));
    let profile_tool = uses_pgo.then(|| pgo::ProfileTool::install(root)).transpose()?;
    if directory.exists() {
        fs::remove_dir_all(&directory)?;
    }
    let is_check = options.has_trial() || options.binary.is_some();
    let compression = if is_check { Compression::Fast } else { Compression::Small };
    let mut packages = Vec::new();
    let mut artifacts = Vec::new();
    for (target, runner) in targets.into_iter().zip(runners) {
        let toolchain = || Toolchain::install(root, target, &options.profile);
        let binary = match (&options.binary, &profile_tool) {
            (Some(binary), _) => binary.clone(),
            (None, Some(tool)) if options.uses_pgo(target, host) => {
                pgo::build(root, &toolchain()?, tool)?
            }
            (None, _) => toolchain()?.build()?,
        };
        let package = Package::new(root, &directory, target, &binary, &runner, compression)?;
        if options.binary.is_none() && target.os == Os::Linux {
            package.check_glibc()?;
            if options.profile == DIST_PROFILE {
                package.check_symbols()?;
            }
        }
        if options.includes(Group::Server) {
            artifacts.push(package.write(&runner)?);
        }
        packages.push(package);
    }
    if options.includes(Group::Server) {
        image::write_files(&packages)?;
        chart::write_archive(&packages)?;
    }
    if has_test_kit {
        test_kit::write(&packages)?;
    }
    for name in write_checksums(&directory)? {
        println!("{}", directory.join(name).display());
    }
    if options.has_trial() {
        let native = packages.iter().zip(&artifacts).find(|(package, _)| package.target == host);
        let (package, artifacts) = native.expect("a trial's targets include this machine");
        let debian = artifacts.debian.as_deref().expect("a trial runs on Linux");
        let built = trial::BuildOutput { package, archive: &artifacts.archive, debian };
        trial::run(&built, options.trial, earlier.as_deref())?;
    }
    Ok(())
}

/// Returns the canonical path of a file, or an error if it is in the output directory, which will
/// be deleted.
fn ensure_outside(path: &Path, directory: &Path) -> Result<PathBuf> {
    let path = path.canonicalize().with_context(|| path.display().to_string())?;
    ensure!(
        !directory.canonicalize().is_ok_and(|directory| path.starts_with(directory)),
        "{} is in the output directory, which will be deleted\nhint: move it elsewhere",
        path.display()
    );
    Ok(path)
}

/// Writes the checksums of a directory's files, and returns the names of all files.
fn write_checksums(directory: &Path) -> Result<Vec<OsString>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(directory)? {
        names.push(entry?.file_name());
    }
    names.sort();
    let sums = stdout_of(checksum_command().args(&names).current_dir(directory))?;
    write(&directory.join(CHECKSUMS), format!("{sums}\n").as_bytes(), 0o644)?;
    names.push(CHECKSUMS.into());
    Ok(names)
}

/// Returns this system's command that prints SHA-256 checksums.
fn checksum_command() -> Command {
    if cfg!(target_os = "macos") {
        let mut command = Command::new("shasum");
        command.args(["--algorithm", "256"]);
        command
    } else {
        Command::new("sha256sum")
    }
}

/// Fails if the work tree differs from the commit that provides the packages' timestamp.
fn ensure_committed(root: &Path) -> Result<()> {
    let mut changed = Command::new("git");
    changed.args(["status", "--porcelain", "--untracked-files=no"]).current_dir(root);
    let changed = stdout_of(&mut changed)?;
    ensure!(
        changed.is_empty(),
        "the work tree has uncommitted changes\n\
         hint: commit them, or pass --binary\n{changed}"
    );
    Ok(())
}

/// Extracts a version such as `0.1.0` from the output of `ottla --version`.
fn version(runner: &Runner, binary: &Path) -> Result<String> {
    let text = capture(runner.command(binary).arg("--version"), "")?.success()?;
    let is_number = |word: &&str| word.starts_with(|first: char| first.is_ascii_digit());
    let version = text.split_whitespace().find(is_number);
    Ok(version.with_context(|| format!("no version in {text:?}"))?.to_owned())
}

/// Writes a file with this mode, creating its parent directories.
fn write(path: &Path, content: &[u8], mode: u32) -> Result<()> {
    fs::create_dir_all(path.parent().context("the path has no parent directory")?)?;
    fs::write(path, content).with_context(|| path.display().to_string())?;
    Ok(fs::set_permissions(path, fs::Permissions::from_mode(mode))?)
}

fn copy(from: &Path, to: &Path, mode: u32) -> Result<()> {
    write(to, &fs::read(from).with_context(|| from.display().to_string())?, mode)
}

/// Copies a directory recursively.
fn copy_all(from: &Path, to: &Path) -> Result<()> {
    for entry in fs::read_dir(from).with_context(|| from.display().to_string())? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            copy_all(&entry.path(), &to.join(entry.file_name()))?;
        } else {
            copy(&entry.path(), &to.join(entry.file_name()), 0o644)?;
        }
    }
    Ok(())
}

impl Package {
    /// Describes the packages for `binary`, which `runner` must be able to run.
    pub fn new(
        root: &Path,
        directory: &Path,
        target: Target,
        binary: &Path,
        runner: &Runner,
        compression: Compression,
    ) -> Result<Package> {
        let binary = binary.canonicalize().with_context(|| binary.display().to_string())?;
        Ok(Package {
            root: root.to_owned(),
            directory: directory.to_owned(),
            target,
            version: version(runner, &binary)?,
            binary,
            date: stdout_of(
                Command::new("git").args(["log", "-1", "--format=%ct"]).current_dir(root),
            )?,
            compression,
        })
    }

    /// Returns the glibc version that a Linux binary requires, or an error if that is newer than the baseline.
    pub fn check_glibc(&self) -> Result<GlibcVersion> {
        let version = self.required_glibc()?;
        glibc::check_baseline(version)?;
        Ok(version)
    }

    /// Fails if a Linux binary has lost the symbol table that profilers need.
    fn check_symbols(&self) -> Result<()> {
        ensure!(
            memchr::memmem::find(&fs::read(&self.binary)?, b"\0.symtab\0").is_some(),
            "{} has no symbols\nhint: set `strip = \"none\"` in the profile",
            self.binary.display()
        );
        Ok(())
    }

    /// Writes every kind of package that the target supports.
    pub fn write(&self, runner: &Runner) -> Result<Artifacts> {
        fs::create_dir_all(&self.directory)?;
        let archive = match self.target.os {
            Os::Linux | Os::Macos => archive::build(self, runner)?,
            Os::Windows => windows::build(self)?,
        };
        let debian =
            (self.target.os == Os::Linux).then(|| debian::build(self, runner)).transpose()?;
        Ok(Artifacts { archive, debian })
    }

    /// Returns the name of the archive's top-level directory.
    pub fn directory_name(&self) -> String {
        format!("ottla-{}", self.version)
    }

    fn archive_name(&self) -> String {
        let Target { os, architecture } = self.target;
        let extension = if os == Os::Windows { "zip" } else { "tar.gz" };
        format!("{}-{}-{architecture}.{extension}", self.directory_name(), os.name())
    }

    fn required_glibc(&self) -> Result<GlibcVersion> {
        glibc::required(&fs::read(&self.binary)?)
    }

    /// Returns the work tree's node configuration with the console enabled.
    fn settings(&self) -> Result<String> {
        let settings = fs::read_to_string(self.root.join("config/server.properties"))?;
        let off = format!("#{CONSOLE}");
        ensure!(settings.contains(&off), "config/server.properties lacks the line {off}");
        Ok(settings.replace(&off, CONSOLE))
    }

    /// Returns a template from `packaging/` with its placeholders replaced.
    fn template(&self, name: &str, placeholders: &[(&str, &str)]) -> Result<String> {
        let path = self.root.join("packaging").join(name);
        let mut text = fs::read_to_string(&path).with_context(|| path.display().to_string())?;
        for (mark, value) in placeholders {
            text = text.replace(mark, value);
        }
        Ok(text)
    }

    /// Returns the completion script for `shell`.
    fn completion(&self, runner: &Runner, shell: &str) -> Result<Vec<u8>> {
        Ok(stdout_of(runner.command(&self.binary).args(["completion", shell]))?.into_bytes())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Package {
        pub(super) fn example(directory: &Path, target: Target) -> Package {
            Package {
                root: harness::root().to_owned(),
                directory: directory.to_owned(),
                target,
                binary: directory.join(target.binary_name()),
                version: "1.2.3".to_owned(),
                date: "0".to_owned(),
                compression: Compression::Fast,
            }
        }
    }

    fn options() -> Options {
        let profile = "dist".to_owned();
        Options {
            targets: Vec::new(),
            profile,
            no_pgo: false,
            binary: None,
            only: None,
            folder: "package".to_owned(),
            trial: false,
            upgrade_from: None,
        }
    }

    #[test]
    fn default_targets_depend_on_the_host_and_on_a_given_binary() {
        let linux = Target::LINUX_X86_64;
        assert_eq!(options().targets(linux).unwrap(), [Target::LINUX_ARM64, linux]);
        assert_eq!(options().targets(Target::MACOS_ARM64).unwrap(), [Target::MACOS_ARM64]);
        let specified = Options { binary: Some("ottla".into()), trial: true, ..options() };
        assert_eq!(specified.targets(linux).unwrap(), [linux]);
    }

    #[test]
    fn only_a_native_linux_dist_build_uses_a_profile() {
        let linux = Target::LINUX_X86_64;
        assert!(options().uses_pgo(linux, linux));
        assert!(!options().uses_pgo(Target::LINUX_ARM64, linux));
        assert!(!options().uses_pgo(Target::MACOS_ARM64, Target::MACOS_ARM64));
        assert!(!Options { no_pgo: true, ..options() }.uses_pgo(linux, linux));
        assert!(!Options { profile: "dev".to_owned(), ..options() }.uses_pgo(linux, linux));
        assert!(!Options { binary: Some("ottla".into()), ..options() }.uses_pgo(linux, linux));
    }

    #[test]
    fn contradictory_options_are_rejected() {
        let linux = Target::LINUX_X86_64;
        let targets = vec![linux, Target::WINDOWS];
        assert!(
            Options { targets, binary: Some("ottla".into()), ..options() }.targets(linux).is_err()
        );
        let targets = vec![Target::LINUX_ARM64];
        assert!(Options { targets, trial: true, ..options() }.targets(linux).is_err());
        let only = Some(Group::TestKit);
        assert!(Options { only, trial: true, ..options() }.targets(linux).is_err());
        let targets = vec![Target::WINDOWS];
        assert!(Options { only, targets, ..options() }.targets(linux).is_err());
    }
}
