//! Seeded simulation of a table, its log and a connector that crashes. Checks that each row is
//! emitted with its state at that position in the stream, and that replaying the events reproduces
//! the table.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use ottla_connect_api::json::Json;

use super::{Cell, Change, Chunk, Layout, Range, SnapshotProgress, Snapshots, TABLES, WindowEnd};
use crate::signals::Signal;

const SEEDS: u64 = 150;
const STEPS: usize = 400;
const CHUNK_SIZE: usize = 3;
/// Two key columns, a small value, and a large value that updates omit.
const NAMES: [&str; 4] = ["a", "b", "small", "large"];
const DATA: &str = r#"{"data-collections": ["s\\..*"]}"#;

/// `None` represents a value that was not sent.
type Cells = Vec<Option<u64>>;
type Table = BTreeMap<(u64, u64), Cells>;

impl Cell for Option<u64> {
    fn identity(&self) -> Option<Cow<'_, str>> {
        self.map(|number| number.to_string().into())
    }

    fn is_sent(&self) -> bool {
        self.is_some()
    }
}

#[derive(Clone)]
enum Entry {
    Change { old: Option<Cells>, new: Option<Cells> },
    Signal(&'static str),
    Watermark(String),
}

fn key(cells: &Cells) -> (u64, u64) {
    (cells[0].expect("a key is sent"), cells[1].expect("a key is sent"))
}

/// Applies a change like a sink that keeps the existing value of an unsent column.
fn apply(table: &mut Table, old: Option<&Cells>, new: Option<&Cells>) {
    if let Some(old) = old {
        table.remove(&key(old));
    }
    if let Some(new) = new {
        let row = table.entry(key(new)).or_insert_with(|| new.clone());
        row.iter_mut().zip(new).for_each(|(held, cell)| *held = cell.or(*held));
    }
}

struct World {
    seed: u64,
    draws: u64,
    /// The table's contents before the log starts. No change event covers these rows.
    first: Table,
    table: Table,
    log: Vec<Entry>,
    /// Number of log entries that the connector has read.
    read: usize,
    snapshots: Snapshots<Option<u64>, ()>,
    /// The result of applying all events.
    copy: Table,
    /// Offsets that a restart may resume from. The first is known to be committed.
    offsets: Vec<Json>,
    /// Number of restarts in the middle of the table.
    resumed: u64,
}

impl World {
    fn new(seed: u64) -> World {
        let row = |number: u64| vec![Some(number / 6), Some(number % 6), Some(0), Some(number)];
        let first: Table = (0..30).map(row).map(|cells| (key(&cells), cells)).collect();
        World {
            seed,
            draws: 0,
            table: first.clone(),
            first,
            log: vec![Entry::Signal("execute-snapshot")],
            read: 0,
            snapshots: Snapshots::new("test", SnapshotProgress::default()),
            copy: Table::new(),
            offsets: vec![Json::object([("read", Json::Integer(0))])],
            resumed: 0,
        }
    }

    fn below(&mut self, bound: u64) -> u64 {
        self.draws += 1;
        let mut hasher = DefaultHasher::new();
        (self.seed, self.draws).hash(&mut hasher);
        hasher.finish() % bound
    }

    /// Inserts, updates or deletes a row, or changes its key.
    fn write(&mut self) {
        let mut random_row =
            || vec![Some(self.below(6)), Some(self.below(6)), Some(self.draws), Some(self.draws)];
        let row = random_row();
        let other = random_row();
        let is_free = !self.table.contains_key(&key(&other));
        let (old, new) = match (self.table.contains_key(&key(&row)), self.below(8)) {
            (true, 0) => (Some(row), None),
            (true, 1) if is_free => (Some(row), Some(other)),
            (true, 3..) => (None, Some([&row[..3], &[None]].concat())),
            _ => (None, Some(row)),
        };
        apply(&mut self.table, old.as_ref(), new.as_ref());
        self.log.push(Entry::Change { old, new });
    }

