//! Splits a byte stream into lines.

use bytes::{Bytes, BytesMut};

/// Maximum line length.
const LINE_BYTES_MAX: usize = 16 * 1024 * 1024;
/// The buffer is replaced after any line longer than this, so that an idle stream does not hold on
/// to the capacity.
const RETAINED_BYTES_MAX: usize = 64 * 1024;

/// A buffer of received bytes that have not been consumed yet.
#[derive(Default)]
pub(crate) struct LineBuffer {
    buffer: BytesMut,
    /// Length of the prefix known to contain no newline.
    searched: usize,
}

impl LineBuffer {
    /// Appends received bytes.
    ///
    /// # Errors
    /// Fails if a line is too long.
    pub fn add(&mut self, bytes: &[u8]) -> Result<(), String> {
        if self.buffer.len() > LINE_BYTES_MAX {
            return Err("a line is too long".to_owned());
        }
        self.buffer.extend_from_slice(bytes);
        Ok(())
    }

    /// Returns the number of bytes that have not been taken yet.
    pub fn buffered_bytes(&self) -> usize {
        self.buffer.len()
    }

    /// Returns the next complete line, including its newline. Skips blank lines.
    pub fn next(&mut self) -> Option<Bytes> {
        loop {
            let end = self.buffer[self.searched..].iter().position(|byte| *byte == b'\n');
            let Some(end) = end else {
                self.searched = self.buffer.len();
                return None;
            };
            let line = self.buffer.split_to(self.searched + end + 1).freeze();
            self.searched = 0;
            if line.len() > RETAINED_BYTES_MAX {
                self.buffer = BytesMut::from(&self.buffer[..]);
            }
            if !line.trim_ascii().is_empty() {
                return Some(line);
            }
        }
    }

    /// Returns the last line if it has no trailing newline.
    pub fn rest(&mut self) -> Option<Bytes> {
        self.searched = 0;
        let rest = self.buffer.split().freeze();
        Some(rest).filter(|rest| !rest.trim_ascii().is_empty())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_may_span_chunks() {
        let mut lines = LineBuffer::default();
        let mut found = Vec::new();
        for chunk in ["a", "b\n", "\n \nc\nd", "e", "\nf"] {
            lines.add(chunk.as_bytes()).expect("within the line limit");
            found.extend(std::iter::from_fn(|| lines.next()));
        }
        found.extend(lines.rest());
        assert_eq!(found, ["ab\n", "c\n", "de\n", "f"]);
        assert_eq!(lines.rest(), None);
    }
}
