//! The statements that repair a query whose results cannot be complete: a join that an earlier
//! release planned although its sides are not co-partitioned, or a query whose state depends on a
//! partition count that has changed.
//!
//! The server does not rebuild such a query automatically: that would write duplicate results or
//! delete a topic, so the decision is left to the user.

use ottla_settings::is_secret;
use ottla_sql::Engine;
use ottla_sql::parser::request::Command as Parsed;
use ottla_sql::parser::syntax::{CreateAs, JoinType, Query, SourceKind, Statement};
use ottla_sql::parser::{parse_script_verbatim, quoted};
use ottla_sql::plan::{REPARTITION_SOURCES, TABLE_FIRST};

use crate::overrides;
use crate::persistent::QueryHandle;
use crate::server::Server;

const OFFSET_RESET: &str = "auto.offset.reset";

/// Returns why a query needs attention. If it must be repaired, the first line ends with the
/// statements to run.
pub(super) fn cause(server: &Server, running: &QueryHandle) -> Option<String> {
    let repair = |failed_topic| {
        let statements = match server.log {
            Some(_) => repair(&server.metastore().engine, running, failed_topic),
            None => None,
        };
        statements.unwrap_or_else(|| {
            let setting = match failed_topic {
                Some(_) => String::new(),
                None => format!(", set {REPARTITION_SOURCES} before it,"),
            };
            format!(
                "To repair it, give the query another name in the queries file{setting} and restart the server."
            )
        })
    };
    if running.needs_rebuild() {
        return Some(format!("{} {}", running.cause()?, repair(None)));
    }
    let Some(topic) = running.partitioning.failed_topic() else {
        return running
            .cause()
            .or_else(|| running.partitioning.placement.warning().map(str::to_owned));
    };
    let repair = repair(Some(topic));
    let mut cause = format!(
        "The query runs but misses matches: an earlier release planned a join that is not co-partitioned with the topic {topic}. \
         {repair}"
    );
    if let Some(failure) = running.cause() {
        cause = format!("{cause}\n{failure}");
    }
    Some(cause)
}

/// Describes how to repair a query: first the effect, then the statements to run. `failed_topic` is
/// the topic in which a join misses matches, or `None` if a partition count has changed.
fn repair(engine: &Engine, running: &QueryHandle, failed_topic: Option<&str>) -> Option<String> {
    let parsed =
        parse_script_verbatim(&running.statement, &mut engine.catalog.types.clone()).ok()?;
    let Some(Parsed::Statement(parsed)) = parsed.into_iter().next() else { return None };
    let topic = &running.query.sink_topic;
    if let Statement::Create(create) = &parsed.statement {
        return Some(format!(
            "A key whose partition has changed keeps its old row until a tombstone is written to its old partition. \
             To repair it, run: DROP TABLE {}; {}",
            quoted(&create.name),
            on_one_line(&running.statement)
        ));
    }
    let mut end = format!("TERMINATE {};", quoted(&running.query.id));
    let mut effect =
        format!("The results that are already in the topic {topic} stay and are written again.");
    let mut start = on_one_line(&running.statement);
    if let Statement::CreateAs(create) = &parsed.statement {
        let overwrites = overwrites_all_rows(create);
        if !overwrites && owns_topic(engine, running, create) {
            let kind = create.kind.name().to_uppercase();
            end = format!("DROP {kind} {} DELETE TOPIC;", quoted(&create.name));
            effect = format!(
                "The repair deletes the topic {topic}, so copy it first if the sources no longer have all their records."
            );
        } else {
            start = as_replacement(&start, create);
            if overwrites {
                effect = format!("The repair overwrites the rows in the topic {topic}.");
            }
        }
    }
    let kept = overrides::filter_stored(&running.partitioning.properties)
        .filter(|(key, _)| key != OFFSET_RESET && !is_secret(key));
    // A key's records from before and after the change may be in different partitions.
    let repartitions = failed_topic.is_none();
    let repartition = repartitions.then(|| (REPARTITION_SOURCES.to_owned(), "true".to_owned()));
    let table_first = repartitions_table(engine, running, repartitions)
        .then(|| (TABLE_FIRST.to_owned(), "true".to_owned()));
    if table_first.is_some() {
        effect.push_str(" Old stream records are joined with the current rows of the table.");
    }
    let query = parsed.statement.query()?;
    if has_windows(query) {
        effect.push_str(
            " Warning: run the repair with one server and one stream thread until the query has caught up. Otherwise records \
             that are older than the grace period can be dropped as late.",
        );
    }
    if let Some(failed_topic) = failed_topic
        && query.joins.len() == 1
        && has_registry_keys(engine, failed_topic)
    {
        effect = format!(
            "No repair is needed if the key schema of {failed_topic} has only one version and all its producers use \
             Java's partitioner: the results are then complete. {effect}"
        );
    }
    let settings: Vec<_> = kept
        .chain(repartition)
        .chain(table_first)
        .map(|(key, value)| format!("SET '{key}'='{}';", value.replace('\'', "''")))
        .chain([format!("SET '{OFFSET_RESET}'='earliest';")])
        .collect();
    Some(format!("{effect} To repair it, run: {end} {} {start}", settings.join(" ")))
}

