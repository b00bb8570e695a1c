//! Breadth-first searches for augmenting paths.
//!
//! Only a shortest path is certain to be valid as a whole, because a longer one can move two slots
//! of a partition to the same rack.

use std::collections::{BTreeMap, VecDeque};

use super::assignment::{Assignment, Rules, Step};
use super::broker_set::BrokerSet;

/// The ends of a path.
#[derive(Clone)]
pub(super) struct Query {
    /// The brokers that may lose a slot, in order of preference.
    pub sources: Vec<usize>,
    /// The brokers that may gain a slot.
    pub sinks: BrokerSet,
    /// The brokers that the search may visit.
    pub region: BrokerSet,
}

/// Experience from earlier searches across topics. It affects only the order in which paths are
/// found.
pub(super) struct Hints {
    /// The topic at which to start on each broker, which skips the topics that were of no use.
    cursors: Vec<usize>,
    /// The brokers that had no direct path to any of the `sinks`.
    indirect: BrokerSet,
    sinks: BrokerSet,
}

/// A path, or the brokers that the sources can reach if none of them is a sink.
type Found = Result<Vec<Step>, BrokerSet>;

/// The position of a step in a [`Trail`], or `None` for the start of a path.
type Link = Option<usize>;

/// The steps that a search has considered, each with its predecessor.
#[derive(Default)]
struct Trail(Vec<(Step, Link)>);

/// A broker that a search has reached, and that has to pass a slot on.
#[derive(Clone, Copy)]
enum Visit {
    /// The broker may pass on a slot of any topic.
    Broker(usize),
    /// The broker has to pass on a slot of `topic`. The path entered the topic at a broker that had
    /// `level` slots of it.
    Topic { broker: usize, topic: usize, level: usize },
}

/// The state of a search within one topic, for the paths that entered it at one level.
struct Layer {
    /// The brokers that have one slot less than the level. Only they can keep the slot without
    /// making the topic less even.
    exits: BrokerSet,
    /// The unvisited brokers that may lead to an exit.
    relays: BrokerSet,
}

/// The state of a search across topics.
struct TotalsSearch<'a, R> {
    assignment: &'a Assignment<R>,
    sinks: &'a BrokerSet,
    unvisited: BrokerSet,
    layers: BTreeMap<(usize, usize), Layer>,
    queue: VecDeque<(Visit, Link)>,
    trail: Trail,
}

impl Query {
    fn unvisited(&self) -> BrokerSet {
        let mut unvisited = self.region.clone();
        self.sources.iter().for_each(|source| unvisited.remove(*source));
        unvisited
    }

    fn visited(&self, unvisited: &BrokerSet) -> BrokerSet {
        let mut visited = self.region.clone();
        visited -= unvisited;
        visited
    }
}

impl Hints {
    pub fn new(broker_count: usize) -> Self {
        let none = BrokerSet::empty(broker_count);
        Self { cursors: vec![0; broker_count], indirect: none.clone(), sinks: none }
    }
}

impl Trail {
    fn push(&mut self, step: Step, previous: Link) -> Link {
        self.0.push((step, previous));
        Some(self.0.len() - 1)
    }

    fn path(&self, last: Step, mut previous: Link) -> Vec<Step> {
        let mut path = vec![last];
        while let Some(index) = previous {
            path.push(self.0[index].0);
            previous = self.0[index].1;
        }
        path.reverse();
        path
    }
}

impl<R: Rules> Assignment<R> {
    /// Finds a path that moves only slots of `topic`.
    pub fn search_topic(&self, topic: usize, query: &Query) -> Found {
        let mut unvisited = query.unvisited();
        let mut trail = Trail::default();
        let mut queue: VecDeque<_> = query.sources.iter().map(|source| (*source, None)).collect();
        while let Some((from, link)) = queue.pop_front() {
            // Recent arrivals come first, because redirecting them adds no move.
            for &partition in self.cell(topic, from).iter().rev() {
                let reached = &self.targets(partition, from) & &unvisited;
                let sinks = &reached & &query.sinks;
                if let Some(to) = sinks.iter().min_by_key(|broker| self.totals()[*broker]) {
                    return Ok(trail.path(Step { partition, from, to }, link));
                }
                for to in reached.iter() {
                    queue.push_back((to, trail.push(Step { partition, from, to }, link)));
                }
                unvisited -= &reached;
            }
        }
        Err(query.visited(&unvisited))
    }

