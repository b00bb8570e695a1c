//! Builds the image by following the Containerfile. An instruction that is not implemented here
//! fails the trial.
//!
//! The base image is replaced by a few of this machine's essential Debian packages, which every
//! Debian image contains, and by this machine's shared libraries.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, bail, ensure};

use super::container::{Container, Options};
use super::network::Network;
use crate::commands::stdout_of;

const BASE_PACKAGES: [&str; 8] =
    ["bash", "coreutils", "dash", "grep", "gzip", "hostname", "sed", "tar"];

const BASE_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// The trial has no network, so it substitutes this machine's bundle for this command.
const INSTALL_CERTIFICATES: &str =
    "apt-get update && apt-get install --yes --no-install-recommends ca-certificates";
const CERTIFICATES: &str = "/etc/ssl/certs/ca-certificates.crt";

/// A root directory and the settings with which its containers start.
pub struct Image {
    /// The directory that holds the image, its containers and their volumes.
    pub scratch: PathBuf,
    pub root: PathBuf,
    pub path: String,
    pub user: String,
    pub working_directory: String,
    pub entry_point: Vec<String>,
}

impl Image {
    /// Builds all stages of `context/Containerfile`, and returns the last one.
    pub fn build(scratch: &Path, context: &Path) -> Result<Image> {
        let text = fs::read_to_string(context.join("Containerfile"))?.replace("\\\n", "");
        let mut stages: Vec<Image> = Vec::new();
        let mut named_roots = BTreeMap::new();
        for line in text.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
            let (instruction, arguments) = line.split_once(' ').context(line.to_owned())?;
            if instruction == "FROM" {
                ensure!(arguments.starts_with("debian:"), "the trial needs a Debian base: {line}");
                let stage = Image::base(scratch, stages.len())?;
                if let Some((_, name)) = arguments.split_once(" AS ") {
                    named_roots.insert(name, stage.root.clone());
                }
                stages.push(stage);
                continue;
            }
            let stage = stages.last_mut().context("the Containerfile must start with FROM")?;
            let outcome = match instruction {
                "COPY" => stage.copy(arguments, context, &named_roots),
                "RUN" if arguments == INSTALL_CERTIFICATES => stage.add_certificates(),
                "RUN" => stage.run(arguments),
                _ => stage.configure(instruction, arguments),
            };
            outcome.context(line.to_owned())?;
        }
        stages.pop().context("the Containerfile is empty")
    }

    fn base(scratch: &Path, stage: usize) -> Result<Image> {
        let root = scratch.join(format!("stage-{stage}"));
        for directory in ["dev", "etc", "opt", "proc", "tmp", "usr/bin", "usr/sbin", "var/lib"] {
            fs::create_dir_all(root.join(directory))?;
        }
        fs::set_permissions(root.join("tmp"), fs::Permissions::from_mode(0o1777))?;
        for directory in ["bin", "lib", "lib64"] {
            symlink(format!("usr/{directory}"), root.join(directory))?;
        }
        fs::write(root.join("etc/nsswitch.conf"), "hosts: files\n")?;
        let files = stdout_of(Command::new("dpkg-query").arg("--listfiles").args(BASE_PACKAGES))?;
        for file in files.lines() {
            if let Some(name) = file.trim_start_matches("/usr").strip_prefix("/bin/") {
                fs::copy(file, root.join("usr/bin").join(name)).context(file.to_owned())?;
            }
        }
        Ok(Image {
            scratch: scratch.to_owned(),
            root,
            path: BASE_PATH.to_owned(),
            user: "0:0".to_owned(),
            working_directory: "/".to_owned(),
            entry_point: Vec::new(),
        })
    }

    /// Copies files from the context, or a path from an earlier stage. Hard links save time.
    fn copy(&self, arguments: &str, context: &Path, roots: &BTreeMap<&str, PathBuf>) -> Result<()> {
        let mut copy = Command::new("sh");
        match arguments.split(' ').collect::<Vec<_>>().as_slice() {
            [pattern, to] => {
                copy.args(["-c", &format!("cp {pattern} \"$0\""), &self.resolve(to)]);
                copy.current_dir(context);
            }
            [option, from, to] => {
                let root = option.strip_prefix("--from=").and_then(|name| roots.get(name));
                let script = format!("mkdir -p \"${{0%/*}}\" && cp -alT .{from} \"$0\"");
                copy.args(["-c", &script, &self.resolve(to)]);
                copy.current_dir(root.context("expected --from and an earlier stage")?);
            }
            _ => bail!("expected one source and one destination"),
        }
        stdout_of(&mut copy).map(drop)
    }

    fn add_certificates(&self) -> Result<()> {
        let mut install = Command::new("install");
        stdout_of(install.args(["-D", "--mode=644", CERTIFICATES, &self.resolve(CERTIFICATES)]))
            .map(drop)
    }

    fn run(&self, script: &str) -> Result<()> {
        let network = Network::new(self, &["build"])?;
        let options = Options::new("build").command(&["/bin/sh", "-c", script]);
        Container::start_in(&network, self.root.clone(), options)?.wait_for_success().map(drop)
    }

    fn configure(&mut self, instruction: &str, arguments: &str) -> Result<()> {
        match (instruction, arguments.strip_prefix("PATH=")) {
            ("ENV", Some(path)) => self.path = path.replace("$PATH", &self.path),
            ("USER", _) => arguments.clone_into(&mut self.user),
            ("WORKDIR", _) => arguments.clone_into(&mut self.working_directory),
            ("ENTRYPOINT", _) => self.entry_point = serde_json::from_str(arguments)?,
            ("CMD", _) => ensure!(arguments == "[]", "the trial expects no default arguments"),
            ("EXPOSE", _) => {}
            _ => bail!("the trial does not implement this instruction"),
        }
        Ok(())
    }

    /// Creates a volume with the owner, mode and content of a directory of the image, as a container
    /// engine does for a new named volume.
    pub fn new_volume(&self, mount_point: &str) -> Result<PathBuf> {
        let volume = self.new_directory()?;
        let source = format!("{}/.", self.resolve(mount_point));
        stdout_of(Command::new("cp").arg("--archive").arg(source).arg(&volume))?;
        Ok(volume)
    }

    /// Creates an empty directory that any user can read.
    pub fn new_directory(&self) -> Result<PathBuf> {
        let directory = tempfile::tempdir_in(&self.scratch)?.keep();
        fs::set_permissions(&directory, fs::Permissions::from_mode(0o755))?;
        Ok(directory)
    }

    /// Creates a container's private copy of the root directory. The large directories, which only
    /// root can modify, consist of hard links.
    pub fn new_root(&self) -> Result<PathBuf> {
        let root = self.new_directory()?;
        for entry in fs::read_dir(&self.root)? {
            let path = entry?.path();
            let is_shared = path.ends_with("opt") || path.ends_with("usr");
            let mut copy = Command::new("cp");
            stdout_of(copy.arg(if is_shared { "-al" } else { "-a" }).arg(path).arg(&root))?;
        }
        Ok(root)
    }

    fn resolve(&self, path: &str) -> String {
        format!("{}{path}", self.root.display())
    }
}
