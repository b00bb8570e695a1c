//! Tails the files in a directory that match a pattern, across log rotation and restarts.
//!
//! Files are identified by inode, so a renamed file is read to its end while its replacement is
//! read from the start. If a file no longer contains the data that was read from it, it was copied
//! and truncated. Reading then continues in the copy, and the original is read again from the
//! start. A file that was created and rotated while the task was stopped is recognized by its name
//! and modification time.
//!
//! If the data that was read is only in a compressed file, reading continues there. That file is a
//! partition, with its own inode and the original's name, until it has been read.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{File, Metadata};
use std::io::{Seek as _, SeekFrom};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use ottla_connect_api::ConnectError;
use ottla_connect_api::json::Json;
use ottla_connect_warnings::{self as warnings, resolve, warn};

use super::content::{Fingerprint, is_prefix, is_rotated_name, is_rotation, matches};
use super::lines::{Line, Lines};
use super::rotated::{RotatedFile, is_archive_of, name_of, rotated_files};
use super::source::{FileLine, LineReader};

/// The pattern used when the path is a directory.
const DEFAULT_PATTERN: &str = "*.log";
/// File timestamps can lag slightly behind the system clock.
const CLOCK_SLACK: Duration = Duration::from_secs(1);
/// How long to keep tailing an idle file that was moved out of the directory.
const MOVED_IDLE_TIMEOUT: Duration = Duration::from_secs(600);
/// The time after which a suspected copy is treated as an independent file, if it has not grown and
/// the original has not been truncated.
const COPY_IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// A file being tailed.
struct TailedFile {
    /// The file's path when it was found.
    path: PathBuf,
    inode: u64,
    file: File,
    /// The fingerprint of the data read so far.
    content: Fingerprint,
    lines: Lines,
    /// A copy never grows, so its last line does not need a terminator.
    is_copy: bool,
    /// Whether `file` holds the expanded data of the compressed file with `inode`.
    is_archive: bool,
    /// Whether the last read returned all complete lines.
    is_drained: bool,
    /// The time at which a line was last read.
    read_at: Option<SystemTime>,
    /// When the file became both idle and absent from the directory.
    missing_since: Option<Instant>,
}

/// A file position committed by an earlier task.
struct CommittedFile {
    partition: Json,
    path: PathBuf,
    inode: u64,
    content: Fingerprint,
    /// The commit time.
    read_at: Option<SystemTime>,
    /// Whether no file was read later under the same name, so that this one may still have grown.
    is_current: bool,
}

/// A directory reader.
pub struct Directory {
    directory: PathBuf,
    pattern: String,
    committed: Vec<CommittedFile>,
    tailed: Vec<TailedFile>,
    /// The time of the last scan, or of a previous task's last commit.
    scanned_at: Option<SystemTime>,
    /// The inodes of files that the last scan skipped.
    skipped: BTreeSet<u64>,
    /// The warnings of the last scan about selected files that are not read.
    unread: BTreeSet<String>,
    /// Suspected copies by inode, each with its length and the time at which that length was first
    /// seen.
    copies: BTreeMap<u64, (u64, Instant)>,
    /// The partitions of files that are gone, and their unterminated last lines.
    ended_partitions: Vec<Json>,
    last_lines: Vec<FileLine>,
    /// The starting offsets of copies that have not been read yet.
    pending_offsets: Vec<(Json, Json)>,
    /// The file to read next, so that a busy one does not starve the others.
    next_index: usize,
}

impl Directory {
    /// Tails `path`, a directory or glob pattern, starting at the committed offsets.
    pub fn new(path: &str, offsets: Vec<(Json, Json)>) -> Directory {
        let whole = Path::new(path);
        let (directory, pattern) = match (whole.is_dir(), whole.file_name()) {
            (false, Some(name)) => {
                let parent = whole.parent().filter(|parent| !parent.as_os_str().is_empty());
                (parent.unwrap_or(Path::new(".")).to_owned(), name.to_string_lossy().into_owned())
            }
            _ => (whole.to_owned(), DEFAULT_PATTERN.to_owned()),
        };
        let mut committed: Vec<CommittedFile> = offsets
            .iter()
            .filter_map(|(partition, offset)| parse_committed(partition, offset))
            .collect();
        committed.sort_by_key(|file| Reverse(file.read_at));
        let mut paths = BTreeSet::new();
        for file in &mut committed {
            file.is_current = paths.insert(file.path.clone());
        }
        Directory {
            directory,
            pattern,
            scanned_at: committed.iter().filter_map(|item| item.read_at).max(),
            committed,
            tailed: Vec::new(),
            skipped: BTreeSet::new(),
            unread: BTreeSet::new(),
            copies: BTreeMap::new(),
            ended_partitions: Vec::new(),
            last_lines: Vec::new(),
            pending_offsets: Vec::new(),
            next_index: 0,
        }
    }