/// Returns true if the query can drop late records. With multiple threads, a repartition topic is
/// not written in timestamp order.
fn has_windows(query: &Query) -> bool {
    query.window.is_some() || query.joins.iter().any(|join| join.within.is_some())
}

fn has_registry_keys(engine: &Engine, topic: &str) -> bool {
    let mut sources = engine.catalog.sources.values();
    sources.any(|source| source.format.topic == topic && source.format.key.kind.uses_registry())
}

/// Returns true if the repaired query joins a stream with a table that it repartitions, either because of
/// its key format or because it repartitions all sources.
fn repartitions_table(engine: &Engine, running: &QueryHandle, repartitions_all: bool) -> bool {
    let reads = engine.running.get(&running.query.id).into_iter().flat_map(|query| &query.reads);
    let mut sources = reads.filter_map(|name| engine.catalog.sources.get(name));
    sources.next().is_some_and(|first| first.kind == SourceKind::Stream)
        && sources.any(|other| {
            other.kind == SourceKind::Table
                && (repartitions_all || other.format.key.kind.uses_registry())
        })
}

/// Returns true if the repaired query writes every key that the faulty query wrote. An outer join
/// fills a missed match with nulls, and a filter or grouping may turn those into rows that should
/// not exist.
fn overwrites_all_rows(create: &CreateAs) -> bool {
    let query = &create.query;
    let is_inner = query.joins.iter().all(|join| join.kind == JoinType::Inner);
    let is_plain = query.filter.is_none() && query.group_by.is_none();
    create.kind == SourceKind::Table && query.having.is_none() && (is_inner || is_plain)
}

/// Returns true if no other query or source uses a query's result topic.
fn owns_topic(engine: &Engine, running: &QueryHandle, create: &CreateAs) -> bool {
    let mut others = engine.running.iter().filter(|(id, _)| **id != running.query.id);
    let mut sources = engine.catalog.sources.values().filter(|source| source.name != create.name);
    !others.any(|(_, other)| other.writes == create.name || other.reads.contains(&create.name))
        && !sources.any(|source| source.format.topic == running.query.sink_topic)
}

/// Turns a `CREATE … AS SELECT` statement into one that replaces its stream or table.
fn as_replacement(statement: &str, create: &CreateAs) -> String {
    let keywords = 2 + 2 * usize::from(create.or_replace) + 3 * usize::from(create.if_not_exists);
    let mut rest = statement;
    for _ in 0..keywords {
        rest = rest.trim_start().trim_start_matches(|letter: char| letter.is_ascii_alphabetic());
    }
    format!("CREATE OR REPLACE {} {}", create.kind.name().to_uppercase(), rest.trim_start())
}

/// Replaces comments and whitespace outside quotes with single spaces.
fn on_one_line(statement: &str) -> String {
    let mut line = String::new();
    let mut rest = statement;
    while let Some(first) = rest.chars().next() {
        let through = |end: &str, from: usize| {
            rest[from..].find(end).map_or(rest.len(), |index| from + index + end.len())
        };
        let (length, is_space) = match first {
            '\'' | '"' | '`' => (through(&rest[..1], 1), false),
            '-' if rest.starts_with("--") => (through("\n", 2), true),
            '/' if rest.starts_with("/*") => (through("*/", 2), true),
            other => (other.len_utf8(), other.is_whitespace()),
        };
        if !is_space {
            line.push_str(&rest[..length]);
        } else if !line.is_empty() && !line.ends_with(' ') {
            line.push(' ');
        }
        rest = &rest[length..];
    }
    line
}
