//! The syntax of patterns, which is that of ECMA-262 with some of Java's extensions.

use ottla_java::regex::lenient_escape;

/// Returns a defect that makes a pattern invalid in both ECMA-262 and Java. Anything else is
/// accepted, even if the engine does not support it.
pub(in crate::schema::json_schema) fn find_defect(pattern: &str) -> Option<&'static str> {
    // The dialects disagree about where these constructs end.
    if [r"\Q", "[]", "[^]", "(?x"].iter().any(|construct| pattern.contains(construct)) {
        return None;
    }
    let mut open_groups = 0_usize;
    let mut is_in_class = false;
    let mut previous = '|';
    let mut rest = pattern.chars();
    while let Some(character) = rest.next() {
        match character {
            '\\' if rest.next().is_none() => return Some("it ends with a backslash"),
            '[' if is_in_class => return None,
            '[' => is_in_class = true,
            ']' => is_in_class = false,
            _ if is_in_class => {}
            '(' => open_groups += 1,
            ')' if open_groups == 0 => return Some("a parenthesis is not opened"),
            ')' => open_groups -= 1,
            '*' | '+' | '?' if previous == '|' || previous == '(' && character != '?' => {
                return Some("a quantifier has nothing to repeat");
            }
            _ => {}
        }
        previous = character;
    }
    if is_in_class {
        return Some("a character class is not closed");
    }
    (open_groups > 0).then_some("a parenthesis is not closed")
}

/// Translates a pattern to the syntax of the engine. Java nests character classes, while ECMA-262
/// reads `[` in a class literally.
pub(super) fn translate(pattern: &str, nests_classes: bool) -> String {
    let mut translated = String::new();
    // Whether the members of each open class are negated.
    let mut open_classes = Vec::new();
    // Whether the previous item is a character that a range can start with.
    let mut can_start_range = false;
    let mut is_in_range = false;
    let mut rest = pattern.chars();
    while let Some(character) = rest.next() {
        let depth = open_classes.len();
        let is_negated = open_classes.last() == Some(&true);
        if character == '\\'
            && let Some((escape, after)) = lenient_escape(rest.as_str(), is_negated)
        {
            translated.push_str(&escape);
            rest = after.chars();
            can_start_range = !escape.starts_with('[') && !is_in_range;
            is_in_range = false;
            continue;
        }
        let mut is_character = true;
        match character {
            '\\' => match rest.next() {
                Some(literal @ ('<' | '>')) => translated.push(literal),
                Some('0') if !rest.as_str().starts_with(|next: char| next.is_ascii_digit()) => {
                    translated.push_str(r"\x00");
                }
                Some(escaped) if is_class(escaped) => {
                    translated.push_str(class(escaped));
                    is_character = false;
                }
                Some(property @ ('p' | 'P')) => {
                    let after = rest.as_str();
                    let (name, after) = after.split_at(property_name_length(after));
                    translated.extend(['\\', property]);
                    translated.push_str(name);
                    rest = after.chars();
                    is_character = false;
                }
                escaped => {
                    translated.push('\\');
                    translated.extend(escaped);
                }
            },
            '[' if depth == 0 && !nests_classes && rest.as_str().starts_with("^]") => {
                translated.push_str(r"[\s\S]");
                rest.nth(1);
            }
            '[' if depth == 0 || nests_classes => {
                translated.push('[');
                open_classes.push(is_negated != rest.as_str().starts_with('^'));
                if let Some(after) = rest.as_str().strip_prefix('^') {
                    translated.push('^');
                    rest = after.chars();
                }
                is_character = false;
            }
            ']' if depth > 0 => {
                translated.push(']');
                open_classes.pop();
                is_character = false;
            }
            '-' if depth > 0 && can_start_range && can_end_range(rest.as_str()) => {
                translated.push('-');
                (can_start_range, is_in_range) = (false, true);
                continue;
            }
            '[' | '-' | '~' if depth > 0 => translated.extend(['\\', character]),
            _ => translated.push(character),
        }
        can_start_range = is_character && !is_in_range;
        is_in_range = false;
    }
    translated
}

fn can_end_range(rest: &str) -> bool {
    match rest.strip_prefix('\\') {
        Some(escaped) => {
            !escaped.starts_with(is_class) && !escaped.starts_with(['p', 'P', 'h', 'H', 'V'])
        }
        None => !rest.starts_with(']'),
    }
}

/// Returns the length of the name that follows `\p`: either text in braces or a single letter.
fn property_name_length(rest: &str) -> usize {
    if rest.starts_with('{') {
        rest.find('}').map_or(rest.len(), |end| end + 1)
    } else {
        rest.chars().next().map_or(0, char::len_utf8)
    }
}

fn is_class(escaped: char) -> bool {
    matches!(escaped, 'd' | 'D' | 'w' | 'W' | 's' | 'S')
}

/// Returns the class that an escape stands for. Classes nest, so it is also valid within brackets.
fn class(escaped: char) -> &'static str {
    match escaped {
        'd' => "[0-9]",
        'D' => "[^0-9]",
        'w' => "[0-9A-Z_a-z]",
        'W' => "[^0-9A-Z_a-z]",
        's' => r"[\s\x{feff}]",
        _ => r"[^\s\x{feff}]",
    }
}

/// Rewrites a translated pattern so that the engine counts repetitions instead of expanding them
/// into an automaton. Also returns the number of character classes.
///
/// The engine does so for every repetition that contains a lookahead. Each class is therefore
/// preceded by a lookahead that has no effect on the result. That lookahead backtracks once, so
/// the limit on backtracking also limits the characters that are compared.
pub(super) fn with_counted_repetitions(pattern: &str) -> (String, usize) {
    let mut rewritten = String::new();
    let mut classes = 0;
    let mut rest = pattern;
    while !rest.is_empty() {
        let (item, after) = rest.split_at(item_length(rest));
        if item.starts_with(['[', '.']) || item.starts_with(r"\p") || item.starts_with(r"\P") {
            rewritten.extend([r"(?:(?!\z)", item, ")"]);
            classes += 1;
        } else {
            rewritten.push_str(item);
        }
        rest = after;
    }
    (rewritten, classes)
}

/// Returns the length of the class, escape or character at the start of a translated pattern.
fn item_length(pattern: &str) -> usize {
    let mut depth = 0_usize;
    let mut rest = pattern.chars();
    while let Some(character) = rest.next() {
        match character {
            '\\' => {
                let is_property = matches!(rest.next(), Some('p' | 'P'));
                if is_property {
                    let after = rest.as_str();
                    rest = after[property_name_length(after)..].chars();
                }
            }
            '[' => depth += 1,
            ']' => depth = depth.saturating_sub(1),
            _ => {}
        }
        if depth == 0 {
            break;
        }
    }
    pattern.len() - rest.as_str().len()
}
