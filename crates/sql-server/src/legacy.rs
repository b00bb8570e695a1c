//! Upgrades commands from earlier releases, which stored only the statement text.
//!
//! These statements are planned once more, as the earlier release did at every startup. The result
//! must match what actually ran, because a query's ID determines its consumer group and internal
//! topics. However, the earlier release rejected some statements after writing them, and it
//! numbered only the queries that it could start.
//!
//! Two kinds of evidence reconstruct that history. A `CREATE` must have been rejected if a later
//! `CREATE` found the same name unused. And a query's number is the one that appears in the group
//! or topics that the query left in the cluster.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

use ottla_client::{Admin, Error};
use ottla_registry::schema::SchemaType;
use ottla_registry::state::content::Guid;
use ottla_sql::Engine;
use ottla_sql::engine::StatementPlan;
use ottla_sql::parser::request::Command as Parsed;
use ottla_sql::parser::syntax::{Parsed as ParsedStatement, Query, SelectItem, Statement};
use ottla_sql::schemas::{RegisteredSchema, Schemas};

use crate::history::HistoryEntry;
use crate::server::{Metastore, prepare};

/// The result of planning a stored statement.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum PlanDecision {
    /// A plan that is already stored, or that every server derives identically.
    Existing(StatementPlan),
    /// A plan that must be written to the command topic.
    New(StatementPlan),
    /// A provisional plan, based only on the text, for a statement that cannot be planned yet.
    Provisional(StatementPlan, WaitReason),
}

impl PlanDecision {
    pub fn rejected_plan(reason: impl Into<String>) -> StatementPlan {
        StatementPlan { rejection: Some(reason.into()), ..StatementPlan::default() }
    }
}

/// Why a statement cannot be planned yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct WaitReason {
    pub cause: String,
    /// The schema registry's error, if the statement is waiting for the registry to become
    /// available.
    pub outage: Option<String>,
}

/// ID prefix of `INSERT INTO … SELECT` queries.
const INSERT: &str = "INSERTQUERY_";

/// The names of the cluster's groups and topics, which show which queries have run.
#[derive(Default)]
pub(crate) struct QueryTraces(BTreeSet<String>);

impl QueryTraces {
    pub async fn load(admin: &Admin) -> Result<Self, Error> {
        let mut retry = admin.cluster().retry("ListGroups");
        let groups = loop {
            let (groups, errors) = admin.list_groups(&Default::default()).await?;
            // An unavailable broker may have the only trace of a query.
            match errors.into_iter().next() {
                None => break groups,
                Some(error) => retry.again(error).await?,
            }
        };
        let topics = admin.list_topics(true).await?;
        let groups = groups.into_iter().map(|group| group.group_id);
        Ok(Self(groups.chain(topics.into_iter().map(|topic| topic.name)).collect()))
    }

    /// Returns true if a query with this application ID has run.
    pub fn has_run(&self, application: &str) -> bool {
        let stores = format!("{application}-");
        let mut after = self.0.range(stores.clone()..);
        self.0.contains(application) || after.next().is_some_and(|name| name.starts_with(&stores))
    }

    /// Returns true if any query has run whose application ID starts with `prefix`.
    pub fn has_any(&self, prefix: &str) -> bool {
        self.0.range(prefix.to_owned()..).next().is_some_and(|name| name.starts_with(prefix))
    }

    /// Returns the numbers of the queries that have run with this application ID prefix.
    fn numbers(&self, start: &str) -> BTreeSet<usize> {
        let names = self.0.range(start.to_owned()..).map_while(|name| name.strip_prefix(start));
        names.filter_map(|rest| rest.split('-').next()?.parse().ok()).collect()
    }
}

/// Offsets of the commands whose outcome can be inferred from later commands.
#[derive(Debug, Default, PartialEq, Eq)]
struct InferredOutcomes {
    rejected: BTreeSet<i64>,
    /// Statements whose stream or table was later dropped, which also deleted the query's traces.
    dropped: BTreeSet<i64>,
}