    /// Finds a path that leaves every topic as even as it is.
    ///
    /// Ruling out a direct path takes a pass over all of a source's topics, so the sources for which
    /// that has been done come last, and are then searched one at a time.
    pub fn search_totals(&self, mut query: Query, hints: &mut Hints) -> Found {
        if query.sinks.iter().any(|sink| !hints.sinks.contains(sink)) {
            hints.indirect = BrokerSet::empty(self.broker_count());
        }
        hints.sinks.clone_from(&query.sinks);
        query.sources.sort_by_key(|source| hints.indirect.contains(*source));
        if let [first, _, ..] = query.sources[..]
            && hints.indirect.contains(first)
        {
            let single = Query { sources: vec![first], ..query.clone() };
            if let Ok(path) = self.search_across_topics(&single, &mut hints.cursors) {
                return Ok(path);
            }
        }
        let path = self.search_across_topics(&query, &mut hints.cursors)?;
        let is_indirect = |source: &&usize| path.len() > 1 || **source != path[0].from;
        let passed = query.sources.iter().take_while(is_indirect);
        passed.for_each(|source| hints.indirect.insert(*source));
        Ok(path)
    }

    fn search_across_topics(&self, query: &Query, cursors: &mut [usize]) -> Found {
        let mut search = TotalsSearch {
            assignment: self,
            sinks: &query.sinks,
            unvisited: query.unvisited(),
            layers: BTreeMap::new(),
            queue: query.sources.iter().map(|source| (Visit::Broker(*source), None)).collect(),
            trail: Trail::default(),
        };
        while let Some((visit, link)) = search.queue.pop_front() {
            let path = match visit {
                Visit::Topic { broker, topic, level } => search.expand(topic, broker, level, link),
                Visit::Broker(broker) => {
                    let hosted = self.hosted(broker);
                    let cursor = cursors[broker];
                    hosted.range(cursor..).chain(hosted.range(..cursor)).find_map(|&topic| {
                        cursors[broker] = topic;
                        search.expand(topic, broker, self.count(topic, broker), link)
                    })
                }
            };
            if let Some(path) = path {
                return Ok(path);
            }
        }
        Err(query.visited(&search.unvisited))
    }

    fn layer(&self, topic: usize, level: usize) -> Layer {
        let mut relays = BrokerSet::empty(self.broker_count());
        let mut exits =
            if level == 1 { BrokerSet::full(self.broker_count()) } else { relays.clone() };
        for cell in self.cells(topic) {
            let count = cell.partitions.len();
            if count + 1 == level {
                exits.insert(cell.broker);
            } else {
                exits.remove(cell.broker);
            }
            // The topic is even, so a fuller broker cannot reach an exit.
            if count <= level {
                relays.insert(cell.broker);
            }
        }
        Layer { exits, relays }
    }
}

impl<R: Rules> TotalsSearch<'_, R> {
    /// Follows the slots of a topic on a broker. Returns a path if one of them can reach a sink.
    fn expand(&mut self, topic: usize, from: usize, level: usize, link: Link) -> Option<Vec<Step>> {
        let assignment = self.assignment;
        for &partition in assignment.cell(topic, from).iter().rev() {
            let targets = assignment.targets(partition, from);
            if targets.is_empty() {
                continue;
            }
            let layer =
                self.layers.entry((topic, level)).or_insert_with(|| assignment.layer(topic, level));
            layer.relays.remove(from);
            let step = |to| Step { partition, from, to };
            let exits = &(&targets & &layer.exits) & &self.unvisited;
            if let Some(to) = (&exits & self.sinks).iter().next() {
                return Some(self.trail.path(step(to), link));
            }
            for to in exits.iter() {
                self.queue.push_back((Visit::Broker(to), self.trail.push(step(to), link)));
            }
            self.unvisited -= &exits;
            let relays = &targets & &layer.relays;
            for to in relays.iter() {
                let visit = Visit::Topic { broker: to, topic, level };
                self.queue.push_back((visit, self.trail.push(step(to), link)));
            }
            layer.relays -= &relays;
        }
        None
    }
}
