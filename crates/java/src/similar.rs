//! Suggests corrections for misspelled names.

use strsim::osa_distance;

/// Maximum edit distance, regardless of the name's length.
const EDITS_MAX: usize = 4;

/// Returns the candidate with the smallest case-insensitive edit distance from `word`, or `None` if
/// none is close.
pub fn nearest<'c>(word: &str, candidates: impl IntoIterator<Item = &'c str>) -> Option<&'c str> {
    let lowercase = word.to_lowercase();
    let edits =
        |candidate: &'c str| (osa_distance(&lowercase, &candidate.to_lowercase()), candidate);
    let (distance, candidate) = candidates.into_iter().map(edits).min()?;
    (distance <= (1 + lowercase.chars().count() / 4).min(EDITS_MAX)).then_some(candidate)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nearest_corrects_misspelled_names() {
        let known =
            ["log.retention.ms", "auto.create.topics.enable", "log.cleaner.enable", "ROWTIME"];
        for (word, expected) in [
            ("auto.create.topics.enabe", Some("auto.create.topics.enable")),
            ("log.cleaner.enabled", Some("log.cleaner.enable")),
            ("log.retenton.ms", Some("log.retention.ms")),
            ("Rowtmie", Some("ROWTIME")),
            ("something.else.entirely", None),
            ("x", None),
        ] {
            assert_eq!(nearest(word, known), expected, "{word}");
        }
        assert_eq!(nearest("x", []), None);
    }
}
