//! The files that users write: properties files and the tools' JSON input.

use std::collections::BTreeMap;
use std::fmt;
use std::io::{self, Read as _};
use std::path::Path;

use ottla_text_files::decode;
use ottla_text_files::properties::{self, Property};
use serde::de::DeserializeOwned;

use crate::mode::Mode;

pub use ottla_text_files::SyntaxError;

/// A file that cannot be read, or whose content is malformed.
#[derive(Debug)]
pub enum FileError {
    Unreadable { path: String, source: io::Error },
    Malformed { path: String, error: SyntaxError },
}

impl fmt::Display for FileError {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unreadable { path, source } => write!(formatter, "cannot read {path}: {source}"),
            Self::Malformed { path, error } => write!(formatter, "{path}, {error}"),
        }
    }
}

impl std::error::Error for FileError {}

impl FileError {
    /// Returns the message that a tool prints. `apache` is the Apache tool's message for an
    /// unreadable file.
    #[must_use]
    pub fn message(&self, apache: &str) -> String {
        match self {
            Self::Unreadable { .. } if Mode::current() == Mode::Apache => apache.to_owned(),
            _ => self.to_string(),
        }
    }
}

/// Reads a text file as [`decode`] does, which normalizes line endings to `\n`.
pub fn text(path: impl AsRef<Path>) -> Result<String, FileError> {
    read(path.as_ref(), decode)
}

/// Like [`text`], but reads all of standard input.
pub fn standard_input() -> Result<String, FileError> {
    parse_bytes("standard input", stdin_bytes(), decode)
}

/// Reads a `.properties` file.
pub fn properties(path: impl AsRef<Path>) -> Result<Vec<Property>, FileError> {
    read(path.as_ref(), properties::read)
}

/// Returns the text of a `.properties` file with these settings.
#[must_use]
pub fn properties_text(values: &BTreeMap<String, String>) -> String {
    let mut text = String::new();
    for (key, value) in values {
        let mut key = escape(key);
        for separator in [' ', '=', ':', '#', '!'] {
            key = key.replace(separator, &format!("\\{separator}"));
        }
        // The parser skips unescaped spaces at the start of a value.
        let guard = if value.starts_with(' ') { "\\" } else { "" };
        text.push_str(&format!("{key}={guard}{}\n", escape(value)));
    }
    text
}

fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        match character {
            '\\' => escaped.push_str("\\\\"),
            '\n' => escaped.push_str("\\n"),
            control if control.is_control() => {
                escaped.push_str(&format!("\\u{:04x}", u32::from(control)));
            }
            other => escaped.push(other),
        }
    }
    escaped
}

/// Reads a JSON file as text and checks that it has the shape of `T`. Errors include the line,
/// column and key.
///
/// The Apache tools have their own error messages, so the check is skipped in Apache mode.
pub fn json<T: DeserializeOwned>(path: impl AsRef<Path>) -> Result<String, FileError> {
    read(path.as_ref(), |bytes| {
        let text = decode(bytes)?;
        match Mode::current() {
            Mode::Apache => Ok(text),
            _ => check_json::<T>(&text).map(|()| text),
        }
    })
}

fn read<T>(path: &Path, parse: impl Fn(&[u8]) -> Result<T, SyntaxError>) -> Result<T, FileError> {
    // Windows has neither of these devices, but commands shown in the manual and the web console
    // use them.
    let bytes = match path.to_str() {
        Some("/dev/stdin") if cfg!(windows) => stdin_bytes(),
        Some("/dev/null") if cfg!(windows) => Ok(Vec::new()),
        _ => std::fs::read(path),
    };
    parse_bytes(&path.display().to_string(), bytes, parse)
}

fn stdin_bytes() -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    io::stdin().read_to_end(&mut bytes)?;
    Ok(bytes)
}

fn parse_bytes<T>(
    path: &str,
    bytes: io::Result<Vec<u8>>,
    parse: impl Fn(&[u8]) -> Result<T, SyntaxError>,
) -> Result<T, FileError> {
    let bytes = bytes.map_err(|source| FileError::Unreadable { path: path.to_owned(), source })?;
    parse(&bytes).map_err(|error| FileError::Malformed { path: path.to_owned(), error })
}

