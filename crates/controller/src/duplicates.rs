//! Finds duplicate names in a request. Uses sets, because a request can contain a million names.

use std::collections::BTreeSet;

/// Names that occur more than once.
pub(crate) struct Duplicates<Name> {
    /// Ordered by second occurrence.
    pub(crate) order: Vec<Name>,
    pub(crate) set: BTreeSet<Name>,
}

pub(crate) fn find_duplicates<Name: Clone + Ord>(
    names: impl Iterator<Item = Name>,
) -> Duplicates<Name> {
    let mut seen = BTreeSet::new();
    let mut duplicates = Duplicates { order: Vec::new(), set: BTreeSet::new() };
    for name in names {
        if !seen.insert(name.clone()) && duplicates.set.insert(name.clone()) {
            duplicates.order.push(name);
        }
    }
    duplicates
}

/// Yields the first item with each name, and whether that name is duplicated.
pub(crate) fn unique_by_name<Item, Name: Clone + Ord>(
    items: &[Item],
    name: impl Fn(&Item) -> Name,
) -> impl Iterator<Item = (&Item, bool)> {
    let duplicates = find_duplicates(items.iter().map(&name)).set;
    let mut passed = BTreeSet::new();
    items.iter().filter_map(move |item| {
        let name = name(item);
        let is_duplicate = duplicates.contains(&name);
        (!is_duplicate || passed.insert(name)).then_some((item, is_duplicate))
    })
}

#[cfg(test)]
mod tests {
    use super::{find_duplicates, unique_by_name};

    #[test]
    fn repeated_names_are_found_in_order() {
        let found = find_duplicates(["a", "b", "c", "b", "a", "b"].into_iter());
        assert_eq!(found.order, ["b", "a"]);
        assert!(found.set.contains("a") && !found.set.contains("c"));
    }

    #[test]
    fn duplicate_items_are_yielded_once_and_flagged() {
        let items = ["a", "b", "c", "b", "a", "b"];
        let passed: Vec<_> = unique_by_name(&items, |item| *item).collect();
        assert_eq!(passed, [(&"a", true), (&"b", true), (&"c", false)]);
    }
}
