//! Faulty disks: one that fills up quickly, and one that stalls.

use std::fs::{self, File};
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use rustix::process::geteuid;

use crate::harness::wait::until;

/// Seconds after which a stalled disk resumes automatically. A process blocked on disk I/O cannot
/// be killed.
const STALLED_MAX: u32 = 40;

/// A file system in a separate mount namespace, which exists as long as the holder process runs.
pub struct PrivateDisk {
    holder: Child,
    directory: PathBuf,
}

impl PrivateDisk {
    /// Mounts a file system of this size on `directory`. Returns `None` if the system does not allow
    /// it.
    pub fn small(directory: &Path, megabytes: usize) -> Option<PrivateDisk> {
        PrivateDisk::mount(directory, &format!("-t tmpfs -o size={megabytes}m none"))
    }

    /// Mounts a file system that can be stalled on `directory`. Returns `None` if the system does not
    /// allow it.
    pub fn stalling(directory: &Path, megabytes: u64) -> Option<PrivateDisk> {
        if !geteuid().is_root() {
            return None;
        }
        let image = directory.with_extension("image");
        File::create(&image)
            .and_then(|file| file.set_len(megabytes << 20))
            .expect("the write is accepted");
        let made = Command::new("mkfs.ext4").arg("-q").arg(&image).status().ok()?;
        assert!(made.success(), "mkfs.ext4 failed");
        PrivateDisk::mount(directory, &format!("-o loop '{}'", image.display()))
    }

    fn mount(directory: &Path, source: &str) -> Option<PrivateDisk> {
        fs::create_dir_all(directory).expect("the directory is writable");
        let ready = directory.with_extension("ready");
        let script = format!(
            "mount {source} '{0}' && touch '{1}' && exec cat",
            directory.display(),
            ready.display()
        );
        let mut holder = Command::new("unshare");
        if !geteuid().is_root() {
            holder.args(["--user", "--map-root-user"]);
        }
        let mut holder = holder
            .args(["--mount", "sh", "-c", &script])
            .stdin(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .ok()?;
        let is_mounted = until("the mount succeeds or fails", || {
            if ready.exists() {
                return Some(true);
            }
            holder.try_wait().expect("waiting for the child process succeeds").map(|_| false)
        });
        is_mounted.then(|| PrivateDisk { holder, directory: directory.to_owned() })
    }

    /// Returns the command prefix that runs a program in the disk's namespace.
    pub fn prefix(&self) -> String {
        let user = if geteuid().is_root() { "" } else { "--preserve-credentials --user" };
        format!("nsenter {user} --mount --target {}", self.holder.id())
    }

    /// Returns the path of a file on the disk, as seen from outside the namespace.
    pub fn path(&self, name: &str) -> PathBuf {
        let inside = self.directory.join(name);
        let inside = inside.strip_prefix("/").expect("an absolute path");
        PathBuf::from(format!("/proc/{}/root", self.holder.id())).join(inside)
    }

    /// Keeps the disk full until `condition` holds. It is filled repeatedly, because a node gives
    /// the space of its write-ahead log back.
    #[track_caller]
    pub fn fill_until(&self, what: &str, mut condition: impl FnMut() -> Option<()>) {
        let path = self.path("ballast");
        let mut ballast = File::create(&path).expect("the disk has room for a file");
        until(what, || {
            while ballast.write_all(&[0; 1 << 16]).is_ok() {}
            condition()
        });
        fs::remove_file(path).expect("the removal succeeds");
    }

    /// Blocks all writes until the returned guard is dropped.
    pub fn stall(&self) -> Stalled<'_> {
        let directory = self.directory.display();
        let script = format!(
            "fsfreeze --freeze '{directory}' && echo stalled && read -t {STALLED_MAX} _; fsfreeze --unfreeze '{directory}'"
        );
        let prefix = self.prefix();
        let mut command = Command::new("bash");
        command.args(["-c", &format!("exec {prefix} bash -c \"$0\""), &script]);
        let command = command.stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut freezer = command.spawn().expect("bash can be started");
        let mut printed = [0; 7];
        let output = freezer.stdout.as_mut().expect("stdio is piped");
        std::io::Read::read_exact(output, &mut printed).expect("the disk stalls");
        Stalled { freezer, disk: self }
    }
}

impl Drop for PrivateDisk {
    fn drop(&mut self) {
        let _ = self.holder.kill();
        let _ = self.holder.wait();
    }
}

/// A guard that keeps a disk stalled.
pub struct Stalled<'a> {
    freezer: Child,
    #[expect(dead_code, reason = "the disk outlives its end")]
    disk: &'a PrivateDisk,
}

impl Drop for Stalled<'_> {
    fn drop(&mut self) {
        drop(self.freezer.stdin.take());
        let _ = self.freezer.wait();
    }
}