/// Evidence of the outcome of statements from earlier releases.
#[derive(Default)]
pub(crate) struct Evidence {
    outcomes: InferredOutcomes,
    traces: QueryTraces,
    /// The schema registry's error, if it was unavailable.
    outage: Arc<OnceLock<String>>,
}

impl Evidence {
    pub async fn load(admin: &Admin, entries: &[HistoryEntry]) -> Result<Self, Error> {
        if entries.iter().all(|entry| entry.plan.is_some()) {
            return Ok(Self::default());
        }
        let traces = QueryTraces::load(admin).await?;
        Ok(Self { outcomes: infer_outcomes(entries), traces, outage: Arc::default() })
    }

    /// Assigns the next query the number that it previously ran with.
    fn restore_query_number(&self, engine: &mut Engine, parsed: &ParsedStatement) {
        let Some(query) = engine.provisional_plan(parsed).query else { return };
        let application = engine.application_id(&query.id);
        let start = application.trim_end_matches(|digit: char| digit.is_ascii_digit());
        let mut numbers = self.traces.numbers(start).into_iter();
        let number = match parsed.statement {
            Statement::InsertSelect { .. } => {
                // Insert queries are identified only by their order. A statement that was
                // originally rejected but is accepted now shifts the later numbers up.
                let Some(own) = query.id.strip_prefix(INSERT) else { return };
                let is_free = |number: &usize| {
                    own.parse().is_ok_and(|own| *number <= own)
                        && !engine.running.contains_key(&format!("{INSERT}{number}"))
                };
                numbers.find(is_free)
            }
            _ if self.traces.has_run(&application) => None,
            _ => numbers.next_back(),
        };
        if let Some(number) = number {
            engine.number_queries_from(number);
        }
    }
}

/// Infers from later commands which commands were rejected or undone.
///
/// A `CREATE` was written only if its name was unused. It was therefore rejected if another
/// `CREATE` with the same name follows, unless a command in between used the stream or table.
fn infer_outcomes(entries: &[HistoryEntry]) -> InferredOutcomes {
    let mut types = Default::default();
    let parsed: Vec<_> = entries
        .iter()
        .flat_map(|entry| {
            let text = &entry.command.statement;
            let parsed = ottla_sql::parser::parse_script_verbatim(text, &mut types);
            parsed.unwrap_or_default().into_iter().map(|parsed| (entry.offset, parsed))
        })
        .collect();
    let mut free = BTreeSet::new();
    let mut gone = BTreeSet::new();
    let mut outcomes = InferredOutcomes::default();
    for (offset, parsed) in parsed.iter().rev() {
        let Parsed::Statement(parsed) = parsed else { continue };
        let (name, needs_free_name) = match &parsed.statement {
            Statement::Create(create) => {
                (&create.name, !create.or_replace && !create.if_not_exists)
            }
            Statement::CreateAs(create) => {
                (&create.name, !create.or_replace && !create.if_not_exists)
            }
            other => {
                free.retain(|name| !referenced_sources(other).contains(name));
                if let Statement::Drop { name, .. } = other {
                    gone.insert(&name[..]);
                }
                continue;
            }
        };
        if gone.contains(&name[..]) {
            outcomes.dropped.insert(*offset);
        }
        if free.contains(&name[..]) {
            outcomes.rejected.insert(*offset);
        } else if needs_free_name {
            free.insert(&name[..]);
        }
        if let Statement::CreateAs(create) = &parsed.statement {
            free.retain(|name| !create.query.sources().any(|read| read == *name));
        }
    }
    outcomes
}

/// Returns the streams and tables that a statement refers to.
fn referenced_sources(statement: &Statement) -> Vec<&str> {
    let (query, target) = match statement {
        Statement::CreateAs(create) => (Some(&create.query), Some(&create.name)),
        Statement::InsertSelect { target, query, .. } => (Some(&**query), Some(target)),
        Statement::Alter { name, .. } | Statement::Drop { name, .. } => (None, Some(name)),
        _ => (None, None),
    };
    let read = query.into_iter().flat_map(Query::sources);
    read.chain(target.map(String::as_str)).collect()
}

