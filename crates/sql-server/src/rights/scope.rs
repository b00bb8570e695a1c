//! Finds the topics behind the names in a catalog, and decides which of them a caller may see.
//!
//! A stream, a table or a materialized view is visible with `Describe` on its topic, a plain view if
//! all of its sources are, and a persistent query if its output is. The text, the plan and the errors
//! of a query show its sources and their data, so they need `Read` on those sources.

use std::sync::Arc;

use ottla_security::acl::Operation;
use ottla_sql::Engine;
use ottla_sql::catalog::Source;
use ottla_sql::parser::request::Command;
use ottla_sql::parser::{Relations, parse_script_verbatim};
use ottla_sql::undeclared::{InferredSource, TopicName};

use super::{Rights, Topics, existing_topics};
use crate::server::{Metastore, Server};
use crate::statements::Session;

/// A caller's view of a catalog.
#[derive(Clone, Copy)]
pub(crate) struct Scope<'a> {
    pub(super) rights: &'a Rights,
    pub(super) engine: &'a Engine,
    pub(super) session: Option<&'a Session>,
    /// The cluster's topics. Without them, the scope allows only what it would allow with any topics.
    pub(super) topics: Option<&'a Topics>,
}

impl<'a> Scope<'a> {
    pub fn new(rights: &'a Rights, engine: &'a Engine) -> Self {
        Self { rights, engine, session: None, topics: None }
    }

    /// Adds a session's settings, and the topics that it has sampled.
    pub fn with_session(self, session: &'a Session) -> Self {
        Self { session: Some(session), ..self }
    }

    pub fn with_topics(self, topics: Option<&'a Topics>) -> Self {
        Self { topics, ..self }
    }

    /// Returns the cluster's topics if a listing needs them, because a plain view reads an undeclared
    /// topic.
    pub async fn topics_for_listing(server: &Server, engine: &Engine) -> Option<Topics> {
        let catalog = &engine.catalog;
        let is_needed = catalog.plain_views.values().any(|view| {
            view.definition.query.sources().any(|name| catalog.type_name(name).is_none())
        });
        if is_needed { existing_topics(server).await } else { None }
    }

