//! Pure. Regular expressions in RE2 syntax, with the same error messages as Kafka's RE2 library.

mod alphabet;

pub use alphabet::{Alphabet, unmatchable_alternative};
pub use regex::{Regex, escape};
use regex_syntax::ast::{Ast, ErrorKind, RepetitionKind, RepetitionRange};

/// Largest count in `{n}`.
const REPEAT_MAX: u32 = 1_000;

/// Checks that `pattern` is a valid RE2 expression.
///
/// # Errors
/// Returns RE2's error message.
pub fn check(pattern: &str) -> Result<(), &'static str> {
    let parsed = regex_syntax::ast::parse::Parser::new().parse(pattern);
    let ast = parsed.map_err(|error| describe(error.kind()))?;
    check_repetitions(&ast)?;
    match regex_syntax::Parser::new().parse(pattern) {
        Ok(_) => Ok(()),
        Err(_) => Err("invalid character class range"),
    }
}

/// Compiles a pattern that must match the whole string.
///
/// # Errors
/// Returns RE2's error message if the pattern is invalid or too large.
pub fn whole_match(pattern: &str) -> Result<Regex, &'static str> {
    check(pattern)?;
    Regex::new(&format!(r"\A(?:{pattern})\z")).map_err(|_| "expression too large")
}

/// Rejects directly nested repetitions and counts above `REPEAT_MAX`, as RE2 does.
fn check_repetitions(ast: &Ast) -> Result<(), &'static str> {
    match ast {
        Ast::Repetition(repetition) => {
            if matches!(*repetition.ast, Ast::Repetition(_)) {
                return Err("invalid nested repetition operator");
            }
            let largest = match &repetition.op.kind {
                RepetitionKind::Range(
                    RepetitionRange::Exactly(count)
                    | RepetitionRange::AtLeast(count)
                    | RepetitionRange::Bounded(_, count),
                ) => *count,
                _ => 0,
            };
            if largest > REPEAT_MAX {
                return Err("invalid repeat count");
            }
            check_repetitions(&repetition.ast)
        }
        Ast::Group(group) => check_repetitions(&group.ast),
        Ast::Alternation(alternation) => alternation.asts.iter().try_for_each(check_repetitions),
        Ast::Concat(concat) => concat.asts.iter().try_for_each(check_repetitions),
        _ => Ok(()),
    }
}

fn describe(kind: &ErrorKind) -> &'static str {
    match kind {
        ErrorKind::GroupUnclosed => "missing closing )",
        ErrorKind::GroupUnopened => "regexp/syntax: internal error",
        ErrorKind::ClassUnclosed => "missing closing ]",
        ErrorKind::RepetitionMissing => "missing argument to repetition operator",
        ErrorKind::RepetitionCountInvalid => "invalid repeat count",
        ErrorKind::EscapeUnexpectedEof => "trailing backslash at end of expression",
        ErrorKind::EscapeUnrecognized
        | ErrorKind::EscapeHexEmpty
        | ErrorKind::EscapeHexInvalid
        | ErrorKind::EscapeHexInvalidDigit
        | ErrorKind::UnsupportedBackreference => "invalid escape sequence",
        ErrorKind::GroupNameDuplicate { .. } => "duplicate capture group name",
        ErrorKind::GroupNameEmpty
        | ErrorKind::GroupNameInvalid
        | ErrorKind::GroupNameUnexpectedEof => "invalid named capture",
        ErrorKind::FlagDanglingNegation
        | ErrorKind::FlagDuplicate { .. }
        | ErrorKind::FlagRepeatedNegation { .. }
        | ErrorKind::FlagUnexpectedEof
        | ErrorKind::FlagUnrecognized
        | ErrorKind::UnsupportedLookAround => "invalid or unsupported Perl syntax",
        _ => "invalid character class range",
    }
}

#[cfg(test)]
mod tests {
    use super::{check, whole_match};

    #[test]
    fn pattern_matches_the_whole_text() {
        let regex = whole_match("a|ab").expect("a pattern");
        let matched: Vec<&str> =
            ["a", "ab", "abc", "xa", ""].into_iter().filter(|text| regex.is_match(text)).collect();
        assert_eq!(matched, ["a", "ab"]);
        assert_eq!(whole_match("((a{1000}){100}){100}").err(), Some("expression too large"));
    }

    #[test]
    fn invalid_patterns_get_the_messages_of_kafka() {
        // The expected results come from `kafka-consumer-groups.sh --validate-regex` in Apache
        // Kafka 4.3.1.
        for (pattern, expected) in [
            ("a.*", Ok(())),
            ("(a|b)+?[[:alpha:]]{2,3}", Ok(())),
            ("a(", Err("missing closing )")),
            ("[a", Err("missing closing ]")),
            ("*a", Err("missing argument to repetition operator")),
            ("a)", Err("regexp/syntax: internal error")),
            ("[b-a]", Err("invalid character class range")),
            ("a**", Err("invalid nested repetition operator")),
            ("a{1,2}{3}", Err("invalid nested repetition operator")),
            ("a{2,1}", Err("invalid repeat count")),
            ("(a{2000})", Err("invalid repeat count")),
            ("\\k", Err("invalid escape sequence")),
            ("\\", Err("trailing backslash at end of expression")),
            ("(?z)", Err("invalid or unsupported Perl syntax")),
            ("(?=a)", Err("invalid or unsupported Perl syntax")),
            ("(?P<n", Err("invalid named capture")),
            ("(?P<n>a)(?P<n>b)", Err("duplicate capture group name")),
            ("\\pX", Err("invalid character class range")),
        ] {
            assert_eq!(check(pattern), expected, "{pattern}");
        }
    }
}
