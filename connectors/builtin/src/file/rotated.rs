//! Finds the rotated forms of a file in its directory, and opens them even if they are compressed.

use std::fs::File;
use std::io::{self, ErrorKind, Read as _, Seek as _, SeekFrom};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use flate2::read::MultiGzDecoder;

use super::content::{Fingerprint, is_rotated_name};

const GZIP_SUFFIX: &str = ".gz";

/// A file with a name such as `access.log.1` or `access.log.2.gz`.
pub struct RotatedFile {
    pub path: PathBuf,
    pub inode: u64,
    pub modified: SystemTime,
}

/// Lists the rotated forms of a file, oldest first. Symbolic links are left out.
pub fn rotated_files(original: &Path) -> Vec<RotatedFile> {
    let directory = original.parent().filter(|parent| !parent.as_os_str().is_empty());
    let entries = std::fs::read_dir(directory.unwrap_or(Path::new("."))).into_iter().flatten();
    let original = name_of(original);
    let files = entries.flatten().filter_map(|entry| {
        let name = name_of(&entry.path());
        if !is_rotated_name(&name, &original) && !is_archive_of(&name, &original) {
            return None;
        }
        let metadata = entry.metadata().ok().filter(|metadata| metadata.is_file())?;
        let modified = metadata.modified().ok()?;
        Some(RotatedFile { path: entry.path(), inode: metadata.ino(), modified })
    });
    let mut files = Vec::from_iter(files);
    files.sort_by_key(|file| file.modified);
    files
}

/// Returns whether `name` is a compressed form of `original`.
pub fn is_archive_of(name: &str, original: &str) -> bool {
    let plain = name.strip_suffix(GZIP_SUFFIX);
    plain.is_some_and(|plain| plain == original || is_rotated_name(plain, original))
}

pub fn name_of(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

impl RotatedFile {
    pub fn is_compressed(&self) -> bool {
        name_of(&self.path).ends_with(GZIP_SUFFIX)
    }

    /// Opens the file if it starts with `content`. The unread part of a compressed file is expanded
    /// into an unnamed temporary file, which has the same positions and modification time.
    ///
    /// # Errors
    /// Fails if a disk fails or is full. A file that is missing, denied or corrupt has no content.
    pub fn open_with(&self, content: &Fingerprint) -> io::Result<Option<File>> {
        let Ok(file) = File::open(&self.path) else { return Ok(None) };
        if !self.is_compressed() {
            return Ok(content.is_in(&file)?.then_some(file));
        }
        let corrupt = [ErrorKind::InvalidInput, ErrorKind::InvalidData, ErrorKind::UnexpectedEof];
        match self.expand(file, content) {
            Err(error) if corrupt.contains(&error.kind()) => Ok(None),
            expanded => expanded,
        }
    }

    fn expand(&self, compressed: File, content: &Fingerprint) -> io::Result<Option<File>> {
        let mut decoder = MultiGzDecoder::new(compressed);
        let mut file = tempfile::tempfile()?;
        let unchecked = content.unchecked_bytes();
        io::copy(&mut (&mut decoder).take(unchecked.start), &mut file)?;
        if !content.has_head_of(&file) {
            return Ok(None);
        }
        io::copy(&mut (&mut decoder).take(unchecked.end - unchecked.start), &mut io::sink())?;
        file.seek(SeekFrom::Start(unchecked.end))?;
        io::copy(&mut (&mut decoder).take(content.position() - unchecked.end), &mut file)?;
        if !content.is_in(&file)? {
            return Ok(None);
        }
        io::copy(&mut decoder, &mut file)?;
        file.set_modified(self.modified)?;
        Ok(Some(file))
    }
}

/// Writes a compressed file that was modified `seconds` from now.
#[cfg(test)]
pub fn write_archive(path: &Path, text: &str, seconds: u64) {
    let file = File::create(path).expect("created");
    let mut encoder = flate2::write::GzEncoder::new(file, flate2::Compression::fast());
    io::Write::write_all(&mut encoder, text.as_bytes()).expect("written");
    let modified = SystemTime::now() + std::time::Duration::from_secs(seconds);
    encoder.finish().expect("written").set_modified(modified).expect("set");
}