    /// Returns the source that the planner finds under this name.
    pub(super) fn source(&self, name: &str) -> Option<&'a Arc<Source>> {
        let find = |inferred: &'a [InferredSource]| {
            inferred.iter().map(|input| &input.source).find(|source| source.name == name)
        };
        let session = self.session;
        session
            .and_then(|session| find(&session.inferred))
            .or_else(|| self.engine.catalog.sources.get(name))
            .or_else(|| session.and_then(|session| find(&session.view_inputs)))
    }

    /// Returns the topics of a source or a plain view, or `None` if the caller may not see it.
    pub(super) fn visible_topics(&self, name: &str) -> Option<Vec<String>> {
        let catalog = &self.engine.catalog;
        let topics = match catalog.plain_views.get(name) {
            Some(view) => {
                let query = catalog.expand_views(&view.definition.query);
                let names = TopicName::all_in(&query, &Vec::from_iter(query.sources()));
                let topics: Option<Vec<_>> =
                    names.into_iter().map(|name| self.view_input(name)).collect();
                topics?
            }
            None => vec![self.source(name)?.format.topic.clone()],
        };
        topics.iter().all(|topic| self.rights.may_see(topic)).then_some(topics)
    }

    /// Returns the topic that a name in a plain view refers to, even if it has been deleted.
    fn view_input(&self, input: TopicName<'_>) -> Option<String> {
        if let Some(source) = self.source(input.name) {
            return Some(source.format.topic.clone());
        }
        let found = input.find(self.topics?.keys().map(String::as_str)).ok()?;
        Some(found.map_or_else(|| input.name.to_lowercase(), str::to_owned))
    }

    /// Returns true if the caller may see the stream, table or view.
    pub fn may_see(&self, name: &str) -> bool {
        self.visible_topics(name).is_some()
    }

    /// Returns the output of a persistent query.
    pub(super) fn output(&self, id: &str) -> Option<&'a Arc<Source>> {
        self.engine.catalog.sources.get(&self.engine.running.get(id)?.writes)
    }

    /// Returns true if the caller may know that the persistent query exists.
    pub fn may_see_query(&self, id: &str) -> bool {
        match self.output(id) {
            Some(output) => self.rights.may_see(&output.format.topic),
            None => self.rights.is_administrator(),
        }
    }

    /// Returns true if the caller may see a persistent query's metrics, which name its topics.
    pub fn may_monitor(&self, id: &str) -> bool {
        self.may_see_query(id) && self.all_inputs(id, |topic| self.rights.may_see(topic))
    }

    /// Returns true if the caller may see a persistent query's text, plan and errors.
    pub fn may_inspect(&self, id: &str) -> bool {
        self.may_see_query(id) && self.all_inputs(id, |topic| self.may_read(topic))
    }

    /// Returns true if the caller may see the statement that created a stream, a table or a
    /// materialized view.
    pub fn may_see_statement(&self, metastore: &Metastore, name: &str) -> bool {
        let catalog = &self.engine.catalog;
        let Some(source) = catalog.sources.get(name) else { return true };
        let Some(id) = &source.query else { return true };
        if self.engine.running.contains_key(id) {
            return self.may_inspect(id);
        }
        // Only the text of a terminated query is left.
        let text = metastore.statements.get(name).map_or("", String::as_str);
        let parsed = parse_script_verbatim(text, &mut catalog.types.clone()).unwrap_or_default();
        let Some(Command::Statement(parsed)) = parsed.first() else { return false };
        parsed.statement.query().is_none_or(|query| {
            let expanded = catalog.expand_views(query);
            self.all_topics(source, expanded.sources(), |topic| self.may_read(topic))
        })
    }

    /// Returns a copy of the metastore without the names and statements that the caller may not see.
    pub fn visible_part(&self, metastore: &Metastore) -> Metastore {
        let mut visible = metastore.clone();
        visible.engine.catalog.sources.retain(|name, _| self.may_see(name));
        visible.engine.catalog.plain_views.retain(|name, _| self.may_see(name));
        visible.engine.running.retain(|id, _| self.may_inspect(id));
        visible
            .statements
            .retain(|name, _| self.may_see(name) && self.may_see_statement(metastore, name));
        visible.waiting.clear();
        visible
    }

    fn may_read(&self, topic: &str) -> bool {
        self.rights.require(Operation::Read, topic).is_ok()
    }

    /// Returns true if all topics that a persistent query reads pass the test.
    fn all_inputs(&self, id: &str, test: impl Fn(&str) -> bool) -> bool {
        match self.engine.running.get(id).zip(self.output(id)) {
            Some((query, output)) => {
                self.all_topics(output, query.reads.iter().map(String::as_str), test)
            }
            None => self.rights.is_administrator(),
        }
    }

    /// Returns true if the topics of `names`, and the undeclared topics that `output` reads, pass the
    /// test. A plain view is skipped, because `names` also has its sources.
    fn all_topics<'n>(
        &self,
        output: &Source,
        mut names: impl Iterator<Item = &'n str>,
        test: impl Fn(&str) -> bool,
    ) -> bool {
        let catalog = &self.engine.catalog;
        let inferred = output.view.as_ref().map_or(&[][..], |view| &view.inferred[..]);
        inferred.iter().all(|input| test(&input.format.topic))
            && names.all(|name| {
                inferred.iter().any(|input| input.name == name)
                    || catalog.plain_views.contains_key(name)
                    || catalog.sources.get(name).is_some_and(|source| test(&source.format.topic))
            })
    }
}

/// The parser must not reveal a hidden name by its spelling or by an ambiguity.
impl Relations for Scope<'_> {
    fn similar(&self, name: &str) -> Vec<String> {
        let catalog = &self.engine.catalog;
        let is_hidden = |name: &str| catalog.sources.contains_key(name) && !self.may_see(name);
        let mut similar = catalog.similar(name);
        similar.retain(|name| match catalog.plain_views.get(name) {
            // The parser runs before the cluster's topics are listed.
            Some(view) => !catalog.expand_views(&view.definition.query).sources().any(is_hidden),
            None => !is_hidden(name),
        });
        similar
    }

    fn is_postgresql_table(&self, name: &str) -> bool {
        self.engine.catalog.is_postgresql_table(name) && self.may_see(name)
    }
}