    /// Discovers new and renamed files.
    fn scan(&mut self) -> Result<(), ConnectError> {
        let entries = match std::fs::read_dir(&self.directory) {
            Ok(entries) => entries,
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(()),
            Err(error) => {
                let directory = self.directory.display();
                return Err(ConnectError::connect(format!(
                    "cannot read directory {directory}: {error}"
                )));
            }
        };
        let now = SystemTime::now();
        let mut found: Vec<(PathBuf, Metadata)> = Vec::new();
        let mut links = Vec::new();
        for entry in entries.flatten() {
            match entry.metadata() {
                Ok(metadata) if metadata.is_file() => found.push((entry.path(), metadata)),
                Ok(metadata) if metadata.is_symlink() => links.push(entry.path()),
                _ => {}
            }
        }
        let unread_before = std::mem::take(&mut self.unread);
        found.sort_by(|(item, _), (other, _)| item.cmp(other));
        self.drop_missing(&found)?;
        self.copies.retain(|inode, _| found.iter().any(|(_, metadata)| metadata.ino() == *inode));
        // Resume previously read files first, because other files may be copies of them.
        for (path, metadata) in &found {
            let inode = metadata.ino();
            if let Some(index) = self.committed.iter().position(|item| item.inode == inode) {
                let committed = self.committed.swap_remove(index);
                self.resume_tailing(path, committed)?;
            }
        }
        let mut skipped = BTreeSet::new();
        for (path, metadata) in found {
            let inode = metadata.ino();
            if self.tailed.iter().any(|known| known.inode == inode) {
                continue;
            }
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            let is_included = matches(&self.pattern, &name) || self.was_missed(&name, &metadata);
            let is_archive =
                || self.tailed.iter().any(|known| is_archive_of(&name, &name_of(&known.path)));
            if !is_included || is_archive() || !self.start_tailing(path.clone(), inode)? {
                skipped.insert(inode);
            }
        }
        self.skipped = skipped;
        self.scanned_at = Some(now);
        links.iter().for_each(|link| self.check_link(link));
        unread_before.difference(&self.unread).for_each(|message| resolve(message));
        self.unread.difference(&unread_before).for_each(|message| warn(message, message));
        Ok(())
    }

    /// Notes a selected symbolic link whose target is not read. Links are not followed, because they
    /// could lead out of the paths that the worker allows.
    fn check_link(&mut self, link: &Path) {
        let is_unread =
            |target: Metadata| self.tailed.iter().all(|known| known.inode != target.ino());
        if matches(&self.pattern, &name_of(link)) && link.metadata().is_ok_and(is_unread) {
            self.unread.insert(format!(
                "{} is not read: it is a symbolic link; hint: set file to its target",
                link.display()
            ));
        }
    }

    /// Opens a selected file, or notes that it is not read.
    fn try_open(&mut self, path: &Path) -> Option<File> {
        let opened = File::open(path).inspect_err(|error| {
            self.unread.insert(format!("{} is not read: {error}", path.display()));
        });
        opened.ok()
    }

    /// Returns whether a file was written and rotated since the last scan.
    fn was_missed(&self, name: &str, metadata: &Metadata) -> bool {
        let is_new =
            |at: SystemTime| metadata.modified().is_ok_and(|modified| modified + CLOCK_SLACK >= at);
        self.scanned_at.is_some_and(is_new)
            && !self.skipped.contains(&metadata.ino())
            && is_rotation(&self.pattern, name)
    }

    /// Stops tailing fully read files that were deleted, or were moved away and have stayed idle.
    fn drop_missing(&mut self, found: &[(PathBuf, Metadata)]) -> Result<(), ConnectError> {
        let is_present = |inode: u64| found.iter().any(|(_, metadata)| metadata.ino() == inode);
        let ended_partitions = &mut self.ended_partitions;
        let last_lines = &mut self.last_lines;
        self.tailed.retain_mut(|known| {
            if (is_present(known.inode) && !known.is_archive) || !known.is_at_end() {
                known.missing_since = None;
                return true;
            }
            let missing_since = *known.missing_since.get_or_insert_with(Instant::now);
            let is_deleted = known.file.metadata().is_ok_and(|metadata| metadata.nlink() == 0);
            let is_kept = !is_deleted && missing_since.elapsed() < MOVED_IDLE_TIMEOUT;
            if !is_kept {
                ended_partitions.push(known.partition());
                let last = known.lines.last_line();
                last_lines.extend(last.map(|line| known.line(line)));
            }
            is_kept
        });
        // An empty directory may be a mount point that is not mounted yet.
        if !found.is_empty() {
            let (kept, gone) = std::mem::take(&mut self.committed)
                .into_iter()
                .partition(|known: &CommittedFile| is_present(known.inode));
            self.committed = kept;
            gone.into_iter().try_for_each(|known| self.forget(known))?;
        }
        Ok(())
    }

