//! Compares the fields of two messages: their types, and moves into, out of and between oneofs.
//!
//! Within a oneof, a reader keeps only the last field it sees. Fields that a writer can set
//! together must therefore not end up in the same oneof.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;

use super::{Comparison, Pair, Scopes, changes};
use crate::compatibility::change::{Differences, Policy};
use crate::schema::protobuf::source::names::{Names, Scope, Target, is_scalar, map_types};
use crate::schema::protobuf::source::{Field, Label, Message, Type};

/// Maximum recursion depth for imported messages. Deeper pairs are postponed.
const DEPTH_MAX: usize = 40;

/// A message's fields by number, each with its oneof, if any. Groups are ignored.
struct Members<'s> {
    fields: BTreeMap<i32, (&'s Field, Option<&'s str>)>,
    /// The field numbers in each oneof.
    oneofs: BTreeMap<&'s str, Vec<i32>>,
}

impl<'s> Members<'s> {
    fn new(message: &'s Message) -> Self {
        let top = message.fields.iter().map(|field| (field.number, (field, None)));
        let inside = message.oneofs.iter().flat_map(|oneof| {
            oneof.fields.iter().map(|field| (field.number, (field, Some(oneof.name.as_str()))))
        });
        let oneofs = message.oneofs.iter().map(|oneof| {
            (oneof.name.as_str(), oneof.fields.iter().map(|field| field.number).collect())
        });
        Self { fields: top.chain(inside).collect(), oneofs: oneofs.collect() }
    }
}

impl<'s> Comparison<'s> {
    pub(super) fn fields(
        &mut self,
        old: &'s Message,
        new: &'s Message,
        at: &Scopes<'_>,
        path: &str,
        differences: &mut Differences,
    ) {
        let old = Members::new(old);
        let new = Members::new(new);
        for (name, numbers) in &new.oneofs {
            check_moved_to_oneof(numbers, &old, &format!("{path}/{name}"), differences);
        }
        for name in old.oneofs.keys().filter(|name| !new.oneofs.contains_key(*name)) {
            differences.add(changes::ONEOF_REMOVED, format!("{path}/{name}"));
        }
        for name in new.oneofs.keys().filter(|name| !old.oneofs.contains_key(*name)) {
            differences.add(changes::ONEOF_ADDED, format!("{path}/{name}"));
        }
        let numbers: BTreeSet<i32> = old.fields.keys().chain(new.fields.keys()).copied().collect();
        for number in numbers {
            let field_path = |oneof: Option<&str>| match oneof {
                Some(oneof) => format!("{path}/{oneof}/{number}"),
                None => format!("{path}/{number}"),
            };
            match (old.fields.get(&number), new.fields.get(&number)) {
                (Some((field, from)), Some((update, to))) => {
                    if from.is_some() && to.is_none() {
                        differences.add(changes::ONEOF_FIELD_MOVED_TO_TOP_LEVEL, field_path(None));
                    }
                    self.field(field, update, at, &field_path(*to), differences);
                }
                (Some((field, None)), None) => {
                    let is_required = field.label == Some(Label::Required);
                    let required = changes::REQUIRED_FIELD_REMOVED;
                    let other = changes::FIELD_REMOVED;
                    differences.add(if is_required { required } else { other }, field_path(None));
                }
                (Some((_, Some(oneof))), None) => {
                    // Removing a whole oneof is compatible. If part of it remains, data that sets a
                    // removed field would be read as if the oneof were unset.
                    let is_left = |number| new.fields.contains_key(number);
                    if new.oneofs.contains_key(oneof) || old.oneofs[oneof].iter().any(is_left) {
                        differences.add(changes::ONEOF_FIELD_REMOVED, field_path(Some(oneof)));
                    }
                }
                (None, Some((_, Some(oneof)))) => {
                    differences.add(changes::ONEOF_FIELD_ADDED, field_path(Some(oneof)));
                }
                (None, Some((field, None))) => {
                    let is_required = field.label == Some(Label::Required);
                    let required = changes::REQUIRED_FIELD_ADDED;
                    let other = changes::FIELD_ADDED;
                    differences.add(if is_required { required } else { other }, field_path(None));
                }
                (None, None) => {}
            }
        }
    }

    fn field(
        &mut self,
        old: &Field,
        new: &Field,
        at: &Scopes<'_>,
        path: &str,
        differences: &mut Differences,
    ) {
        if old.name != new.name {
            differences.add(changes::FIELD_NAME_CHANGED, path);
        }
        self.kinds(&old.kind, old.label, &new.kind, new.label, at, path, differences);
    }

    fn kinds(
        &mut self,
        old: &str,
        old_label: Option<Label>,
        new: &str,
        new_label: Option<Label>,
        at: &Scopes<'_>,
        path: &str,
        differences: &mut Differences,
    ) {
        let shapes = (
            Shape::resolve(old, self.names.0, &at.old),
            Shape::resolve(new, self.names.1, &at.new),
        );
        match shapes {
            (Shape::Scalar(old_kind), Shape::Scalar(new_kind)) => {
                // A field without a label is compatible with every label.
                let is_relabelled =
                    old_label.is_some() && new_label.is_some() && old_label != new_label;
                if old_kind != new_kind {
                    differences.add(changes::FIELD_SCALAR_KIND_CHANGED, path);
                } else if is_relabelled {
                    let is_text = new_kind == ScalarKind::StringOrBytes;
                    differences.add(
                        if is_text {
                            changes::FIELD_STRING_OR_BYTES_LABEL_CHANGED
                        } else {
                            changes::FIELD_NUMERIC_LABEL_CHANGED
                        },
                        path,
                    );
                }
            }
            (Shape::Map(old_key, old_value), Shape::Map(new_key, new_value)) => {
                self.kinds(&old_key, None, &new_key, None, at, path, differences);
                self.kinds(&old_value, None, &new_value, None, at, path, differences);
            }
            (Shape::Message(Some((old_name, old))), Shape::Message(Some((new_name, new)))) => {
                self.named_type(old_name, old, new_name, new, path, differences);
            }
            (Shape::Message(_), Shape::Message(_)) => {
                if old != new {
                    differences.add(changes::FIELD_NAMED_TYPE_CHANGED, path);
                }
            }
            _ => differences.add(changes::FIELD_KIND_CHANGED, path),
        }
    }

