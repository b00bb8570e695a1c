//! Keeps a server's data from the other users of the machine.
//!
//! The umask covers every file that the process creates, including those of libraries. Existing
//! files are never changed, because a backup job may depend on their modes.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use rustix::fs::Mode;
use rustix::process::umask;

const OTHERS_READ: u32 = 0o004;
const OTHERS_SEARCH: u32 = 0o001;

/// Denies other users access to all files that this process creates from now on. The inherited umask
/// still decides about the group.
pub(crate) fn restrict_new_files() {
    let inherited = umask(Mode::RWXG | Mode::RWXO);
    umask(inherited | Mode::RWXO);
}

/// Returns true if every user can read a log directory that Kafka or an earlier release formatted.
pub(crate) fn is_readable_by_all(directory: &Path) -> bool {
    let allows = |path: &Path, access: u32| {
        path.metadata().is_ok_and(|metadata| metadata.permissions().mode() & access != 0)
    };
    directory.canonicalize().is_ok_and(|directory| {
        allows(&directory.join("meta.properties"), OTHERS_READ)
            && directory.ancestors().all(|path| allows(path, OTHERS_SEARCH))
    })
}
