//! Checks what a pipeline's views have published against SQLite's results for the same offsets.
//!
//! The system tests also include this file.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_sql::Engine;
use ottla_sql::catalog::Source;
use ottla_sql::cuts::{CutRecord, Cuts, Frontier, Mark};
use ottla_sql::parser::syntax::SourceKind;
use ottla_sql_generator::{Pipeline, Row, compare_rows};

use super::deployment::{Message, Outcome, read_view};

/// A topic and a partition.
type Partition = (Arc<str>, i32);

/// The committed records of each partition with their offsets, as they were before compaction.
pub type Logs = BTreeMap<Partition, Vec<(i64, Message)>>;

/// For each partition that a state depends on, the number of records that it includes.
type State = BTreeMap<Partition, usize>;

pub struct StateChecker<'a> {
    pipeline: &'a Pipeline,
    engine: &'a Engine,
    logs: Logs,
    /// The marks of the pipeline's views, in order.
    marks: Vec<Arc<Mark>>,
    /// The partition of each of the pipeline's records, and the number of records before it.
    positions: Vec<(Partition, usize)>,
    /// The rows of all views, by which of those records a state includes.
    expected: BTreeMap<Vec<bool>, Vec<Vec<Row>>>,
}

impl<'a> StateChecker<'a> {
    pub fn new(
        pipeline: &'a Pipeline,
        engine: &'a Engine,
        input: &[Message],
        logs: Logs,
        marks: &[Arc<Mark>],
    ) -> Self {
        let mut counts = State::new();
        let locate = |message: &Message| {
            let partition = (message.topic.clone(), message.partition);
            let count = counts.entry(partition.clone()).or_default();
            *count += 1;
            (partition, *count - 1)
        };
        let positions = input.iter().map(locate).collect();
        let is_own = |mark: &&Arc<Mark>| {
            engine.catalog.sources.values().any(|source| *source.format.topic == *mark.topic)
        };
        let marks = marks.iter().filter(is_own).cloned().collect();
        Self { pipeline, engine, logs, marks, positions, expected: BTreeMap::new() }
    }

    /// Checks each mark, and each state on which all views have agreed.
    pub fn check_marks(&mut self) -> Outcome<()> {
        let reader = Cuts::new(|| {});
        let writers = self.marks.iter().map(|mark| (mark.topic.clone(), mark.writer.clone()));
        let writers = BTreeMap::from_iter(writers);
        reader.set_writers(writers.clone());
        let mut agreed = None;
        for (offset, mark) in (0..).zip(self.marks.clone()) {
            self.check_topic(&mark.topic, &mark.frontier)?;
            reader.write(&CutRecord::Mark(mark));
            for (key, value) in reader.take_outgoing() {
                reader.apply(offset, 0, &key, value.as_deref());
            }
            let next = reader.agree(writers.keys().map(|topic| &**topic)).map(|one| one.frontier);
            if let Some(frontier) = next.as_ref().filter(|_| next != agreed) {
                writers.keys().try_for_each(|topic| self.check_topic(topic, frontier))?;
            }
            agreed = next;
        }
        let last = self.state(&agreed.ok_or("the views have no state in common")?);
        if last.iter().any(|(partition, count)| *count < self.logs[partition].len()) {
            return Err(format!("the last common state is {last:?}").into());
        }
        Ok(())
    }

    /// Checks that a query has returned a view's rows at one of its marks.
    pub fn check_read(&mut self, topic: &str, rows: &[Row]) -> Outcome<()> {
        let marks = self.marks.iter().filter(|mark| *mark.topic == *topic);
        let states = Vec::from_iter(marks.map(|mark| self.state(&mark.frontier)));
        if states.iter().any(|state| compare_rows(rows, self.expected(topic, state)).is_ok()) {
            return Ok(());
        }
        Err(format!("a query of {topic} has returned {rows:?}, which no state has").into())
    }

