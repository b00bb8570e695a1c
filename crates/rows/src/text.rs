//! Converts values to text, and sanitizes user-supplied text for display.

use std::borrow::Cow;

use ottla_java::json::Json;

/// Returns a string verbatim, and any other value as JSON.
#[must_use]
pub fn value_text(value: &Json) -> Cow<'_, str> {
    match value {
        Json::String(text) => text.into(),
        other => format!("{other:#}").into(),
    }
}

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

pub(crate) fn is_hidden(character: char) -> bool {
    character.is_control()
        || matches!(
            u32::from(character),
            0x061c | 0x200b | 0x200e | 0x200f | 0x2028..=0x202e | 0x2066..=0x2069 | 0xfeff
        )
}
