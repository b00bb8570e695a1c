//! A randomized test. It writes a topic with changing schemas, changing partition specs and bad
//! records, while injecting crashes, lost and delayed commits, and table maintenance.

use ottla_registry::schema::SchemaType;
use ottla_sim_support::{SeedGuard, SimRng, seeds};
use serde_json::{Value as Json, json};

use super::fixture::{self, Fixture, longs, text};
use crate::maintenance::MaintenanceLimits;
use crate::{Commit, Error, Mode, Progress, Record, WriteMode};

const PARTITIONS: usize = 3;

const LIMITS: MaintenanceLimits = MaintenanceLimits {
    file_bytes: 12_000,
    files_per_merge: 3,
    manifests_max: 3,
    snapshot_age_ms: 4000,
    snapshots_max: 6,
};

struct SentRecord {
    key: Option<String>,
    value: Option<Vec<u8>>,
    /// The expected columns other than `kafka`.
    row: Json,
}

struct Simulation {
    dice: SimRng,
    fixture: Fixture,
    prefixes: [Vec<u8>; 4],
    topic: [Vec<SentRecord>; PARTITIONS],
    /// Commits that got no response and may still reach the catalog.
    late: Vec<Commit>,
}

#[test]
fn table_matches_its_topic_under_faults() {
    for seed in seeds(6) {
        let _seed = SeedGuard(seed);
        let mut simulation = Simulation::run(seed);
        // After orphan cleanup, exactly the files that the last snapshot needs remain.
        simulation.fixture.now_ms += 1_000_000;
        simulation.fixture.expire(&LIMITS);
        simulation.fixture.delete(&simulation.fixture.orphans(0));
        let files = simulation
            .fixture
            .store
            .files
            .lock()
            .unwrap()
            .keys()
            .filter(|key| key.contains("/data/"))
            .count();
        assert_eq!(
            (simulation.fixture.table.snapshots.len(), files),
            (1, simulation.fixture.live().len())
        );
        simulation.check();
    }
}

