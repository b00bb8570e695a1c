//! Sanitizes user-supplied text for display. Performs no I/O.

use std::borrow::Cow;

/// Replaces control, bidirectional and zero-width characters with visible symbols. The result is a
/// single line that cannot control a terminal or spoof other text.
#[must_use]
pub fn visible(text: &str) -> Cow<'_, str> {
    with_symbols(text, is_hidden)
}

/// Like [`visible`], but keeps line feeds and tabs.
#[must_use]
pub fn visible_lines(text: &str) -> Cow<'_, str> {
    with_symbols(text, |character| !matches!(character, '\n' | '\t') && is_hidden(character))
}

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

fn with_symbols(text: &str, needs_symbol: impl Fn(char) -> bool) -> Cow<'_, str> {
    if !text.chars().any(&needs_symbol) {
        return text.into();
    }
    let mut shown = String::with_capacity(text.len() + 8);
    for character in text.chars() {
        match u32::from(character) {
            _ if !needs_symbol(character) => shown.push(character),
            // Unicode's Control Pictures block is in the same order as the control characters.
            code @ ..0x20 => shown.extend(char::from_u32(0x2400 + code)),
            code => shown.push_str(&format!("<U+{code:04X}>")),
        }
    }
    shown.into()
}

fn is_hidden(character: char) -> bool {
    character.is_control()
        || matches!(
            u32::from(character),
            0x061c | 0x200b | 0x200e | 0x200f | 0x2028..=0x202e | 0x2066..=0x2069 | 0xfeff
        )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_and_bidi_characters_become_visible_symbols() {
        assert_eq!(visible("a\u{1b}[2J\n\u{202e}b\u{9b}é"), "a␛[2J␊<U+202E>b<U+009B>é");
        assert_eq!(visible_lines("a\r\n\tb"), "a␍\n\tb");
    }

    #[test]
    fn shell_arguments_are_quoted_where_needed() {
        assert_eq!(["a.b=1", "", "it's $x"].map(shell_quote), ["a.b=1", "''", r"'it'\''s $x'"]);
    }
}
