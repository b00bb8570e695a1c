//! The topic of cuts, which several servers write and follow, each at its own pace.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use ottla_sim_support::SimRng;
use ottla_sql::cuts::{CutRecord, Cuts, Mark};
use ottla_sql::engine::PersistentQuery;

use crate::worker::Pace;

#[derive(Default)]
pub struct CutLog {
    /// The timestamp, key and value of each record.
    records: Vec<(i64, Bytes, Option<Bytes>)>,
    /// Each server's history, and the offset of its next record.
    pub servers: Vec<(Cuts, usize)>,
    writers: BTreeMap<Arc<str>, Arc<str>>,
    /// The marks that have been written, including those that were lost on their way.
    pub marks: Vec<Arc<Mark>>,
}

impl CutLog {
    pub fn add_server(&mut self, cuts: &Cuts) {
        cuts.reset();
        cuts.take_outgoing();
        cuts.set_loaded();
        self.servers.push((cuts.clone(), 0));
    }

    pub fn add_view(&mut self, query: &PersistentQuery) {
        self.writers.insert(query.sink_topic[..].into(), query.config.application_id().into());
        self.servers.iter().for_each(|(cuts, _)| cuts.set_writers(self.writers.clone()));
    }

    pub fn len(&self) -> usize {
        self.records.len()
    }

    /// Lets the servers write and read. At a random pace, they also lose records and repeat old ones,
    /// as a former owner of a view does.
    pub fn exchange(&mut self, rng: &SimRng, now: i64, pace: Pace) {
        let is_faulty = |count| pace == Pace::Random && rng.one_in(count);
        for (key, value) in self.servers.iter().flat_map(|(cuts, _)| cuts.take_outgoing()) {
            if let Some(CutRecord::Mark(mark)) = CutRecord::decode(&key, value.as_deref()) {
                self.marks.push(mark);
            }
            if !is_faulty(20) {
                self.records.push((now, key, value));
            }
            if !self.records.is_empty() && is_faulty(30) {
                let old = self.records[rng.below(self.records.len() as u64) as usize].clone();
                self.records.push(old);
            }
        }
        for (cuts, position) in self.servers.iter_mut().filter(|_| !is_faulty(3)) {
            for (offset, (time, key, value)) in self.records.iter().enumerate().skip(*position) {
                cuts.apply(offset as i64, *time, key, value.as_deref());
            }
            *position = self.records.len();
        }
    }
}