    /// Checks that some records of a view have only rows of a state at which it has committed.
    /// `commits` has the offsets of its inputs at each of these commits.
    pub fn check_records(
        &mut self,
        topic: &str,
        is_checked: impl Fn(i32, i64) -> bool,
        commits: &[Frontier],
    ) -> Outcome<()> {
        let view = self.view(topic);
        if view.kind == SourceKind::Stream {
            // The next mark covers these rows, which never change.
            return Ok(());
        }
        let states =
            BTreeSet::from_iter(commits.iter().flat_map(|read| self.states_at(view, read)));
        let mut valid = BTreeSet::new();
        states.iter().for_each(|state| valid.extend(self.expected(topic, state).iter().cloned()));
        for message in self.messages(topic, is_checked) {
            if let Some(row) =
                read_view(self.engine, view, [message])?.iter().find(|row| !valid.contains(*row))
            {
                return Err(
                    format!("{topic} has published {row:?}, which is not in {states:?}").into()
                );
            }
        }
        Ok(())
    }

    /// Returns the states that a view can be in if it has read its inputs up to these offsets.
    fn states_at(&self, view: &Source, read: &Frontier) -> Vec<State> {
        let sources = &self.engine.catalog.sources;
        let query = &self.engine.running[view.query.as_ref().expect("the view has a query")];
        let inputs = Vec::from_iter(query.reads.iter().filter_map(|name| sources.get(name)));
        let offsets = |input: &&Arc<Source>| {
            let topic = &input.format.topic[..];
            (topic.into(), read.get(topic).cloned().unwrap_or_default())
        };
        let mut states = vec![self.state(&inputs.iter().map(offsets).collect())];
        for input in inputs.iter().filter(|input| input.view.is_some()) {
            let marks = self.marks.iter().filter(|mark| *mark.topic == *input.format.topic);
            let marked = BTreeSet::from_iter(marks.map(|mark| self.state(&mark.frontier)));
            let pairs =
                states.iter().flat_map(|state| marked.iter().map(move |mark| (state, mark)));
            let agreeing = pairs.filter(|(state, mark)| {
                mark.iter()
                    .all(|(partition, count)| state.get(partition).is_none_or(|own| own == count))
            });
            states = agreeing
                .map(|(state, mark)| state.clone().into_iter().chain(mark.clone()).collect())
                .collect();
        }
        states
    }

    fn state(&self, frontier: &Frontier) -> State {
        let count = |(partition, log): (&Partition, &Vec<(i64, Message)>)| {
            let end = frontier.get(&partition.0)?.get(partition.1);
            Some((partition.clone(), log.partition_point(|(offset, _)| *offset < end)))
        };
        self.logs.iter().filter_map(count).collect()
    }

    /// Compares a view's topic with its query, both up to a frontier.
    fn check_topic(&mut self, topic: &str, frontier: &Frontier) -> Outcome<()> {
        let messages = self.messages(topic, |index, offset| offset < frontier[topic].get(index));
        let rows = read_view(self.engine, self.view(topic), messages)?;
        compare_rows(&rows, self.expected(topic, &self.state(frontier)))
            .map_err(|error| format!("{topic} at {frontier:?}\n{error}").into())
    }

    fn view(&self, topic: &str) -> &'a Source {
        let mut sources = self.engine.catalog.sources.values();
        sources.find(|source| source.format.topic == topic).expect("a view has the topic")
    }

    fn messages(&self, topic: &str, matches: impl Fn(i32, i64) -> bool) -> Vec<Message> {
        let logs = self.logs.iter().filter(|((name, _), _)| **name == *topic);
        let records = logs.flat_map(|(_, log)| log);
        let matching = records.filter(|(offset, message)| matches(message.partition, *offset));
        matching.map(|(_, message)| message.clone()).collect()
    }

    fn expected(&mut self, topic: &str, state: &State) -> &[Row] {
        let name = &self.view(topic).name;
        let view = self.pipeline.views.iter().position(|view| view.name == *name).expect("a view");
        let is_included =
            |(partition, index): &(Partition, usize)| state.get(partition) > Some(index);
        let included = self.positions.iter().map(is_included).collect();
        &self
            .expected
            .entry(included)
            .or_insert_with_key(|included| self.pipeline.rows_for(included))[view]
    }
}
