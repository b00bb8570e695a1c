//! Decodes the values of variables, and writes the node's properties file.
//!
//! The other Kafka images paste each value into a properties file, so existing compose files use
//! that format's escapes and line continuations. They keep their meaning here. Unlike in those
//! images, a line break without a backslash stays in the value instead of starting another setting.

use std::fmt::Display;
use std::fs::{self, File};
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::Path;

use anyhow::{Result, anyhow};
use ottla_metadata::config::Values;
use ottla_text_files::properties::parse;
use ottla_tool_options::files;

/// The first line of a generated file.
const HEADER: &str = "# Generated from the container's environment at every start.\n";

/// Decodes a variable's value. Returns `None` if it has a malformed `\u` escape.
pub(super) fn decode(value: &str) -> Option<String> {
    let mut text = "key=".to_owned();
    // YAML's block scalars end with a line break that is not meant to be part of the value.
    let mut lines = value.trim_end_matches(['\r', '\n']).lines().peekable();
    while let Some(line) = lines.next() {
        text.push_str(line);
        if lines.peek().is_some() {
            let backslashes = line.chars().rev().take_while(|character| *character == '\\').count();
            text.push_str(if backslashes % 2 == 1 { "\n" } else { "\\n" });
        }
    }
    parse(&text).ok()?.pop().map(|property| property.value)
}

/// Returns true if [`decode`] removes a backslash that was probably not meant as an escape.
pub(super) fn loses_backslash(value: &str) -> bool {
    let mut characters = value.chars();
    while characters.any(|character| character == '\\') {
        match characters.next() {
            Some('n' | 'r' | 't' | 'f' | 'u') => {}
            Some(next) if !next.is_alphanumeric() => {}
            _ => return true,
        }
    }
    false
}

/// Writes the settings to a file that only its owner can read, because they may include passwords.
/// A file that the user provided is never overwritten.
pub(super) fn write(path: &Path, values: &Values) -> Result<()> {
    let failed = |cause: &dyn Display| {
        anyhow!(
            "cannot write {}: {cause}\n  hint: this file is generated at every start; mount your \
             own settings at /mnt/shared/config/server.properties",
            path.display()
        )
    };
    if fs::read(path).is_ok_and(|old| !old.is_empty() && !old.starts_with(HEADER.as_bytes())) {
        return Err(failed(&"it contains settings that were not generated"));
    }
    let mut options = File::options();
    options.write(true).create(true).truncate(true).mode(0o600);
    let mut file = options.open(path).map_err(|error| failed(&error))?;
    file.write_all(encode(values).as_bytes()).map_err(|error| failed(&error))
}

fn encode(values: &Values) -> String {
    HEADER.to_owned() + &files::properties_text(values)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_decoded_as_in_a_properties_file_and_keep_their_line_breaks() {
        for (value, expected) in [
            ("", ""),
            ("a b $1 ${env:X} #=:", "a b $1 ${env:X} #=:"),
            (r"RULE:^CN=(\\w+)/$1/", r"RULE:^CN=(\w+)/$1/"),
            (r#"user=\"a\"\nb"#, "user=\"a\"\nb"),
            ("Module required \\\n  user=\"a\";\n", "Module required user=\"a\";"),
            ("first\nlog.dirs=/other\r\nlast\\\\\nend\n", "first\nlog.dirs=/other\nlast\\\nend"),
        ] {
            assert_eq!(decode(value).as_deref(), Some(expected), "{value}");
            assert!(!loses_backslash(value), "{value}");
        }
        assert_eq!(decode(r"C:\users"), None);
        assert!(loses_backslash(r"(\w+)"));
        assert!(loses_backslash(r"secret\"));
    }

    #[test]
    fn written_values_are_read_back_unchanged() {
        let pairs = [("a", " b\\"), ("#c d=", "\tx\r\ny=é😀 "), ("e", ""), ("f", "=\\u12")];
        let values: Values = pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("kafka.properties");
        write(&path, &values).expect("a writable directory");
        let read = files::properties(&path).expect("a valid file");
        let read: Values = read.into_iter().map(|one| (one.key, one.value)).collect();
        assert_eq!(read, values);
    }

    #[test]
    fn only_a_generated_file_is_overwritten() {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("kafka.properties");
        write(&path, &Values::new()).expect("a new file");
        write(&path, &Values::new()).expect("a generated file");
        fs::write(&path, "node.id=1\n").expect("written");
        assert!(write(&path, &Values::new()).is_err());
        assert_eq!(fs::read_to_string(&path).expect("it exists"), "node.id=1\n");
    }
}
