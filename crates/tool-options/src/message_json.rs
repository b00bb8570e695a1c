//! Formats Kafka messages as JSON, exactly as the Apache tools print them.
//!
//! The format is Jackson's: no spaces, control characters escaped as `\u001F`, byte fields in
//! base64, and non-ASCII characters unescaped.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ottla_java::json::Json;
use ottla_wire::codec::Tree;

/// Formats `tree` as JSON.
pub fn json(tree: &Tree) -> String {
    format!("{:#}", tree_to_json(tree))
}

/// Formats `text` as a JSON string, including the quotes.
pub fn json_string(text: &str) -> String {
    format!("{:#}", Json::from(text))
}

fn tree_to_json(tree: &Tree) -> Json {
    match tree {
        Tree::Null => Json::Null,
        Tree::Bool(value) => Json::Boolean(*value),
        Tree::Integer(value) => Json::Integer(*value),
        Tree::Float(value) => Json::Double(*value),
        Tree::Text(value) => Json::from(&value[..]),
        Tree::Bytes(value) => Json::String(STANDARD.encode(value)),
        Tree::Elsewhere(length) => Json::Number(length.to_string()),
        Tree::Uuid(value) => Json::String(value.to_string()),
        Tree::List(elements) => Json::Array(elements.iter().map(tree_to_json).collect()),
        Tree::Struct(fields) => {
            Json::object(fields.iter().map(|(name, field)| (*name, tree_to_json(field))))
        }
    }
}

/// Transaction state names, indexed by their ID in `__transaction_state`.
const TRANSACTION_STATES: [&str; 8] = [
    "Empty",
    "Ongoing",
    "PrepareCommit",
    "PrepareAbort",
    "CompleteCommit",
    "CompleteAbort",
    "Dead",
    "PrepareEpochFence",
];

/// Replaces the numeric transaction state with its name, as the Apache tools do.
#[must_use]
pub fn with_state_name(mut record: Tree) -> Tree {
    if let Tree::Struct(fields) = &mut record
        && let Some((_, status)) = fields.iter_mut().find(|(name, _)| *name == "transactionStatus")
        && let Tree::Integer(number) = status
        && let Some(name) =
            usize::try_from(*number).ok().and_then(|index| TRANSACTION_STATES.get(index))
    {
        *status = Tree::Text((*name).to_owned());
    }
    record
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use ottla_wire::Uuid;

    use super::*;

    #[test]
    fn trees_are_written_as_jackson_writes_them() {
        let tree = Tree::Struct(vec![
            ("none", Tree::Null),
            ("flags", Tree::List(vec![Tree::Bool(true), Tree::Bool(false)])),
            ("number", Tree::Integer(-5)),
            ("text", Tree::Text("a\"\\\u{1f}\n\t/é".to_owned())),
            ("bytes", Tree::Bytes(Bytes::from_static(&[0xff, 0xfe, 1]))),
            ("doubles", Tree::List(vec![Tree::Float(1e-4), Tree::Float(f64::INFINITY)])),
            ("id", Tree::Uuid(Uuid::ZERO)),
            ("empty", Tree::Struct(Vec::new())),
        ]);
        assert_eq!(
            json(&tree),
            r#"{"none":null,"flags":[true,false],"number":-5,"text":"a\"\\\u001F\n\t/é","bytes":"//4B","doubles":[1.0E-4,"Infinity"],"id":"AAAAAAAAAAAAAAAAAAAAAA","empty":{}}"#
        );
    }
}
