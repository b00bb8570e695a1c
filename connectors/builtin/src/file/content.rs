//! Fingerprints that identify files and their copies.
//!
//! A file is identified by its inode. Its first bytes and the last line read show whether it still
//! contains the data that was read, and whether another file is a copy of that data.

use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;

use ottla_connect_api::json::Json;

use super::lines::{Line, Lines};

/// The number of leading bytes used to identify a file's content.
const HEAD_BYTES: usize = 256;
/// The maximum length of a line used as a fingerprint, including its terminator.
const LAST_BYTES_MAX: u64 = 4096;
/// The prefix of the fields that the worker stores, but omits from the REST API.
const CHECK_PREFIX: &str = "ottla.check.";
/// Words commonly added to a rotated file's name.
const ROTATION_WORDS: [&str; 6] = ["old", "bak", "prev", "orig", "copy", "save"];

/// A fingerprint of the first bytes read from a file, up to [`HEAD_BYTES`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Head {
    len: usize,
    hash: u64,
}

/// The last line read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct LastLine {
    /// The length in bytes, including the line terminator.
    len: u64,
    hash: u64,
}

/// The part of a file read so far.
#[derive(Clone, Copy, Debug, Default)]
pub struct Fingerprint {
    head: Head,
    /// `None` for a long line, and for offsets written by earlier releases.
    last: Option<LastLine>,
    /// Position after the last line.
    position: u64,
}

impl Fingerprint {
    /// Creates a fingerprint that matches any content before `position`.
    pub fn at(position: u64) -> Fingerprint {
        Fingerprint { position, ..Fingerprint::default() }
    }

    /// Parses a single file's offset, which may have only a position.
    pub fn from_single_offset(offset: &Json) -> Fingerprint {
        let members = offset
            .members()
            .iter()
            .map(|(name, value)| (name.trim_start_matches(CHECK_PREFIX), value.clone()));
        Self::from_offset(&Json::object(members)).unwrap_or_else(|| {
            Self::at(offset.get("position").and_then(Json::as_i64).unwrap_or(0).max(0) as u64)
        })
    }

    /// Returns a single file's offset. As in Kafka, users see only its position.
    pub fn to_single_offset(self) -> Json {
        Json::object(self.members().map(|(name, value)| match name {
            "position" => (name.to_owned(), value),
            _ => (format!("{CHECK_PREFIX}{name}"), value),
        }))
    }

    /// Parses the fingerprint in a stored offset.
    pub fn from_offset(offset: &Json) -> Option<Fingerprint> {
        let number = |name: &str| offset.get(name)?.as_i64();
        let last =
            || Some(LastLine { len: number("last")? as u64, hash: number("lasthash")? as u64 });
        Some(Fingerprint {
            head: Head { len: number("head")? as usize, hash: number("hash")? as u64 },
            last: last(),
            position: number("position")? as u64,
        })
    }

    /// Returns the fields to store in an offset.
    pub fn members(&self) -> impl Iterator<Item = (&'static str, Json)> + use<> {
        let last = self.last.map(|last| [("last", last.len), ("lasthash", last.hash)]);
        let head =
            [("position", self.position), ("head", self.head.len as u64), ("hash", self.head.hash)];
        head.into_iter()
            .chain(last.into_iter().flatten())
            .map(|(name, number)| (name, Json::Integer(number as i64)))
    }

    pub fn position(&self) -> u64 {
        self.position
    }

    /// Adds a line that was read.
    pub fn add(&mut self, line: &Line) {
        self.set_last_line(&line.text, self.position..line.next);
    }

    /// Advances to the end of the line that occupies `bytes`, including its terminator.
    pub fn set_last_line(&mut self, text: &str, bytes: Range<u64>) {
        let len = bytes.end.saturating_sub(bytes.start);
        let is_short = len <= LAST_BYTES_MAX;
        self.last = is_short.then(|| LastLine { len, hash: hash(text.as_bytes()) });
        self.position = bytes.end;
    }

    /// Returns whether `file` has a hole in place of this content, because it was truncated and its
    /// writer has continued at the old position.
    pub fn is_hole_in(&self, file: &File) -> bool {
        bytes_at(file, self.position.saturating_sub(1), self.position) == [0]
    }

    /// Extends the head fingerprint to cover the bytes read so far.
    pub fn read_head(&mut self, file: &File) {
        if self.head.len < HEAD_BYTES && self.position > self.head.len as u64 {
            self.head = head_of(file, self.position.min(HEAD_BYTES as u64) as usize);
        }
    }

    /// Returns whether the fingerprint covers any bytes, so that it can tell files apart.
    pub fn has_head(&self) -> bool {
        self.head.len > 0
    }

    /// Returns the range before the position that a fingerprint never covers. It may be empty.
    pub fn unchecked_bytes(&self) -> Range<u64> {
        let start = self.position.min(HEAD_BYTES as u64);
        start..self.position.saturating_sub(LAST_BYTES_MAX).max(start)
    }

    /// Returns whether `file` has the same first bytes.
    pub fn has_head_of(&self, file: &File) -> bool {
        head_of(file, self.head.len) == self.head
    }

