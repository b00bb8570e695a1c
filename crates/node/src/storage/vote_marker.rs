//! Keeps a controller from voting after it has lost its metadata log but not its directory ID.
//!
//! The other voters would count on records that the controller no longer has, and could elect a
//! leader that lacks committed metadata. A missing log alone proves nothing, because a newly
//! formatted observer has none. The file `ottla-controller` therefore names the directory ID under
//! which the log was last opened.

use std::io::ErrorKind;

use ottla_world::Disk;
use ottla_world::disk::{read_file, replace_file};

use super::{METADATA_LOG, Storage, WRITABLE_HINT};
use crate::error::StartError;

const FILE_NAME: &str = "ottla-controller";
const FILE_BYTES_MAX: u64 = 1024;

/// Call this before the metadata log is opened.
///
/// # Errors
/// The log has existed under the current directory ID, but is gone.
pub(crate) fn require_metadata_log(storage: &Storage, disk: &dyn Disk) -> Result<(), StartError> {
    if storage.had_metadata_log || !is_marked(storage, disk)? {
        return Ok(());
    }
    let detail = format!("{METADATA_LOG} is gone, but this controller may have voted with it");
    Err(StartError::directory(&storage.metadata_directory, detail).hint(
        "put the log back, or empty all of this node's directories so that it joins the cluster \
         with a new directory ID",
    ))
}

/// Call this after the metadata log is opened, and before the controller responds to any request.
///
/// # Errors
/// The directory cannot be written.
pub(crate) fn mark_metadata_log(storage: &Storage, disk: &dyn Disk) -> Result<(), StartError> {
    if is_marked(storage, disk)? {
        return Ok(());
    }
    let directory = &storage.metadata_directory;
    let id = storage.metadata_directory_id(disk).to_string();
    // The marker must not survive a power failure without the log.
    disk.sync_dir(&directory.join(METADATA_LOG))
        .and_then(|()| disk.sync_dir(directory))
        .and_then(|()| replace_file(disk, &directory.join(FILE_NAME), id.as_bytes()))
        .map_err(|error| StartError::directory_failed(directory, &error).hint(WRITABLE_HINT))
}

fn is_marked(storage: &Storage, disk: &dyn Disk) -> Result<bool, StartError> {
    let directory = &storage.metadata_directory;
    match read_file(disk, &directory.join(FILE_NAME), FILE_BYTES_MAX) {
        Ok(id) => Ok(*id == *storage.metadata_directory_id(disk).to_string().as_bytes()),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
        Err(error) => Err(StartError::directory_failed(directory, &error).hint(WRITABLE_HINT)),
    }
}
