//! Finds duplicate names in a request. Uses sets, because a request can contain a million names.

use std::collections::BTreeSet;

/// Names that occur more than once.
pub(crate) struct Repeated<Name> {
    /// Ordered by second occurrence.
    pub(crate) order: Vec<Name>,
    pub(crate) set: BTreeSet<Name>,
}

pub(crate) fn repeated<Name: Clone + Ord>(names: impl Iterator<Item = Name>) -> Repeated<Name> {
    let mut seen = BTreeSet::new();
    let mut repeated = Repeated { order: Vec::new(), set: BTreeSet::new() };
    for name in names {
        if !seen.insert(name.clone()) && repeated.set.insert(name.clone()) {
            repeated.order.push(name);
        }
    }
    repeated
}

/// Yields the first item with each name, and whether that name is duplicated.
pub(crate) fn once_each<Item, Name: Clone + Ord>(
    items: &[Item],
    name: impl Fn(&Item) -> Name,
) -> impl Iterator<Item = (&Item, bool)> {
    let repeated = repeated(items.iter().map(&name)).set;
    let mut passed = BTreeSet::new();
    items.iter().filter_map(move |item| {
        let name = name(item);
        let is_repeated = repeated.contains(&name);
        (!is_repeated || passed.insert(name)).then_some((item, is_repeated))
    })
}

#[cfg(test)]
mod tests {
    use super::{once_each, repeated};

    #[test]
    fn repeated_names_are_found_in_order() {
        let found = repeated(["a", "b", "c", "b", "a", "b"].into_iter());
        assert_eq!(found.order, ["b", "a"]);
        assert!(found.set.contains("a") && !found.set.contains("c"));
    }

    #[test]
    fn repeated_items_come_once_and_marked() {
        let items = ["a", "b", "c", "b", "a", "b"];
        let passed: Vec<_> = once_each(&items, |item| *item).collect();
        assert_eq!(passed, [(&"a", true), (&"b", true), (&"c", false)]);
    }
}
