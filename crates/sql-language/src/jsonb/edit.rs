//! The operations that return a changed copy of a document.

use std::sync::Arc;

use super::{Jsonb, parse_index, position};

/// A change at the end of a path.
#[derive(Clone, Copy)]
pub enum Edit<'a> {
    Delete,
    /// Replaces a value. If `creates`, a missing one is added.
    Set {
        value: &'a Jsonb,
        creates: bool,
    },
    /// Adds a value before or after an array's element, or as a new member of an object.
    Insert {
        value: &'a Jsonb,
        is_after: bool,
    },
}

impl Jsonb {
    /// Evaluates `||`. Unless both operands are objects, a scalar or an object becomes an element.
    #[must_use]
    pub fn concatenated(&self, other: &Self) -> Self {
        fn elements(value: &Jsonb) -> &[Jsonb] {
            match value {
                Jsonb::Array(elements) => elements,
                other => std::slice::from_ref(other),
            }
        }
        match (self, other) {
            (Self::Object(left), Self::Object(right)) => Self::object([&left[..], right].concat()),
            _ => Self::Array([elements(self), elements(other)].concat().into()),
        }
    }

    /// Removes the members with these keys, or the elements that are these strings.
    pub fn without_keys(&self, keys: &[&str]) -> Result<Self, String> {
        match self {
            Self::Object(members) => {
                let kept = members.iter().filter(|(key, _)| !keys.contains(&&**key));
                Ok(Self::Object(kept.cloned().collect()))
            }
            Self::Array(elements) => {
                let is_kept =
                    |value: &&Self| !matches!(value, Self::String(text) if keys.contains(&&**text));
                Ok(Self::Array(elements.iter().filter(is_kept).cloned().collect()))
            }
            _ => Err("Cannot delete from a JSON scalar".to_owned()),
        }
    }

    pub fn without_element(&self, index: i64) -> Result<Self, String> {
        if matches!(self, Self::Object(_)) {
            return Err("Cannot delete from a JSON object by an index".to_owned());
        }
        self.edited(&[Some(&index.to_string())], Edit::Delete)
    }

    /// Removes the members that are null, at any depth.
    #[must_use]
    pub fn without_nulls(&self) -> Self {
        match self.map_children(Self::without_nulls) {
            Self::Object(members) => {
                let kept = members.iter().filter(|(_, value)| *value != Self::Null);
                Self::Object(kept.cloned().collect())
            }
            other => other,
        }
    }

    /// Applies a change. The document stays as it is if a step before the last leads nowhere.
    pub fn edited(&self, path: &[Option<&str>], edit: Edit<'_>) -> Result<Self, String> {
        match self {
            _ if self.is_scalar() => Err("Cannot change a path in a JSON scalar".to_owned()),
            // PostgreSQL does not look at the path then.
            Self::Array(elements) if elements.is_empty() && edit.added().is_none() => {
                Ok(self.clone())
            }
            Self::Object(members) if members.is_empty() && edit.added().is_none() => {
                Ok(self.clone())
            }
            _ => self.edited_at(path, edit),
        }
    }

    fn edited_at(&self, path: &[Option<&str>], edit: Edit<'_>) -> Result<Self, String> {
        let Some((step, rest)) = path.split_first() else { return Ok(self.clone()) };
        let step = step.ok_or("An element of the JSON path is null")?;
        match self {
            Self::Object(members) => {
                let mut members = members.to_vec();
                match (members.iter().position(|(key, _)| **key == *step), edit) {
                    (Some(index), _) if !rest.is_empty() => {
                        members[index].1 = members[index].1.edited_at(rest, edit)?;
                    }
                    (Some(index), Edit::Delete) => drop(members.remove(index)),
                    (Some(index), Edit::Set { value, .. }) => members[index].1 = value.clone(),
                    (Some(_), Edit::Insert { .. }) => {
                        return Err("Cannot replace an existing key. Use JSONB_SET.".to_owned());
                    }
                    (None, _) => {
                        let added = edit.added().filter(|_| rest.is_empty());
                        members.extend(added.map(|value| (Arc::from(step), value.clone())));
                    }
                }
                Ok(Self::object(members))
            }
            Self::Array(elements) => {
                let index = parse_index(step).ok_or_else(|| {
                    format!("Cannot convert '{step}' to INTEGER, as a position in a JSON array")
                })?;
                let mut elements = elements.to_vec();
                match (position(index, elements.len()).filter(|at| *at < elements.len()), edit) {
                    (Some(at), _) if !rest.is_empty() => {
                        elements[at] = elements[at].edited_at(rest, edit)?;
                    }
                    (Some(at), Edit::Delete) => drop(elements.remove(at)),
                    (Some(at), Edit::Set { value, .. }) => elements[at] = value.clone(),
                    (Some(at), Edit::Insert { value, is_after }) => {
                        elements.insert(at + usize::from(is_after), value.clone());
                    }
                    (None, _) => {
                        if let Some(value) = edit.added().filter(|_| rest.is_empty()) {
                            let at = if index < 0 { 0 } else { elements.len() };
                            elements.insert(at, value.clone());
                        }
                    }
                }
                Ok(Self::Array(elements.into()))
            }
            scalar => Ok(scalar.clone()),
        }
    }
}

impl<'a> Edit<'a> {
    /// Returns the value to add where the path's last step finds none.
    fn added(self) -> Option<&'a Jsonb> {
        match self {
            Self::Set { value, creates: true } | Self::Insert { value, .. } => Some(value),
            _ => None,
        }
    }
}
