//! Standard output for bytes that may not be text, such as record keys and values.

use std::io::{self, IsTerminal as _, StdoutLock, Write};

/// A writer that passes bytes through unchanged, except on a Windows console. The console rejects
/// invalid UTF-8, so it is replaced with U+FFFD there. Each write must therefore contain only
/// complete characters.
pub struct BinaryOutput<W> {
    inner: W,
    requires_utf8: bool,
}

impl BinaryOutput<StdoutLock<'static>> {
    /// Locks standard output.
    #[must_use]
    pub fn stdout() -> Self {
        let inner = io::stdout().lock();
        let requires_utf8 = cfg!(windows) && inner.is_terminal();
        Self { inner, requires_utf8 }
    }
}

impl<W: Write> Write for BinaryOutput<W> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if !self.requires_utf8 {
            return self.inner.write(bytes);
        }
        self.inner.write_all(String::from_utf8_lossy(bytes).as_bytes())?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_utf8_is_replaced_only_for_a_windows_console() {
        let written = |requires_utf8| {
            let mut output = BinaryOutput { inner: Vec::new(), requires_utf8 };
            output.write_all(b"\xc3\xa9\xff\n").expect("written");
            output.inner
        };
        assert_eq!(written(false), b"\xc3\xa9\xff\n");
        assert_eq!(written(true), "é\u{fffd}\n".as_bytes());
    }
}
