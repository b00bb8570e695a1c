//! Suggests corrections for a misspelled name, as argparse4j does.
//!
//! The edit costs and the similarity threshold are the same as git's. This module performs no I/O.

const SWAP: usize = 0;
const SUBSTITUTION: usize = 2;
const ADDITION: usize = 1;
const DELETION: usize = 4;
const DISTANCE_LIMIT: usize = 7;

/// Returns `Did you mean:` followed by the names most similar to `word`, or an empty string if none
/// is similar.
pub(super) fn suggestion<'a>(word: &str, names: impl Iterator<Item = &'a str>) -> String {
    let similar = similar(word, names);
    if similar.is_empty() {
        return String::new();
    }
    let listed: String = similar.iter().map(|name| format!("\t{name}\n")).collect();
    format!("\nDid you mean:\n{listed}")
}

/// Returns the name most similar to `word`, if any is similar enough. Of several names that
/// `word` abbreviates, it returns the shortest.
pub fn most_similar<'a>(word: &str, names: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    similar(word, names).into_iter().min_by_key(|name| name.len())
}

/// Returns the names with the smallest edit distance to `word`, sorted, or nothing if that distance
/// is too large.
fn similar<'a>(word: &str, names: impl Iterator<Item = &'a str>) -> Vec<&'a str> {
    let bare = |name: &'a str| name.trim_start_matches('-');
    let mut known: Vec<(usize, &str)> = names
        .filter(|name| bare(name).len() > 1)
        .map(|name| (edit_distance(word, bare(name)), name))
        .collect();
    known.sort_unstable();
    let min = known.first().map_or(DISTANCE_LIMIT, |(min, _)| *min);
    let is_closest = |(distance, _): &(usize, &str)| *distance == min && min < DISTANCE_LIMIT;
    known.into_iter().take_while(is_closest).map(|(_, name)| name).collect()
}

fn edit_distance(word: &str, name: &str) -> usize {
    if name.starts_with(word) {
        return 0;
    }
    let word: Vec<char> = word.chars().collect();
    let name: Vec<char> = name.chars().collect();
    let mut costs = vec![(0..=name.len()).collect::<Vec<usize>>()];
    for row in 1..=word.len() {
        let mut next = vec![row; name.len() + 1];
        for column in 1..=name.len() {
            let same = word[row - 1] == name[column - 1];
            let mut cost = costs[row - 1][column - 1] + if same { 0 } else { SUBSTITUTION };
            let swapped = row >= 2
                && column >= 2
                && !same
                && word[row - 2] == name[column - 1]
                && word[row - 1] == name[column - 2];
            if swapped {
                cost = cost.min(costs[row - 2][column - 2] + SWAP);
            }
            cost = cost.min(costs[row - 1][column] + DELETION).min(next[column - 1] + ADDITION);
            next[column] = cost;
        }
        costs.push(next);
    }
    costs[word.len()][name.len()]
}

#[cfg(test)]
mod tests {
    use super::{most_similar, suggestion};

    #[test]
    fn the_shortest_completion_is_the_most_similar() {
        let names = ["partition-size-limit-per-response", "partitions"];
        assert_eq!(most_similar("partition", names.into_iter()), Some("partitions"));
    }

    #[test]
    fn most_similar_names_are_suggested() {
        let names = ["info", "format", "version-mapping", "random-uuid"];
        for (word, expected) in [
            ("foo", "\nDid you mean:\n\tformat\n\tinfo\n"),
            ("ifno", "\nDid you mean:\n\tinfo\n"),
            ("rand", "\nDid you mean:\n\trandom-uuid\n"),
            ("xxxxxxxxxx", ""),
        ] {
            assert_eq!(suggestion(word, names.into_iter()), expected, "{word}");
        }
    }
}