    /// Ends the partition of a file that disappeared while no task was running, and continues in its
    /// compressed form. Rotated files are deleted routinely, so the lack of such a form is reported
    /// only for a file that may have been written since.
    fn forget(&mut self, known: CommittedFile) -> Result<(), ConnectError> {
        let is_archived = self
            .continue_in_archive(&known.path, known.content, known.read_at, known.is_current)
            .map_err(|error| unreadable(&known.path, &error))?;
        let was_active = known.read_at == self.scanned_at || known.path.exists();
        if !is_archived && known.is_current && (was_active || self.has_newer_archive(&known)) {
            let message = format!(
                "{} was deleted or moved away while the task was stopped: any lines after byte {} \
                 are lost; hint: keep rotated files in the directory, plain or compressed with gzip",
                known.path.display(),
                known.content.position()
            );
            warnings::skipped(&known.path.to_string_lossy(), message);
        }
        self.ended_partitions.push(known.partition);
        Ok(())
    }

    /// Tails the compressed file that has `content`, and returns whether there is one. If `content`
    /// is the last that was read under its name, the files that were compressed later follow.
    fn continue_in_archive(
        &mut self,
        path: &Path,
        content: Fingerprint,
        read_at: Option<SystemTime>,
        is_current: bool,
    ) -> std::io::Result<bool> {
        let read_at = read_at.unwrap_or(UNIX_EPOCH);
        let mut archives = rotated_files(path);
        archives.retain(RotatedFile::is_compressed);
        // Files can begin alike. The first one that was modified after the read is the likeliest.
        let older = archives.partition_point(|archive| archive.modified + CLOCK_SLACK < read_at);
        let mut candidates = archives[older..].iter().chain(archives[..older].iter().rev());
        let found = candidates.find_map(|archive| {
            archive.open_with(&content).map(|file| Some((archive, file?))).transpose()
        });
        let Some((archive, file)) = found.transpose()? else { return Ok(false) };
        self.tail_archive(path, archive.inode, file, content);
        let unread_since = archive.modified.max(read_at);
        for later in archives.iter().filter(|other| is_current && other.modified > unread_since) {
            if let Some(file) = later.open_with(&Fingerprint::default())? {
                self.tail_archive(path, later.inode, file, Fingerprint::default());
            }
        }
        Ok(true)
    }

    /// Starts tailing an expanded file, unless its compressed form already has an offset.
    fn tail_archive(&mut self, path: &Path, inode: u64, file: File, content: Fingerprint) {
        if self.tailed.iter().any(|known| known.is_archive && known.inode == inode) {
            return;
        }
        let archive = TailedFile::archive(path.to_owned(), inode, file, content);
        self.pending_offsets.push((archive.partition(), archive.offset()));
        self.tailed.push(archive);
    }

    /// Returns true if a file such as `NAME.gz` was modified after `NAME` was last read.
    fn has_newer_archive(&self, known: &CommittedFile) -> bool {
        let prefix = format!("{}.", name_of(&known.path));
        let entries = std::fs::read_dir(&self.directory).into_iter().flatten().flatten();
        entries
            .filter(|entry| entry.file_name().to_string_lossy().starts_with(&prefix))
            .any(|entry| entry.metadata().and_then(|file| file.modified()).ok() > known.read_at)
    }

    /// Resumes a file at its committed offset, unless its inode has been reused for a new file.
    fn resume_tailing(&mut self, path: &Path, known: CommittedFile) -> Result<(), ConnectError> {
        let Some(file) = self.try_open(path) else { return Ok(()) };
        if is_archive_of(&name_of(path), &name_of(&known.path)) {
            return self.resume_archive(path, known);
        }
        // Only the current file can have been truncated in the meantime.
        let has_name = known.path == path || is_rotated_name(&name_of(path), &name_of(&known.path));
        let is_same = (known.is_current && has_name) || known.content.is_in(&file).unwrap_or(true);
        if is_same {
            let tailed = TailedFile::new(known.path, known.inode, file, known.content);
            self.tailed.push(TailedFile { read_at: known.read_at, ..tailed });
            Ok(())
        } else {
            self.forget(known)
        }
    }

