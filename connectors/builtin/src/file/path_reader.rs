//! Chooses the reader for a path that may be a file or a directory, or may not exist yet.

use std::path::Path;

use ottla_connect_api::ConnectError;
use ottla_connect_api::json::Json;

use super::content::Fingerprint;
use super::directory::Directory;
use super::single::SingleFile;
use super::source::{FileLine, LineReader};

/// Reads the file or directory at a path. A directory may appear, or replace a file, while the task
/// is running.
pub struct PathReader {
    path: String,
    /// All of the connector's offsets, kept in case the path turns out to be a directory.
    offsets: Vec<(Json, Json)>,
    reader: Reader,
}

enum Reader {
    File(SingleFile),
    Directory(Directory),
}

impl PathReader {
    /// Starts after `start` if the path is a file, and at `offsets` otherwise.
    pub fn new(path: &str, start: Fingerprint, offsets: Vec<(Json, Json)>) -> PathReader {
        let reader = Reader::File(SingleFile::new(path, start));
        PathReader { path: path.to_owned(), offsets, reader }
    }

    fn reader(&mut self) -> &mut dyn LineReader {
        let is_directory = || self.path.contains(['*', '?']) || Path::new(&self.path).is_dir();
        if matches!(self.reader, Reader::File(_)) && is_directory() {
            let offsets = std::mem::take(&mut self.offsets);
            self.reader = Reader::Directory(Directory::new(&self.path, offsets));
        }
        match &mut self.reader {
            Reader::File(file) => file,
            Reader::Directory(directory) => directory,
        }
    }
}

impl LineReader for PathReader {
    fn read(&mut self, lines_max: usize) -> Result<Vec<FileLine>, ConnectError> {
        self.reader().read(lines_max)
    }

    fn missing(&self) -> Option<String> {
        match &self.reader {
            Reader::File(file) => file.missing(),
            Reader::Directory(directory) => directory.missing(),
        }
    }

    fn ended_partitions(&mut self) -> Vec<Json> {
        self.reader().ended_partitions()
    }

    fn pending_offsets(&mut self) -> Vec<(Json, Json)> {
        self.reader().pending_offsets()
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn directory_may_be_created_later() {
        let directory = tempfile::tempdir().expect("a directory");
        let logs = directory.path().join("logs");
        let mut reader =
            PathReader::new(&logs.display().to_string(), Fingerprint::default(), Vec::new());
        assert_eq!(reader.read(10).expect("a missing path is not an error").len(), 0);
        assert_eq!(reader.missing(), Some(logs.display().to_string()));
        fs::create_dir(&logs).expect("created");
        assert_eq!(reader.read(10).expect("an empty directory").len(), 0);
        fs::write(logs.join("a.log"), "first\n").expect("written");
        let texts: Vec<String> =
            reader.read(10).expect("a file").into_iter().map(|line| line.text).collect();
        assert_eq!(texts, ["first"]);
    }
}