    /// Returns whether `file` starts with this content.
    pub fn is_in(&self, file: &File) -> std::io::Result<bool> {
        Ok(file.metadata()?.len() >= self.position
            && self.has_head_of(file)
            && self.last.is_none_or(|last| is_line(file, self.position, last)))
    }
}

/// Returns whether `file` appears to be a prefix of `original`, as it would during a copy.
pub fn is_prefix(file: &File, original: &File) -> std::io::Result<bool> {
    let len = file.metadata()?.len();
    let end = len.saturating_sub(LAST_BYTES_MAX);
    let same_at = |from: u64| bytes_at(file, from, len) == bytes_at(original, from, len);
    Ok(len <= original.metadata()?.len() && same_at(0) && same_at(end))
}

/// Reads a byte range, up to [`LAST_BYTES_MAX`] bytes.
fn bytes_at(file: &File, from: u64, to: u64) -> Vec<u8> {
    let mut bytes = vec![0; to.saturating_sub(from).min(LAST_BYTES_MAX) as usize];
    let mut read = 0;
    while read < bytes.len() {
        match file.read_at(&mut bytes[read..], from + read as u64) {
            Ok(0) | Err(_) => break,
            Ok(more) => read += more,
        }
    }
    bytes.truncate(read);
    bytes
}

fn is_line(file: &File, end: u64, expected: LastLine) -> bool {
    let bytes = bytes_at(file, end.saturating_sub(expected.len), end);
    let mut lines = Lines::default();
    // Reading from a slice cannot fail.
    let _ = lines.fill(&mut bytes.as_slice());
    let line = lines.next_line().or_else(|| lines.last_line());
    let found = line.map(|line| LastLine { len: line.next, hash: hash(line.text.as_bytes()) });
    found.is_some_and(|found| found == expected)
}

/// Fingerprints the first `len` bytes of a file, or the whole file if it is shorter.
fn head_of(file: &File, len: usize) -> Head {
    let bytes = bytes_at(file, 0, len.min(HEAD_BYTES) as u64);
    Head { len: bytes.len(), hash: if bytes.is_empty() { 0 } else { hash(&bytes) } }
}

/// Computes an FNV-1a hash. Hashes are stored in offsets, so the algorithm must never change.
fn hash(bytes: &[u8]) -> u64 {
    bytes.iter().fold(0xcbf2_9ce4_8422_2325, |hash: u64, byte| {
        (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3)
    })
}

/// Returns whether `name` is a rotated form of `original`, such as `access.log.1`,
/// `access-20261130.log` or `access.log.old` for `access.log`.
pub fn is_rotated_name(name: &str, original: &str) -> bool {
    let starts = name.char_indices().filter(|(_, character)| matches!(character, '.' | '-' | '_'));
    starts.map(|(at, _)| name.split_at(at)).any(|(before, rest)| {
        let ending = original.strip_prefix(before);
        let added = ending.and_then(|ending| rest.strip_suffix(ending));
        added.is_some_and(|added| {
            added.len() > 1 && added.split(['.', '-', '_']).all(is_rotation_word)
        })
    })
}

fn is_rotation_word(part: &str) -> bool {
    part.chars().all(|character| character.is_ascii_digit()) || ROTATION_WORDS.contains(&part)
}

/// True for the name of a rotated file, such as `access.log.1` or `access.log-20261130` for `*.log`.
pub fn is_rotation(pattern: &str, name: &str) -> bool {
    let is_suffix = |suffix: &str| {
        suffix.len() > 1
            && suffix[1..]
                .chars()
                .all(|character| character.is_ascii_digit() || "-_.".contains(character))
    };
    let ends = name
        .char_indices()
        .filter(|(_, character)| matches!(character, '.' | '-'))
        .map(|(at, _)| at);
    ends.into_iter().any(|at| is_suffix(&name[at..]) && matches(pattern, &name[..at]))
}

/// Matches a name against a glob pattern with `*` and `?`.
pub fn matches(pattern: &str, name: &str) -> bool {
    let Some(first) = pattern.chars().next() else { return name.is_empty() };
    let rest = &pattern[first.len_utf8()..];
    match first {
        '*' => {
            let ends = name.char_indices().map(|(at, _)| at).chain([name.len()]);
            ends.into_iter().any(|at| matches(rest, &name[at..]))
        }
        _ => {
            let mut characters = name.chars();
            let next = characters.next();
            next.is_some_and(|next| first == '?' || first == next)
                && matches(rest, characters.as_str())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rotated_names_end_with_numbers_or_dates() {
        for name in ["access.log.1", "access.log-20261130", "a.b.log.2026-11-30-10"] {
            assert!(is_rotation("*.log", name), "{name}");
        }
        for name in ["access.log", "access.log.gz", "access.log.1.gz", "access.log.", "notes.1"] {
            assert!(!is_rotation("*.log", name), "{name}");
        }
    }

    #[test]
    fn rotated_names_are_matched_to_the_original() {
        for name in
            ["a.log.1", "a-20261130.log", "a.1.log", "a.log.old", "a_2026-11-30.log", "a.log-1.bak"]
        {
            assert!(is_rotated_name(name, "a.log"), "{name}");
        }
        for name in ["a.log", "b.log", "b.log.1", "ab.log", "a-east.log", "a.log.gz", "a..log"] {
            assert!(!is_rotated_name(name, "a.log"), "{name}");
        }
    }
}
