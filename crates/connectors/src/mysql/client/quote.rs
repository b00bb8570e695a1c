//! Names and values in statements, the same under each `sql_mode`. Pure.
//!
//! They count on UTF-8 as the session's character set, which a connection sets itself.

/// A name of a database, table or column in backticks.
pub fn quoted_name(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// A literal of a text.
pub fn quoted_text(text: &str) -> String {
    let mut literal = String::with_capacity(text.len() + 2);
    push_text(&mut literal, text);
    literal
}

/// Appends a literal of a text.
pub fn push_text(statement: &mut String, text: &str) {
    // A backslash means what NO_BACKSLASH_ESCAPES says, and MariaDB's EMPTY_STRING_IS_NULL makes null of ''.
    if text.is_empty() || memchr::memchr2(b'\\', 0, text.as_bytes()).is_some() {
        statement.push_str("_utf8mb4 ");
        return push_bytes(statement, text.as_bytes());
    }
    for part in text.split('\'') {
        statement.push('\'');
        statement.push_str(part);
        statement.push('\'');
    }
}

/// Appends a literal of bytes.
pub fn push_bytes(statement: &mut String, bytes: &[u8]) {
    const DIGITS: &[u8; 16] = b"0123456789abcdef";
    statement.reserve(2 * bytes.len() + 3);
    statement.push_str("X'");
    for byte in bytes {
        statement.push(char::from(DIGITS[usize::from(byte >> 4)]));
        statement.push(char::from(DIGITS[usize::from(byte & 15)]));
    }
    statement.push('\'');
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quotes_are_doubled_and_backslashes_never_written() {
        assert_eq!(quoted_name("a`b"), "`a``b`");
        assert_eq!(quoted_text("'it's é'"), "'''it''s é'''");
        assert_eq!(quoted_text("\\'"), "_utf8mb4 X'5c27'");
    }
}
