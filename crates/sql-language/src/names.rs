//! The spellings of a name. Without quotes, it folds to uppercase in ksqlDB's language, and to
//! lowercase in PostgreSQL's.

/// Returns a name that ksqlDB's language has stored, as PostgreSQL's language shows it.
pub fn shown(name: &str) -> String {
    if name.contains(char::is_lowercase) { name.to_owned() } else { name.to_lowercase() }
}

/// Returns true if two names differ at most in case.
pub fn are_similar(left: &str, right: &str) -> bool {
    if left.is_ascii() && right.is_ascii() {
        left.eq_ignore_ascii_case(right)
    } else {
        left.to_uppercase() == right.to_uppercase()
    }
}

/// Returns the position of a name. A name that could have been folded also finds the only name
/// that differs in case.
pub fn find<'n>(name: &str, names: impl Iterator<Item = &'n str> + Clone) -> Option<usize> {
    names.clone().position(|other| other == name).or_else(|| {
        let is_mixed = name.contains(char::is_lowercase) && name.contains(char::is_uppercase);
        let mut similar = names.enumerate().filter(|(_, other)| are_similar(name, other));
        similar.next().filter(|_| !is_mixed && similar.next().is_none()).map(|(index, _)| index)
    })
}