    /// Resumes a compressed file, unless it only has the inode of a file that was deleted.
    fn resume_archive(&mut self, path: &Path, known: CommittedFile) -> Result<(), ConnectError> {
        let CommittedFile { inode, content, .. } = known;
        let archive = RotatedFile { path: path.to_owned(), inode, modified: SystemTime::now() };
        match archive.open_with(&content).map_err(|error| unreadable(path, &error))? {
            Some(file) => {
                // The committed offset is more exact than a start that was assumed for this file.
                let tailed = TailedFile::archive(known.path, inode, file, content);
                self.tailed.retain(|other| other.inode != inode);
                self.pending_offsets.retain(|(partition, _)| *partition != tailed.partition());
                self.tailed.push(tailed);
                Ok(())
            }
            None => self.forget(known),
        }
    }

    /// Starts tailing a file from the beginning. Returns `false` if it cannot be opened or may be a
    /// copy of another file.
    fn start_tailing(&mut self, path: PathBuf, inode: u64) -> Result<bool, ConnectError> {
        let Some(file) = self.try_open(&path) else { return Ok(false) };
        let is_copy = self
            .is_copy(&name_of(&path), inode, &file)
            .map_err(|error| unreadable(&path, &error))?;
        if !is_copy {
            self.copies.remove(&inode);
            self.tailed.push(TailedFile::new(path, inode, file, Fingerprint::default()));
        }
        Ok(!is_copy)
    }

    /// Returns whether a file is a complete or in-progress copy of a tailed file. The rest of a
    /// copy is read once the original is truncated. Only the name distinguishes a copy from an
    /// unrelated file with the same initial contents.
    fn is_copy(&mut self, name: &str, inode: u64, file: &File) -> std::io::Result<bool> {
        let mut is_growing = false;
        for known in &self.tailed {
            if !is_rotated_name(name, &name_of(&known.path)) {
                continue;
            }
            if known.was_truncated()? {
                if known.content.is_in(file)? {
                    return Ok(true);
                }
            } else {
                is_growing |= is_prefix(file, &known.file)?;
            }
        }
        let len = file.metadata()?.len();
        let (known_len, since) = self.copies.entry(inode).or_insert_with(|| (len, Instant::now()));
        if *known_len != len {
            *known_len = len;
            *since = Instant::now();
        }
        Ok(is_growing && since.elapsed() < COPY_IDLE_TIMEOUT)
    }

    /// Handles a truncated file by continuing in its copy at the same position and restarting the
    /// original.
    fn handle_truncation(&mut self, index: usize) -> std::io::Result<()> {
        let truncated = &self.tailed[index];
        let path = truncated.path.clone();
        let content = truncated.content;
        let read_at = truncated.read_at;
        match self.find_copy(index)? {
            Some((inode, file)) => {
                let copy =
                    TailedFile { is_copy: true, ..TailedFile::new(path, inode, file, content) };
                self.pending_offsets.push((copy.partition(), copy.offset()));
                self.copies.remove(&inode);
                self.tailed.push(copy);
            }
            // A previous task may already have switched to the copy.
            None if self.is_replaced(index)? => {}
            None if self.continue_in_archive(&path, content, read_at, true)? => {}
            None => {
                let message = format!(
                    "{} was truncated, and no copy of it is in the directory: any lines after \
                     byte {} are lost",
                    path.display(),
                    content.position()
                );
                warnings::skipped(&path.to_string_lossy(), message);
            }
        }
        self.tailed[index].rewind();
        Ok(())
    }

