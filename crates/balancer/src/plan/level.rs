//! Makes an assignment as even as its rules allow: first each topic, then the totals.
//!
//! One slot at a time moves from a broker with the most slots to a broker with the fewest. If no
//! slot can move directly, it moves along an augmenting path, on which every other broker gains one
//! slot and loses one. The rules describe a matroid for each partition, so the counts are optimal
//! exactly when no path leads from any broker to one that has at least two slots fewer.
//!
//! Racks can make the emptiest broker unreachable. A failed search then yields a region that no slot
//! can leave, and the brokers in that region are evened out among themselves.

use std::cmp::Reverse;

use super::assignment::{Assignment, Rules};
use super::broker_set::BrokerSet;
use super::search::{Hints, Query};

/// The counts to even out.
#[derive(Clone, Copy, Debug)]
pub(super) enum Scope {
    Topic(usize),
    /// The totals, without making any topic less even.
    Totals,
}

impl<R: Rules> Assignment<R> {
    /// Evens out every topic and the totals, with as few moves as possible.
    pub fn even_out(&mut self) {
        for topic in 0..self.topic_count() {
            if self.can_be_uneven(topic) {
                self.level(Scope::Topic(topic));
            }
        }
        self.level(Scope::Totals);
        self.shorten();
    }

    /// Returns whether a broker has more than one slot of a topic.
    pub fn can_be_uneven(&self, topic: usize) -> bool {
        self.cells(topic).iter().any(|cell| cell.partitions.len() > 1)
    }

    /// Returns each broker's count.
    pub fn loads(&self, scope: Scope) -> Vec<usize> {
        match scope {
            Scope::Topic(topic) => self.counts(topic),
            Scope::Totals => self.totals().to_vec(),
        }
    }

    pub fn level(&mut self, scope: Scope) {
        while self.level_regions(scope) {}
    }

    /// Evens out the counts. Returns true if that has to be repeated, because a step may have opened
    /// a way out of a region.
    fn level_regions(&mut self, scope: Scope) -> bool {
        let broker_count = self.broker_count();
        let mut loads = self.loads(scope);
        let mut unfinished = BrokerSet::full(broker_count);
        let mut regions = vec![unfinished.clone()];
        let mut region_of = vec![0; broker_count];
        let mut hints = Hints::new(broker_count);
        let mut is_stale = false;
        loop {
            let Some(top) = unfinished.iter().max_by_key(|broker| loads[*broker]) else {
                return is_stale;
            };
            let region = &regions[region_of[top]] & &unfinished;
            let receivers = &region & self.rules.receivers();
            let lowest = receivers.iter().map(|broker| loads[broker]).min();
            let Some(lowest) = lowest.filter(|lowest| lowest + 1 < loads[top]) else {
                unfinished -= &region;
                continue;
            };
            let mut sources: Vec<usize> =
                region.iter().filter(|broker| loads[*broker] == loads[top]).collect();
            // Taking from the fullest broker saves a later move for the totals.
            sources.sort_by_key(|broker| Reverse(self.totals()[*broker]));
            let sinks = receivers.filter(|broker| loads[broker] == lowest);
            let query = Query { sources, sinks, region };
            let found = match scope {
                Scope::Topic(topic) => self.search_topic(topic, &query),
                Scope::Totals => self.search_totals(query, &mut hints),
            };
            match found {
                Ok(path) if self.try_steps(&path) => {
                    loads[path[0].from] -= 1;
                    loads[path[path.len() - 1].to] += 1;
                    is_stale |= regions.len() > 1;
                }
                // Each step fits on its disk, but the steps together do not.
                Ok(path) => unfinished.remove(path[0].from),
                Err(closed) => {
                    closed.iter().for_each(|broker| region_of[broker] = regions.len());
                    regions.push(closed);
                }
            }
        }
    }
}
