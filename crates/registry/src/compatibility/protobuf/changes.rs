//! The kinds of Protobuf differences, named as in Confluent Schema Registry.

use crate::compatibility::change::Change;

const fn fits(name: &'static str) -> Change {
    Change::compatible(name)
}

const fn breaks(name: &'static str, description: &'static str) -> Change {
    Change::incompatible(name, description)
}

pub const PACKAGE_CHANGED: Change = breaks(
    "PACKAGE_CHANGED",
    "The package of the {reader} schema is different from the package of the {writer} schema",
);

pub const MESSAGE_ADDED: Change = fits("MESSAGE_ADDED");
pub const MESSAGE_REMOVED: Change = breaks(
    "MESSAGE_REMOVED",
    "The {reader} schema is missing a field of type MESSAGE at path '{path}' in the {writer} schema",
);
pub const MESSAGE_MOVED: Change = fits("MESSAGE_MOVED");

pub const ENUM_ADDED: Change = fits("ENUM_ADDED");
pub const ENUM_REMOVED: Change = fits("ENUM_REMOVED");
pub const ENUM_CONST_ADDED: Change = fits("ENUM_CONST_ADDED");
pub const ENUM_CONST_CHANGED: Change = fits("ENUM_CONST_CHANGED");
pub const ENUM_CONST_REMOVED: Change = fits("ENUM_CONST_REMOVED");

pub const FIELD_ADDED: Change = fits("FIELD_ADDED");
pub const FIELD_REMOVED: Change = fits("FIELD_REMOVED");
pub const FIELD_NAME_CHANGED: Change = fits("FIELD_NAME_CHANGED");
pub const FIELD_KIND_CHANGED: Change = breaks(
    "FIELD_KIND_CHANGED",
    "The type of a field at path '{path}' in the {reader} schema does not match the {writer} schema",
);
pub const FIELD_SCALAR_KIND_CHANGED: Change = breaks(
    "FIELD_SCALAR_KIND_CHANGED",
    "The kind of a SCALAR field at path '{path}' in the {reader} schema does not match its kind in the {writer} schema",
);
pub const FIELD_NAMED_TYPE_CHANGED: Change = breaks(
    "FIELD_NAMED_TYPE_CHANGED",
    "The type of a MESSAGE field at path '{path}' in the {reader} schema does not match its type in the {writer} schema",
);
pub const FIELD_NUMERIC_LABEL_CHANGED: Change = breaks(
    "FIELD_NUMERIC_LABEL_CHANGED",
    "The label of a numeric field at path '{path}' in the {reader} schema does not match its label in the {writer} schema",
);
pub const FIELD_STRING_OR_BYTES_LABEL_CHANGED: Change = fits("FIELD_STRING_OR_BYTES_LABEL_CHANGED");
pub const REQUIRED_FIELD_ADDED: Change = breaks(
    "REQUIRED_FIELD_ADDED",
    "A required field at path '{path}' in the {reader} schema is missing in the {writer} schema",
);
pub const REQUIRED_FIELD_REMOVED: Change = breaks(
    "REQUIRED_FIELD_REMOVED",
    "The {reader} schema is missing a required field at path '{path}' in the {writer} schema",
);

pub const ONEOF_ADDED: Change = fits("ONEOF_ADDED");
pub const ONEOF_REMOVED: Change = fits("ONEOF_REMOVED");
pub const ONEOF_FIELD_ADDED: Change = fits("ONEOF_FIELD_ADDED");
pub const ONEOF_FIELD_REMOVED: Change = breaks(
    "ONEOF_FIELD_REMOVED",
    "The {reader} schema is missing a oneof field at path '{path}' in the {writer} schema",
);
pub const ONEOF_FIELD_MOVED_TO_TOP_LEVEL: Change = fits("ONEOF_FIELD_MOVED_TO_TOP_LEVEL");
pub const MULTIPLE_FIELDS_MOVED_TO_ONEOF: Change = breaks(
    "MULTIPLE_FIELDS_MOVED_TO_ONEOF",
    "Multiple fields in the oneof at path '{path}' in the {reader} schema are outside a oneof in the {writer} schema",
);
pub const FIELD_MOVED_TO_EXISTING_ONEOF: Change = breaks(
    "FIELD_MOVED_TO_EXISTING_ONEOF",
    "A field in the oneof at path '{path}' in the {reader} schema is outside of it in the {writer} schema",
);
