//! Checks everything that a pipeline's views have published against the states of their sources.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_sql::Engine;
use ottla_sql::cuts::{CutRecord, Cuts, Frontier, Mark};
use ottla_sql::parser::syntax::SourceKind;
use ottla_sql_generator::{Pipeline, Row, compare_rows, subtract};
use ottla_streams_core::task::InputRecord;

use crate::client::one_time_rows;
use crate::deployment::{Message, Outcome};
use crate::worker::{Cluster, Publication};

struct Checker<'a> {
    pipeline: &'a Pipeline,
    engine: &'a Engine,
    cluster: &'a Cluster,
    /// The topic, partition and offset of each of the pipeline's records.
    positions: Vec<(Arc<str>, i32, i64)>,
    /// The rows of all views, by which of those records a state has.
    expected: BTreeMap<Vec<bool>, Vec<Vec<Row>>>,
}

/// Checks each mark, each read of all views, and each committed version of a row.
pub fn check_states(
    pipeline: &Pipeline,
    engine: &Engine,
    input: &[Message],
    cluster: &Cluster,
) -> Outcome<()> {
    let mut counts = BTreeMap::new();
    let locate = |message: &Message| {
        let count = counts.entry((message.topic.clone(), message.partition)).or_insert(0);
        *count += 1;
        (message.topic.clone(), message.partition, *count - 1)
    };
    let positions = input.iter().map(locate).collect();
    let mut checker = Checker { pipeline, engine, cluster, positions, expected: BTreeMap::new() };
    let marks = &cluster.cuts.marks;
    let reader = Cuts::new(|| {});
    let writers =
        BTreeMap::from_iter(marks.iter().map(|mark| (mark.topic.clone(), mark.writer.clone())));
    reader.set_writers(writers.clone());
    let mut last_read = None;
    for (offset, mark) in (0..).zip(marks) {
        checker
            .check_rows(&mark.topic, &mark.frontier)
            .map_err(|error| format!("{mark:?}\n{error}"))?;
        reader.write(&CutRecord::Mark(mark.clone()));
        for (key, value) in reader.take_outgoing() {
            reader.apply(offset, 0, &key, value.as_deref());
        }
        let read = reader.agree(writers.keys().map(|topic| &**topic)).map(|state| state.frontier);
        if let Some(frontier) = read.as_ref().filter(|_| read != last_read) {
            let checked = writers.keys().try_for_each(|topic| checker.check_rows(topic, frontier));
            checked.map_err(|error| format!("a read at {frontier:?}\n{error}"))?;
        }
        last_read = read;
    }
    let last_read = last_read.ok_or("the views have no state in common")?;
    let is_read = |(topic, index, offset): &(Arc<str>, i32, i64)| {
        last_read.get(topic).is_none_or(|ends| *offset < ends.get(*index))
    };
    if !checker.positions.iter().all(is_read) {
        return Err(format!("the last common state is {last_read:?}").into());
    }
    cluster.publications.iter().try_for_each(|publication| checker.check_publication(publication))
}

impl Checker<'_> {
    /// Compares a view's topic with its query, both up to a frontier.
    fn check_rows(&mut self, topic: &str, frontier: &Frontier) -> Outcome<()> {
        let rows =
            self.rows(topic, |record| record.offset < frontier[topic].get(record.partition))?;
        Ok(compare_rows(&rows, self.expected(topic, frontier))?)
    }

    /// Checks that a transaction has written only rows of the state up to which its view has read.
    fn check_publication(&mut self, publication: &Publication) -> Outcome<()> {
        let Publication { topic, written, read } = publication;
        if self.engine.catalog.sources[self.name(topic)].kind == SourceKind::Stream {
            // The next mark covers these rows, which never change.
            return Ok(());
        }
        let sources = &self.engine.catalog.sources;
        let query = sources[self.name(topic)].query.as_ref().expect("the view has a query");
        let inputs = self.engine.running[query].reads.iter().filter_map(|name| sources.get(name));
        let (views, tables): (Vec<_>, Vec<_>) = inputs.partition(|input| input.view.is_some());
        let mut frontier = Frontier::new();
        for input in tables {
            let name: Arc<str> = input.format.topic[..].into();
            let own = read.iter().filter(|((other, _), _)| *other == name);
            frontier.insert(
                name.clone(),
                own.map(|((_, index), (at, _))| (*index, *at as i64)).collect(),
            );
        }
        let states = views.iter().fold(vec![frontier], |states, input| {
            self.with_marks(&states, &input.format.topic, input.partitions, publication)
        });
        let is_written = |record: &InputRecord| {
            written.get(&record.partition).is_some_and(|offsets| offsets.contains(&record.offset))
        };
        let rows = self.rows(topic, is_written)?;
        if states.iter().any(|state| subtract(&rows, self.expected(topic, state)).is_empty()) {
            return Ok(());
        }
        Err(format!("{topic} has published {rows:?} at {read:?}, which no state has").into())
    }

    /// Extends each state with each mark of an input that agrees with it, and that has been reached.
    fn with_marks(
        &self,
        states: &[Frontier],
        topic: &str,
        partitions: i32,
        publication: &Publication,
    ) -> Vec<Frontier> {
        let position =
            |index| publication.read.get(&(topic.into(), index)).map_or(0, |(at, _)| *at as i64);
        let is_reached = |mark: &&Arc<Mark>| {
            // The position of a task does not pass the last marker.
            let is_at = |index| [0, 1].contains(&(mark.ends().get(index) - position(index)));
            *mark.topic == *topic && (0..partitions).all(is_at)
        };
        let mut extended = Vec::new();
        for mark in self.cluster.cuts.marks.iter().filter(is_reached) {
            let agrees = |state: &&Frontier| {
                mark.frontier
                    .iter()
                    .all(|(name, ends)| state.get(name).is_none_or(|own| own == ends))
            };
            let agreeing = states.iter().filter(agrees);
            extended.extend(
                agreeing
                    .map(|state| state.clone().into_iter().chain(mark.frontier.clone()).collect()),
            );
        }
        extended.dedup();
        extended
    }

    fn name(&self, topic: &str) -> &String {
        let mut sources = self.engine.catalog.sources.values();
        &sources.find(|source| source.format.topic == topic).expect("a view has the topic").name
    }

    /// Returns the rows that some of a view's records amount to.
    fn rows(&self, topic: &str, matches: impl Fn(&InputRecord) -> bool) -> Outcome<Vec<Row>> {
        let topics =
            self.cluster.topics.filter(|record| *record.topic == *topic && matches(record));
        let text = format!("SELECT * FROM {};", self.name(topic));
        one_time_rows(self.engine, &text, &topics, &self.cluster.rng)
    }

    fn expected(&mut self, topic: &str, frontier: &Frontier) -> &[Row] {
        let name = self.name(topic);
        let view = self.pipeline.views.iter().position(|view| view.name == *name).expect("a view");
        let is_included = |(topic, index, offset): &(Arc<str>, i32, i64)| {
            frontier.get(topic).is_some_and(|ends| *offset < ends.get(*index))
        };
        let included = self.positions.iter().map(is_included).collect();
        &self
            .expected
            .entry(included)
            .or_insert_with_key(|included| self.pipeline.rows_for(included))[view]
    }
}
