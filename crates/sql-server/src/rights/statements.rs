//! The rights that each statement needs.
//!
//! A name that the caller may not see gets the same error as a name that does not exist.
//!
//! All users share the catalog, so a definition decides what others read and where they write. Changing
//! another user's definition, or taking the name of a topic, therefore needs `Write` on the topics that
//! the name stands for. With that right, the caller could change their rows anyway.

use ottla_java::similar::nearest;
use ottla_security::acl::Operation;
use ottla_sql::SqlState;
use ottla_sql::catalog::{Index, Source};
use ottla_sql::parser::request::{Command, Request};
use ottla_sql::parser::syntax::{AssertionTarget, Query, Statement};
use ottla_sql::parser::{Relations as _, property};
use ottla_sql::undeclared::{TopicName, find_topic};

use super::Scope;
use crate::error::{ApiError, FORBIDDEN_TOPIC, SERVER_ERROR};
use crate::overrides::dead_letter_topics;
use crate::statements::{is_push_id, topic_to_delete};

type Checked = Result<(), ApiError>;

/// Something that a caller asks the server to do.
#[derive(Clone, Copy)]
pub(crate) enum Action<'a> {
    /// Any statement.
    Command(&'a Command),
    /// A query whose undeclared topics have been sampled.
    Select(&'a Query),
    /// Reading a topic directly.
    ReadTopic(&'a str),
    /// Writing rows to a stream or table.
    Insert(&'a str),
    /// A request about the server itself.
    Administer,
}

impl Scope<'_> {
    /// Rejects an action that the caller may not perform, and logs the denial.
    pub fn check(&self, action: Action<'_>) -> Checked {
        self.decide(action).inspect_err(|error| {
            if error.code == FORBIDDEN_TOPIC {
                self.rights.log(error);
            }
        })
    }

    pub(super) fn is_allowed(&self, action: Action<'_>) -> bool {
        self.decide(action).is_ok()
    }

    fn decide(&self, action: Action<'_>) -> Checked {
        match action {
            Action::Command(Command::Statement(parsed)) => self.statement(&parsed.statement),
            Action::Command(Command::Request(request, _)) => self.request(request),
            Action::Select(query) => {
                query.sources().try_for_each(|name| self.require(Operation::Read, name))
            }
            Action::ReadTopic(topic) => self.rights.require(Operation::Read, topic),
            Action::Insert(target) => self.insert(target),
            Action::Administer | Action::Command(_) => self.administer(),
        }
    }

    fn statement(&self, statement: &Statement) -> Checked {
        match statement {
            Statement::Select(query) => self.read(query),
            Statement::InsertValues { target, .. } => self.insert(target),
            Statement::InsertSelect { target, query, properties, .. } => {
                // The ID of a running query replaces that query, and can continue its state.
                let id = property(properties, "QUERY_ID").map(|id| id.to_string().to_uppercase());
                if let Some(id) = id.filter(|id| self.engine.running.contains_key(id)) {
                    self.control(Some(&id))?;
                    self.inspect(&id)?;
                }
                self.start_query(query)?;
                self.require(Operation::Write, target)
            }
            Statement::Create(create) => {
                self.define(statement, &create.name, create.or_replace)?;
                // A table without `WITH` owns its topic, as a view does.
                let is_owner = create.rules.is_some();
                self.create(statement, if is_owner { Operation::Write } else { Operation::Read })
            }
            Statement::CreateAs(create) => {
                self.define(statement, &create.name, create.or_replace)?;
                self.start_query(&create.query)?;
                self.create(statement, Operation::Write)
            }
            Statement::CreateView(create) => {
                self.define(statement, &create.name, create.or_replace)?;
                if !create.is_materialized {
                    return self.read(&create.query);
                }
                self.start_query(&create.query)?;
                self.create(statement, Operation::Write)
            }
            Statement::Alter { name, .. } | Statement::AlterView { name, .. } => self.change(name),
            Statement::CreateIndex(create) => self.change(&create.view),
            Statement::DropIndex { name, if_exists } => self.drop_index(name, *if_exists),
            Statement::Drop { name, if_exists, .. } | Statement::DropView { name, if_exists } => {
                self.drop_name(statement, name, *if_exists)
            }
            // A push query belongs to its caller, and `Rights::may_manage` hides it from others.
            Statement::Terminate(Some(id)) | Statement::ExplainQuery(id)
                if is_push_id(self.engine, id) =>
            {
                Ok(())
            }
            Statement::Terminate(id) => self.control(id.as_deref()),
            Statement::ExplainQuery(id) => self.inspect(id),
            Statement::Explain(explained) => self.statement(&explained.statement),
            Statement::Assert(assertion) => {
                let topic = match &assertion.subject {
                    AssertionTarget::Topic(topic, _) => Some(&topic[..]),
                    AssertionTarget::Schema(subject, _) => subject.as_deref().and_then(|subject| {
                        subject.strip_suffix("-value").or_else(|| subject.strip_suffix("-key"))
                    }),
                };
                topic.map_or(Ok(()), |topic| self.rights.require(Operation::Describe, topic))
            }
            Statement::CreateType { .. } | Statement::DropType { .. } => self.administer(),
            Statement::Set(..)
            | Statement::Unset(_)
            | Statement::Define(..)
            | Statement::Undefine(_) => Ok(()),
        }
    }

    fn request(&self, request: &Request) -> Checked {
        match request {
            // The response lists only what the caller may see.
            Request::Sources { .. }
            | Request::Views
            | Request::Queries { .. }
            | Request::Topics { .. }
            | Request::Properties
            | Request::Functions
            | Request::DescribeFunction(_)
            | Request::Types
            | Request::Variables => Ok(()),
            // It waits only for the views that the caller may see.
            Request::Flush => Ok(()),
            Request::Describe { name, .. } if self.may_see(name) => Ok(()),
            Request::Describe { name, .. } => self.read_name(TopicName { name, is_folded: false }),
            Request::Print(print) => self.rights.require(Operation::Read, &print.topic),
            Request::Pause(id) | Request::Resume(id) => {
                let name = id.as_deref().filter(|id| !self.engine.running.contains_key(*id));
                let view = name.and_then(|name| self.engine.catalog.sources.get(name));
                let view = view.filter(|view| self.may_see(&view.name));
                self.control(view.and_then(|view| view.query.as_deref()).or(id.as_deref()))
            }
            // Connectors, `ALTER SYSTEM`, and any request that is added later.
            _ => self.administer(),
        }
    }

    fn administer(&self) -> Checked {
        self.rights.require_administrator_for("the cluster")
    }

    /// Checks an operation on all topics behind a name.
    fn require(&self, operation: Operation, name: &str) -> Checked {
        let topics = self.visible_topics(name).ok_or_else(|| self.unknown(name))?;
        topics.iter().try_for_each(|topic| self.rights.require(operation, topic))
    }

    fn insert(&self, target: &str) -> Checked {
        self.require(Operation::Write, target).map_err(|mut error| {
            if !self.may_see(target) {
                error.message +=
                    "\nTo write to a topic, declare it with CREATE STREAM or CREATE TABLE.";
            }
            error
        })
    }

    fn read(&self, query: &Query) -> Checked {
        let names = TopicName::all_in(query, &Vec::from_iter(query.sources()));
        names.into_iter().try_for_each(|name| self.read_name(name))
    }

    /// Checks the right to read a name, which may be that of a topic that has not been sampled yet.
    fn read_name(&self, written: TopicName<'_>) -> Checked {
        let name = written.name;
        if self.engine.catalog.type_name(name).is_some() || self.source(name).is_some() {
            return self.require(Operation::Read, name);
        }
        let topics = self.topics.into_iter().flat_map(|topics| topics.keys());
        let similar = topics.filter(|topic| topic.eq_ignore_ascii_case(name));
        let visible = similar.map(String::as_str).filter(|topic| self.rights.may_see(topic));
        match written.find(visible) {
            Ok(Some(topic)) => self.rights.require(Operation::Read, topic),
            Ok(None) => Err(self.unknown(name)),
            Err(error) => Err(error.into()),
        }
    }

    /// Checks a persistent query's inputs, and the dead-letter topic that its settings name.
    fn start_query(&self, query: &Query) -> Checked {
        self.read(query)?;
        let Some(session) = self.session else { return Ok(()) };
        dead_letter_topics(&session.properties)
            .try_for_each(|topic| self.rights.require(Operation::Write, topic))
    }

    /// Checks an operation on the topic of a new source, and the right to create a missing topic.
    fn create(&self, statement: &Statement, operation: Operation) -> Checked {
        // The planner rejects a stream or table without a topic.
        let Some(topic) = self.created_topic(statement) else { return Ok(()) };
        self.rights.require(operation, &topic)?;
        if self.topics.is_some_and(|topics| topics.contains_key(&topic)) {
            return Ok(());
        }
        self.rights.require(Operation::Create, &topic)
    }

    fn created_topic(&self, statement: &Statement) -> Option<String> {
        self.engine.created_topic(statement, self.session.map(|session| &session.properties))
    }

    /// Checks the right to give a name a new meaning, if it refers to a definition or a topic.
    fn define(&self, statement: &Statement, name: &str, or_replace: bool) -> Checked {
        if self.engine.catalog.type_name(name).is_some() {
            return if or_replace { self.change(name) } else { Ok(()) };
        }
        let Some(topics) = self.topics else {
            return Err(ApiError::new(SERVER_ERROR, "Could not list the cluster's topics."));
        };
        // Without quotes, a name in any case finds the only definition that resembles it.
        if let [other] = &self.engine.catalog.similar(name)[..]
            && *other != name.to_uppercase()
            && self.change(other).is_err()
        {
            return Err(self.hiding_denied(name));
        }
        let created = self.created_topic(statement);
        for spelling in [name, &name.to_uppercase(), &name.to_lowercase()] {
            // No statement can use an ambiguous name.
            if let Ok(Some(topic)) = find_topic(spelling, topics.keys().map(String::as_str))
                && created.as_deref() != Some(topic)
                && self.rights.require(Operation::Write, topic).is_err()
            {
                return Err(self.hiding_denied(name));
            }
        }
        Ok(())
    }

    fn hiding_denied(&self, name: &str) -> ApiError {
        let resource = format!("the topic that the name {name} would hide. Choose another name");
        self.rights.denial(Operation::Write, &resource)
    }

    fn change(&self, name: &str) -> Checked {
        if self.engine.catalog.sources.get(name).is_some_and(|it| is_output(it)) {
            return self.require(Operation::Write, name);
        }
        self.require(Operation::Read, name)?;
        if self.rights.has_created(name) {
            return Ok(());
        }
        let reads_topics = self.visible_topics(name).is_some_and(|topics| !topics.is_empty());
        let checked =
            if reads_topics { self.require(Operation::Write, name) } else { self.administer() };
        checked.map_err(|mut error| {
            error.message += &format!(" Without that right, only its creator may change {name}.");
            error
        })
    }

    /// An index of a view that the caller may not see must not reveal the view's name.
    fn drop_index(&self, name: &str, if_exists: bool) -> Checked {
        match self.engine.catalog.indexes.get(name) {
            Some(index) if self.may_see(&index.view) => self.change(&index.view),
            None if if_exists => Ok(()),
            _ => Err(Index::unknown(name).into()),
        }
    }

    fn drop_name(&self, statement: &Statement, name: &str, if_exists: bool) -> Checked {
        if self.engine.catalog.type_name(name).is_none() {
            // The topic of a query that still waits for its columns is not in the catalog.
            if self.engine.running.values().any(|query| query.writes == name) {
                return self.administer();
            }
            return if if_exists { Ok(()) } else { Err(self.unknown(name)) };
        }
        let Some(deleted) = topic_to_delete(statement, self.engine) else {
            return self.change(name);
        };
        if is_output(&deleted) {
            self.require(Operation::Write, name)?;
        }
        self.require(Operation::Delete, name)
    }

    /// Checks the right to pause, resume or stop a persistent query, or all of them.
    fn control(&self, id: Option<&str>) -> Checked {
        let Some(id) = id else {
            if self.engine.running.keys().all(|id| self.control(Some(id)).is_ok()) {
                return Ok(());
            }
            return Err(self.rights.denial(Operation::Write, "the topics of all queries"));
        };
        // Any other ID may be the name of a hidden view, which the server would resolve.
        if !self.engine.running.contains_key(id) || !self.may_see_query(id) {
            return Err(self.unknown_query(id));
        }
        match self.output(id) {
            Some(output) => self.rights.require(Operation::Write, &output.format.topic),
            // Only an administrator sees a query without an output.
            None => Ok(()),
        }
    }

    fn inspect(&self, id: &str) -> Checked {
        if !self.may_see_query(id) {
            return Err(self.unknown_query(id));
        }
        if !self.may_inspect(id) {
            return Err(self.rights.denial(Operation::Read, &format!("the sources of {id}")));
        }
        Ok(())
    }

    /// Returns the error for a name that does not exist or that the caller may not see. As in Kafka,
    /// the code depends only on whether the caller could see a topic of that name.
    fn unknown(&self, name: &str) -> ApiError {
        let could_see = self.rights.may_see(name) && self.rights.may_see(&name.to_lowercase());
        let catalog = &self.engine.catalog;
        let names = catalog.sources.keys().chain(catalog.plain_views.keys());
        let visible: Vec<_> = names.map(String::as_str).filter(|name| self.may_see(name)).collect();
        let suggestion = nearest(name, visible.iter().copied());
        let message = format!(
            "{name} does not exist, or you are not authorized to describe its topic. {}",
            self.rights.hint()
        );
        let error = ottla_sql::Error::new(message).with_state(SqlState::UndefinedTable);
        let error = ApiError::from(error.with_suggestion(suggestion));
        if could_see {
            return error;
        }
        ApiError { code: FORBIDDEN_TOPIC, state: SqlState::InsufficientPrivilege, ..error }
    }

    fn unknown_query(&self, id: &str) -> ApiError {
        let message = format!(
            "The query {id} does not exist, or you are not authorized to describe its topic. {}",
            self.rights.hint()
        );
        ApiError::new(FORBIDDEN_TOPIC, message)
    }
}

/// Returns true if SQL writes the source's topic. A source table's query only reads it.
fn is_output(source: &Source) -> bool {
    source.has_whole_values() || source.query.is_some() && !source.is_read_only
}
