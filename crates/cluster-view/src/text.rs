//! Sanitizes user-supplied text for display. Performs no I/O.

use std::borrow::Cow;

pub use ottla_rows::text::{visible, visible_lines};

/// Returns the longest start of `text` that has at most `bytes_max` bytes.
#[must_use]
pub fn prefix(text: &str, bytes_max: usize) -> &str {
    let end = (0..=bytes_max.min(text.len())).rfind(|end| text.is_char_boundary(*end));
    &text[..end.unwrap_or_default()]
}

/// Quotes a shell argument if necessary.
#[must_use]
pub fn shell_quote(word: &str) -> Cow<'_, str> {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"_-.,:/=@+".contains(&byte);
    if !word.is_empty() && word.bytes().all(is_plain) {
        word.into()
    } else {
        format!("'{}'", word.replace('\'', r"'\''")).into()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shell_arguments_are_quoted_where_needed() {
        assert_eq!(["a.b=1", "", "it's $x"].map(shell_quote), ["a.b=1", "''", r"'it'\''s $x'"]);
    }
}
