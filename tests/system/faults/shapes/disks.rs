//! Simulated log directory disk failures. The broker is down while its directory is changed.

use std::fs;
use std::path::Path;

const DETACHED_EXTENSION: &str = "detached";

/// Replaces the disk with an empty one.
pub fn replace(directory: &Path) {
    fs::remove_dir_all(directory).expect("the directory can be removed");
    fs::create_dir(directory).expect("the directory can be created");
}

/// Replaces the directory with a file, so that the broker can neither read nor create the
/// directory.
pub fn detach(directory: &Path) {
    fs::rename(directory, directory.with_extension(DETACHED_EXTENSION))
        .expect("the directory can be renamed");
    fs::write(directory, "").expect("the file can be created");
}

/// Undoes [`detach`].
pub fn reattach(directory: &Path) {
    fs::remove_file(directory).expect("the file can be removed");
    fs::rename(directory.with_extension(DETACHED_EXTENSION), directory)
        .expect("the directory can be renamed");
}
