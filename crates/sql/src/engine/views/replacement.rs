//! The rules for `CREATE OR REPLACE MATERIALIZED VIEW`.
//!
//! The new query starts with empty state and overwrites the rows in the same topic. That works only
//! if each row keeps its key, and if the topic's readers can still read what they use.

use std::collections::BTreeSet;

use crate::catalog::Source;
use crate::engine::Engine;
use crate::error::{Result, refuse};
use crate::formats::FormatKind;
use crate::parser::quoted;
use crate::parser::syntax::SourceKind;
use crate::standard::Plan;
use crate::types::{Column, column_list};

impl Engine {
    pub(super) fn check_view_replacement(
        &self,
        old: &Source,
        new: &Source,
        plan: &Plan,
    ) -> Result<()> {
        let Some(reason) = self.replacement_obstacle(old, new, plan) else { return Ok(()) };
        refuse!(
            "Cannot replace {}, because {reason}. Create a view with another name, or run DROP \
             MATERIALIZED VIEW {} first.",
            old.name,
            quoted(&old.name)
        )
    }

    fn replacement_obstacle(&self, old: &Source, new: &Source, plan: &Plan) -> Option<String> {
        if old.kind == SourceKind::Stream || new.kind == SourceKind::Stream {
            return Some("the rows of a result that only grows would be appended again".to_owned());
        }
        let old_key: Vec<_> = old.key().cloned().collect();
        let new_key: Vec<_> = new.key().cloned().collect();
        let meaning = |source: &Source| source.view.as_ref().map(|view| view.key);
        if old_key != new_key || meaning(old) != meaning(new) {
            let [old_key, new_key] = [old_key, new_key].map(|key| column_list(&key));
            return Some(format!("its key would change from ({old_key}) to ({new_key})"));
        }
        if old.format != new.format {
            return Some("its topic or its formats would change".to_owned());
        }
        if !keeps_positions(old, new) {
            let format = old.format.value.kind;
            return Some(format!(
                "the format {format} finds columns by positions that would change"
            ));
        }
        if plan.sources().any(|source| self.depends_on(source, &old.name)) {
            return Some("it would read its own result".to_owned());
        }
        let is_changed = |column: &&Column| !new.value().any(|other| other == *column);
        self.running.values().find_map(|reader| {
            let used = reader.used_columns.get(&old.name)?;
            let mut changed = old.value().filter(is_changed);
            let column = changed.find(|column| used.contains(&column.name))?;
            Some(format!("{} uses its column {}, which would change", reader.writes, column.name))
        })
    }

    /// Returns true if a source is `name`, or is computed from it.
    fn depends_on(&self, source: &Source, name: &str) -> bool {
        let mut visited = BTreeSet::new();
        let mut pending = vec![&source.name[..]];
        while let Some(next) = pending.pop() {
            if visited.insert(next) {
                let writers = self.running.values().filter(|query| query.writes == next);
                pending.extend(writers.flat_map(|query| &query.reads).map(String::as_str));
            }
        }
        visited.contains(name)
    }
}

/// Returns false if the old and the new records would be misread with each other's columns.
fn keeps_positions(old: &Source, new: &Source) -> bool {
    let are_equal = old.value().zip(new.value()).all(|(old, new)| old == new);
    match old.format.value.kind {
        FormatKind::Delimited => are_equal && old.value().count() == new.value().count(),
        FormatKind::Protobuf | FormatKind::ProtobufNosr => are_equal,
        _ => true,
    }
}
