//! Partial updates of JSON values (`binlog_row_value_options=PARTIAL_JSON`).
//!
//! The after image of such an update has a list of operations instead of the document. Each operation has a path and, unless it
//! is a removal, a value in binary JSON. Only the containers on those paths are expanded; everything else stays in binary form.

use ottla_java::json::Json;

use super::{Binary, for_each_entry};
use super::{DEPTH_MAX, GROWTH_MAX, LARGE_ARRAY, LARGE_OBJECT, Printer, SMALL_ARRAY, SMALL_OBJECT};
use crate::client::MySqlError;
use crate::client::cursor::{Cursor, Malformed};

/// Operation codes.
const REPLACE: u8 = 0;
const INSERT: u8 = 1;
const REMOVE: u8 = 2;

/// Returns the text of the document that results from applying `diff` to `before`.
///
/// # Errors
/// The document or the operations are malformed, or a path does not exist in the document.
pub fn patched_json_text(before: &[u8], diff: &[u8]) -> Result<String, MySqlError> {
    let mut document = Node::read(before)?;
    // Each container entry takes at least one byte, unless offsets overlap.
    let mut entries_left = before.len() + diff.len();
    let mut cursor = Cursor(diff);
    while !cursor.is_empty() {
        let code = cursor.u8()?;
        let path = parse_path(cursor.string()?).ok_or(Malformed)?;
        let operation = match code {
            REPLACE => Operation::Replace(Node::read(cursor.string()?)?),
            INSERT => Operation::Insert(Node::read(cursor.string()?)?),
            REMOVE => Operation::Remove,
            _ => return Err(Malformed.into()),
        };
        document.apply(&path, operation, &mut entries_left)?;
    }
    let bytes_max = (before.len() + diff.len()).saturating_mul(GROWTH_MAX);
    let mut printer = Printer { text: String::with_capacity(before.len()), bytes_max };
    document.print(&mut printer, 0)?;
    Ok(printer.text)
}

