//! `ottla-committed`, the offset below which the metadata log is both committed and synced.
//!
//! Neither a crash nor a leader removes those records, so the offset distinguishes damage from a
//! torn tail, even if another version has used the log in the meantime. An older offset is just as
//! true, so the file is overwritten in place and never synced. It holds the offset twice, which
//! reveals a torn or damaged file.

use std::io::{self, ErrorKind, IoSlice};
use std::path::Path;

use ottla_world::disk::{read_up_to, write_all_at};
use ottla_world::{Disk, OpenMode};

pub(super) const FILE_NAME: &str = "ottla-committed";

const DIGITS: usize = 20;

/// Returns the offset, or 0 if the file is missing or invalid.
pub(super) fn read(disk: &dyn Disk, directory: &Path) -> io::Result<i64> {
    let file = match disk.open(&directory.join(FILE_NAME), OpenMode::Read) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(0),
        opened => opened?,
    };
    let mut bytes = [0; 2 * (DIGITS + 1)];
    read_up_to(file.as_ref(), &mut bytes, 0)?;
    let offset = String::from_utf8_lossy(&bytes[..DIGITS]).parse().ok();
    Ok(offset.filter(|offset| encode(*offset).as_bytes() == bytes).unwrap_or(0))
}

pub(super) fn write(disk: &dyn Disk, directory: &Path, offset: i64) -> io::Result<()> {
    let file = disk.open(&directory.join(FILE_NAME), OpenMode::Create)?;
    write_all_at(file.as_ref(), &mut [IoSlice::new(encode(offset).as_bytes())], 0)
}

fn encode(offset: i64) -> String {
    format!("{offset:0DIGITS$}\n").repeat(2)
}
