//! Tails a single file. After a rotation, the rest of the old file is read first, then the files that
//! were rotated after it, and then the file that now has the name.

use std::fs::{File, Metadata};
use std::io::{self, Seek as _, SeekFrom};
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::time::SystemTime;

use ottla_connect_api::ConnectError;
use ottla_connect_api::json::Json;
use ottla_connect_warnings::warn;

use super::content::{Fingerprint, is_rotation};
use super::lines::{Line, Lines};
use super::rotated::{RotatedFile, name_of, rotated_files};
use super::source::{FileLine, LineReader};

/// The subject of the warning about lost lines.
const TRUNCATED: &str = "truncated file";

/// A reader that opens the file once it exists.
pub struct SingleFile {
    path: PathBuf,
    /// The lines that have been returned.
    content: Fingerprint,
    /// Whether `content` has changed since it was last returned as an offset.
    has_advanced: bool,
    open: Option<(File, Lines)>,
    /// Whether the last read found no lines, and another file with data under the name.
    is_replaced: bool,
}

impl SingleFile {
    /// Starts after `content`. Each line carries a compact offset (its position) and a null
    /// partition. The fingerprint is stored only after each batch.
    pub fn new(path: &str, content: Fingerprint) -> SingleFile {
        SingleFile {
            path: path.into(),
            content,
            has_advanced: false,
            open: None,
            is_replaced: false,
        }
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
                self.open = None;
                self.open()?;
            }
            let Some((file, lines)) = &mut self.open else { break };
            if lines.fill(file)? == 0 {
                break;
            }
        }
        // The writer gets the time between two reads to finish with the old file.
        let was_replaced = self.is_replaced;
        self.is_replaced = found.is_empty() && self.has_replacement()?;
        if was_replaced && self.is_replaced {
            self.is_replaced = false;
            found.extend(self.follow_replacement()?);
        }
        Ok(found)
    }

    fn open(&mut self) -> io::Result<()> {
        let mut file = match File::open(&self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            file => file?,
        };
        let len = file.metadata()?.len();
        let is_other = len > 0 && !self.content.is_in(&file)? && !self.content.is_hole_in(&file);
        if len < self.content.position() || is_other {
            match self.find_rotated()? {
                Some(rotated) => file = rotated,
                None => self.start_over(),
            }
        }
        self.resume(file)
    }

    /// Finds the newest rotated file that has the lines read so far.
    fn find_rotated(&self) -> io::Result<Option<File>> {
        if !self.content.has_head() {
            return Ok(None);
        }
        let rotated = rotated_files(&self.path);
        rotated.iter().rev().find_map(|file| file.open_with(&self.content).transpose()).transpose()
    }

    fn resume(&mut self, mut file: File) -> io::Result<()> {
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
            found.push(file_line(line));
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
            "{} no longer has the lines read so far, and no rotated file has them: reading it from \
             the start as a new file",
            self.path.display()
        );
        warn(TRUNCATED, message);
        self.content = Fingerprint::default();
    }

    /// Returns whether the path names another file than the open one, and its writer has begun.
    fn has_replacement(&self) -> io::Result<bool> {
        let Some((file, _)) = &self.open else { return Ok(false) };
        let open = file.metadata()?;
        let is_new =
            |named: Metadata| named.is_file() && named.len() > 0 && named.ino() != open.ino();
        Ok(self.path.metadata().is_ok_and(is_new))
    }

    /// Moves on to the next file, after returning the old file's unterminated last line.
    fn follow_replacement(&mut self) -> io::Result<Option<FileLine>> {
        let Ok(named) = File::open(&self.path) else { return Ok(None) };
        // A program may have saved the same lines, and more, as a new file.
        if self.content.is_in(&named)? {
            return self.resume(named).map(|()| None);
        }
        let Some((old, lines)) = &mut self.open else { return Ok(None) };
        if let Some(line) = lines.last_line() {
            line.report_if_lossy(&self.path);
            self.content.add(&line);
            self.content.read_head(old);
            self.has_advanced = true;
            return Ok(Some(file_line(line)));
        }
        let old_modified = old.metadata()?.modified()?;
        let next = self.rotated_after(old_modified)?;
        self.content = Fingerprint::default();
        self.resume(next.unwrap_or(named)).map(|()| None)
    }

    /// Opens the oldest file that was written and rotated after the open one.
    fn rotated_after(&self, modified: SystemTime) -> io::Result<Option<File>> {
        // A name such as `orders-2.txt` or `orders.txt.bak` need not be that of a later generation.
        let is_later = |file: &RotatedFile| {
            let name = name_of(&file.path);
            file.modified > modified
                && is_rotation(&name_of(&self.path), name.trim_end_matches(".gz"))
        };
        for file in rotated_files(&self.path).into_iter().filter(is_later) {
            if file.open_with(&self.content)?.is_none()
                && let Some(next) = file.open_with(&Fingerprint::default())?
                && next.metadata()?.len() > 0
            {
                return Ok(Some(next));
            }
        }
        Ok(None)
    }
}

fn file_line(line: Line) -> FileLine {
    let offset = Json::Integer(line.next as i64);
    FileLine { text: line.text, key: None, partition: Json::Null, offset }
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
    use crate::file::rotated::write_archive;

    /// Reads often enough to get through a few rotated files.
    fn read_all(file: &mut SingleFile) -> String {
        let lines = (0..12).flat_map(|_| file.read(10).expect("readable"));
        lines.map(|line| line.text).collect()
    }

    #[test]
    fn rotated_files_are_read_to_their_ends_in_order() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = |name: &str| directory.path().join(name);
        let name = path("app.log").display().to_string();
        let mut file = SingleFile::new(&name, Fingerprint::default());
        fs::write(&name, "a\n").expect("written");
        assert_eq!(read_all(&mut file), "a");
        fs::write(&name, "a\nb").expect("written");
        fs::rename(&name, path("app.log.1")).expect("renamed");
        fs::write(&name, "c\n").expect("written");
        assert_eq!(read_all(&mut file), "bc");
        // Two rotations happen while no task is running.
        let (_, offset) = file.pending_offsets().remove(0);
        fs::rename(path("app.log.1"), path("app.log.3")).expect("renamed");
        write_archive(&path("app.log.2.gz"), "c\nd\n", 10);
        write_archive(&path("app.log.1.gz"), "e\n", 20);
        fs::write(&name, "f\n").expect("written");
        let mut file = SingleFile::new(&name, Fingerprint::from_single_offset(&offset));
        assert_eq!(read_all(&mut file), "def");
        // The file is replaced with a longer version of itself.
        fs::write(path("new"), "f\ng\n").expect("written");
        fs::rename(path("new"), &name).expect("renamed");
        assert_eq!(read_all(&mut file), "g");
    }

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
