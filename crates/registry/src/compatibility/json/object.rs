//! Compares object schemas: properties, additional properties and dependencies.
//!
//! A content model is open if it allows any undeclared property, closed if it allows none, and
//! partially open if a schema or pattern restricts them.

use std::collections::{BTreeMap, BTreeSet};

use super::scalar::limit;
use super::{Comparison, Side, changes};
use crate::compatibility::change::Differences;
use crate::schema::json_schema::{Kind, NodeId, ObjectRules, Rest};

type Object<'a> = (Side<'a>, &'a ObjectRules);

impl<'a> Comparison<'a> {
    pub(super) fn objects(
        &mut self,
        original: Object<'a>,
        update: Object<'a>,
        differences: &mut Differences,
    ) {
        let old = original.1;
        let new = update.1;
        let names: BTreeSet<&String> = old.properties.keys().chain(new.properties.keys()).collect();
        for name in names {
            match (old.properties.get(name), new.properties.get(name)) {
                (Some(old_property), Some(new_property)) => {
                    let path = format!("/properties/{name}");
                    self.compare_nested(
                        &path,
                        original.0.at(*old_property),
                        update.0.at(*new_property),
                        differences,
                    );
                    required(name, old, update.0, new, *new_property, differences);
                }
                (None, Some(property)) => {
                    self.added(name, *property, original, update, differences)
                }
                (Some(property), None) => {
                    self.removed(name, *property, original, update, differences)
                }
                (None, None) => {}
            }
        }
        self.additional(original, update, differences);
        self.unevaluated(
            original.0,
            old.unevaluated,
            update.0,
            new.unevaluated,
            &changes::UNEVALUATED_PROPERTIES,
            "/unevaluatedProperties",
            differences,
        );
        self.dependencies(original, update, differences);
        limit(
            old.max_properties,
            new.max_properties,
            &changes::MAX_PROPERTIES,
            "/maxProperties",
            differences,
        );
        limit(
            old.min_properties,
            new.min_properties,
            &changes::MIN_PROPERTIES,
            "/minProperties",
            differences,
        );
    }

    fn added(
        &mut self,
        name: &str,
        property: NodeId,
        original: Object<'a>,
        update: Object<'a>,
        differences: &mut Differences,
    ) {
        let path = format!("/properties/{name}");
        let added = update.0.at(property);
        let required = update.1.required.contains(name);
        let has_default = added.node().has_default;
        let cover = cover(original, name);
        if cover == Rest::Allowed {
            differences.add(
                match (required, has_default) {
                    (true, true) => {
                        changes::REQUIRED_PROPERTY_WITH_DEFAULT_ADDED_TO_OPEN_CONTENT_MODEL
                    }
                    (true, false) => changes::REQUIRED_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL,
                    _ if matches!(added.node().kind, Kind::Empty) => {
                        changes::PROPERTY_WITH_EMPTY_SCHEMA_ADDED_TO_OPEN_CONTENT_MODEL
                    }
                    _ => changes::OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL,
                },
                path,
            );
            return;
        }
        if let Rest::Schema(cover) = cover {
            let nested = self.compare(original.0.at(cover), added);
            differences.add_nested(&path, &nested);
            let covered = nested.are_compatible(self.policy);
            differences.add(
                if covered {
                    changes::PROPERTY_ADDED_IS_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL
                } else {
                    changes::PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL
                },
                path.clone(),
            );
        }
        differences.add(
            match (required, has_default) {
                (true, true) => {
                    changes::REQUIRED_PROPERTY_WITH_DEFAULT_ADDED_TO_UNOPEN_CONTENT_MODEL
                }
                (true, false) => changes::REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL,
                _ => changes::OPTIONAL_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL,
            },
            path,
        );
    }

    fn removed(
        &mut self,
        name: &str,
        property: NodeId,
        original: Object<'a>,
        update: Object<'a>,
        differences: &mut Differences,
    ) {
        let path = format!("/properties/{name}");
        let removed = original.0.at(property);
        let change = match cover(update, name) {
            Rest::Allowed => changes::PROPERTY_REMOVED_FROM_OPEN_CONTENT_MODEL,
            Rest::Denied if matches!(removed.node().kind, Kind::False) => {
                changes::PROPERTY_WITH_FALSE_REMOVED_FROM_CLOSED_CONTENT_MODEL
            }
            Rest::Denied => changes::PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL,
            Rest::Schema(cover) => {
                let nested = self.compare(removed, update.0.at(cover));
                differences.add_nested(&path, &nested);
                if nested.are_compatible(self.policy) {
                    changes::PROPERTY_REMOVED_IS_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL
                } else {
                    changes::PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL
                }
            }
        };
        differences.add(change, path);
    }