/// A registry wrapper that fails fast after the first outage, because every further request could
/// take as long to time out.
struct FailFastRegistry {
    inner: Arc<dyn Schemas>,
    outage: Arc<OnceLock<String>>,
}

impl FailFastRegistry {
    fn call<T>(
        &self,
        request: impl FnOnce(&dyn Schemas) -> Result<T, String>,
    ) -> Result<T, String> {
        match self.outage.get() {
            Some(reason) => Err(reason.clone()),
            None => request(&*self.inner),
        }
    }

    fn record_outage<T>(&self, result: Result<T, String>) -> Result<T, String> {
        result.inspect_err(|reason| {
            self.outage.get_or_init(|| reason.clone());
        })
    }
}

impl Schemas for FailFastRegistry {
    fn latest(&self, subject: &str) -> Option<RegisteredSchema> {
        self.try_latest(subject).ok().flatten()
    }

    fn by_id(&self, id: u32) -> Option<RegisteredSchema> {
        self.try_by_id(id).ok().flatten()
    }

    fn register(&self, subject: &str, kind: SchemaType, text: &str) -> Result<u32, String> {
        self.call(|schemas| schemas.register(subject, kind, text))
    }

    fn try_latest(&self, subject: &str) -> Result<Option<RegisteredSchema>, String> {
        self.record_outage(self.call(|schemas| schemas.try_latest(subject)))
    }

    fn try_by_id(&self, id: u32) -> Result<Option<RegisteredSchema>, String> {
        self.record_outage(self.call(|schemas| schemas.try_by_id(id)))
    }

    fn try_by_guid(&self, guid: Guid) -> Result<Option<RegisteredSchema>, String> {
        self.record_outage(self.call(|schemas| schemas.try_by_guid(guid)))
    }
}

/// Plans a command.
pub(crate) fn plan_command(
    metastore: &Metastore,
    entry: &HistoryEntry,
    evidence: &Evidence,
) -> PlanDecision {
    if evidence.outcomes.rejected.contains(&entry.offset) {
        let reason = "The statement was refused: a later one found its name free.";
        return PlanDecision::New(PlanDecision::rejected_plan(reason));
    }
    let mut engine = metastore.engine.clone();
    let inner = engine.schemas.clone();
    let outage = evidence.outage.clone();
    engine.schemas = Arc::new(FailFastRegistry { inner, outage });
    prepare(&mut engine, &entry.command);
    let types = &mut engine.catalog.types.clone();
    let parsed = ottla_sql::parser::parse_script_verbatim(&entry.command.statement, types);
    let parsed = match parsed {
        Ok(parsed) => parsed,
        Err(error) => {
            return PlanDecision::Existing(PlanDecision::rejected_plan(error.to_string()));
        }
    };
    let [Parsed::Statement(parsed)] = &parsed[..] else {
        return PlanDecision::Existing(StatementPlan::default());
    };
    if !matches!(
        parsed.statement,
        Statement::Create(_)
            | Statement::CreateAs(_)
            | Statement::InsertSelect { .. }
            | Statement::Alter { .. }
    ) {
        return PlanDecision::Existing(StatementPlan::default());
    }
    let has_traces = !evidence.outcomes.dropped.contains(&entry.offset);
    if has_traces {
        evidence.restore_query_number(&mut engine, parsed);
    }
    let waiting = referenced_sources(&parsed.statement).into_iter().find_map(|name| {
        let WaitReason { cause, outage } = metastore.waiting.get(name)?.clone();
        Some(WaitReason { cause: format!("{name} is not known yet: {cause}"), outage })
    });
    if let Some(wait) = waiting {
        return PlanDecision::Provisional(engine.provisional_plan(parsed), wait);
    }
    let error = match engine.clone().plan_legacy(parsed) {
        Ok(plan) => {
            warn_if_invalid(&engine, parsed);
            return PlanDecision::New(plan);
        }
        Err(error) => error,
    };
    let plan = engine.provisional_plan(parsed);
    if let Some(reason) = error.outage {
        let cause = format!("the schema registry does not answer: {reason}");
        return PlanDecision::Provisional(plan, WaitReason { cause, outage: Some(reason) });
    }
    // If this is a rejected replacement, the traces may belong to the original query.
    let exists = parsed
        .statement
        .source()
        .is_some_and(|name| metastore.engine.catalog.sources.contains_key(name));
    let application = plan.query.as_ref().map(|query| engine.application_id(&query.id));
    let has_run = application.is_some_and(|application| evidence.traces.has_run(&application));
    if has_run && has_traces && !exists {
        // The query ran before, so keep its group and state stores until the error is resolved.
        PlanDecision::Provisional(plan, WaitReason { cause: error.error.to_string(), outage: None })
    } else {
        PlanDecision::New(PlanDecision::rejected_plan(error.error.to_string()))
    }
}

