//! Tails a single file. Like Kafka's connector, it follows the open handle, even if the file is
//! renamed.

use std::fs::File;
use std::io::{Seek as _, SeekFrom};
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;

use ottla_connect_api::ConnectError;
use ottla_connect_api::json::Json;
use ottla_connect_warnings::{resolve, warn};

use super::lines::Lines;
use super::source::{FileLine, LineReader};

/// Subjects of warnings.
const TRUNCATED: &str = "truncated file";
const REPLACED: &str = "replaced file";
const ROTATION_HINT: &str = "hint: to follow rotated logs, set file to a directory or pattern";

/// A reader that opens the file once it exists.
pub struct SingleFile {
    path: PathBuf,
    start: u64,
    open: Option<(File, Lines)>,
}

impl SingleFile {
    /// Starts at byte `start`. Each line carries a compact offset (its position) and a null
    /// partition.
    pub fn new(path: &str, start: u64) -> SingleFile {
        SingleFile { path: path.into(), start, open: None }
    }

    fn open(&mut self) -> Result<Option<&mut (File, Lines)>, ConnectError> {
        if self.open.is_none() {
            let mut file = match File::open(&self.path) {
                Ok(file) => file,
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
                Err(error) => return Err(self.failed(&error)),
            };
            let len = file.metadata().map_err(|error| self.failed(&error))?.len();
            if len < self.start {
                self.start_over();
            }
            file.seek(SeekFrom::Start(self.start)).map_err(|error| self.failed(&error))?;
            self.open = Some((file, Lines::at(self.start)));
        }
        Ok(self.open.as_mut())
    }

    /// Checks why the open file has no new lines.
    fn check_rotation(&mut self) -> std::io::Result<()> {
        let Some((file, lines)) = &self.open else { return Ok(()) };
        let open = file.metadata()?;
        // Devices and the files in /proc always have a length of 0.
        if (1..lines.end()).contains(&open.len()) {
            self.start_over();
        } else if self.path.metadata().is_ok_and(|named| named.ino() != open.ino()) {
            let path = self.path.display();
            warn(
                REPLACED,
                format!("{path} was replaced, and the new file is not read; {ROTATION_HINT}"),
            );
        } else {
            resolve(REPLACED);
        }
        Ok(())
    }

    fn start_over(&mut self) {
        let message = format!(
            "{} is shorter than the position read so far: reading it from the start as a new \
             file; {ROTATION_HINT}",
            self.path.display()
        );
        warn(TRUNCATED, message);
        self.start = 0;
        self.open = None;
    }

    fn failed(&self, error: &std::io::Error) -> ConnectError {
        ConnectError::connect(format!("cannot read {}: {error}", self.path.display()))
    }
}

impl LineReader for SingleFile {
    fn missing(&self) -> Option<String> {
        self.open.is_none().then(|| self.path.display().to_string())
    }

    fn read(&mut self, lines_max: usize) -> Result<Vec<FileLine>, ConnectError> {
        let path = self.path.clone();
        let Some((file, lines)) = self.open()? else { return Ok(Vec::new()) };
        let mut found = Vec::new();
        while found.len() < lines_max {
            if let Some(line) = lines.next_line() {
                if found.is_empty() {
                    let estimated_lines = lines.buffered_bytes() / (line.text.len() + 1) + 1;
                    found.reserve(estimated_lines.min(lines_max));
                }
                line.report_if_lossy(&path);
                found.push(FileLine {
                    text: line.text,
                    key: None,
                    partition: Json::Null,
                    offset: Json::Integer(line.next as i64),
                });
                continue;
            }
            let read = lines.fill(file).map_err(|error| {
                ConnectError::connect(format!("cannot read {}: {error}", path.display()))
            })?;
            if read == 0 {
                break;
            }
        }
        if found.is_empty() {
            self.check_rotation().map_err(|error| self.failed(&error))?;
        }
        Ok(found)
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn truncated_file_is_read_from_the_start() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("test.txt");
        fs::write(&path, "hello\n").expect("written");
        // First an offset past the end, as left by the previous release, then offsets at and before
        // the end.
        for (position, expected) in [(13, Some("hello")), (6, None), (2, Some("llo"))] {
            let mut file = SingleFile::new(&path.display().to_string(), position);
            let lines = file.read(10).expect("readable");
            let text = lines.first().map(|line| line.text.as_str());
            assert_eq!((lines.len() <= 1, text), (true, expected), "{position}");
        }
    }
}