    fn is_replaced(&self, index: usize) -> std::io::Result<bool> {
        let truncated = &self.tailed[index];
        for other in &self.tailed {
            if other.inode != truncated.inode
                && other.path == truncated.path
                && truncated.content.is_in(&other.file)?
            {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Finds the newest file that contains a truncated file's old contents and is not tailed in its
    /// own right.
    fn find_copy(&self, index: usize) -> std::io::Result<Option<(u64, File)>> {
        let truncated = &self.tailed[index];
        let mut newest = None;
        for entry in std::fs::read_dir(&self.directory)?.flatten() {
            let Ok(metadata) = entry.metadata() else { continue };
            let inode = metadata.ino();
            if !metadata.is_file() || self.tailed.iter().any(|known| known.inode == inode) {
                continue;
            }
            let Ok(file) = File::open(entry.path()) else { continue };
            let name = entry.file_name().to_string_lossy().into_owned();
            let is_candidate =
                is_rotated_name(&name, &name_of(&truncated.path)) || !matches(&self.pattern, &name);
            let modified = (metadata.mtime(), metadata.mtime_nsec());
            if is_candidate
                && truncated.content.is_in(&file)?
                && newest.as_ref().is_none_or(|(known, _)| *known < modified)
            {
                newest = Some((modified, (inode, file)));
            }
        }
        Ok(newest.map(|(_, copy)| copy))
    }

    /// Reads new lines from the next file in round-robin order.
    fn read_next(&mut self, lines_max: usize) -> Result<Vec<FileLine>, ConnectError> {
        self.next_index = (self.next_index + 1) % self.tailed.len();
        let failed = |known: &TailedFile, error| unreadable(&known.path, &error);
        let next = &self.tailed[self.next_index];
        if next.was_truncated().map_err(|error| failed(next, error))? {
            let path = next.path.clone();
            self.handle_truncation(self.next_index).map_err(|error| unreadable(&path, &error))?;
        }
        let next = &mut self.tailed[self.next_index];
        next.read(lines_max).map_err(|error| failed(next, error))
    }
}

fn unreadable(path: &Path, error: &std::io::Error) -> ConnectError {
    ConnectError::connect(format!("cannot read {}: {error}", path.display()))
}

fn parse_committed(partition: &Json, offset: &Json) -> Option<CommittedFile> {
    let number = |json: &Json, name: &str| json.get(name)?.as_i64();
    let read_at = number(offset, "time").and_then(|time| u64::try_from(time).ok());
    Some(CommittedFile {
        partition: partition.clone(),
        read_at: read_at.map(|time| UNIX_EPOCH + Duration::from_millis(time)),
        path: partition.get("filename")?.as_str()?.into(),
        inode: number(partition, "inode")? as u64,
        content: Fingerprint::from_offset(offset)?,
        is_current: true,
    })
}

impl TailedFile {
    /// Starts tailing after `content`, which a previous task read or which was read from the
    /// original file.
    fn new(path: PathBuf, inode: u64, file: File, content: Fingerprint) -> TailedFile {
        let lines = Lines::at(content.position());
        TailedFile {
            path,
            inode,
            file,
            content,
            lines,
            is_copy: false,
            is_archive: false,
            is_drained: false,
            read_at: None,
            missing_since: None,
        }
    }

    fn archive(path: PathBuf, inode: u64, file: File, content: Fingerprint) -> TailedFile {
        TailedFile {
            is_copy: true,
            is_archive: true,
            ..TailedFile::new(path, inode, file, content)
        }
    }

    /// True if nothing is left to read.
    fn is_at_end(&self) -> bool {
        let len = self.file.metadata().map_or(0, |metadata| metadata.len());
        self.is_drained && len <= self.lines.end()
    }

    fn partition(&self) -> Json {
        Json::object([
            ("filename", Json::from(self.path.to_string_lossy().into_owned())),
            ("inode", Json::Integer(self.inode as i64)),
        ])
    }

    fn offset(&self) -> Json {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let time = ("time", Json::Integer(now.as_millis() as i64));
        Json::object(self.content.members().chain([time]))
    }

    /// Reads up to `lines_max` new lines.
    fn read(&mut self, lines_max: usize) -> std::io::Result<Vec<FileLine>> {
        self.file.seek(SeekFrom::Start(self.lines.end()))?;
        let mut found = Vec::new();
        while found.len() < lines_max {
            match self.lines.next_line() {
                Some(line) => found.push(line),
                None if self.lines.fill(&mut self.file)? == 0 => break,
                None => {}
            }
        }
        self.is_drained = found.len() < lines_max;
        if self.is_copy && self.is_drained {
            found.extend(self.lines.last_line());
        }
        if !found.is_empty() {
            self.read_at = Some(SystemTime::now());
        }
        let lines = found.into_iter().map(|line| self.line(line)).collect();
        self.content.read_head(&self.file);
        Ok(lines)
    }

    /// Returns whether the file no longer contains the data that was read.
    fn was_truncated(&self) -> std::io::Result<bool> {
        Ok(!self.content.is_in(&self.file)?)
    }

    fn rewind(&mut self) {
        self.content = Fingerprint::default();
        self.lines = Lines::default();
    }

    fn line(&mut self, line: Line) -> FileLine {
        line.report_if_lossy(&self.path);
        self.content.add(&line);
        FileLine {
            key: Some(name_of(&self.path)),
            partition: self.partition(),
            offset: self.offset(),
            text: line.text,
        }
    }
}

impl LineReader for Directory {
    fn missing(&self) -> Option<String> {
        let path = || self.directory.join(&self.pattern).display().to_string();
        (self.tailed.is_empty() && self.unread.is_empty()).then(path)
    }

    fn read(&mut self, lines_max: usize) -> Result<Vec<FileLine>, ConnectError> {
        self.scan()?;
        if !self.last_lines.is_empty() || !self.pending_offsets.is_empty() {
            return Ok(std::mem::take(&mut self.last_lines));
        }
        for _ in 0..self.tailed.len() {
            let lines = self.read_next(lines_max)?;
            // A copy's starting offset must be reported before any lines from that copy.
            if !lines.is_empty() || !self.pending_offsets.is_empty() {
                return Ok(lines);
            }
        }
        Ok(Vec::new())
    }

    fn ended_partitions(&mut self) -> Vec<Json> {
        std::mem::take(&mut self.ended_partitions)
    }

    fn pending_offsets(&mut self) -> Vec<(Json, Json)> {
        std::mem::take(&mut self.pending_offsets)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::fs;

    use super::*;
    use crate::file::rotated::write_archive;

    /// Reads all available lines and records their offsets.
    fn read_all(
        directory: &mut Directory,
        offsets: &mut BTreeMap<String, (Json, Json)>,
    ) -> Vec<String> {
        let mut texts = Vec::new();
        loop {
            let lines = directory.read(100).expect("readable");
            let pending_offsets = directory.pending_offsets();
            if lines.is_empty() && pending_offsets.is_empty() {
                texts.sort();
                return texts;
            }
            for line in lines {
                offsets.insert(line.partition.to_string(), (line.partition, line.offset));
                texts.push(line.text);
            }
            let pending_offsets =
                pending_offsets.into_iter().map(|item| (item.0.to_string(), item));
            offsets.extend(pending_offsets);
        }
    }

    #[test]
    fn rotated_files_are_read_once_across_a_restart() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = |name: &str| dir.path().join(name);
        let name = dir.path().display().to_string();
        let mut offsets = BTreeMap::new();
        fs::write(path("access.log"), "a1\na2\n").expect("written");
        let mut directory = Directory::new(&name, Vec::new());
        assert_eq!(read_all(&mut directory, &mut offsets), ["a1", "a2"]);
        drop(directory);
        // The file is renamed and written to while no task is running.
        fs::rename(path("access.log"), path("access.log.1")).expect("renamed");
        fs::write(path("access.log.1"), "a1\na2\na3\n").expect("written");
        fs::write(path("access.log"), "b1\n").expect("written");
        let mut directory = Directory::new(&name, offsets.values().cloned().collect());
        assert_eq!(read_all(&mut directory, &mut offsets), ["a3", "b1"]);
        // Copied and truncated before the last line was read.
        fs::write(path("access.log"), "b1\nb2\n").expect("written");
        fs::copy(path("access.log"), path("access.log.2")).expect("copied");
        fs::write(path("access.log"), "c1\n").expect("written");
        assert_eq!(read_all(&mut directory, &mut offsets), ["b2", "c1"]);
    }

    #[test]
    fn files_that_were_compressed_unread_are_read_once_across_restarts() {
        for keeps_inode in [false, true] {
            let dir = tempfile::tempdir().expect("a directory");
            let path = |name: &str| dir.path().join(name);
            let name = path("access*").display().to_string();
            let mut offsets = BTreeMap::new();
            let read = "a1\n".repeat(3000);
            fs::write(path("access.log"), &read).expect("written");
            read_all(&mut Directory::new(&name, Vec::new()), &mut offsets);
            write_archive(&path("access.log.2.gz"), &format!("{read}a2\na3"), 10);
            write_archive(&path("access.log.1.gz"), "b1\n", 20);
            fs::write(path("new"), "c1\n").expect("written");
            if keeps_inode {
                fs::copy(path("new"), path("access.log")).expect("copied");
            } else {
                fs::rename(path("new"), path("access.log")).expect("renamed");
            }
            for expected in [&["a2", "a3", "b1", "c1"][..], &[]] {
                let mut directory = Directory::new(&name, offsets.values().cloned().collect());
                assert_eq!(read_all(&mut directory, &mut offsets), expected);
                directory.read(1).expect("readable");
                assert_eq!(directory.tailed.len(), 1);
                // The offsets of the compressed files stay, as if the task had crashed.
                let ended = directory.ended_partitions();
                if !keeps_inode && !expected.is_empty() {
                    offsets.remove(&ended[0].to_string());
                }
            }
        }
    }

    #[test]
    fn buffered_lines_of_a_deleted_file_stay_separate() {
        let dir = tempfile::tempdir().expect("a directory");
        fs::write(dir.path().join("a.log"), "1\n2\n3\n").expect("written");
        let mut directory = Directory::new(&dir.path().display().to_string(), Vec::new());
        assert_eq!(directory.read(1).expect("readable").len(), 1);
        fs::remove_file(dir.path().join("a.log")).expect("removed");
        assert_eq!(read_all(&mut directory, &mut BTreeMap::new()), ["2", "3"]);
    }

    #[tokio::test]
    async fn only_the_loss_of_the_current_file_is_reported() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = dir.path().join("access.log");
        fs::write(&path, "new\n").expect("written");
        let inode = path.metadata().expect("the file exists").ino() as i64;
        let committed = |inode: i64, position: i64, time: i64| {
            let name = Json::from(path.display().to_string());
            let partition = Json::object([("filename", name), ("inode", inode.into())]);
            let (_, mut offset) = {
                let mut offsets = BTreeMap::new();
                read_all(
                    &mut Directory::new(&dir.path().display().to_string(), Vec::new()),
                    &mut offsets,
                );
                offsets.into_values().next().expect("an offset")
            };
            let Json::Object(members) = &mut offset else { panic!("{offset}") };
            members.retain(|(name, _)| name != "time" && name != "position");
            members.push(("time".to_owned(), time.into()));
            members.push(("position".to_owned(), position.into()));
            (partition, offset)
        };
        for (offsets, count) in [
            (vec![committed(inode + 1, 4, 1), committed(inode, 4, 2)], 0),
            (vec![committed(inode + 1, 4, 2)], 1),
            // The new file has the inode of an old one, which is not reported as truncated.
            (vec![committed(inode, 99, 1), committed(inode + 1, 4, 2)], 1),
        ] {
            let warnings = warnings::Warnings::new("task");
            let mut directory = Directory::new(&dir.path().display().to_string(), offsets);
            warnings.scope(async { read_all(&mut directory, &mut BTreeMap::new()) }).await;
            let counts = warnings.list().into_iter().map(|warning| warning.count);
            assert_eq!(counts.sum::<u64>(), count, "{warnings:?}");
        }
    }

    #[tokio::test]
    async fn a_quiet_file_is_reported_if_it_was_written_before_it_was_compressed() {
        let dir = tempfile::tempdir().expect("a directory");
        let directory = Directory::new(&dir.path().display().to_string(), Vec::new());
        let now = SystemTime::now();
        let archive = File::create(dir.path().join("api-0103.log.gz")).expect("created");
        archive.set_modified(now).expect("set");
        let mut directory = Directory { scanned_at: Some(now + 2 * CLOCK_SLACK), ..directory };
        for (read_at, count) in [(now + CLOCK_SLACK, 0), (now - CLOCK_SLACK, 1)] {
            let offset = Json::object(["position", "head", "hash"].map(|name| (name, 4.into())));
            let known = CommittedFile {
                partition: Json::Null,
                path: dir.path().join("api-0103.log"),
                inode: 1,
                content: Fingerprint::from_offset(&offset).expect("an offset"),
                read_at: Some(read_at),
                is_current: true,
            };
            let warnings = warnings::Warnings::new("task");
            warnings.scope(async { directory.forget(known) }).await.expect("readable");
            assert_eq!(warnings.list().len(), count);
        }
    }

    #[test]
    fn files_that_were_rotated_unseen_are_read_and_deleted_ones_are_forgotten() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = |name: &str| dir.path().join(name);
        let name = dir.path().display().to_string();
        let mut offsets = BTreeMap::new();
        // Files rotated before the connector first started are not read.
        fs::write(path("access.log.1"), "old\n").expect("written");
        fs::write(path("access.log"), "a1\n").expect("written");
        let mut directory = Directory::new(&name, Vec::new());
        assert_eq!(read_all(&mut directory, &mut offsets), ["a1"]);
        drop(directory);
        // Two rotations happen while no task is running. The second deletes the file that was being
        // read.
        fs::remove_file(path("access.log.1")).expect("removed");
        fs::rename(path("access.log"), path("access.log.2")).expect("renamed");
        fs::write(path("access.log.1"), "b1\n").expect("written");
        fs::write(path("access.log"), "c1\n").expect("written");
        fs::remove_file(path("access.log.2")).expect("removed");
        let mut directory = Directory::new(&name, offsets.values().cloned().collect());
        let first = offsets.keys().next().cloned().expect("one file");
        assert_eq!(read_all(&mut directory, &mut offsets), ["b1", "c1"]);
        let ended_partitions: Vec<String> =
            directory.ended_partitions().iter().map(Json::to_string).collect();
        assert_eq!(ended_partitions, [first]);
        // If a file is deleted while being tailed, its remaining lines are read before it is
        // dropped.
        fs::write(path("access.log.1"), "b1\nb2\nb3").expect("written");
        assert_eq!(read_all(&mut directory, &mut offsets), ["b2"]);
        fs::remove_file(path("access.log.1")).expect("removed");
        assert_eq!(read_all(&mut directory, &mut offsets), ["b3"]);
        assert_eq!((directory.ended_partitions().len(), directory.tailed.len()), (1, 1));
    }

    #[test]
    fn files_with_the_same_prefix_are_all_read() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = |name: &str| dir.path().join(name);
        let banner = "=".repeat(5000);
        let name = dir.path().display().to_string();
        let mut offsets = BTreeMap::new();
        fs::write(path("a.log"), "started\n").expect("written");
        fs::write(path("east.log"), format!("{banner}\neast\n")).expect("written");
        let mut directory = Directory::new(&name, Vec::new());
        assert_eq!(read_all(&mut directory, &mut offsets), [&banner, "east", "started"]);
        fs::write(path("b.log"), "started\n").expect("written");
        fs::write(path("a-2.log"), "started\nsecond\n").expect("written");
        fs::write(path("east-2.log"), format!("{banner}\nsouth\n")).expect("written");
        let found = read_all(&mut directory, &mut offsets);
        assert_eq!(found, [&banner, "second", "south", "started", "started"]);
        // The other file is not mistaken for a copy of the truncated file.
        fs::write(path("a.log"), "").expect("written");
        fs::write(path("b.log"), "started\nthird\n").expect("written");
        assert_eq!(read_all(&mut directory, &mut offsets), ["third"]);
        // A new file may reuse a deleted file's inode.
        drop(directory);
        fs::rename(path("b.log"), path("c.log")).expect("renamed");
        fs::write(path("c.log"), "new\n").expect("written");
        let mut directory = Directory::new(&name, offsets.values().cloned().collect());
        let lines = directory.read(100).expect("readable");
        let keys: Vec<_> = lines.iter().map(|line| (line.key.as_deref(), &*line.text)).collect();
        assert_eq!(keys, [(Some("c.log"), "new")]);
    }