    /// Reads a chunk, then makes up to `changes_max` changes before the closing watermark.
    fn read_chunk(&mut self, changes_max: u64) {
        let Some((_, range)) = self.snapshots.next_request() else { return };
        // Single digits sort the same way as numbers and as strings.
        let texts = |(a, b): &(u64, u64)| vec![a.to_string(), b.to_string()];
        let names = Vec::from(NAMES.map(str::to_owned));
        let columns = names[..2].to_vec();
        let started = self.table.keys().next_back().map(texts).map(|largest| Range {
            columns: columns.clone(),
            last: None,
            largest,
        });
        let Some(range) = range.cloned().or(started) else { return self.snapshots.end_table(None) };
        let rows = self
            .table
            .iter()
            .map(|(key, cells)| (texts(key), cells.clone()))
            .filter(|(key, _)| Some(key) > range.last.as_ref() && *key <= range.largest);
        let rows = rows.take(CHUNK_SIZE + 1).collect();
        let from = String::new();
        let key = columns;
        let layout =
            Layout { from, names, columns: Vec::new(), key, compares_rows: true, events: () };
        let chunk = Chunk::new(layout, range, rows, CHUNK_SIZE).expect("keys are unique");
        for _ in 0..self.below(changes_max + 1) {
            self.write();
        }
        let window_end = match self.seed % 2 {
            0 => WindowEnd::LogPosition(self.log.len() as u64),
            _ => {
                self.log.push(Entry::Watermark(self.draws.to_string()));
                WindowEnd::Watermark(self.draws.to_string())
            }
        };
        self.snapshots.buffer(chunk, window_end);
    }

    /// Reads the next log entry, if any, and emits the rows that are ready.
    fn stream(&mut self) {
        if let Some(entry) = self.log.get(self.read).cloned() {
            self.read += 1;
            match entry {
                Entry::Change { old, new } => {
                    let names = NAMES.map(str::to_owned);
                    self.snapshots.apply_change(&Change {
                        schema: "s",
                        table: "t",
                        names: &names,
                        old: old.as_deref(),
                        new: new.as_deref(),
                        has_event: true,
                    });
                    apply(&mut self.copy, old.as_ref(), new.as_ref());
                }
                Entry::Signal(kind) => {
                    self.snapshots.apply(Signal::from_row("1", kind, DATA), &["s.t".to_owned()]);
                }
                Entry::Watermark(id) => self.snapshots.reach(&WindowEnd::Watermark(id)),
            }
            self.add_offset();
        }
        self.snapshots.reach(&WindowEnd::LogPosition(self.read as u64));
        if !self.snapshots.is_closed() {
            return;
        }
        let then = self.table_in_stream();
        while let Some(row) = self.snapshots.next_row() {
            assert_eq!(Some(&row.cells), then.get(&key(&row.cells)), "seed {}", self.seed);
            apply(&mut self.copy, None, Some(&row.cells));
            self.add_offset();
        }
        self.add_offset();
    }

    fn table_in_stream(&self) -> Table {
        let mut table = self.first.clone();
        for entry in &self.log[..self.read] {
            if let Entry::Change { old, new } = entry {
                apply(&mut table, old.as_ref(), new.as_ref());
            }
        }
        table
    }

    fn add_offset(&mut self) {
        let mut members = vec![("read".to_owned(), Json::Integer(self.read as i64))];
        members.extend(self.snapshots.list().map(|list| (TABLES.to_owned(), Json::from(&**list))));
        self.snapshots.progress().write(&mut members);
        self.offsets.push(Json::Object(members));
    }

    /// Restarts from an offset that may precede events already in the topic.
    fn crash(&mut self) {
        let lost = self.below(self.offsets.len().min(12) as u64) as usize;
        let offset = self.offsets.swap_remove(self.offsets.len() - 1 - lost);
        let progress = SnapshotProgress::from_offset(&offset);
        self.resumed += u64::from(progress.range.is_some());
        self.read = offset.get("read").and_then(Json::as_i64).expect("a log position") as usize;
        self.snapshots = Snapshots::new("test", progress);
        self.offsets = vec![offset];
    }

    fn signal(&mut self) {
        let kinds: &[&'static str] = match self.below(8) {
            0 => &["stop-snapshot", "execute-snapshot"],
            1 => &["pause-snapshot"],
            2 => &["nonsense"],
            _ => &["resume-snapshot"],
        };
        self.log.extend(kinds.iter().copied().map(Entry::Signal));
    }
}

#[test]
fn events_reproduce_the_table_across_changes_and_crashes() {
    let mut resumed = 0;
    for seed in 0..SEEDS {
        let mut world = World::new(seed);
        for _ in 0..world.below(STEPS as u64) {
            match world.below(50) {
                0 => world.crash(),
                1 => world.snapshots.interrupt(),
                2 => world.signal(),
                3..10 => world.write(),
                10..25 => world.read_chunk(4),
                _ => world.stream(),
            }
        }
        // The database is idle from here on, but the last window must still close.
        world.log.push(Entry::Signal("resume-snapshot"));
        for _ in 0..world.log.len() + STEPS {
            world.read_chunk(0);
            world.stream();
        }
        assert_eq!(*world.snapshots.progress(), SnapshotProgress::default(), "seed {seed}");
        assert_eq!(world.copy, world.table, "seed {seed}");
        resumed += world.resumed;
    }
    assert!(resumed > SEEDS, "only {resumed} restarts were in the middle of the table");
}
