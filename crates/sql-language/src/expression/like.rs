//! `LIKE` patterns, where `%` matches any string and `_` matches any single character.

/// A pattern that is parsed once and matched against many strings.
pub struct Pattern {
    /// The pieces between `%` wildcards. A pattern without `%` has a single piece.
    segments: Vec<Segment>,
}

/// A part of a pattern that contains no `%` wildcard.
enum Segment {
    Literal(String),
    /// Characters to match, where `None` matches any character.
    Characters(Vec<Option<char>>),
}

impl Segment {
    fn new(characters: Vec<Option<char>>) -> Self {
        match characters.iter().copied().collect() {
            Some(text) => Self::Literal(text),
            None => Self::Characters(characters),
        }
    }

    /// Returns the rest of `text` if it starts with this piece.
    fn strip_prefix<'t>(&self, text: &'t str) -> Option<&'t str> {
        match self {
            // With AVX-512, `memcmp` is very slow for an empty string's dangling pointer.
            Self::Literal(segment) if segment.is_empty() => Some(text),
            Self::Literal(segment) => text.strip_prefix(&segment[..]),
            Self::Characters(expected) => {
                let mut rest = text.chars();
                let fits = |expected: &Option<char>| matches_character(rest.next(), *expected);
                expected.iter().all(fits).then_some(rest.as_str())
            }
        }
    }

    fn is_suffix_of(&self, text: &str) -> bool {
        match self {
            Self::Literal(segment) => segment.is_empty() || text.ends_with(&segment[..]),
            Self::Characters(expected) => {
                let mut rest = text.chars().rev();
                expected.iter().rev().all(|expected| matches_character(rest.next(), *expected))
            }
        }
    }

    /// Returns the rest of `text` after the first match of this piece.
    fn skip_first_match<'t>(&self, text: &'t str) -> Option<&'t str> {
        match self {
            Self::Literal(segment) => text.find(&segment[..]).map(|at| &text[at + segment.len()..]),
            Self::Characters(_) => {
                text.char_indices().find_map(|(at, _)| self.strip_prefix(&text[at..]))
            }
        }
    }
}

fn matches_character(found: Option<char>, expected: Option<char>) -> bool {
    found.is_some() && (expected.is_none() || expected == found)
}

impl Pattern {
    /// Parses a pattern. A character that follows `escape` is matched literally.
    pub fn new(pattern: &str, escape: Option<char>) -> Self {
        let mut segments = Vec::new();
        let mut segment = Vec::new();
        let mut characters = pattern.chars();
        while let Some(character) = characters.next() {
            match character {
                _ if Some(character) == escape => {
                    segment.push(Some(characters.next().unwrap_or(character)));
                }
                '%' => segments.push(Segment::new(std::mem::take(&mut segment))),
                '_' => segment.push(None),
                _ => segment.push(Some(character)),
            }
        }
        segments.push(Segment::new(segment));
        Self { segments }
    }

    pub fn matches(&self, text: &str) -> bool {
        let Some((first, others)) = self.segments.split_first() else { return text.is_empty() };
        let Some(mut rest) = first.strip_prefix(text) else { return false };
        let Some((last, between)) = others.split_last() else { return rest.is_empty() };
        for segment in between {
            match segment.skip_first_match(rest) {
                Some(remainder) => rest = remainder,
                None => return false,
            }
        }
        last.is_suffix_of(rest)
    }
}

/// Returns the pattern before its last character, if that is an `escape` with nothing to escape.
pub(super) fn before_final_escape(pattern: &str, escape: Option<char>) -> Option<&str> {
    let escape = escape?;
    let count = pattern.chars().rev().take_while(|character| *character == escape).count();
    pattern.strip_suffix(escape).filter(|_| count % 2 == 1)
}

#[cfg(test)]
mod tests {
    use super::Pattern;

    fn like(text: &str, pattern: &str, escape: Option<char>) -> bool {
        Pattern::new(pattern, escape).matches(text)
    }

    #[test]
    fn patterns_match_whole_texts() {
        assert!(
            like("stream", "s%e_m", None) && like("", "%", None) && like("a%b", "a!%b", Some('!'))
        );
        assert!(
            !like("streams", "s%e_m", None)
                && !like("axb", "a!%b", Some('!'))
                && !like("a", "", None)
        );
        assert!(!like(&"a".repeat(5000), &"a%".repeat(50).replace("a%a%", "a%b%"), None));
    }
}
