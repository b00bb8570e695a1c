//! Splits a growing file into lines.

use std::io::Read;
use std::path::Path;

use ottla_connect_warnings::skipped;

/// The size of each read.
const READ_BYTES: usize = 256 * 1024;

/// Splits a stream into lines that end with `\n`, `\r\n` or `\r`, and counts its bytes.
#[derive(Debug, Default)]
pub struct Lines {
    buffer: Vec<u8>,
    /// The start of the first unconsumed line in `buffer`.
    start: usize,
    /// The number of bytes after `start` that are known to contain no line terminator.
    searched: usize,
    /// Position of `start` in the file.
    position: u64,
}

/// A line without its terminator, and the position of the next line.
#[derive(Debug, PartialEq, Eq)]
pub struct Line {
    pub text: String,
    pub next: u64,
    /// Whether bytes that are not UTF-8 were replaced, as they are by Kafka's connector.
    is_lossy: bool,
}

impl Line {
    /// Reports a line that could not be decoded exactly.
    pub fn report_if_lossy(&self, file: &Path) {
        if self.is_lossy {
            let file = file.display();
            let message = format!("a line of {file} is not UTF-8: its invalid bytes became U+FFFD");
            skipped(&message, &message);
        }
    }
}

impl Lines {
    /// Creates a splitter for a file that is read starting at `position`.
    pub fn at(position: u64) -> Lines {
        Lines { position, ..Lines::default() }
    }

    /// Returns the number of buffered bytes that have not been consumed.
    pub fn buffered_bytes(&self) -> usize {
        self.buffer.len() - self.start
    }

    /// Returns the position of the first unread byte.
    pub fn end(&self) -> u64 {
        self.position + self.buffered_bytes() as u64
    }

    /// Reads once and returns the number of bytes read.
    pub fn fill(&mut self, file: &mut impl Read) -> std::io::Result<usize> {
        self.buffer.drain(..self.start);
        self.start = 0;
        let old = self.buffer.len();
        self.buffer.resize(old + READ_BYTES, 0);
        let read = file.read(&mut self.buffer[old..]);
        self.buffer.truncate(old + read.as_ref().copied().unwrap_or_default());
        read
    }

    /// Returns the next complete line.
    pub fn next_line(&mut self) -> Option<Line> {
        let rest = &self.buffer[self.start..];
        let end = memchr::memchr2(b'\n', b'\r', &rest[self.searched..]);
        let Some(end) = end.map(|at| at + self.searched) else {
            self.searched = rest.len();
            return None;
        };
        let len = match (rest[end], rest.get(end + 1)) {
            (b'\n', _) => end + 1,
            // A line feed may follow.
            (_, None) => {
                self.searched = end;
                return None;
            }
            (_, Some(b'\n')) => end + 2,
            _ => end + 1,
        };
        Some(self.take(end, len))
    }

    /// Returns the unterminated last line of a file that has stopped growing.
    pub fn last_line(&mut self) -> Option<Line> {
        let rest = &self.buffer[self.start..];
        if rest.is_empty() {
            return None;
        }
        let text_len = rest.strip_suffix(b"\r").unwrap_or(rest).len();
        Some(self.take(text_len, rest.len()))
    }

    /// Consumes `len` bytes, of which the first `text_len` are the line's text.
    fn take(&mut self, text_len: usize, len: usize) -> Line {
        let bytes = &self.buffer[self.start..][..text_len];
        // Strict validation is much faster than lossy decoding.
        let (text, is_lossy) = match std::str::from_utf8(bytes) {
            Ok(text) => (text.to_owned(), false),
            Err(_) => (String::from_utf8_lossy(bytes).into_owned(), true),
        };
        self.start += len;
        self.searched = 0;
        self.position += len as u64;
        Line { text, next: self.position, is_lossy }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_end_with_lf_crlf_or_cr() {
        let mut lines = Lines::at(10);
        lines.fill(&mut &b"a\n\nb\r\nc\rd\xff\r"[..]).expect("read");
        let taken: Vec<Line> = std::iter::from_fn(|| lines.next_line()).collect();
        let line = |text: &str, next| Line {
            text: text.to_owned(),
            next,
            is_lossy: text.contains('\u{fffd}'),
        };
        assert_eq!(taken, [line("a", 12), line("", 13), line("b", 16), line("c", 18)]);
        lines.fill(&mut &b"\nlast"[..]).expect("read");
        assert_eq!(lines.next_line(), Some(line("d\u{fffd}", 22)));
        assert_eq!((lines.next_line(), lines.position), (None, 22));
        assert_eq!(lines.last_line(), Some(line("last", 26)));
        assert_eq!(lines.last_line(), None);
    }
}