    fn additional(
        &mut self,
        original: Object<'a>,
        update: Object<'a>,
        differences: &mut Differences,
    ) {
        const PATH: &str = "/additionalProperties";
        match (original.1.additional, update.1.additional) {
            (Rest::Allowed, Rest::Allowed) | (Rest::Denied, Rest::Denied) => {}
            (_, Rest::Denied) => differences.add(changes::ADDITIONAL_PROPERTIES_REMOVED, PATH),
            (Rest::Denied, _) => differences.add(changes::ADDITIONAL_PROPERTIES_ADDED, PATH),
            (Rest::Allowed, Rest::Schema(_)) => {
                differences.add(changes::ADDITIONAL_PROPERTIES_NARROWED, PATH)
            }
            (Rest::Schema(_), Rest::Allowed) => {
                differences.add(changes::ADDITIONAL_PROPERTIES_EXTENDED, PATH)
            }
            (Rest::Schema(old), Rest::Schema(new)) => {
                self.compare_nested(PATH, original.0.at(old), update.0.at(new), differences);
            }
        }
    }

    fn dependencies(
        &mut self,
        original: Object<'a>,
        update: Object<'a>,
        differences: &mut Differences,
    ) {
        let old = &original.1.dependencies;
        let new = &update.1.dependencies;
        for name in keys(&old.members, &new.members) {
            let change = match (old.members.get(name), new.members.get(name)) {
                (None, _) => changes::DEPENDENCY_ARRAY_ADDED,
                (_, None) => changes::DEPENDENCY_ARRAY_REMOVED,
                (Some(old), Some(new)) if old == new => continue,
                (Some(old), Some(new)) if old.is_subset(new) => changes::DEPENDENCY_ARRAY_EXTENDED,
                (Some(old), Some(new)) if new.is_subset(old) => changes::DEPENDENCY_ARRAY_NARROWED,
                _ => changes::DEPENDENCY_ARRAY_CHANGED,
            };
            differences.add(change, format!("/dependencies/{name}"));
        }
        for name in keys(&old.schemas, &new.schemas) {
            let path = format!("/dependencies/{name}");
            match (old.schemas.get(name), new.schemas.get(name)) {
                (None, _) => differences.add(changes::DEPENDENCY_SCHEMA_ADDED, path),
                (_, None) => differences.add(changes::DEPENDENCY_SCHEMA_REMOVED, path),
                (Some(old), Some(new)) => {
                    self.compare_nested(&path, original.0.at(*old), update.0.at(*new), differences)
                }
            }
        }
    }
}

fn keys<'a, V>(old: &'a BTreeMap<String, V>, new: &'a BTreeMap<String, V>) -> BTreeSet<&'a String> {
    old.keys().chain(new.keys()).collect()
}

/// Reports a change in whether a property present in both schemas is required.
fn required(
    name: &str,
    old: &ObjectRules,
    update: Side<'_>,
    new: &ObjectRules,
    property: NodeId,
    differences: &mut Differences,
) {
    let path = format!("/required/{name}");
    match (old.required.contains(name), new.required.contains(name)) {
        (true, false) => differences.add(changes::REQUIRED_ATTRIBUTE_REMOVED, path),
        (false, true) if update.at(property).node().has_default => {
            differences.add(changes::REQUIRED_ATTRIBUTE_WITH_DEFAULT_ADDED, path);
        }
        (false, true) => differences.add(changes::REQUIRED_ATTRIBUTE_ADDED, path),
        _ => {}
    }
}

/// Returns the rule for an undeclared property. If the object has pattern properties, a name that
/// matches none of them is treated as denied unless a schema allows it.
fn cover((side, rules): Object<'_>, name: &str) -> Rest {
    let matching = rules
        .pattern_properties
        .iter()
        .find(|(pattern, _)| side.schema.matches_name(pattern, name));
    if let Some((_, schema)) = matching {
        return Rest::Schema(*schema);
    }
    match side.or_unevaluated(rules.additional, rules.unevaluated) {
        Rest::Allowed if !rules.pattern_properties.is_empty() => Rest::Denied,
        rest => rest,
    }
}
