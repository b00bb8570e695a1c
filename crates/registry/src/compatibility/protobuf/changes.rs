//! The kinds of Protobuf differences, named as in Confluent Schema Registry.

use crate::compatibility::change::Change;

const fn compatible(name: &'static str) -> Change {
    Change::compatible(name)
}

const fn incompatible(name: &'static str, description: &'static str) -> Change {
    Change::incompatible(name, description)
}

pub const PACKAGE_CHANGED: Change = incompatible(
    "PACKAGE_CHANGED",
    "The package of the {reader} schema is different from the package of the {writer} schema",
);

pub const MESSAGE_ADDED: Change = compatible("MESSAGE_ADDED");
pub const MESSAGE_REMOVED: Change = incompatible(
    "MESSAGE_REMOVED",
    "The {reader} schema is missing a field of type MESSAGE at path '{path}' in the {writer} schema",
);
pub const MESSAGE_MOVED: Change = compatible("MESSAGE_MOVED");

pub const ENUM_ADDED: Change = compatible("ENUM_ADDED");
pub const ENUM_REMOVED: Change = compatible("ENUM_REMOVED");
pub const ENUM_CONST_ADDED: Change = compatible("ENUM_CONST_ADDED");
pub const ENUM_CONST_CHANGED: Change = compatible("ENUM_CONST_CHANGED");
pub const ENUM_CONST_REMOVED: Change = compatible("ENUM_CONST_REMOVED");

pub const FIELD_ADDED: Change = compatible("FIELD_ADDED");
pub const FIELD_REMOVED: Change = compatible("FIELD_REMOVED");
pub const FIELD_NAME_CHANGED: Change = compatible("FIELD_NAME_CHANGED");
pub const FIELD_KIND_CHANGED: Change = incompatible(
    "FIELD_KIND_CHANGED",
    "The type of a field at path '{path}' in the {reader} schema does not match the {writer} schema",
);
pub const FIELD_SCALAR_KIND_CHANGED: Change = incompatible(
    "FIELD_SCALAR_KIND_CHANGED",
    "The kind of a SCALAR field at path '{path}' in the {reader} schema does not match its kind in the {writer} schema",
);
pub const FIELD_NAMED_TYPE_CHANGED: Change = incompatible(
    "FIELD_NAMED_TYPE_CHANGED",
    "The type of a MESSAGE field at path '{path}' in the {reader} schema does not match its type in the {writer} schema",
);
pub const FIELD_NUMERIC_LABEL_CHANGED: Change = incompatible(
    "FIELD_NUMERIC_LABEL_CHANGED",
    "The label of a numeric field at path '{path}' in the {reader} schema does not match its label in the {writer} schema",
);
pub const FIELD_STRING_OR_BYTES_LABEL_CHANGED: Change =
    compatible("FIELD_STRING_OR_BYTES_LABEL_CHANGED");
pub const REQUIRED_FIELD_ADDED: Change = incompatible(
    "REQUIRED_FIELD_ADDED",
    "A required field at path '{path}' in the {reader} schema is missing in the {writer} schema",
);
pub const REQUIRED_FIELD_REMOVED: Change = incompatible(
    "REQUIRED_FIELD_REMOVED",
    "The {reader} schema is missing a required field at path '{path}' in the {writer} schema",
);

pub const ONEOF_ADDED: Change = compatible("ONEOF_ADDED");
pub const ONEOF_REMOVED: Change = compatible("ONEOF_REMOVED");
pub const ONEOF_FIELD_ADDED: Change = compatible("ONEOF_FIELD_ADDED");
pub const ONEOF_FIELD_REMOVED: Change = incompatible(
    "ONEOF_FIELD_REMOVED",
    "The {reader} schema is missing a oneof field at path '{path}' in the {writer} schema",
);
pub const ONEOF_FIELD_MOVED_TO_TOP_LEVEL: Change = compatible("ONEOF_FIELD_MOVED_TO_TOP_LEVEL");
pub const MULTIPLE_FIELDS_MOVED_TO_ONEOF: Change = incompatible(
    "MULTIPLE_FIELDS_MOVED_TO_ONEOF",
    "Multiple fields in the oneof at path '{path}' in the {reader} schema are outside a oneof in the {writer} schema",
);
pub const FIELD_MOVED_TO_EXISTING_ONEOF: Change = incompatible(
    "FIELD_MOVED_TO_EXISTING_ONEOF",
    "A field in the oneof at path '{path}' in the {reader} schema is outside of it in the {writer} schema",
);
