//! `LIKE` patterns, where `%` matches any string and `_` matches any single character.

/// A pattern that is parsed once and matched against many strings.
pub(super) struct Pattern {
    /// The pieces between `%` wildcards. A pattern without `%` has a single piece.
    pieces: Vec<Piece>,
}

/// A part of a pattern that contains no `%` wildcard.
enum Piece {
    Exactly(String),
    /// Characters to match, where `None` matches any character.
    Characters(Vec<Option<char>>),
}

impl Piece {
    fn new(characters: Vec<Option<char>>) -> Self {
        match characters.iter().copied().collect() {
            Some(text) => Self::Exactly(text),
            None => Self::Characters(characters),
        }
    }

    /// Returns the rest of `text` if it starts with this piece.
    fn after<'t>(&self, text: &'t str) -> Option<&'t str> {
        match self {
            Self::Exactly(piece) => text.strip_prefix(&piece[..]),
            Self::Characters(wanted) => {
                let mut rest = text.chars();
                let fits = |wanted: &Option<char>| is_like(rest.next(), *wanted);
                wanted.iter().all(fits).then_some(rest.as_str())
            }
        }
    }

    fn ends(&self, text: &str) -> bool {
        match self {
            Self::Exactly(piece) => text.ends_with(&piece[..]),
            Self::Characters(wanted) => {
                let mut rest = text.chars().rev();
                wanted.iter().rev().all(|wanted| is_like(rest.next(), *wanted))
            }
        }
    }

    /// Returns the rest of `text` after the first match of this piece.
    fn first_after<'t>(&self, text: &'t str) -> Option<&'t str> {
        match self {
            Self::Exactly(piece) => text.find(&piece[..]).map(|at| &text[at + piece.len()..]),
            Self::Characters(_) => text.char_indices().find_map(|(at, _)| self.after(&text[at..])),
        }
    }
}

fn is_like(found: Option<char>, wanted: Option<char>) -> bool {
    found.is_some() && (wanted.is_none() || wanted == found)
}

impl Pattern {
    /// Parses a pattern. A character that follows `escape` is matched literally.
    pub fn new(pattern: &str, escape: Option<char>) -> Self {
        let mut pieces = Vec::new();
        let mut piece = Vec::new();
        let mut characters = pattern.chars();
        while let Some(character) = characters.next() {
            match character {
                _ if Some(character) == escape => {
                    piece.push(Some(characters.next().unwrap_or(character)));
                }
                '%' => pieces.push(Piece::new(std::mem::take(&mut piece))),
                '_' => piece.push(None),
                _ => piece.push(Some(character)),
            }
        }
        pieces.push(Piece::new(piece));
        Self { pieces }
    }

    pub fn matches(&self, text: &str) -> bool {
        let Some((first, others)) = self.pieces.split_first() else { return text.is_empty() };
        let Some(mut rest) = first.after(text) else { return false };
        let Some((last, between)) = others.split_last() else { return rest.is_empty() };
        for piece in between {
            match piece.first_after(rest) {
                Some(remainder) => rest = remainder,
                None => return false,
            }
        }
        last.ends(rest)
    }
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
