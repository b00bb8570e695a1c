//! Tails a single file. Like Kafka's connector, it follows the open handle, even if the file is
//! renamed.

use std::fs::File;
use std::io::{self, Seek as _, SeekFrom};
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;

use ottla_connect_api::ConnectError;
use ottla_connect_api::json::Json;
use ottla_connect_warnings::{resolve, warn};

use super::content::Fingerprint;
use super::lines::Lines;
use super::source::{FileLine, LineReader};

/// Subjects of warnings.
const TRUNCATED: &str = "truncated file";
const REPLACED: &str = "replaced file";
const ROTATION_HINT: &str = "hint: to follow rotated logs, set file to a directory or pattern";

/// A reader that opens the file once it exists.
pub struct SingleFile {
    path: PathBuf,
    /// The lines that have been returned.
    content: Fingerprint,
    /// Whether `content` has changed since it was last returned as an offset.
    has_advanced: bool,
    open: Option<(File, Lines)>,
}

impl SingleFile {
    /// Starts after `content`. Each line carries a compact offset (its position) and a null
    /// partition. The fingerprint is stored only after each batch.
    pub fn new(path: &str, content: Fingerprint) -> SingleFile {
        SingleFile { path: path.into(), content, has_advanced: false, open: None }
    }

    fn read_lines(&mut self, lines_max: usize) -> io::Result<Vec<FileLine>> {
        let mut found = Vec::new();
        if self.open.is_none() {
            self.open()?;
        }
        loop {
            self.take_buffered(&mut found, lines_max);
            if found.len() >= lines_max {
                break;
            }
            if self.is_truncated()? {
                self.start_over();
                self.open()?;
            }
            let Some((file, lines)) = &mut self.open else { break };
            if lines.fill(file)? == 0 {
                break;
            }
        }
        if found.is_empty() {
            self.check_replacement()?;
        }
        Ok(found)
    }

    fn open(&mut self) -> io::Result<()> {
        let mut file = match File::open(&self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            file => file?,
        };
        if file.metadata()?.len() < self.content.position() {
            self.start_over();
        }
        let position = self.content.position();
        file.seek(SeekFrom::Start(position))?;
        self.content.read_head(&file);
        self.open = Some((file, Lines::at(position)));
        Ok(())
    }

    /// Moves complete lines from the buffer to `found`.
    fn take_buffered(&mut self, found: &mut Vec<FileLine>, lines_max: usize) {
        let Some((file, lines)) = &mut self.open else { return };
        let mut last_bytes = self.content.position()..self.content.position();
        while found.len() < lines_max
            && let Some(line) = lines.next_line()
        {
            if found.is_empty() {
                let estimated_lines = lines.buffered_bytes() / (line.text.len() + 1) + 1;
                found.reserve(estimated_lines.min(lines_max));
            }
            line.report_if_lossy(&self.path);
            last_bytes = last_bytes.end..line.next;
            found.push(FileLine {
                text: line.text,
                key: None,
                partition: Json::Null,
                offset: Json::Integer(line.next as i64),
            });
        }
        if let Some(last) = found.last().filter(|_| !last_bytes.is_empty()) {
            self.content.set_last_line(&last.text, last_bytes);
            self.content.read_head(file);
            self.has_advanced = true;
        }
    }

    /// Returns whether the open file has lost what was read, even if it has grown again.
    fn is_truncated(&mut self) -> io::Result<bool> {
        let Some((file, lines)) = &self.open else { return Ok(false) };
        let len = file.metadata()?.len();
        // Devices and the files in /proc always have a length of 0.
        if len == 0 || (len >= lines.end() && self.content.is_in(file)?) {
            return Ok(false);
        }
        if self.content.is_hole_in(file) {
            self.content = Fingerprint::at(self.content.position());
            return Ok(false);
        }
        Ok(true)
    }

    fn start_over(&mut self) {
        let message = format!(
            "{} no longer has the lines read so far: reading it from the start as a new file; \
             {ROTATION_HINT}",
            self.path.display()
        );
        warn(TRUNCATED, message);
        self.content = Fingerprint::default();
        self.open = None;
    }

    /// Warns while the path names another file than the open one.
    fn check_replacement(&self) -> io::Result<()> {
        let Some((file, _)) = &self.open else { return Ok(()) };
        let inode = file.metadata()?.ino();
        if self.path.metadata().is_ok_and(|named| named.ino() != inode) {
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
}

impl LineReader for SingleFile {
    fn missing(&self) -> Option<String> {
        self.open.is_none().then(|| self.path.display().to_string())
    }

    fn read(&mut self, lines_max: usize) -> Result<Vec<FileLine>, ConnectError> {
        self.read_lines(lines_max).map_err(|error| {
            ConnectError::connect(format!("cannot read {}: {error}", self.path.display()))
        })
    }

    fn pending_offsets(&mut self) -> Vec<(Json, Json)> {
        let has_advanced = std::mem::take(&mut self.has_advanced);
        Vec::from_iter(has_advanced.then(|| (Json::Null, self.content.to_single_offset())))
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn file_that_has_grown_again_is_read_from_the_start() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("test.txt").display().to_string();
        for restarts in [false, true] {
            let mut file = SingleFile::new(&path, Fingerprint::default());
            for (content, expected) in [
                ("a\nb\n", "ab"),
                ("c\nd\ne\n", "cde"),
                ("c\nd\ne\nf\n", "f"),
                ("\0\0\0\0\0\0\0\0g\n", "g"),
            ] {
                fs::write(&path, content).expect("written");
                let lines = file.read(10).expect("readable");
                assert_eq!(String::from_iter(lines.into_iter().map(|line| line.text)), expected);
                if restarts {
                    let (_, offset) = file.pending_offsets().remove(0);
                    file = SingleFile::new(&path, Fingerprint::from_single_offset(&offset));
                }
            }
        }
    }

    #[test]
    fn truncated_file_is_read_from_the_start() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("test.txt");
        fs::write(&path, "hello\n").expect("written");
        // First an offset past the end, as left by the previous release, then offsets at and before
        // the end.
        for (position, expected) in [(13, Some("hello")), (6, None), (2, Some("llo"))] {
            let mut file = SingleFile::new(&path.display().to_string(), Fingerprint::at(position));
            let lines = file.read(10).expect("readable");
            let text = lines.first().map(|line| line.text.as_str());
            assert_eq!((lines.len() <= 1, text), (true, expected), "{position}");
        }
    }
}