enum Operation<'a> {
    Replace(Node<'a>),
    Insert(Node<'a>),
    Remove,
}

/// A step in a path.
enum Step {
    Member(Vec<u8>),
    Index(usize),
    /// `[last-N]`
    FromEnd(usize),
}

enum Node<'a> {
    Binary(Binary<'a>),
    /// Members in the server's order: by key length, then by key bytes.
    Object(Vec<(Vec<u8>, Node<'a>)>),
    Array(Vec<Node<'a>>),
}

impl<'a> Node<'a> {
    fn read(bytes: &'a [u8]) -> Result<Node<'a>, Malformed> {
        let (kind, rest) = bytes.split_first().ok_or(Malformed)?;
        Ok(Node::Binary(Binary { kind: *kind, bytes: rest }))
    }

    fn apply(
        &mut self,
        path: &[Step],
        operation: Operation<'a>,
        entries_left: &mut usize,
    ) -> Result<(), Malformed> {
        let Some((step, rest)) = path.split_first() else {
            let Operation::Replace(value) = operation else { return Err(Malformed) };
            *self = value;
            return Ok(());
        };
        self.expand(entries_left)?;
        let is_last = rest.is_empty();
        match (self, step) {
            (Node::Object(members), Step::Member(key)) => {
                let found = members.binary_search_by(|(other, _)| {
                    other.len().cmp(&key.len()).then_with(|| other.cmp(key))
                });
                match (found, operation) {
                    (Err(index), Operation::Insert(value)) if is_last => {
                        members.insert(index, (key.clone(), value));
                    }
                    (Ok(index), Operation::Remove) if is_last => _ = members.remove(index),
                    (Ok(index), operation) => {
                        members[index].1.apply(rest, operation, entries_left)?;
                    }
                    (Err(_), _) => return Err(Malformed),
                }
            }
            (Node::Array(elements), step) => {
                let index = match step {
                    Step::Index(index) => *index,
                    Step::FromEnd(count) => elements.len().saturating_sub(count.saturating_add(1)),
                    Step::Member(_) => return Err(Malformed),
                };
                match operation {
                    Operation::Insert(value) if is_last => {
                        elements.insert(index.min(elements.len()), value);
                    }
                    _ if index >= elements.len() => return Err(Malformed),
                    Operation::Remove if is_last => _ = elements.remove(index),
                    operation => elements[index].apply(rest, operation, entries_left)?,
                }
            }
            // A path treats a non-array value as a single-element array.
            (node, Step::Index(0) | Step::FromEnd(0)) => {
                node.apply(rest, operation, entries_left)?
            }
            _ => return Err(Malformed),
        }
        Ok(())
    }

    /// Expands a binary container into its entries.
    fn expand(&mut self, entries_left: &mut usize) -> Result<(), Malformed> {
        let Node::Binary(container) = *self else { return Ok(()) };
        let mut expanded = match container.kind {
            SMALL_OBJECT | LARGE_OBJECT => Node::Object(Vec::new()),
            SMALL_ARRAY | LARGE_ARRAY => Node::Array(Vec::new()),
            _ => return Ok(()),
        };
        for_each_entry(container, |key, value| {
            let key = key.unwrap_or_default();
            *entries_left = entries_left.checked_sub(1 + key.len()).ok_or(Malformed)?;
            match &mut expanded {
                Node::Object(members) => members.push((key.to_vec(), Node::Binary(value))),
                Node::Array(elements) => elements.push(Node::Binary(value)),
                Node::Binary(_) => {}
            }
            Ok(())
        })?;
        *self = expanded;
        Ok(())
    }

    fn print(&self, printer: &mut Printer, depth: usize) -> Result<(), Malformed> {
        match self {
            Node::Binary(value) => printer.value(*value, depth)?,
            Node::Object(members) => {
                printer.text.push('{');
                for (index, (key, value)) in members.iter().enumerate() {
                    printer.begin_entry(index == 0, Some(key));
                    value.print(printer, depth + 1)?;
                }
                printer.text.push('}');
            }
            Node::Array(elements) => {
                printer.text.push('[');
                for (index, value) in elements.iter().enumerate() {
                    printer.begin_entry(index == 0, None);
                    value.print(printer, depth + 1)?;
                }
                printer.text.push(']');
            }
        }
        Ok(())
    }
}

/// Parses a path without wildcards, such as `$.a[1]."b c"[last-1]`.
fn parse_path(path: &[u8]) -> Option<Vec<Step>> {
    let mut rest = str::from_utf8(path).ok()?.strip_prefix('$')?;
    let mut steps = Vec::new();
    while !rest.is_empty() {
        if steps.len() == DEPTH_MAX {
            return None;
        }
        let (step, following) = match rest.strip_prefix('.') {
            Some(member) => parse_member(member)?,
            None => parse_index(rest.strip_prefix('[')?)?,
        };
        steps.push(step);
        rest = following;
    }
    Some(steps)
}

fn parse_member(text: &str) -> Option<(Step, &str)> {
    if !text.starts_with('"') {
        let (key, rest) = text.split_at(text.find(['.', '[']).unwrap_or(text.len()));
        return Some((Step::Member(key.into()), rest));
    }
    let mut end = 1;
    loop {
        match text.as_bytes().get(end)? {
            b'"' => break,
            b'\\' => end += 2,
            _ => end += 1,
        }
    }
    let (quoted, rest) = text.split_at(end + 1);
    let key = Json::parse(quoted.as_bytes()).ok()?;
    Some((Step::Member(key.as_str()?.into()), rest))
}

fn parse_index(text: &str) -> Option<(Step, &str)> {
    let (index, rest) = text.split_once(']')?;
    let step = match index.strip_prefix("last") {
        Some("") => Step::FromEnd(0),
        Some(distance) => Step::FromEnd(distance.strip_prefix('-')?.parse().ok()?),
        None => Step::Index(index.parse().ok()?),
    };
    Some((step, rest))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `{"a":1}` and `[1,2]` in binary JSON.
    const OBJECT: &[u8] = &[0, 1, 0, 12, 0, 11, 0, 1, 0, 5, 1, 0, b'a'];
    const ARRAY: &[u8] = &[2, 2, 0, 10, 0, 5, 1, 0, 5, 2, 0];
    const SEVEN: &[u8] = &[5, 7, 0];

    fn operation(code: u8, path: &str, value: &[u8]) -> Vec<u8> {
        let mut bytes = [&[code, path.len() as u8], path.as_bytes()].concat();
        if code != REMOVE {
            bytes.push(value.len() as u8);
            bytes.extend(value);
        }
        bytes
    }

    fn operations() -> Vec<u8> {
        [
            operation(INSERT, r#"$."b\" c""#, ARRAY),
            operation(INSERT, "$.z", OBJECT),
            operation(REPLACE, r#"$."b\" c"[last]"#, SEVEN),
            operation(INSERT, r#"$."b\" c"[9]"#, OBJECT),
            operation(REMOVE, r#"$."b\" c"[last-2]"#, &[]),
            operation(REMOVE, "$.z.a", &[]),
            operation(REPLACE, "$.a", SEVEN),
        ]
        .concat()
    }

    #[test]
    fn operations_apply_in_order_and_keep_the_servers_key_order() {
        let text = patched_json_text(OBJECT, &operations()).expect("valid");
        assert_eq!(text, r#"{"a":7,"z":{},"b\" c":[7,{"a":1}]}"#);
    }

    #[test]
    fn operations_on_missing_paths_are_rejected() {
        for (code, path) in [(REPLACE, "$.b"), (REMOVE, "$.a.b"), (INSERT, "$.a"), (REMOVE, "$")] {
            assert!(patched_json_text(OBJECT, &operation(code, path, SEVEN)).is_err(), "{path}");
        }
    }

    #[test]
    fn damaged_operations_do_not_panic() {
        let valid = operations();
        let mut rejected = 0;
        for index in 0..valid.len() {
            for byte in 0..=u8::MAX {
                let mut damaged = valid.clone();
                damaged[index] = byte;
                rejected += usize::from(patched_json_text(OBJECT, &damaged).is_err());
            }
        }
        assert!(rejected > valid.len());
    }
}
