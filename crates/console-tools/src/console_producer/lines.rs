//! Splits blocks of bytes into lines. As in Java's `readLine`, a line ends with `\n`, `\r` or
//! `\r\n`. Performs no I/O.

use bytes::{Bytes, BytesMut};

/// Longer lines are rejected; Java could not hold them either.
const LINE_BYTES_MAX: usize = i32::MAX as usize;

/// A line that is too long.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LineTooLong;

/// Input that has not been split into lines yet.
#[derive(Debug, Default)]
pub(super) struct Lines {
    block: Bytes,
    /// The beginning of a line whose end is in a later block.
    partial_line: BytesMut,
    /// Whether the last line ended with `\r`, in which case a following `\n` belongs to it.
    after_carriage_return: bool,
}

impl Lines {
    /// Accepts the next block. The previous block must have been fully consumed.
    pub(super) fn feed(&mut self, block: Bytes) -> Result<(), LineTooLong> {
        if self.partial_line.len() + block.len() > LINE_BYTES_MAX {
            return Err(LineTooLong);
        }
        self.block = block;
        Ok(())
    }

    /// Returns the next complete line without its terminator.
    pub(super) fn next(&mut self) -> Option<Bytes> {
        if self.after_carriage_return && !self.block.is_empty() {
            self.after_carriage_return = false;
            if self.block[0] == b'\n' {
                let _ = self.block.split_to(1);
            }
        }
        let Some(end) = self.block.iter().position(|byte| matches!(byte, b'\n' | b'\r')) else {
            self.partial_line.extend_from_slice(&self.block);
            self.block.clear();
            return None;
        };
        self.after_carriage_return = self.block[end] == b'\r';
        let line = self.block.split_to(end);
        let _ = self.block.split_to(1);
        if self.partial_line.is_empty() {
            return Some(line);
        }
        self.partial_line.extend_from_slice(&line);
        Some(self.partial_line.split().freeze())
    }

    /// Returns the final, unterminated line at the end of the input.
    pub(super) fn rest(&mut self) -> Option<Bytes> {
        Some(self.partial_line.split().freeze()).filter(|rest| !rest.is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(blocks: &[&str]) -> Vec<String> {
        let mut lines = Lines::default();
        let mut found = Vec::new();
        for block in blocks {
            lines
                .feed(Bytes::copy_from_slice(block.as_bytes()))
                .expect("the line is within the length limit");
            while let Some(line) = lines.next() {
                found.push(line);
            }
        }
        found.extend(lines.rest());
        found.iter().map(|line| String::from_utf8_lossy(line).into_owned()).collect()
    }

    #[test]
    fn lines_are_split_like_java_across_block_boundaries() {
        let cases: [(&[&str], &[&str]); 9] = [
            (&["a\nb\n"], &["a", "b"]),
            (&["a\nb"], &["a", "b"]),
            (&["a", "b", "\nc"], &["ab", "c"]),
            (&["a\r\nb\rc\n\n"], &["a", "b", "c", ""]),
            (&["a\r", "\nb"], &["a", "b"]),
            (&["a\r", "b"], &["a", "b"]),
            (&["\r\r\n"], &["", ""]),
            (&["a", "\r", "\n", "\n"], &["a", ""]),
            (&[""], &[]),
        ];
        for (blocks, expected) in cases {
            assert_eq!(lines(blocks), expected, "{blocks:?}");
        }
    }
}