/// Logs a warning for a query that keeps running although it would be rejected as a new statement.
fn warn_if_invalid(engine: &Engine, parsed: &ParsedStatement) {
    let query = match &parsed.statement {
        Statement::CreateAs(create) => &create.query,
        Statement::InsertSelect { query, .. } => query,
        _ => return,
    };
    let error = query.items.iter().find_map(|item| match item {
        SelectItem::Expression(expression, _) | SelectItem::Fields(expression) => {
            engine.functions.check_table_functions(expression).err()
        }
        SelectItem::Star(..) => None,
    });
    if let Some(error) = error {
        let statement = &parsed.text;
        tracing::warn!(statement, %error, "query keeps running, but new queries like it are rejected");
    }
}

#[cfg(test)]
mod tests {
    use ottla_sql::functions::FunctionContext;
    use ottla_sql::schemas::MemorySchemas;

    use super::*;
    use crate::commands::Command;

    /// A registry that rejects a schema as incompatible.
    struct RejectingRegistry(MemorySchemas);

    impl Schemas for RejectingRegistry {
        fn latest(&self, subject: &str) -> Option<RegisteredSchema> {
            self.0.latest(subject)
        }

        fn by_id(&self, id: u32) -> Option<RegisteredSchema> {
            self.0.by_id(id)
        }

        fn register(&self, _: &str, _: SchemaType, _: &str) -> Result<u32, String> {
            Err("incompatible".to_owned())
        }
    }

    fn entry(offset: i64, statement: &str) -> HistoryEntry {
        let command = Command {
            id: String::new(),
            statement: statement.to_owned(),
            properties: Default::default(),
            topics: [("t".to_owned(), ottla_sql::engine::TopicSize { partitions: 1, replicas: 1 })]
                .into(),
            planned: None,
            principal: None,
        };
        HistoryEntry { offset, command, plan: None }
    }

    /// Executes a statement as every server does, and returns its query ID.
    fn execute(
        metastore: &mut Metastore,
        entry: &HistoryEntry,
        evidence: &Evidence,
    ) -> Option<String> {
        let PlanDecision::New(plan) = plan_command(metastore, entry, evidence) else {
            panic!("expected a new plan")
        };
        let parsed = metastore.engine.parse(&entry.command.statement).expect("a statement");
        metastore.engine.execute_plan(&parsed[0], &plan).expect("executed");
        plan.query.map(|query| query.id)
    }

    /// A service with the stream `a`.
    fn with_stream() -> Metastore {
        let engine = Engine::new(
            Arc::new(RejectingRegistry(MemorySchemas::default())),
            FunctionContext::default(),
        );
        let mut metastore = Metastore::new(engine);
        let source =
            entry(0, "CREATE STREAM a (x INT) WITH (KAFKA_TOPIC='t', VALUE_FORMAT='JSON');");
        execute(&mut metastore, &source, &Evidence::default());
        metastore
    }