    /// The pattern also matches the copies.
    #[test]
    fn copies_are_not_read_again() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = |name: &str| dir.path().join(name);
        let name = path("access*").display().to_string();
        let mut offsets = BTreeMap::new();
        fs::write(path("access.log"), "a1\n").expect("written");
        let mut directory = Directory::new(&name, Vec::new());
        assert_eq!(read_all(&mut directory, &mut offsets), ["a1"]);
        // The copy is seen before the original is truncated.
        fs::copy(path("access.log"), path("access-1.log")).expect("copied");
        assert_eq!(read_all(&mut directory, &mut offsets), [""; 0]);
        fs::write(path("access.log"), "").expect("the file should be truncated");
        assert_eq!(read_all(&mut directory, &mut offsets), [""; 0]);
        fs::write(path("access.log"), "b1\n").expect("written");
        assert_eq!(read_all(&mut directory, &mut offsets), ["b1"]);
        let mut restarted = Directory::new(&name, offsets.values().cloned().collect());
        assert_eq!(read_all(&mut restarted, &mut offsets), [""; 0]);
        // While no task is running, the file is copied and truncated, then grows past the old
        // position with the same first line.
        fs::write(path("access.log"), "b1\nb2\n").expect("written");
        assert_eq!(read_all(&mut restarted, &mut offsets), ["b2"]);
        fs::write(path("access.log"), "b1\nb2\nb3").expect("written");
        fs::copy(path("access.log"), path("access-2.log")).expect("copied");
        fs::write(path("access.log"), "b1\nc2\nc3\n").expect("written");
        let mut restarted = Directory::new(&name, offsets.values().cloned().collect());
        assert_eq!(read_all(&mut restarted, &mut offsets), ["b1", "b3", "c2", "c3"]);
    }
}
