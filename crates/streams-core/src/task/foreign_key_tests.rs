//! Tests foreign-key joins in which later updates overtake subscriptions and responses.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use ottla_sim_support::SimRng;

use super::{InputRecord, Task};
use crate::StreamsConfig;
use crate::topology::TaskOptions;
use crate::typed::{KTable, StreamsBuilder};

type Table = BTreeMap<String, String>;

/// A task with all subtopologies of an inner join. The foreign key is the first letter of the left
/// value.
struct Join {
    task: Task,
    /// Undelivered records in the internal topics.
    in_flight: BTreeMap<Arc<str>, VecDeque<(Option<Bytes>, Option<Bytes>)>>,
    results: Table,
}

impl Join {
    fn new() -> Self {
        let config =
            StreamsConfig::new([("application.id", "app"), ("statestore.cache.max.bytes", "0")]);
        let builder = StreamsBuilder::new(&config);
        let left: KTable<String, String> = builder.table("left");
        let right: KTable<String, String> = builder.table("right");
        let joined = left.join_foreign_key(
            &right,
            |value| value[..1].to_owned(),
            |left, right| format!("{left}+{right}"),
        );
        joined.to_stream().to("out");
        let topology = builder.build().expect("a topology");
        let task = topology.start(&config, &TaskOptions::default()).expect("a task");
        Self { task, in_flight: BTreeMap::new(), results: Table::new() }
    }

    fn process(&mut self, topic: Arc<str>, key: Option<Bytes>, value: Option<Bytes>) {
        let headers = Vec::new();
        let record =
            InputRecord { topic, partition: 0, offset: 0, timestamp: 1, key, value, headers };
        self.task.add_record(record).expect("accepted");
        while self.task.process().expect("processed") {}
        let text = |bytes: Bytes| String::from_utf8(bytes.to_vec()).expect("text");
        for record in self.task.take_produced() {
            if &*record.topic == "out" {
                update(&mut self.results, text(record.key.expect("a key")), record.value.map(text));
            } else if !record.topic.ends_with("-changelog") {
                let queue = self.in_flight.entry(record.topic).or_default();
                queue.push_back((record.key, record.value));
            }
        }
    }

    /// Delivers the next record from one of the internal topics. Returns false if there is none.
    fn deliver(&mut self, dice: &SimRng) -> bool {
        self.in_flight.retain(|_, queue| !queue.is_empty());
        let topics: Vec<_> = self.in_flight.keys().cloned().collect();
        if topics.is_empty() {
            return false;
        }
        let topic = Arc::clone(&topics[dice.below(topics.len() as u64) as usize]);
        let queue = self.in_flight.get_mut(&topic).expect("a queue");
        let (key, value) = queue.pop_front().expect("a record");
        self.process(topic, key, value);
        true
    }
}

fn update(table: &mut Table, key: String, value: Option<String>) {
    match value {
        Some(value) => table.insert(key, value),
        None => table.remove(&key),
    };
}

#[test]
fn inner_join_converges_despite_delayed_responses() {
    for seed in ottla_sim_support::seeds(300) {
        let dice = &SimRng::new(seed);
        let mut join = Join::new();
        let mut left = Table::new();
        let mut right = Table::new();
        for step in 0..20 {
            let foreign_key = dice.pick(&["a", "b", "c"]);
            let (topic, table, key, value) = if dice.one_in(3) {
                ("right", &mut right, foreign_key, step.to_string())
            } else {
                ("left", &mut left, dice.pick(&["1", "2"]), format!("{foreign_key}{step}"))
            };
            let value = (!dice.one_in(4)).then_some(value);
            update(table, key.to_owned(), value.clone());
            join.process(topic.into(), Some(key.into()), value.map(Bytes::from));
            while !dice.one_in(3) && join.deliver(dice) {}
        }
        while join.deliver(dice) {}
        let matched = |(key, value): (&String, &String)| {
            Some((key.clone(), format!("{value}+{}", right.get(&value[..1])?)))
        };
        let expected: Table = left.iter().filter_map(matched).collect();
        assert_eq!(join.results, expected, "repeat with OTTLA_TEST_SEED={seed}");
    }
}
