//! Failures of the disk that holds a log directory. The broker is down while its directory changes.

use std::fs;
use std::path::Path;

const DETACHED_EXTENSION: &str = "detached";

/// Replaces the disk with an empty one.
pub fn replace(directory: &Path) {
    fs::remove_dir_all(directory).expect("the directory can be removed");
    fs::create_dir(directory).expect("the directory can be created");
}

/// Puts a file in the place of the directory, so that the broker can neither read nor create the directory.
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
