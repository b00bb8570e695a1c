//! Compares array schemas: the positional items, and the rule for any additional items.

use super::scalar::limit;
use super::{Comparison, Side, changes};
use crate::compatibility::change::Differences;
use crate::schema::json_schema::{ArrayRules, Kind, Rest};

/// Returns the rule for the items after the positional items.
fn cover((side, rules): Array<'_>) -> Rest {
    side.or_unevaluated(rules.rest, rules.unevaluated)
}

type Array<'a> = (Side<'a>, &'a ArrayRules);

impl<'a> Comparison<'a> {
    pub(super) fn arrays(
        &mut self,
        original: Array<'a>,
        update: Array<'a>,
        differences: &mut Differences,
    ) {
        let old = original.1;
        let new = update.1;
        self.optional(original.0, old.all, update.0, new.all, "/items", differences);
        for index in 0..old.first.len().max(new.first.len()) {
            match (old.first.get(index), new.first.get(index)) {
                (Some(old), Some(new)) => {
                    self.compare_nested(
                        &format!("/items/{index}"),
                        original.0.at(*old),
                        update.0.at(*new),
                        differences,
                    );
                }
                (None, _) => self.item_added(index, original, update, differences),
                (_, None) => self.item_removed(index, original, update, differences),
            }
        }
        self.rest(original, update, differences);
        self.unevaluated(
            original.0,
            old.unevaluated,
            update.0,
            new.unevaluated,
            &changes::UNEVALUATED_ITEMS,
            "/unevaluatedItems",
            differences,
        );
        limit(old.max_items, new.max_items, &changes::MAX_ITEMS, "/maxItems", differences);
        limit(old.min_items, new.min_items, &changes::MIN_ITEMS, "/minItems", differences);
        match (old.unique, new.unique) {
            (false, true) => differences.add(changes::UNIQUE_ITEMS_ADDED, "/uniqueItems"),
            (true, false) => differences.add(changes::UNIQUE_ITEMS_REMOVED, "/uniqueItems"),
            _ => {}
        }
        // The `contains` schema is not compared, only the number of items that must match it.
        limit(
            old.max_contains,
            new.max_contains,
            &changes::MAX_CONTAINS,
            "/maxContains",
            differences,
        );
        limit(
            old.min_contains,
            new.min_contains,
            &changes::MIN_CONTAINS,
            "/minContains",
            differences,
        );
    }

    fn item_added(
        &mut self,
        index: usize,
        original: Array<'a>,
        update: Array<'a>,
        differences: &mut Differences,
    ) {
        let path = format!("/items/{index}");
        let added = update.0.at(update.1.first[index]);
        let change = match cover(original) {
            Rest::Allowed if matches!(added.node().kind, Kind::Empty) => {
                changes::ITEM_WITH_EMPTY_SCHEMA_ADDED_TO_OPEN_CONTENT_MODEL
            }
            Rest::Allowed => changes::ITEM_ADDED_TO_OPEN_CONTENT_MODEL,
            Rest::Denied => changes::ITEM_ADDED_TO_CLOSED_CONTENT_MODEL,
            Rest::Schema(cover) => {
                let nested = self.compare(original.0.at(cover), added);
                differences.add_nested(&path, &nested);
                if nested.are_compatible(self.policy) {
                    changes::ITEM_ADDED_IS_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL
                } else {
                    changes::ITEM_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL
                }
            }
        };
        differences.add(change, path);
    }

    fn item_removed(
        &mut self,
        index: usize,
        original: Array<'a>,
        update: Array<'a>,
        differences: &mut Differences,
    ) {
        let path = format!("/items/{index}");
        let removed = original.0.at(original.1.first[index]);
        let change = match cover(update) {
            Rest::Allowed => changes::ITEM_REMOVED_FROM_OPEN_CONTENT_MODEL,
            Rest::Denied if matches!(removed.node().kind, Kind::False) => {
                changes::ITEM_WITH_FALSE_REMOVED_FROM_CLOSED_CONTENT_MODEL
            }
            Rest::Denied => changes::ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL,
            Rest::Schema(cover) => {
                let nested = self.compare(removed, update.0.at(cover));
                differences.add_nested(&path, &nested);
                if nested.are_compatible(self.policy) {
                    changes::ITEM_REMOVED_IS_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL
                } else {
                    changes::ITEM_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL
                }
            }
        };
        differences.add(change, path);
    }

    fn rest(&mut self, original: Array<'a>, update: Array<'a>, differences: &mut Differences) {
        const ADDITIONAL: &str = "/additionalItems";
        match (original.1.rest, update.1.rest) {
            (Rest::Allowed, Rest::Allowed) | (Rest::Denied, Rest::Denied) => {}
            (Rest::Schema(old), Rest::Schema(new)) => {
                self.compare_nested(ADDITIONAL, original.0.at(old), update.0.at(new), differences);
            }
            (Rest::Allowed, Rest::Schema(_)) => {
                differences.add(changes::ADDITIONAL_ITEMS_NARROWED, ADDITIONAL)
            }
            (Rest::Schema(_), Rest::Allowed) => {
                differences.add(changes::ADDITIONAL_ITEMS_EXTENDED, ADDITIONAL)
            }
            (_, Rest::Denied) => differences.add(changes::ADDITIONAL_ITEMS_REMOVED, ADDITIONAL),
            (Rest::Denied, _) => differences.add(changes::ADDITIONAL_ITEMS_ADDED, ADDITIONAL),
        }
    }
}