impl Simulation {
    fn run(seed: u64) -> Self {
        let write_mode = if seed.is_multiple_of(2) { WriteMode::Append } else { WriteMode::Upsert };
        let mut fixture = Fixture::new(Mode::Schema, write_mode);
        let prefixes = [
            fixture.avro(&[("n", json!("int"))]),
            fixture.avro(&[("note", json!("string")), ("n", json!("long"))]),
            fixture.avro(&[("list", json!({"type": "array", "items": "long"}))]),
            fixture.register(SchemaType::Json, r#"{"properties": {"note": {"type": "string"}}}"#),
        ];
        let dice = SimRng::new(seed);
        let topic = Default::default();
        let late = Vec::new();
        let mut simulation = Self { dice, fixture, prefixes, topic, late };
        for step in 0..25 {
            (0..simulation.dice.below(12)).for_each(|_| simulation.produce(step));
            simulation.step();
            simulation.check();
        }
        simulation.late.clear();
        while simulation.write().is_err() {
            simulation.fixture.restart();
        }
        let progress = simulation.fixture.table.progress().unwrap();
        let written: i64 = progress.next_offsets.values().sum();
        assert_eq!(written as usize, simulation.topic.iter().map(Vec::len).sum::<usize>());
        simulation
    }

    /// Produces a random record. Later steps use more kinds of records.
    fn produce(&mut self, step: u64) {
        let number = self.dice.between(-1000, 1000);
        let key = self.dice.below(45) as usize;
        let framed = |schema: usize, parts: &[&[u8]]| {
            Some([&self.prefixes[schema][..], &parts.concat()].concat())
        };
        let note = format!("note {number}");
        let (value, row) = match self.dice.below((2 + step / 3).min(6)) {
            0 => (framed(0, &[&longs(&[number])]), json!({"n": number})),
            1 => (None, json!({})),
            2 => (
                framed(1, &[&text(&note), &longs(&[number << 40])]),
                json!({"n": number << 40, "note": note}),
            ),
            3 => (framed(2, &[&longs(&[2, number, 7, 0])]), json!({"list": [number, 7]})),
            4 => {
                (framed(3, &[json!({"note": note}).to_string().as_bytes()]), json!({"note": note}))
            }
            _ => {
                let reason = "the value does not begin with the id of a schema";
                (
                    Some(note.clone().into_bytes()),
                    json!({"kafka_error": {"reason": reason, "value": note}}),
                )
            }
        };
        let sent = SentRecord { key: (key < 42).then(|| key.to_string()), value, row };
        self.topic[key % PARTITIONS].push(sent);
    }

    fn step(&mut self) {
        if self.dice.one_in(6) {
            let settings =
                ["none", "day", "identity(kafka.partition)", "identity(n)", "identity(note)"];
            self.fixture.partition_by(settings[self.dice.below(settings.len() as u64) as usize]);
        }
        *self.fixture.store.writes_left.lock().unwrap() =
            self.dice.one_in(5).then(|| self.dice.below(4));
        if self.write().is_err() {
            self.fixture.restart();
        }
        *self.fixture.store.writes_left.lock().unwrap() = None;
        self.interfere();
    }

    fn write(&mut self) -> Result<(), Error> {
        for (partition, records) in (0..).zip(&self.topic) {
            let next = self.fixture.writer.next_offset(partition).unwrap_or_default();
            // A consumer may deliver a record twice.
            for (offset, sent) in (0..).zip(records).skip((next as usize).saturating_sub(1)) {
                let key = sent.key.as_deref().map(str::as_bytes);
                let value = sent.value.as_deref();
                self.fixture.append(&Record {
                    partition,
                    offset,
                    key,
                    value,
                    ..Record::default()
                })?;
            }
        }
        while let Some(commit) = self.fixture.plan()? {
            if self.dice.one_in(4) {
                self.late.push(commit);
                self.interfere();
            } else {
                self.fixture.apply(&commit).unwrap();
            }
            if self.dice.one_in(8) {
                return Err(Error::Store("the node is killed".to_owned()));
            }
        }
        Ok(())
    }

    fn interfere(&mut self) {
        if self.dice.one_in(2) && !self.late.is_empty() {
            let commit = self.late.swap_remove(self.dice.below(self.late.len() as u64) as usize);
            // Most delayed commits are rejected.
            self.fixture.apply(&commit).ok();
        }
        if self.dice.one_in(3) {
            let writes_left = self.fixture.store.writes_left.lock().unwrap().take();
            self.fixture.merge(&LIMITS);
            self.fixture.expire(&LIMITS);
            *self.fixture.store.writes_left.lock().unwrap() = writes_left;
        }
    }

    /// Checks that the current and the oldest snapshot contain exactly the records before their
    /// stored offsets.
    fn check(&self) {
        let mut table = self.fixture.table.clone();
        for snapshot in
            [table.current_snapshot_id, table.snapshots.first().map(|oldest| oldest.snapshot_id)]
        {
            table.current_snapshot_id = snapshot;
            let progress = table.progress().unwrap_or_default();
            assert_eq!(fixture::rows(&self.fixture.store, &table), self.expected(&progress));
        }
    }

    fn expected(&self, progress: &Progress) -> Vec<Json> {
        let mut rows = Vec::new();
        for (partition, next) in &progress.next_offsets {
            let records = &self.topic[*partition as usize][..*next as usize];
            for (offset, sent) in records.iter().enumerate() {
                let is_replaced = records[offset + 1..].iter().any(|later| later.key == sent.key);
                let has_upserts =
                    self.fixture.source.write_mode == WriteMode::Upsert && sent.key.is_some();
                if has_upserts && (is_replaced || sent.value.is_none()) {
                    continue;
                }
                let mut row = sent.row.clone();
                row["kafka"] = json!({"partition": partition, "offset": offset, "timestamp": 0, "headers": []});
                sent.key.iter().for_each(|key| row["kafka"]["key"] = json!(key));
                rows.push(row);
            }
        }
        rows
    }
}