fn check_json<T: DeserializeOwned>(text: &str) -> Result<(), SyntaxError> {
    let mut source = serde_json::Deserializer::from_str(text);
    let shape = serde_path_to_error::deserialize::<_, T>(&mut source);
    let (key, error) = match shape {
        Ok(_) => match source.end() {
            Ok(()) => return Ok(()),
            Err(error) => (".".to_owned(), error),
        },
        Err(error) => (error.path().to_string(), error.into_inner()),
    };
    let message = error.to_string();
    let message = message.split(" at line ").next().unwrap_or_default();
    // In the error path, a dot means the whole document and a question mark means an unknown key.
    let cause = match key.trim_end_matches(['.', '?']) {
        "" => message.to_owned(),
        key => format!("{key}: {message}"),
    };
    Err(SyntaxError { line: error.line().max(1), column: column(text, &error), cause })
}

/// Returns the column of the error in characters; `serde_json` counts bytes.
fn column(text: &str, error: &serde_json::Error) -> usize {
    let line = text.split('\n').nth(error.line().saturating_sub(1)).unwrap_or_default();
    let before = line.as_bytes().get(..error.column()).unwrap_or(line.as_bytes());
    String::from_utf8_lossy(before).chars().count().max(1)
}

#[cfg(test)]
mod tests {
    use serde::Deserialize;

    use super::*;

    #[derive(Deserialize)]
    #[expect(dead_code, reason = "only the shape counts")]
    struct Offsets {
        partitions: Vec<Offset>,
    }

    #[derive(Deserialize)]
    #[expect(dead_code, reason = "only the shape counts")]
    struct Offset {
        topic: String,
        offset: i64,
    }

    #[test]
    fn json_errors_include_line_column_and_key() {
        for (text, expected) in [
            (r#"{"partitions":[{"topic":"ä","offset":1}]}"#, ""),
            ("{\"partitions\":[\n{\"topic\":\"a\",}]}", "line 2, column 14: partitions[0]"),
            (
                r#"{"partitions":[{"topic":"ä","offset":"1"}]}"#,
                "line 1, column 40: partitions[0].offset: invalid type: string \"1\"",
            ),
            (
                r#"{"partitions":[{"topic":"a"}]}"#,
                "line 1, column 28: partitions[0]: missing field `offset`",
            ),
            ("{\"partitions\":[],}", "line 1, column 18: trailing comma"),
            ("// note\n{}", "line 1, column 1: expected value"),
            ("{\"partitions\":[]}\n```", "line 2, column 1: trailing characters"),
        ] {
            let checked = check_json::<Offsets>(text);
            let error = checked.map_or_else(|error| error.to_string(), |()| String::new());
            assert!(error.starts_with(expected), "{error}");
            assert_eq!(error.is_empty(), expected.is_empty(), "{error}");
        }
    }

    #[test]
    fn the_null_device_is_an_empty_file_on_every_platform() {
        assert_eq!(text("/dev/null").expect("readable"), "");
    }

    #[test]
    fn files_in_utf16_and_latin1_are_read_and_malformed_ones_are_named() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let path = directory.path().join("client.properties");
        let save = |text: &str| {
            let units = std::iter::once(0xfeff).chain(text.encode_utf16());
            std::fs::write(&path, units.flat_map(u16::to_le_bytes).collect::<Vec<u8>>())
        };
        save("group.id=readers\r\n").expect("written");
        let read = properties(&path).expect("well-formed");
        assert_eq!((read[0].key.as_str(), read[0].value.as_str()), ("group.id", "readers"));
        std::fs::write(&path, b"group.id=Z\xfcrich").expect("written");
        assert_eq!(properties(&path).expect("Latin-1")[0].value, "Zürich");
        save("a=1\r\nb=\\users").expect("written");
        let error = properties(&path).expect_err("malformed").to_string();
        assert!(error.contains("client.properties, line 2, column 3: "), "{error}");
        let missing = properties(directory.path().join("none")).expect_err("missing");
        assert_eq!(missing.message("as Apache says"), "as Apache says");
    }
}
