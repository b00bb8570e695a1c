//! Sets of characters, with the named classes of the locale `C.UTF-8`.

use std::fmt::Write as _;

use crate::functions::postgresql::case::{lowercase, uppercase};

/// A superset of some characters. It has a bit for each ASCII character, except that the two lowest
/// bits stand for all other characters.
pub(super) type Mask = u128;

const OTHER: Mask = 1;
const OTHER_SPACE: Mask = 2;
/// The members of the class `word`, in the library's syntax.
pub(super) const WORD: &str = r"\p{Alphabetic}\p{Nd}_";
const WIDE_SPACES: &str = r"\x{1680}\x{2000}-\x{2006}\x{2008}-\x{200a}\x{205f}\x{3000}";
/// A range that ignores case is expanded character by character.
const FOLDED_RANGE_MAX: usize = 1024;

#[derive(Default)]
pub(super) struct Class {
    /// The text between the brackets, in the library's syntax.
    members: String,
    pub(super) mask: Mask,
}

impl Class {
    /// Returns a class such as `alpha`, or `None` if it is unknown or unsupported.
    pub(super) fn named(name: &str, ignores_case: bool) -> Option<Self> {
        let (members, others, contains): (String, Mask, fn(&u8) -> bool) = match name {
            "lower" | "upper" if ignores_case => return Self::named("alpha", false),
            "alnum" => (r"\p{Alphabetic}\p{Nd}".into(), OTHER, u8::is_ascii_alphanumeric),
            "alpha" => (r"\p{Alphabetic}[^\P{Nd}0-9]".into(), OTHER, u8::is_ascii_alphabetic),
            "ascii" => (r"\x00-\x7f".into(), OTHER, u8::is_ascii),
            "blank" => (r"\x09\x20".into(), 0, |byte| b"\t ".contains(byte)),
            "cntrl" => (r"\x00-\x1f\x7f-\x{9f}".into(), OTHER, u8::is_ascii_control),
            "digit" => ("0-9".into(), 0, u8::is_ascii_digit),
            "lower" => (r"\p{Lowercase}ǅǈǋǲ".into(), OTHER, u8::is_ascii_lowercase),
            "print" => (r"[^\p{Cc}\p{Cn}\x{2028}\x{2029}]".into(), OTHER | OTHER_SPACE, |byte| {
                !byte.is_ascii_control()
            }),
            "punct" => (
                format!(
                    r"[^\p{{Alphabetic}}\p{{Nd}}\p{{Cc}}\p{{Cn}}\p{{Zl}}\p{{Zp}}\x20{WIDE_SPACES}]"
                ),
                OTHER,
                u8::is_ascii_punctuation,
            ),
            "space" => {
                (format!(r"\x09-\x0d\x20\x{{2028}}\x{{2029}}{WIDE_SPACES}"), OTHER_SPACE, |byte| {
                    matches!(byte, b'\t'..=b'\r' | b' ')
                })
            }
            "upper" => (r"\p{Uppercase}\p{Lt}".into(), OTHER, u8::is_ascii_uppercase),
            "word" => (WORD.into(), OTHER, |byte| byte.is_ascii_alphanumeric() || *byte == b'_'),
            "xdigit" => ("0-9A-Fa-f".into(), 0, u8::is_ascii_hexdigit),
            _ => return None,
        };
        let mask = (2..128).filter(contains).fold(others, |mask, byte| mask | (1 << byte));
        Some(Self { members, mask })
    }

    /// Returns the class of an escape such as `\d`.
    pub(super) fn escaped(letter: char) -> Option<Self> {
        let name = match letter.to_ascii_lowercase() {
            'd' => "digit",
            's' => "space",
            'w' => "word",
            _ => return None,
        };
        let class = Self::named(name, false)?;
        Some(if letter.is_ascii_uppercase() { class.negated() } else { class })
    }

    pub(super) fn add_range(
        &mut self,
        first: char,
        last: char,
        ignores_case: bool,
    ) -> Result<(), String> {
        if first > last {
            return Err("invalid character range".to_owned());
        }
        self.add(first, last);
        if !ignores_case {
            return Ok(());
        }
        if (first..=last).nth(FOLDED_RANGE_MAX).is_some() {
            return Err("the range is too large to ignore case".to_owned());
        }
        let cases = (first..=last).flat_map(|member| [lowercase(member), uppercase(member)]);
        for other in cases.filter(|other| !(first..=last).contains(other)) {
            self.add(other, other);
        }
        Ok(())
    }

    fn add(&mut self, first: char, last: char) {
        let [low, high] = [first, last].map(u32::from);
        write!(self.members, r"\x{{{low:x}}}-\x{{{high:x}}}")
            .expect("writing to a string succeeds");
        self.mask |= (low.max(2)..=high.min(127)).fold(0, |mask: Mask, code| mask | (1 << code));
        if low < 2 || high > 127 {
            self.mask |= OTHER;
        }
        if low <= 0x3000 && high >= 0x1680 {
            self.mask |= OTHER_SPACE;
        }
    }

    pub(super) fn add_class(&mut self, other: &Self) {
        self.members.push_str(&other.members);
        self.mask |= other.mask;
    }

    pub(super) fn negated(&self) -> Self {
        Self { members: format!("[^{}]", self.members), mask: !self.mask | OTHER | OTHER_SPACE }
    }

    /// Returns the class in the library's syntax.
    pub(super) fn text(&self) -> String {
        format!("[{}]", self.members)
    }

    /// Returns the length of the class's text, without the brackets.
    pub(super) fn text_bytes(&self) -> usize {
        self.members.len()
    }
}
