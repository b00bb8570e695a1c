//! Quotes identifiers and literals so that they mean the same under every `sql_mode`. Performs no
//! I/O.
//!
//! The session's character set must be UTF-8, which every connection sets.

/// Quotes a database, table or column name with backticks.
pub fn quoted_name(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

/// Returns a string literal.
pub fn quoted_text(text: &str) -> String {
    let mut literal = String::with_capacity(text.len() + 2);
    push_text(&mut literal, text);
    literal
}

/// Appends a string literal.
pub fn push_text(statement: &mut String, text: &str) {
    // The meaning of a backslash depends on NO_BACKSLASH_ESCAPES, and MariaDB's
    // EMPTY_STRING_IS_NULL turns '' into null.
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

/// Appends a binary literal.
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
