//! Chooses a statement's language, and passes a `SELECT` to that language's planner.
//!
//! The choice depends only on the request, the statement's form and the kinds of its inputs. It is
//! made before planning, so a planner's error is final.

use super::{Engine, PullQuery};
use crate::error::{Error, Result};
use crate::expression::Settings;
use crate::parser::quoted;
use crate::parser::syntax::{Emit, Expr, Properties, Query, SourceKind};
use crate::rules::{LANGUAGE_PROPERTY, Language};
use crate::standard::{self, Plan};

/// How a `SELECT` or a `SUBSCRIBE` runs.
pub enum SelectPlan {
    /// As the topology of [`Engine::client_query`].
    Push,
    /// On the state store of a running query.
    Store(PullQuery),
    /// On its topics, with [`Engine::batch_query`].
    Batch(Plan),
}

/// Whether the stores of a query's views may be read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum ViewStores {
    Complete,
    /// Complete, and on another server, which can also scan them in a consistent state.
    Remote,
    /// A view has not caught up, or its state cannot be read. The query must wait for it, and may have
    /// to read its topic.
    Unavailable,
}

/// Returns the language that the settings request.
pub fn requested_language(settings: &Settings) -> Language {
    settings.get(LANGUAGE_PROPERTY).and_then(|name| Language::from_name(name)).unwrap_or_default()
}

impl Engine {
    /// Returns the language of a `SELECT` or a `SUBSCRIBE`. The request decides only for a pull
    /// query, which both languages have.
    ///
    /// The form alone decides for the other statements: a view is PostgreSQL's, `CREATE … AS` and
    /// `INSERT INTO … SELECT` are ksqlDB's, and `INSERT … VALUES` has the requested language.
    pub fn language(&self, query: &Query, requested: Language) -> Language {
        match query.emit {
            Some(Emit::Changes | Emit::Final) => Language::Ksqldb,
            None if self.is_pull_query(query.pull.as_deref().unwrap_or(query)) => requested,
            None | Some(Emit::Subscription { .. }) => Language::Postgresql,
        }
    }

    /// Returns the syntax tree that a `SELECT` has in its language.
    pub fn in_its_language<'q>(&self, query: &'q Query, requested: Language) -> &'q Query {
        let pull = query.pull.as_deref();
        pull.filter(|_| self.language(query, requested) == Language::Ksqldb).unwrap_or(query)
    }

    /// Returns true if a query only selects from and filters one stream, one source table or one
    /// table of a ksqlDB statement's query.
    fn is_pull_query(&self, query: &Query) -> bool {
        let name = &query.from.name;
        let is_aggregate =
            |part: &Expr| matches!(part, Expr::Call(name, _) if self.functions.is_aggregate(name));
        query.has_pull_syntax()
            && !query.expressions().any(|expression| expression.any(&is_aggregate))
            && !self.inferred.contains_key(name)
            && self.catalog.sources.get(name).is_some_and(|source| {
                source.view.is_none()
                    && (source.kind == SourceKind::Stream
                        || source.is_read_only
                        || source.query.is_some())
            })
    }

    /// Plans a `SELECT` or a `SUBSCRIBE`. A push query is planned when its topology is built.
    pub fn plan_select(
        &self,
        query: &Query,
        requested: Language,
        views: ViewStores,
    ) -> Result<SelectPlan> {
        match self.language(query, requested) {
            Language::Ksqldb if query.emit.is_some() => Ok(SelectPlan::Push),
            Language::Ksqldb => self.plan_pull(self.in_its_language(query, requested)),
            Language::Postgresql if query.is_subscription() => {
                let query = self.catalog.expand_views(query);
                let plan = standard::plan_view(&query, &self.view_planner(), &[])?;
                plan.check_grace_periods()?;
                Ok(SelectPlan::Batch(plan))
            }
            Language::Postgresql => self
                .plan_one_time(query, views)
                .map_err(|error| self.explain_language(error, query, requested)),
        }
    }

    /// Returns the first column that a query in PostgreSQL's language names, but that no source has.
    pub fn missing_column(&self, query: &Query) -> Option<String> {
        let query = self.catalog.expand_views(query);
        standard::missing_column(&query, &self.finite_planner(Language::Postgresql))
    }

    fn plan_one_time(&self, query: &Query, views: ViewStores) -> Result<SelectPlan> {
        let query = self.catalog.expand_views(query);
        let plan = standard::plan_one_time(&query, &self.finite_planner(Language::Postgresql))?;
        let stored = self.read_from_store(&query, &plan, views);
        if stored.as_ref().is_some_and(|stored| stored.keys.is_some()) {
            self.check_pull_enabled()?;
        } else {
            self.check_scans_enabled(&query)?;
        }
        Ok(stored.map_or(SelectPlan::Batch(plan), SelectPlan::Store))
    }

    /// Tells a client of ksqlDB why its statement was not a pull query.
    fn explain_language(&self, error: Error, query: &Query, requested: Language) -> Error {
        let expects_ksqldb = requested == Language::Ksqldb && !query.has_standard_syntax();
        match query.clause_beyond_pull_query().filter(|_| expects_ksqldb) {
            Some(clause) => error.with_hint(format!(
                "Pull queries don't support {clause} clauses. The statement therefore has \
                 PostgreSQL's rules."
            )),
            None => error,
        }
    }
}