    #[test]
    fn inserts_keep_their_numbers_after_a_newly_accepted_query() {
        let mut metastore = with_stream();
        let traces =
            [0, 1].map(|number| format!("_confluent-ksql-default_query_INSERTQUERY_{number}"));
        let evidence = Evidence { traces: QueryTraces(traces.into()), ..Evidence::default() };
        // The earlier release could not start it.
        let rejected = entry(1, "CREATE STREAM b AS SELECT * FROM a;");
        let insert = |offset| entry(offset, "INSERT INTO a SELECT * FROM a;");
        let entries = [rejected, insert(2), insert(3), insert(4)];
        let ids = entries.map(|entry| execute(&mut metastore, &entry, &evidence).expect("a query"));
        assert_eq!(ids, ["CSAS_B_0", "INSERTQUERY_0", "INSERTQUERY_1", "INSERTQUERY_3"]);
    }

    #[test]
    fn rejected_queries_that_have_run_keep_their_number() {
        let metastore = with_stream();
        let nothing = Evidence::default();
        let query = entry(1, "CREATE STREAM b WITH (VALUE_FORMAT='AVRO') AS SELECT * FROM a;");
        let traces = ["_confluent-ksql-default_query_CSAS_B_0-x-changelog", "other"];
        let traces = QueryTraces(traces.map(str::to_owned).into());
        let evidence = Evidence { traces, ..Evidence::default() };
        let PlanDecision::Provisional(plan, wait) = plan_command(&metastore, &query, &evidence)
        else {
            panic!("expected the statement to wait")
        };
        assert_eq!(plan.query.expect("a query").id, "CSAS_B_0");
        assert!(wait.cause.ends_with("incompatible") && wait.outage.is_none(), "{wait:?}");
        let PlanDecision::New(plan) = plan_command(&metastore, &query, &nothing) else {
            panic!("the statement should not wait")
        };
        assert!(plan.rejection.is_some_and(|refusal| refusal.ends_with("incompatible")));
    }

    #[test]
    fn traces_match_only_their_own_query() {
        let names = ["query_CSAS_B_0", "query_CSAS_C_10-x", "query_CSAS_C_9", "query_CSAS_C_1_77"];
        let traces = QueryTraces(names.map(str::to_owned).into());
        assert!(traces.has_run("query_CSAS_B_0") && traces.has_run("query_CSAS_C_10"));
        assert!(!traces.has_run("query_CSAS_C_1") && !traces.has_run("query_CSAS"));
        assert_eq!(traces.numbers("query_CSAS_C_"), [9, 10].into());
        assert_eq!(traces.numbers("query_CSAS_D_"), [].into());
    }

    #[test]
    fn unused_name_shows_that_an_earlier_create_was_rejected() {
        let create = "CREATE STREAM a (x INT) WITH (KAFKA_TOPIC='t', VALUE_FORMAT='JSON');";
        let replace = create.replace("STREAM", "OR REPLACE STREAM");
        let query = "CREATE STREAM b AS SELECT * FROM a;";
        // statements, offsets of the rejected statements, offsets of the dropped streams
        let cases: [(&[&str], &[i64], &[i64]); 4] = [
            (&[create, create, query, create], &[0], &[]),
            (&[create, &replace, query, query, create], &[2], &[]),
            (&[create, create, "DROP STREAM a;", create], &[0], &[0, 1]),
            (&[&replace, create], &[0], &[]),
        ];
        for (statements, rejected, dropped) in cases {
            let entries = (0..).zip(statements).map(|(offset, text)| entry(offset, text));
            let found = infer_outcomes(&entries.collect::<Vec<_>>());
            let sets = (rejected.iter().copied().collect(), dropped.iter().copied().collect());
            assert_eq!((found.rejected, found.dropped), sets, "{statements:?}");
        }
    }
}
