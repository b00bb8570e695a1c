//! Compares two Protobuf files to determine whether the updated schema can read data written with
//! the original.

mod changes;
mod fields;

use std::collections::{BTreeMap, HashMap, HashSet};
use std::rc::Rc;

use super::change::Differences;
use crate::schema::protobuf::ProtobufSchema;
use crate::schema::protobuf::source::names::{Names, Scope};
use crate::schema::protobuf::source::{Enumeration, Message, Type};

/// Lists all changes from `original` to `update`.
#[must_use]
pub fn differences(original: &ProtobufSchema, update: &ProtobufSchema) -> Differences {
    let old = original.source();
    let new = update.source();
    let mut found = Differences::default();
    if old.package != new.package {
        found.add(changes::PACKAGE_CHANGED, "");
    }
    let old_names = original.names();
    let new_names = update.names();
    let mut comparison = Comparison {
        names: (&old_names, &new_names),
        in_progress: HashSet::new(),
        cache: HashMap::new(),
        depth: 0,
        postponed: Vec::new(),
    };
    let scope = |package: &'_ Option<String>| package.clone().unwrap_or_default();
    let packages = (scope(&old.package), scope(&new.package));
    let at = Scopes {
        old: Scope { package: &packages.0, messages: Vec::new() },
        new: Scope { package: &packages.1, messages: Vec::new() },
    };
    comparison.types(&old.types, &new.types, &at, "", &mut found);
    while let Some((pair, path)) = comparison.postponed.pop() {
        comparison.imported(&pair, &path, &mut found);
    }
    found
}

/// The current scope in each of the two files.
#[derive(Clone, Debug)]
struct Scopes<'s> {
    old: Scope<'s>,
    new: Scope<'s>,
}

impl<'s> Scopes<'s> {
    fn inside(&self, name: &'s str) -> Self {
        Self { old: self.old.inside(name), new: self.new.inside(name) }
    }
}

/// Two messages with the same name, at least one of which is imported.
#[derive(Clone, Debug)]
struct Pair<'s> {
    /// The name without its package.
    name: String,
    packages: (&'s str, &'s str),
    messages: (&'s Message, &'s Message),
}

struct Comparison<'s> {
    names: (&'s Names<'s>, &'s Names<'s>),
    /// Addresses of the original messages currently being compared. Recursive occurrences are
    /// assumed to be equal.
    in_progress: HashSet<usize>,
    /// Cached differences between imported messages, keyed by the addresses of both messages.
    cache: HashMap<(usize, usize), Rc<Differences>>,
    depth: usize,
    /// Pairs beyond the depth limit, with the paths of their fields. They are assumed to be
    /// compatible until they are checked.
    postponed: Vec<(Pair<'s>, String)>,
}

impl<'s> Comparison<'s> {
    fn types(
        &mut self,
        old: &'s [Type],
        new: &'s [Type],
        at: &Scopes<'_>,
        path: &str,
        found: &mut Differences,
    ) {
        let old_messages = messages(old);
        let new_messages = messages(new);
        for (name, (old_index, message)) in &old_messages {
            let path = format!("{path}/{name}");
            let Some((new_index, update)) = new_messages.get(name) else {
                if message.map_entry().is_none() {
                    found.add(changes::MESSAGE_REMOVED, path);
                }
                continue;
            };
            self.message(message, update, &at.inside(name), &path, found);
            if old_index != new_index {
                found.add(changes::MESSAGE_MOVED, path);
            }
        }
        for (name, (_, message)) in &new_messages {
            if !old_messages.contains_key(name) && message.map_entry().is_none() {
                found.add(changes::MESSAGE_ADDED, format!("{path}/{name}"));
            }
        }
        let old = enumerations(old);
        let new = enumerations(new);
        for (name, kind) in &old {
            let path = format!("{path}/{name}");
            match new.get(name) {
                None => found.add(changes::ENUM_REMOVED, path),
                Some(update) => enumeration(kind, update, &path, found),
            }
        }
        for name in new.keys().filter(|name| !old.contains_key(*name)) {
            found.add(changes::ENUM_ADDED, format!("{path}/{name}"));
        }
    }

    fn message(
        &mut self,
        old: &'s Message,
        new: &'s Message,
        at: &Scopes<'_>,
        path: &str,
        found: &mut Differences,
    ) {
        let address = std::ptr::from_ref(old) as usize;
        let is_new = self.in_progress.insert(address);
        if is_new {
            self.fields(old, new, at, path, found);
        }
        self.types(&old.types, &new.types, at, path, found);
        if is_new {
            self.in_progress.remove(&address);
        }
    }
}

/// Returns the messages and their indexes, by name.
fn messages(types: &[Type]) -> BTreeMap<&str, (usize, &Message)> {
    let messages = types.iter().filter_map(Type::message).enumerate();
    messages.map(|(index, message)| (message.name.as_str(), (index, message))).collect()
}

fn enumerations(types: &[Type]) -> BTreeMap<&str, &Enumeration> {
    let enumerations = types.iter().filter_map(|kind| match kind {
        Type::Enumeration(found) => Some((found.name.as_str(), found)),
        Type::Message(_) => None,
    });
    enumerations.collect()
}

fn enumeration(old: &Enumeration, new: &Enumeration, path: &str, found: &mut Differences) {
    // If a number has aliases, the last name wins.
    let values = |kind: &Enumeration| -> BTreeMap<i32, String> {
        kind.constants.iter().map(|constant| (constant.number, constant.name.clone())).collect()
    };
    let old = values(old);
    let new = values(new);
    for (number, name) in &old {
        let path = format!("{path}/{number}");
        match new.get(number) {
            None => found.add(changes::ENUM_CONST_REMOVED, path),
            Some(update) if update != name => found.add(changes::ENUM_CONST_CHANGED, path),
            Some(_) => {}
        }
    }
    for number in new.keys().filter(|number| !old.contains_key(number)) {
        found.add(changes::ENUM_CONST_ADDED, format!("{path}/{number}"));
    }
}