/// Adds the view to write instead to the error of a persistent ksqlDB query.
pub(super) fn suggest_view(
    error: Error,
    name: &str,
    properties: &Properties,
    query: &Query,
) -> Error {
    const ONLY_KSQLDB: [&str; 3] = ["TIMESTAMP", "TIMESTAMP_FORMAT", "WRAP_SINGLE_VALUE"];
    let properties: Vec<_> = properties
        .iter()
        .filter(|(key, _)| !ONLY_KSQLDB.contains(&&key[..]))
        .map(|(key, value)| format!("{key}={}", Expr::Literal(value.clone())))
        .collect();
    let with = if properties.is_empty() {
        String::new()
    } else {
        format!(" WITH ({})", properties.join(", "))
    };
    let name = quoted(name);
    suggest(error, query, |select| format!("CREATE MATERIALIZED VIEW {name}{with} AS {select};"))
}

/// Adds the subscription to write instead to the error of a push query.
pub(super) fn suggest_subscription(error: Error, query: &Query) -> Error {
    // With `ORDER BY`, a limit selects the top rows. Without, it ends the subscription.
    let (top, end) =
        if query.order_by.is_empty() { (None, query.limit) } else { (query.limit, None) };
    let end = end.map(|limit| format!(" LIMIT {limit}")).unwrap_or_default();
    suggest(error, &Query { limit: top, ..query.clone() }, |select| {
        format!("SUBSCRIBE ({select}){end};")
    })
}

fn suggest(error: Error, query: &Query, statement: impl FnOnce(&str) -> String) -> Error {
    if error.state.is_about_names_or_types() {
        return error;
    }
    let emit = query.emit.filter(|emit| *emit == Emit::Final);
    // A view chooses its own key.
    let select = format!("{:#}", Query { emit, partition_by: None, ..query.clone() });
    let statement = statement(&on_one_line(&select));
    let change = if query.window.is_some() {
        ", with GROUP BY DATE_TRUNC(...), TUMBLE, HOP or SESSION in place of the WINDOW clause"
    } else {
        ""
    };
    error.with_hint(format!(
        "PostgreSQL's language accepts more queries. Try this statement{change}:\n{statement}"
    ))
}

/// Replaces the line breaks between a printed query's clauses, but not those inside quotes.
fn on_one_line(text: &str) -> String {
    let mut quote = None;
    let convert = |character| {
        match (quote, character) {
            (None, '\n') => return ' ',
            (None, '\'' | '`') => quote = Some(character),
            (Some(open), _) if open == character => quote = None,
            _ => {}
        }
        character
    };
    text.chars().map(convert).collect()
}
