//! Finds the entries of lists that can never match a topic or a principal.

use ottla_re2::unmatchable_alternative;
use ottla_settings::{Kind, list_items};

use super::report::shorten;
use super::{Entry, Scope};
use crate::topic_name;

/// Checks a regular expression for topic names, or a list of them.
pub(super) fn topic_patterns(_: &Scope<'_>, entry: Entry<'_>) -> Option<String> {
    let find = |text| unmatchable_alternative(text, topic_name::ALPHABET, topic_name::LENGTH_MAX);
    let found = match entry.key?.kind {
        Kind::List => list_items(entry.value).find_map(find),
        _ => find(entry.value),
    };
    found.map(matches_no_topic)
}

/// Finds an expression that is enclosed in the square brackets of `kafka-configs.sh`.
pub(super) fn bracketed_pattern(_: &Scope<'_>, entry: Entry<'_>) -> Option<String> {
    let inner = entry.value.strip_prefix('[')?.strip_suffix(']')?;
    (!inner.contains(']')).then(|| {
        "is enclosed in square brackets, so it matches only names of one character".to_owned()
    })
}

/// Checks a list of topic names or of their prefixes.
pub(super) fn topic_names(_: &Scope<'_>, entry: Entry<'_>) -> Option<String> {
    let is_illegal = |name: &&str| {
        name.len() > topic_name::LENGTH_MAX || !name.chars().all(topic_name::is_legal_character)
    };
    list_items(entry.value).find(is_illegal).map(matches_no_topic)
}

fn matches_no_topic(item: &str) -> String {
    format!("contains `{}`, which cannot match any topic name", shorten(item))
}

/// Checks a list of principals. The result gives only the position of an entry, because
/// DescribeConfigs hides these lists.
pub(super) fn principals(list: &str, separator: char, types: &[&str]) -> Option<String> {
    let entries = list.split(separator).map(str::trim).filter(|entry| !entry.is_empty());
    entries.zip(1..).find_map(|(principal, number)| {
        let (kind, name) = principal.split_once(':')?;
        let reason = if !types.contains(&kind) {
            format!("its type is not {}", types.join(" or "))
        } else if name.contains("User:") || name.contains("Group:") {
            format!("only `{separator}` separates principals")
        } else if name.ends_with('*') {
            "wildcards are not supported".to_owned()
        } else if name.is_empty() {
            "its name is empty".to_owned()
        } else if name.starts_with([' ', '"', '\''])
            || name.ends_with([',', ';'])
            || has_comment(name)
        {
            "spaces, quotes, punctuation and comments are part of the name".to_owned()
        } else {
            return None;
        };
        Some(format!("matches no principal with entry {number}, because {reason}"))
    })
}

/// Returns true if a value ends with a comment, which a properties file does not remove.
pub(super) fn has_comment(value: &str) -> bool {
    value.contains(" #") || value.contains("\t#")
}

/// Finds a Kerberos rule, `RULE:[n:format](filter)...`, that applies to no principal.
pub(super) fn kerberos_rules(_: &Scope<'_>, entry: Entry<'_>) -> Option<String> {
    list_items(entry.value).zip(1..).find_map(|(rule, number)| {
        let (count, rest) = rule.strip_prefix("RULE:[")?.split_once(':')?;
        let (format, rest) = rest.split_once(']')?;
        let (filter, rest) =
            rest.strip_prefix('(').and_then(|body| body.split_once(')')).unwrap_or(("", rest));
        // The parts of a principal contain neither separator, so only the format can add them.
        let separators = ['/', '@'];
        let mut alphabet = vec!['\0'..='.', '0'..='?', 'A'..=char::MAX];
        let added = separators.into_iter().filter(|separator| format.contains(*separator));
        alphabet.extend(added.map(|separator| separator..=separator));
        let reason = if count == "0" {
            "every principal has at least one component"
        } else if unmatchable_alternative(filter, &alphabet, usize::MAX) == Some(filter) {
            "its filter cannot match the string that its format builds"
        } else if format.contains(separators) && !rest.starts_with("s/") {
            "a user name cannot contain `@` or `/`"
        } else {
            return None;
        };
        Some(format!("maps no principal with rule {number}, because {reason}"))
    })
}
