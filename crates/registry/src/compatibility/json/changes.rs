//! The kinds of JSON Schema differences, named as in Confluent Schema Registry.

use crate::compatibility::change::Change;

const fn compatible(name: &'static str) -> Change {
    Change::compatible(name)
}

const fn incompatible(name: &'static str, description: &'static str) -> Change {
    Change::incompatible(name, description)
}

/// The possible changes to a keyword that sets a limit.
pub struct Limit {
    pub added: Change,
    pub removed: Change,
    pub increased: Change,
    pub decreased: Change,
}

const ADDED: &str =
    "The keyword at path '{path}' in the {reader} schema is not present in the {writer} schema";
const NARROWER: &str = "The value at path '{path}' is more restrictive in the {reader} schema than in the {writer} schema";

impl Limit {
    /// Defines an upper limit, which may only increase. `names` are in the order added, removed,
    /// increased, decreased.
    const fn upper(names: [&'static str; 4]) -> Self {
        let [added, removed, increased, decreased] = names;
        Self {
            added: incompatible(added, ADDED),
            removed: compatible(removed),
            increased: compatible(increased),
            decreased: incompatible(decreased, NARROWER),
        }
    }

    /// Defines a lower limit, which may only decrease. `names` are in the same order as for
    /// `upper`.
    const fn lower(names: [&'static str; 4]) -> Self {
        let [added, removed, increased, decreased] = names;
        Self {
            added: incompatible(added, ADDED),
            removed: compatible(removed),
            increased: incompatible(increased, NARROWER),
            decreased: compatible(decreased),
        }
    }
}

pub const ID_CHANGED: Change = compatible("ID_CHANGED");
pub const TITLE_CHANGED: Change = compatible("TITLE_CHANGED");
pub const DESCRIPTION_CHANGED: Change = compatible("DESCRIPTION_CHANGED");
pub const DEFAULT_CHANGED: Change = compatible("DEFAULT_CHANGED");

pub const TYPE_CHANGED: Change = incompatible(
    "TYPE_CHANGED",
    "The type at path '{path}' in the {reader} schema is different from the {writer} schema",
);
pub const TYPE_EXTENDED: Change = compatible("TYPE_EXTENDED");
pub const TYPE_NARROWED: Change = incompatible(
    "TYPE_NARROWED",
    "The type at path '{path}' in the {reader} schema is narrower than in the {writer} schema",
);
pub const SCHEMA_ADDED: Change = incompatible(
    "SCHEMA_ADDED",
    "The {reader} schema has a schema at path '{path}' which the {writer} schema does not have",
);
pub const TOO_MANY_COMPARISONS: Change = incompatible(
    "TOO_MANY_COMPARISONS",
    "The schemas at path '{path}' have too many choices to be compared",
);
pub const SCHEMA_REMOVED: Change = compatible("SCHEMA_REMOVED");

pub const MAX_LENGTH: Limit = Limit::upper([
    "MAX_LENGTH_ADDED",
    "MAX_LENGTH_REMOVED",
    "MAX_LENGTH_INCREASED",
    "MAX_LENGTH_DECREASED",
]);
pub const MIN_LENGTH: Limit = Limit::lower([
    "MIN_LENGTH_ADDED",
    "MIN_LENGTH_REMOVED",
    "MIN_LENGTH_INCREASED",
    "MIN_LENGTH_DECREASED",
]);
pub const PATTERN_ADDED: Change = incompatible("PATTERN_ADDED", ADDED);
pub const PATTERN_REMOVED: Change = compatible("PATTERN_REMOVED");
pub const PATTERN_CHANGED: Change = incompatible(
    "PATTERN_CHANGED",
    "The pattern at path '{path}' in the {reader} schema is different from the {writer} schema",
);

pub const MAXIMUM: Limit =
    Limit::upper(["MAXIMUM_ADDED", "MAXIMUM_REMOVED", "MAXIMUM_INCREASED", "MAXIMUM_DECREASED"]);
pub const MINIMUM: Limit =
    Limit::lower(["MINIMUM_ADDED", "MINIMUM_REMOVED", "MINIMUM_INCREASED", "MINIMUM_DECREASED"]);
pub const EXCLUSIVE_MAXIMUM: Limit = Limit::upper([
    "EXCLUSIVE_MAXIMUM_ADDED",
    "EXCLUSIVE_MAXIMUM_REMOVED",
    "EXCLUSIVE_MAXIMUM_INCREASED",
    "EXCLUSIVE_MAXIMUM_DECREASED",
]);
pub const EXCLUSIVE_MINIMUM: Limit = Limit::lower([
    "EXCLUSIVE_MINIMUM_ADDED",
    "EXCLUSIVE_MINIMUM_REMOVED",
    "EXCLUSIVE_MINIMUM_INCREASED",
    "EXCLUSIVE_MINIMUM_DECREASED",
]);
pub const MULTIPLE_OF_ADDED: Change = incompatible("MULTIPLE_OF_ADDED", ADDED);
pub const MULTIPLE_OF_REMOVED: Change = compatible("MULTIPLE_OF_REMOVED");
pub const MULTIPLE_OF_REDUCED: Change = compatible("MULTIPLE_OF_REDUCED");
pub const MULTIPLE_OF_EXPANDED: Change = incompatible("MULTIPLE_OF_EXPANDED", NARROWER);
pub const MULTIPLE_OF_CHANGED: Change = incompatible(
    "MULTIPLE_OF_CHANGED",
    "The multipleOf at path '{path}' in the {reader} schema does not divide that of the {writer} schema",
);

pub const REQUIRED_ATTRIBUTE_ADDED: Change = incompatible(
    "REQUIRED_ATTRIBUTE_ADDED",
    "The {reader} schema requires the property at path '{path}' which the {writer} schema does not require",
);
pub const REQUIRED_ATTRIBUTE_WITH_DEFAULT_ADDED: Change =
    compatible("REQUIRED_ATTRIBUTE_WITH_DEFAULT_ADDED");
pub const REQUIRED_ATTRIBUTE_REMOVED: Change = compatible("REQUIRED_ATTRIBUTE_REMOVED");
pub const MAX_PROPERTIES: Limit = Limit::upper([
    "MAX_PROPERTIES_ADDED",
    "MAX_PROPERTIES_REMOVED",
    "MAX_PROPERTIES_INCREASED",
    "MAX_PROPERTIES_DECREASED",
]);
pub const MIN_PROPERTIES: Limit = Limit::lower([
    "MIN_PROPERTIES_ADDED",
    "MIN_PROPERTIES_REMOVED",
    "MIN_PROPERTIES_INCREASED",
    "MIN_PROPERTIES_DECREASED",
]);

/// The possible changes to `unevaluatedProperties` or `unevaluatedItems`. "Added" and "removed"
/// refer to the permission to have such properties or items, not to the keyword.
pub struct Unevaluated {
    pub added: Change,
    pub extended: Change,
    pub removed: Change,
    pub narrowed: Change,
}

const UNEVALUATED: &str =
    "The {reader} schema allows less at path '{path}' than the {writer} schema";

pub const UNEVALUATED_PROPERTIES: Unevaluated = Unevaluated {
    added: compatible("UNEVALUATED_PROPERTIES_ADDED"),
    extended: compatible("UNEVALUATED_PROPERTIES_EXTENDED"),
    removed: Change::compatible_if_lenient("UNEVALUATED_PROPERTIES_REMOVED", UNEVALUATED),
    narrowed: Change::compatible_if_lenient("UNEVALUATED_PROPERTIES_NARROWED", UNEVALUATED),
};

pub const ADDITIONAL_PROPERTIES_ADDED: Change = compatible("ADDITIONAL_PROPERTIES_ADDED");
pub const ADDITIONAL_PROPERTIES_REMOVED: Change = Change::compatible_if_lenient(
    "ADDITIONAL_PROPERTIES_REMOVED",
    "The {reader} schema allows no additional properties at path '{path}' which the {writer} schema allows",
);
pub const ADDITIONAL_PROPERTIES_EXTENDED: Change = compatible("ADDITIONAL_PROPERTIES_EXTENDED");
pub const ADDITIONAL_PROPERTIES_NARROWED: Change = Change::compatible_if_lenient(
    "ADDITIONAL_PROPERTIES_NARROWED",
    "The {reader} schema allows fewer additional properties at path '{path}' than the {writer} schema",
);

pub const DEPENDENCY_ARRAY_ADDED: Change = incompatible("DEPENDENCY_ARRAY_ADDED", ADDED);
pub const DEPENDENCY_ARRAY_REMOVED: Change = compatible("DEPENDENCY_ARRAY_REMOVED");
pub const DEPENDENCY_ARRAY_EXTENDED: Change = incompatible("DEPENDENCY_ARRAY_EXTENDED", NARROWER);
pub const DEPENDENCY_ARRAY_NARROWED: Change = compatible("DEPENDENCY_ARRAY_NARROWED");
pub const DEPENDENCY_ARRAY_CHANGED: Change = incompatible(
    "DEPENDENCY_ARRAY_CHANGED",
    "The dependency at path '{path}' in the {reader} schema is different from the {writer} schema",
);
pub const DEPENDENCY_SCHEMA_ADDED: Change = incompatible("DEPENDENCY_SCHEMA_ADDED", ADDED);
pub const DEPENDENCY_SCHEMA_REMOVED: Change = compatible("DEPENDENCY_SCHEMA_REMOVED");

const ADDED_TO_OPEN: &str = "The {reader} schema has a property or item at path '{path}' which is missing in the \
                             {writer} schema, whose content model is open";
const REMOVED_FROM_CLOSED: &str = "The {reader} schema has a closed content model and is missing a property or item \
                                   present at path '{path}' in the {writer} schema";
const NOT_COVERED: &str = "The property or item at path '{path}' is in one schema only and does not match the partially \
                           open content model of the other";
const REQUIRED: &str = "The {reader} schema requires a property at path '{path}' which the {writer} schema does not have";

pub const OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL: Change =
    Change::compatible_if_lenient("OPTIONAL_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL", ADDED_TO_OPEN);
pub const REQUIRED_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL: Change =
    incompatible("REQUIRED_PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL", REQUIRED);
pub const REQUIRED_PROPERTY_WITH_DEFAULT_ADDED_TO_OPEN_CONTENT_MODEL: Change =
    Change::compatible_if_lenient(
        "REQUIRED_PROPERTY_WITH_DEFAULT_ADDED_TO_OPEN_CONTENT_MODEL",
        ADDED_TO_OPEN,
    );
pub const PROPERTY_WITH_EMPTY_SCHEMA_ADDED_TO_OPEN_CONTENT_MODEL: Change =
    compatible("PROPERTY_WITH_EMPTY_SCHEMA_ADDED_TO_OPEN_CONTENT_MODEL");
pub const OPTIONAL_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL: Change =
    compatible("OPTIONAL_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL");
pub const REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL: Change =
    incompatible("REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL", REQUIRED);
pub const REQUIRED_PROPERTY_WITH_DEFAULT_ADDED_TO_UNOPEN_CONTENT_MODEL: Change =
    compatible("REQUIRED_PROPERTY_WITH_DEFAULT_ADDED_TO_UNOPEN_CONTENT_MODEL");
pub const PROPERTY_ADDED_IS_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL: Change =
    compatible("PROPERTY_ADDED_IS_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL");
pub const PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL: Change =
    incompatible("PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL", NOT_COVERED);
pub const PROPERTY_REMOVED_FROM_OPEN_CONTENT_MODEL: Change =
    compatible("PROPERTY_REMOVED_FROM_OPEN_CONTENT_MODEL");
pub const PROPERTY_WITH_FALSE_REMOVED_FROM_CLOSED_CONTENT_MODEL: Change =
    compatible("PROPERTY_WITH_FALSE_REMOVED_FROM_CLOSED_CONTENT_MODEL");
pub const PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL: Change = Change::compatible_if_lenient(
    "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL",
    REMOVED_FROM_CLOSED,
);
pub const PROPERTY_REMOVED_IS_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL: Change =
    compatible("PROPERTY_REMOVED_IS_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL");
pub const PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL: Change =
    incompatible("PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL", NOT_COVERED);

pub const MAX_ITEMS: Limit = Limit::upper([
    "MAX_ITEMS_ADDED",
    "MAX_ITEMS_REMOVED",
    "MAX_ITEMS_INCREASED",
    "MAX_ITEMS_DECREASED",
]);
pub const MIN_ITEMS: Limit = Limit::lower([
    "MIN_ITEMS_ADDED",
    "MIN_ITEMS_REMOVED",
    "MIN_ITEMS_INCREASED",
    "MIN_ITEMS_DECREASED",
]);
pub const MAX_CONTAINS: Limit = Limit::upper([
    "MAX_CONTAINS_ADDED",
    "MAX_CONTAINS_REMOVED",
    "MAX_CONTAINS_INCREASED",
    "MAX_CONTAINS_DECREASED",
]);
pub const MIN_CONTAINS: Limit = Limit::lower([
    "MIN_CONTAINS_ADDED",
    "MIN_CONTAINS_REMOVED",
    "MIN_CONTAINS_INCREASED",
    "MIN_CONTAINS_DECREASED",
]);
pub const UNIQUE_ITEMS_ADDED: Change = incompatible("UNIQUE_ITEMS_ADDED", ADDED);
pub const UNIQUE_ITEMS_REMOVED: Change = compatible("UNIQUE_ITEMS_REMOVED");
pub const ADDITIONAL_ITEMS_ADDED: Change = compatible("ADDITIONAL_ITEMS_ADDED");
pub const ADDITIONAL_ITEMS_REMOVED: Change = incompatible(
    "ADDITIONAL_ITEMS_REMOVED",
    "The {reader} schema allows no additional items at path '{path}' which the {writer} schema allows",
);
pub const ADDITIONAL_ITEMS_EXTENDED: Change = compatible("ADDITIONAL_ITEMS_EXTENDED");
pub const ADDITIONAL_ITEMS_NARROWED: Change = incompatible(
    "ADDITIONAL_ITEMS_NARROWED",
    "The {reader} schema allows fewer additional items at path '{path}' than the {writer} schema",
);
pub const UNEVALUATED_ITEMS: Unevaluated = Unevaluated {
    added: compatible("UNEVALUATED_ITEMS_ADDED"),
    extended: compatible("UNEVALUATED_ITEMS_EXTENDED"),
    removed: incompatible("UNEVALUATED_ITEMS_REMOVED", UNEVALUATED),
    narrowed: incompatible("UNEVALUATED_ITEMS_NARROWED", UNEVALUATED),
};
pub const ITEM_WITH_EMPTY_SCHEMA_ADDED_TO_OPEN_CONTENT_MODEL: Change =
    compatible("ITEM_WITH_EMPTY_SCHEMA_ADDED_TO_OPEN_CONTENT_MODEL");
pub const ITEM_ADDED_TO_OPEN_CONTENT_MODEL: Change =
    incompatible("ITEM_ADDED_TO_OPEN_CONTENT_MODEL", ADDED_TO_OPEN);
pub const ITEM_ADDED_TO_CLOSED_CONTENT_MODEL: Change =
    compatible("ITEM_ADDED_TO_CLOSED_CONTENT_MODEL");
pub const ITEM_ADDED_IS_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL: Change =
    compatible("ITEM_ADDED_IS_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL");
pub const ITEM_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL: Change =
    incompatible("ITEM_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL", NOT_COVERED);
pub const ITEM_REMOVED_FROM_OPEN_CONTENT_MODEL: Change =
    compatible("ITEM_REMOVED_FROM_OPEN_CONTENT_MODEL");
pub const ITEM_WITH_FALSE_REMOVED_FROM_CLOSED_CONTENT_MODEL: Change =
    compatible("ITEM_WITH_FALSE_REMOVED_FROM_CLOSED_CONTENT_MODEL");
pub const ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL: Change =
    incompatible("ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL", REMOVED_FROM_CLOSED);
pub const ITEM_REMOVED_IS_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL: Change =
    compatible("ITEM_REMOVED_IS_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL");
pub const ITEM_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL: Change =
    incompatible("ITEM_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL", NOT_COVERED);

pub const ENUM_ARRAY_EXTENDED: Change = compatible("ENUM_ARRAY_EXTENDED");
pub const ENUM_ARRAY_NARROWED: Change = incompatible(
    "ENUM_ARRAY_NARROWED",
    "The enum at path '{path}' in the {reader} schema is missing values of the {writer} schema",
);
pub const ENUM_ARRAY_CHANGED: Change = incompatible(
    "ENUM_ARRAY_CHANGED",
    "The enum at path '{path}' in the {reader} schema is different from the {writer} schema",
);

pub const COMBINED_TYPE_EXTENDED: Change = compatible("COMBINED_TYPE_EXTENDED");
pub const COMBINED_TYPE_CHANGED: Change = incompatible(
    "COMBINED_TYPE_CHANGED",
    "The {reader} schema combines its subschemas at path '{path}' in another way than the {writer} schema",
);
pub const COMBINED_TYPE_SUBSCHEMAS_CHANGED: Change = incompatible(
    "COMBINED_TYPE_SUBSCHEMAS_CHANGED",
    "The subschemas at path '{path}' in the {reader} schema do not match those of the {writer} schema",
);
pub const PRODUCT_TYPE_EXTENDED: Change = incompatible(
    "PRODUCT_TYPE_EXTENDED",
    "The {reader} schema has more rules for all values at path '{path}' than the {writer} schema",
);
pub const PRODUCT_TYPE_NARROWED: Change = compatible("PRODUCT_TYPE_NARROWED");
pub const SUM_TYPE_EXTENDED: Change = compatible("SUM_TYPE_EXTENDED");
pub const SUM_TYPE_NARROWED: Change = incompatible(
    "SUM_TYPE_NARROWED",
    "The {reader} schema has fewer choices at path '{path}' than the {writer} schema",
);
pub const NOT_TYPE_EXTENDED: Change = incompatible(
    "NOT_TYPE_EXTENDED",
    "The {reader} schema excludes values at path '{path}' which the {writer} schema does not exclude",
);
pub const NOT_TYPE_NARROWED: Change = compatible("NOT_TYPE_NARROWED");