    /// Compares the message types of a field. Names are compared without the package, so a type may
    /// be imported from a different package. Types that the schema itself declares are compared at
    /// their declaration.
    fn named_type(
        &mut self,
        old_name: String,
        old: Target<'s>,
        new_name: String,
        new: Target<'s>,
        path: &str,
        differences: &mut Differences,
    ) {
        let name = local(&old_name, old.package);
        let new_name = local(&new_name, new.package);
        if name != new_name {
            differences.add(changes::FIELD_NAMED_TYPE_CHANGED, path);
            return;
        }
        let (Type::Message(old_message), Type::Message(new_message)) = (old.kind, new.kind) else {
            return;
        };
        if old.is_own && new.is_own {
            return;
        }
        let pair = Pair {
            name: name.to_owned(),
            packages: (old.package, new.package),
            messages: (old_message, new_message),
        };
        if self.depth == DEPTH_MAX {
            self.postponed.push((pair, path.to_owned()));
        } else {
            self.imported(&pair, path, differences);
        }
    }

    /// Compares the imported message types of the field at `path`.
    pub(super) fn imported(&mut self, pair: &Pair<'s>, path: &str, differences: &mut Differences) {
        let (old, new) = pair.messages;
        let key = (std::ptr::from_ref(old) as usize, std::ptr::from_ref(new) as usize);
        let known = self.cache.get(&key).cloned();
        let nested = known.unwrap_or_else(|| {
            // Assume that the pair is equal while it is being compared.
            self.cache.insert(key, Rc::default());
            let messages: Vec<&str> = pair.name.split('.').collect();
            let scope = |package| Scope { package, messages: messages.clone() };
            let at = Scopes { old: scope(pair.packages.0), new: scope(pair.packages.1) };
            let mut nested = Differences::default();
            self.depth += 1;
            let path = format!("/{}", pair.name.replace('.', "/"));
            self.message(old, new, &at, &path, &mut nested);
            self.depth -= 1;
            let nested = Rc::new(nested);
            self.cache.insert(key, Rc::clone(&nested));
            nested
        });
        differences.extend(&nested);
        if !nested.are_compatible(Policy::Strict) {
            differences.add(changes::FIELD_NAMED_TYPE_CHANGED, path);
        }
    }
}

/// Reports a oneof containing fields that could previously be set together.
fn check_moved_to_oneof(
    numbers: &[i32],
    old: &Members<'_>,
    path: &str,
    differences: &mut Differences,
) {
    let mut origins = BTreeSet::new();
    let mut from_top_level = 0;
    for number in numbers {
        match old.fields.get(number) {
            Some((_, Some(oneof))) => {
                origins.insert((*oneof, 0));
            }
            Some((_, None)) => {
                origins.insert(("", *number));
                from_top_level += 1;
            }
            None => {}
        }
    }
    if origins.len() > 1 {
        let several = from_top_level > 1;
        differences.add(
            if several {
                changes::MULTIPLE_FIELDS_MOVED_TO_ONEOF
            } else {
                changes::FIELD_MOVED_TO_EXISTING_ONEOF
            },
            path,
        );
    }
}

/// Strips the package from a type name.
fn local<'n>(name: &'n str, package: &str) -> &'n str {
    name.strip_prefix(package).and_then(|rest| rest.strip_prefix('.')).unwrap_or(name)
}

/// A field type, reduced to the distinctions that affect its encoding.
enum Shape<'s> {
    Scalar(ScalarKind),
    /// The key and value types.
    Map(String, String),
    /// A message type, or `None` if its name cannot be resolved.
    Message(Option<(String, Target<'s>)>),
}

/// Scalars of the same kind are wire-compatible.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ScalarKind {
    Integer,
    SignedInteger,
    Fixed32,
    Fixed64,
    Float,
    Double,
    StringOrBytes,
}

impl<'s> Shape<'s> {
    fn resolve(kind: &str, names: &Names<'s>, scope: &Scope<'_>) -> Self {
        if let Some((key, value)) = map_types(kind) {
            return Self::Map(key.to_owned(), value.to_owned());
        }
        if !is_scalar(kind) {
            let differences = names.resolve(scope, kind);
            return match differences {
                Some((_, Target { kind: Type::Enumeration(_), .. })) => {
                    Self::Scalar(ScalarKind::Integer)
                }
                Some((_, target)) if let Some((key, value)) = target.map_entry() => {
                    Self::Map(key.kind.clone(), value.kind.clone())
                }
                differences => Self::Message(differences),
            };
        }
        Self::Scalar(match kind {
            "sint32" | "sint64" => ScalarKind::SignedInteger,
            "fixed32" | "sfixed32" => ScalarKind::Fixed32,
            "fixed64" | "sfixed64" => ScalarKind::Fixed64,
            "float" => ScalarKind::Float,
            "double" => ScalarKind::Double,
            "string" | "bytes" => ScalarKind::StringOrBytes,
            _ => ScalarKind::Integer,
        })
    }
}
