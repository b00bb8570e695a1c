//! Checks everything that a pipeline's views have committed, and the reads of them, against SQLite.

use std::sync::Arc;

use ottla_client::ConsumerRecord;
use ottla_sql::cuts::{CutRecord, Frontier, Mark};
use ottla_sql_generator::{Pipeline, Row};
use ottla_streams::{ProgressEntry, progress_topic};

use super::platform::Platform;
use crate::sql_queries::deployment::{Message, Outcome, create_view, new_engine};
use crate::sql_queries::states::{Logs, StateChecker};

pub const CUTS_TOPIC: &str = "_confluent-ksql-default__cuts";

/// Returns the marks of all views.
pub fn marks<Brokers>(platform: &Platform<Brokers>) -> Vec<Arc<Mark>> {
    let decode =
        |record: ConsumerRecord| match CutRecord::decode(&record.key?, record.value.as_deref())? {
            CutRecord::Mark(mark) => Some(mark),
            _ => None,
        };
    platform.consume(&[CUTS_TOPIC]).into_iter().filter_map(decode).collect()
}

/// `reads` has the name of a view and its rows for each query that has returned.
pub fn check<Brokers>(
    platform: &Platform<Brokers>,
    pipeline: &Pipeline,
    input: &[Message],
    source_logs: &Logs,
    marks: &[Arc<Mark>],
    reads: &[(String, Vec<Row>)],
) -> Outcome<()> {
    let mut engine = new_engine(&pipeline.sources)?;
    for view in &pipeline.views {
        create_view(&mut engine, &view.create_statement(), false)?;
    }
    let sources = &engine.catalog.sources;
    let views = Vec::from_iter(sources.values().filter(|source| source.view.is_some()));
    let mut logs = source_logs.clone();
    logs.retain(|(topic, _), _| sources.values().any(|source| *source.format.topic == **topic));
    for record in platform.consume(&Vec::from_iter(views.iter().map(|one| &one.format.topic[..]))) {
        let ConsumerRecord { topic, partition, offset, timestamp, key, value, .. } = record;
        let log = logs.entry((topic.clone(), partition)).or_default();
        log.push((offset, Message { topic, partition, timestamp, key, value }));
    }
    let mut checker = StateChecker::new(pipeline, &engine, input, logs, marks);
    checker.check_marks()?;
    for view in views {
        let topic = &view.format.topic;
        let mark = marks.iter().find(|mark| *mark.topic == **topic).ok_or("a view has no mark")?;
        checker.check_records(topic, |_, _| true, &commits(platform, &mark.writer))?;
        let mut own = reads.iter().filter(|(name, _)| *name == view.name);
        own.try_for_each(|(_, rows)| checker.check_read(topic, rows))?;
    }
    Ok(())
}

/// Returns the input offsets of each of a view's transactions.
fn commits<Brokers>(platform: &Platform<Brokers>, application_id: &str) -> Vec<Frontier> {
    let records = platform.consume(&[&progress_topic(application_id)]);
    let decode = |record: &ConsumerRecord| match ProgressEntry::decode(
        record.key.as_ref()?,
        record.value.as_ref()?,
    )? {
        ProgressEntry::Partition(partition, commit) => {
            Some((record.offset, partition, commit.offset))
        }
        _ => None,
    };
    let entries = Vec::from_iter(records.iter().filter_map(decode));
    let mut read = Frontier::new();
    let mut commits = vec![read.clone()];
    // A marker separates the entries of two transactions.
    for transaction in entries.chunk_by(|(offset, ..), (next, ..)| offset + 1 == *next) {
        for (_, partition, offset) in transaction {
            let offsets = read.entry(partition.topic.clone()).or_default();
            *offsets = offsets.iter().chain([(partition.partition, *offset)]).collect();
        }
        commits.push(read.clone());
    }
    commits
}
