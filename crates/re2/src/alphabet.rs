//! Finds the parts of an expression that cannot match any name made of certain characters.

use std::ops::RangeInclusive;

use regex_syntax::ast::Ast;
use regex_syntax::hir::{Class, Hir, HirKind, Look};

/// The characters that a name can contain.
pub type Alphabet = [RangeInclusive<char>];

/// Returns the first top-level alternative of `pattern` that cannot match the whole of any name of
/// 1 to `length_max` characters from `alphabet`.
///
/// An alternative that can match is never returned. The analysis ignores word boundaries, and
/// returns `None` for an invalid pattern.
#[must_use]
pub fn unmatchable_alternative<'a>(
    pattern: &'a str,
    alphabet: &Alphabet,
    length_max: usize,
) -> Option<&'a str> {
    let ast = regex_syntax::ast::parse::Parser::new().parse(pattern).ok()?;
    let alternatives = match &ast {
        // Flags also apply to the later alternatives.
        Ast::Alternation(all) if !all.asts.iter().any(sets_flags) => {
            let spans = all.asts.iter().map(Ast::span);
            spans.map(|span| &pattern[span.start.offset..span.end.offset]).collect()
        }
        _ => vec![pattern],
    };
    alternatives.into_iter().filter(|text| !text.is_empty()).find(|text| {
        regex_syntax::parse(text).is_ok_and(|hir| {
            hir.properties().maximum_len() == Some(0)
                || shortest_match(&hir, alphabet).is_none_or(|length| length > length_max)
        })
    })
}

fn sets_flags(ast: &Ast) -> bool {
    match ast {
        Ast::Flags(_) => true,
        Ast::Concat(concat) => concat.asts.iter().any(sets_flags),
        _ => false,
    }
}

/// Returns the length of the shortest match, or `None` if there is no match. The parser's nesting
/// limit bounds the recursion.
fn shortest_match(hir: &Hir, alphabet: &Alphabet) -> Option<usize> {
    let overlaps = |start: char, end: char| {
        alphabet.iter().any(|range| start <= *range.end() && *range.start() <= end)
    };
    match hir.kind() {
        HirKind::Empty | HirKind::Look(_) => Some(0),
        HirKind::Literal(literal) => {
            let text = str::from_utf8(&literal.0).ok()?;
            text.chars().all(|letter| overlaps(letter, letter)).then(|| text.chars().count())
        }
        HirKind::Class(Class::Unicode(class)) => {
            class.iter().any(|range| overlaps(range.start(), range.end())).then_some(1)
        }
        HirKind::Class(Class::Bytes(class)) => class
            .iter()
            .any(|range| overlaps(range.start().into(), range.end().into()))
            .then_some(1),
        HirKind::Repetition(repetition) if repetition.min == 0 => Some(0),
        HirKind::Repetition(repetition) => {
            Some(shortest_match(&repetition.sub, alphabet)?.saturating_mul(repetition.min as usize))
        }
        HirKind::Capture(capture) => shortest_match(&capture.sub, alphabet),
        HirKind::Alternation(all) => {
            all.iter().filter_map(|one| shortest_match(one, alphabet)).min()
        }
        HirKind::Concat(parts) => shortest_sequence(parts, alphabet),
    }
}

fn shortest_sequence(parts: &[Hir], alphabet: &Alphabet) -> Option<usize> {
    let mut total: usize = 0;
    let mut has_ended = false;
    for part in parts {
        let length = shortest_match(part, alphabet)?;
        let is_at_start = part.properties().look_set_prefix().contains(Look::Start);
        if (has_ended && length > 0) || (is_at_start && total > 0) {
            return None;
        }
        has_ended |= part.properties().look_set_suffix().contains(Look::End);
        total = total.saturating_add(length);
    }
    Some(total)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_alternatives_without_a_match_are_found() {
        let find = |pattern| unmatchable_alternative(pattern, &['a'..='z', '.'..='.'], 9);
        for pattern in ["a", "^a.*$", "a;?", "(a|;)b", r"\w{9}", "(?i)A|B", "(?x) a | b", "a|", "("]
        {
            assert_eq!(find(pattern), None, "{pattern}");
        }
        for pattern in ["a;b", "'a'", r"a\\.b", r"a\s+", "[A-Z]", "a{10}", "a$b", "a^b", "^$"] {
            assert_eq!(find(pattern), Some(pattern));
        }
        assert_eq!(find("a|b # note"), Some("b # note"));
    }
}
