//! Statements that act on running queries: `TERMINATE` and `DROP`.

use super::{Engine, StatementOutcome, uppercase_name};
use crate::catalog::Source;
use crate::error::{Result, refuse};
use crate::parser::syntax::SourceKind;

impl Engine {
    pub(super) fn terminate(&mut self, query: Option<&str>) -> Result<StatementOutcome> {
        let ids = match query {
            Some(id) if self.running.contains_key(id) => vec![id.to_owned()],
            Some(id) => refuse!("Unknown queryId: {id}"),
            None => self.running.keys().cloned().collect(),
        };
        ids.iter().for_each(|id| drop(self.running.remove(id)));
        Ok(StatementOutcome::Terminate(ids))
    }

    pub(super) fn drop(
        &mut self,
        kind: SourceKind,
        name: &str,
        if_exists: bool,
        deletes_topic: bool,
    ) -> Result<StatementOutcome> {
        self.check_not_view(name)?;
        let Some(source) = self.catalog.sources.get(name).cloned() else {
            // The source's query may already be registered even though its columns are not known
            // yet.
            let mut queries = self.running.iter();
            if let Some((id, _)) = queries.find(|(_, query)| query.writes == name) {
                let id = id.clone();
                self.running.remove(&id);
                return Ok(StatementOutcome::Terminate(vec![id]));
            }
            if if_exists {
                return Ok(StatementOutcome::Done);
            }
            refuse!(
                UndefinedTable,
                "{} {name} does not exist.",
                if kind == SourceKind::Stream { "Stream" } else { "Table" }
            );
        };
        if source.kind != kind {
            refuse!(
                "Incompatible data source type is {}, but statement was DROP {}",
                uppercase_name(source.kind),
                uppercase_name(kind)
            );
        }
        if deletes_topic && source.is_read_only {
            refuse!(InsufficientPrivilege, "Cannot delete topic for read-only source: {name}");
        }
        self.remove_source(&source, deletes_topic || source.owns_topic())
    }

    /// Rejects a view in a statement on a stream or table.
    pub(super) fn check_not_view(&self, name: &str) -> Result<()> {
        match self.catalog.type_name(name) {
            Some(kind) if kind.ends_with("view") => refuse!(
                "{name} is a {kind}. Change it with CREATE OR REPLACE {0}, or remove it with DROP {0}.",
                kind.to_uppercase()
            ),
            _ => Ok(()),
        }
    }

    /// Removes a source that nothing else uses, and terminates its query.
    pub(super) fn remove_source(
        &mut self,
        source: &Source,
        deletes_topic: bool,
    ) -> Result<StatementOutcome> {
        let name = &source.name;
        self.check_unused(name, source.query.as_deref())?;
        if deletes_topic && !self.is_replay() {
            self.check_topic_unshared(source)?;
        }
        self.catalog.sources.remove(name);
        self.catalog.indexes.retain(|_, index| index.view != *name);
        if deletes_topic {
            self.topics.remove(&source.format.topic);
        }
        let own_query = source.query.clone().filter(|id| self.running.remove(id).is_some());
        Ok(own_query.map_or(StatementOutcome::Done, |id| StatementOutcome::Terminate(vec![id])))
    }

    /// Rejects the deletion of a topic that other streams or tables also use.
    fn check_topic_unshared(&self, source: &Source) -> Result<()> {
        let topic = &source.format.topic;
        let all = self.catalog.sources.values();
        let uses_topic = |other: &Source| {
            let mut inferred = other.view.iter().flat_map(|view| &view.inferred);
            other.format.topic == *topic || inferred.any(|input| input.format.topic == *topic)
        };
        let others = all.filter(|other| uses_topic(other) && other.name != source.name);
        let names: Vec<_> = others.map(|other| &other.name[..]).collect();
        if names.is_empty() {
            return Ok(());
        }
        refuse!(
            "Refusing to delete topic. Found other data sources ({}) using topic {topic}",
            names.join(", ")
        )
    }

    /// Fails if a view, or any query other than `own_query`, reads from or writes to the source.
    pub(super) fn check_unused(&self, name: &str, own_query: Option<&str>) -> Result<()> {
        let views = self.catalog.plain_views_reading(name);
        if !views.is_empty() {
            refuse!(
                DependentObjectsStillExist,
                "Cannot drop {name}.\nThe following views read from this source: [{}].\nYou need to \
                 drop them before dropping {name}.",
                views.join(", ")
            );
        }
        let others = || self.running.iter().filter(|(id, _)| Some(&id[..]) != own_query);
        let reads: Vec<_> =
            others().filter(|(_, query)| query.reads.iter().any(|read| read == name)).collect();
        let is_creator = |id: &str, writes: &str| {
            self.catalog.sources.get(writes).is_some_and(|sink| sink.query.as_deref() == Some(id))
        };
        let (creators, inserts): (Vec<_>, Vec<_>) =
            reads.into_iter().partition(|(id, query)| is_creator(id, &query.writes));
        if !creators.is_empty() {
            let sink: Vec<_> = creators.iter().map(|(_, query)| &query.writes[..]).collect();
            refuse!(
                DependentObjectsStillExist,
                "Cannot drop {name}.\nThe following streams and/or tables read from this source: [{}].\nYou need to \
                 drop them before dropping {name}.",
                sink.join(", ")
            );
        }
        let writes = others().filter(|(_, query)| query.writes == name);
        let ids: Vec<_> = inserts.into_iter().chain(writes).map(|(id, _)| &id[..]).collect();
        if !ids.is_empty() {
            refuse!(
                DependentObjectsStillExist,
                "Cannot drop {name}.\nThe following queries read from or write into this source: [{}].\nYou need to \
                 terminate them before dropping {name}.",
                ids.join(", ")
            );
        }
        Ok(())
    }
}
