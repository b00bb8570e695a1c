//! `cargo xtask package`: a tar, a Debian package and the files of an image under `target/package`, with checksums.
//!
//! # Layout
//! - `archive`: the folder that runs from anywhere, as a tar
//! - `debian`: the package with a systemd unit
//! - `trial`: installs each in a scratch root and follows the README there

mod archive;
mod debian;
mod trial;

use std::ffi::OsString;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, bail, ensure};

/// Line of the configuration that packages switch on.
const CONSOLE: &str = "ottla.console.listener=localhost:9021";

/// File with the checksums of all others.
const CHECKSUMS: &str = "SHA256SUMS";

/// Options of `cargo xtask package`.
#[derive(Debug, clap::Args)]
pub struct Options {
    /// Package this binary instead of building one
    #[arg(long, value_name = "PATH", env = "OTTLA_BINARY")]
    binary: Option<PathBuf>,
    /// Install each package in a scratch root, and run the README's first commands there (as root)
    #[arg(long)]
    trial: bool,
    /// Install this package of an earlier release in a scratch root, and have the new one take over from it (as root)
    #[arg(long, value_name = "DEB")]
    upgrade_from: Option<PathBuf>,
}

/// Everything that goes into a package.
pub struct Package {
    root: PathBuf,
    /// Folder of the results.
    folder: PathBuf,
    binary: PathBuf,
    version: String,
    /// Seconds of the Unix epoch of the packaged commit, so that the same tree gives the same bytes.
    date: String,
    /// Option of `dpkg-deb`: a trial, often of a development build, is soon compressed.
    compression: &'static str,
}

/// Writes the packages and names them.
pub fn run(root: &Path, options: &Options) -> Result<()> {
    let binary = match &options.binary {
        Some(binary) => binary.clone(),
        None => build(root)?,
    };
    let folder = root.join("target/package");
    let earlier = options.upgrade_from.as_deref().map(|path| outside(path, &folder)).transpose()?;
    let is_tried = options.trial || earlier.is_some();
    if folder.exists() {
        fs::remove_dir_all(&folder)?;
    }
    fs::create_dir_all(&folder)?;
    let package = Package {
        root: root.to_owned(),
        folder,
        binary: binary.canonicalize().with_context(|| binary.display().to_string())?,
        version: version(&binary)?,
        date: said(Command::new("git").args(["log", "-1", "--format=%ct"]).current_dir(root))?,
        compression: if is_tried { "-z1" } else { "-z6" },
    };
    let archive = archive::build(&package)?;
    let debian = debian::build(&package)?;
    for name in write_checksums(&package.folder)? {
        println!("{}", package.folder.join(name).display());
    }
    if is_tried {
        let built = trial::Built { package: &package, archive: &archive, debian: &debian };
        trial::run(&built, options.trial, earlier.as_deref())?;
    }
    Ok(())
}

/// The whole path of a file that outlasts the folder of the results.
fn outside(path: &Path, folder: &Path) -> Result<PathBuf> {
    let path = path.canonicalize().with_context(|| path.display().to_string())?;
    ensure!(
        !folder.canonicalize().is_ok_and(|folder| path.starts_with(folder)),
        "{} lies in the folder that is written anew\nhint: move it elsewhere",
        path.display()
    );
    Ok(path)
}

/// Writes the checksums of a folder's files, and returns the names of all files.
fn write_checksums(folder: &Path) -> Result<Vec<OsString>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(folder)? {
        names.push(entry?.file_name());
    }
    names.sort();
    let sums = said(Command::new("sha256sum").args(&names).current_dir(folder))?;
    write(&folder.join(CHECKSUMS), format!("{sums}\n").as_bytes(), 0o644)?;
    names.push(CHECKSUMS.into());
    Ok(names)
}

/// The optimised binary that is distributed.
fn build(root: &Path) -> Result<PathBuf> {
    let mut changed = Command::new("git");
    changed.args(["status", "--porcelain", "--untracked-files=no"]).current_dir(root);
    let changed = said(&mut changed)?;
    ensure!(
        changed.is_empty(),
        "the work tree has changes\nhint: commit them, or name a --binary\n{changed}"
    );
    let mut cargo = Command::new("cargo");
    cargo.args(["build", "--locked", "--release", "--bin", "ottla"]).current_dir(root);
    cargo.env("OTTLA_PORTABLE", "1");
    ensure!(cargo.status()?.success(), "the build failed");
    Ok(tooling::target_folder(root).join("release/ottla"))
}

/// `0.1.0`, from the words that `ottla --version` prints.
fn version(binary: &Path) -> Result<String> {
    let text = said(Command::new(binary).arg("--version"))?;
    let is_number = |word: &&str| word.starts_with(|first: char| first.is_ascii_digit());
    let version = text.split_whitespace().find(is_number);
    Ok(version.with_context(|| format!("no version in {text:?}"))?.to_owned())
}

/// Output of a command that must succeed.
fn said(command: &mut Command) -> Result<String> {
    let done = command.output().with_context(|| format!("cannot start {command:?}"))?;
    if !done.status.success() {
        bail!("{command:?} failed: {}", String::from_utf8_lossy(&done.stderr).trim());
    }
    Ok(String::from_utf8_lossy(&done.stdout).trim().to_owned())
}

/// Writes a file with this mode, and the folders above it.
fn write(path: &Path, content: &[u8], mode: u32) -> Result<()> {
    fs::create_dir_all(path.parent().context("a file lies in a folder")?)?;
    fs::write(path, content).with_context(|| path.display().to_string())?;
    Ok(fs::set_permissions(path, fs::Permissions::from_mode(mode))?)
}

fn copy(from: &Path, to: &Path, mode: u32) -> Result<()> {
    write(to, &fs::read(from).with_context(|| from.display().to_string())?, mode)
}

/// Copies the documents of a folder, and of those below it.
fn copy_all(from: &Path, to: &Path) -> Result<()> {
    for entry in fs::read_dir(from).with_context(|| from.display().to_string())? {
        let entry = entry?;
        match entry.file_type()?.is_dir() {
            true => copy_all(&entry.path(), &to.join(entry.file_name()))?,
            false => copy(&entry.path(), &to.join(entry.file_name()), 0o644)?,
        }
    }
    Ok(())
}

impl Package {
    /// The configuration of a node: that of the tree, with the console switched on.
    fn settings(&self) -> Result<String> {
        let settings = fs::read_to_string(self.root.join("config/server.properties"))?;
        let off = format!("#{CONSOLE}");
        ensure!(settings.contains(&off), "config/server.properties lacks the line {off}");
        Ok(settings.replace(&off, CONSOLE))
    }

    /// A file of `packaging/` with its marks replaced.
    fn template(&self, name: &str, marks: &[(&str, &str)]) -> Result<String> {
        let path = self.root.join("packaging").join(name);
        let mut text = fs::read_to_string(&path).with_context(|| path.display().to_string())?;
        for (mark, value) in marks {
            text = text.replace(mark, value);
        }
        Ok(text)
    }

    /// Scripts for completion, by shell.
    fn completion(&self, shell: &str) -> Result<Vec<u8>> {
        Ok(said(Command::new(&self.binary).args(["completion", shell]))?.into_bytes())
    }
}
