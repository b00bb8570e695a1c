//! The remarks about a query that are known before it runs, such as the columns that were inferred.
//!
//! Notices are sent as warnings, which a client must request. A query's latest warning supersedes
//! its earlier ones, so every warning repeats the notices.

use ottla_sql::Engine;
use ottla_sql::engine::StatementPlan;
use ottla_sql::json::Json;
use ottla_sql::parser::syntax::{Query, Statement};
use ottla_sql::rules::Language;
use ottla_sql::undeclared::InferredSource;
use ottla_sql::undeclared::TopicName;

use super::push::run_blocking;
use super::undeclared::infer_sources_for;
use super::views::AwaitedViews;
use super::warnings::Warning;
use crate::error::ApiError;
use crate::json::{object, strings, text};
use crate::rights::revocation::Permit;
use crate::server::Server;
use crate::statements::Session;

/// Messages of one line each.
#[derive(Clone, Debug, Default)]
pub(crate) struct Notices {
    /// A description of the inferred columns of each undeclared topic.
    inferences: Vec<String>,
    /// The ways in which the result may differ from what its author expects.
    cautions: Vec<String>,
}

/// Adds the query's undeclared topics to the session, and checks the caller's rights. Returns the
/// query's notices, and its permit if the caller is restricted.
pub(crate) async fn prepare(
    server: &Server,
    query: &Query,
    session: &mut Session,
) -> Result<(Notices, Option<Permit>), ApiError> {
    let metastore = server.metastore();
    let expanded = metastore.engine.catalog.expand_views(query);
    let names: Vec<_> = expanded.sources().collect();
    let is_inferred = |name: &str| session.inferred.iter().any(|input| input.source.name == name);
    let unknown: Vec<_> = names.iter().copied().filter(|name| !is_inferred(name)).collect();
    // A query of an undeclared topic is never a pull query, so the requested language has no effect.
    let language = metastore.engine.language(query, Language::Postgresql);
    let inferred =
        infer_sources_for(server, session, &TopicName::all_in(&expanded, &unknown), language)
            .await?;
    session.inferred.extend(inferred);
    if language == Language::Postgresql && !session.inferred.is_empty() {
        let mut inputs = std::mem::take(&mut session.inferred);
        Box::pin(super::find_missing_fields(server, session, query, &mut inputs)).await?;
        session.inferred = inputs;
    }
    let permit = Permit::for_query(server, session, query)?;
    let mut notices = Notices::for_inferred(&session.inferred);
    if !session.skips_forwarding {
        notices.cautions = AwaitedViews::new(server, session, names).warnings(server).await;
    }
    if query.emit.is_some() && !query.is_subscription() {
        let mut engine = server.metastore().engine.clone();
        session.apply_to(&mut engine);
        let query = query.clone();
        notices.cautions.extend(run_blocking(move || Ok(engine.push_omissions(&query))).await?);
    }
    Ok((notices, permit))
}

/// Returns the notice for a statement that has started a persistent query. It is a single message,
/// which lists every way in which the query can omit rows.
pub(crate) async fn for_persistent_query(
    server: &Server,
    session: &Session,
    id: &str,
    statement: &Statement,
) -> Notices {
    let mut engine = server.metastore().engine.clone();
    if let Statement::CreateView(create) = statement {
        session.apply_to(&mut engine);
        let view = engine.catalog.sources.get(&create.name).and_then(|view| view.view.as_ref());
        let is_read = |input: &&InferredSource| {
            view.is_some_and(|view| view.inferred.contains(&input.source))
        };
        let inferences = session.view_inputs.iter().filter(is_read);
        let inferences = inferences.map(|input| input.notice.clone()).collect();
        let create = create.clone();
        let cautions = run_blocking(move || Ok(engine.view_warnings(&create))).await;
        return Notices { inferences, cautions: cautions.unwrap_or_default() };
    }
    let time_order = engine.query_warnings(id);
    let Some(query) = statement.query() else {
        return Notices { cautions: Vec::from_iter(time_order), ..Notices::default() };
    };
    session.apply_to(&mut engine);
    let query = query.clone();
    let id = id.to_owned();
    // The query is already running, so its statement must not fail because of a warning.
    let omissions = run_blocking(move || Ok(engine.persistent_omissions(&id, &query))).await;
    let sentences: Vec<_> = omissions.ok().flatten().into_iter().chain(time_order).collect();
    let message = (!sentences.is_empty()).then(|| sentences.join(" "));
    Notices { cautions: Vec::from_iter(message), ..Notices::default() }
}

/// Returns the warnings about how long a new query's rows live. `engine` has the catalog before the
/// statement.
pub(crate) async fn for_lifetimes(
    engine: &Engine,
    session: &Session,
    statement: &Statement,
    plan: StatementPlan,
) -> Vec<String> {
    let mut engine = engine.clone();
    session.apply_to(&mut engine);
    let statement = statement.clone();
    run_blocking(move || Ok(engine.lifetime_warnings(&statement, &plan))).await.unwrap_or_default()
}

impl Notices {
    /// Adds sentences to the last caution, so that a statement has a single message.
    pub fn and(mut self, sentences: Vec<String>) -> Self {
        let sentences: Vec<_> = self.cautions.pop().into_iter().chain(sentences).collect();
        self.cautions.extend((!sentences.is_empty()).then(|| sentences.join(" ")));
        self
    }

    pub fn for_inferred(sources: &[InferredSource]) -> Self {
        let inferences = sources.iter().map(|source| source.notice.clone()).collect();
        Self { inferences, ..Self::default() }
    }

    pub fn is_empty(&self) -> bool {
        self.lines().next().is_none()
    }

    /// Appends the inferred columns to an error, because they may have caused it.
    pub fn explain(&self, error: ApiError) -> ApiError {
        self.inferences.iter().fold(error, ApiError::with_hint)
    }

    /// Returns the `warnings` member of a statement's response.
    pub fn to_json(&self) -> Json {
        Json::Array(self.lines().map(|notice| object([("message", text(notice))])).collect())
    }

    /// Returns a query's warning. Its message has a line for each notice, followed by the problems.
    pub(super) fn with_problems(&self, problems: &Warning) -> Json {
        let mut warning = problems.to_json();
        if !self.is_empty()
            && let Json::Object(members) = &mut warning
        {
            let mut lines: Vec<_> = self.lines().cloned().collect();
            if *problems != Warning::default() {
                lines.push(problems.to_string());
            }
            members.retain(|(name, _)| name != "message");
            members.insert(0, ("message".to_owned(), text(lines.join("\n"))));
            members.push(("notices".to_owned(), strings(self.lines())));
        }
        warning
    }

    pub fn lines(&self) -> impl Iterator<Item = &String> {
        self.inferences.iter().chain(&self.cautions)
    }
}
