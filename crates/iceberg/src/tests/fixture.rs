//! The test fixture: in-memory object storage, catalog and registry, and a reader that uses only
//! the table metadata.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};

use async_trait::async_trait;
use bytes::Bytes;
use ottla_file_formats::parquet::Value;
use ottla_registry::framing::{SchemaId, write_number};
use ottla_registry::schema::{ParsedSchema, SchemaType};
use serde_json::{Value as Json, json};

use crate::deletes::PositionDeletes;
use crate::files::NameGenerator;
use crate::maintenance::{self, MaintenanceLimits};
use crate::manifest::{DATA, DataFile};
use crate::metadata::{Field, Type};
use crate::partitioning::BoundSpec;
use crate::snapshot::{LiveFile, SnapshotBuilder};
use crate::{
    Commit, CommitError, Error, FileIo, MemoryPool, Mode, PartitionBy, Record, Source,
    TableMetadata, WriteMode, Writer, WriterOptions, data_file,
};

pub const LOCATION: &str = "memory://bucket/table";

pub fn run<T>(work: impl Future<Output = T> + Send) -> T {
    match pin!(work).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(result) => result,
        Poll::Pending => panic!("in-memory operations should never be pending"),
    }
}

#[derive(Default)]
pub struct Store {
    pub files: Mutex<BTreeMap<String, Bytes>>,
    /// The number of writes that succeed before one fails.
    pub writes_left: Mutex<Option<u64>>,
}

#[async_trait]
impl FileIo for Store {
    async fn read(&self, location: &str) -> Result<Bytes, Error> {
        let found = self.files.lock().unwrap().get(location).cloned();
        Ok(found.unwrap_or_else(|| panic!("{location} is referenced but missing")))
    }

    async fn write(&self, location: &str, bytes: Bytes) -> Result<(), Error> {
        let mut left = self.writes_left.lock().unwrap();
        if left.take_if(|left| *left == 0).is_some() {
            return Err(Error::Store("away".to_owned()));
        }
        *left = left.map(|left| left - 1);
        let earlier = self.files.lock().unwrap().insert(location.to_owned(), bytes);
        assert!(earlier.is_none(), "{location} was written twice");
        Ok(())
    }
}

pub struct Fixture {
    pub store: Arc<Store>,
    pub table: TableMetadata,
    pub source: Source,
    /// Changes take effect on the next restart.
    pub options: WriterOptions,
    pub writer: Writer,
    pub now_ms: i64,
    /// The registered schemas. IDs start at 1.
    schemas: Vec<ParsedSchema>,
    version: u64,
    seeds: u128,
}

impl Fixture {
    pub fn new(mode: Mode, write_mode: WriteMode) -> Self {
        let store = Arc::<Store>::default();
        let now_ms = 1_700_000_000_000;
        let table = TableMetadata::new(LOCATION, mode, 1, now_ms);
        let source = Source { topic_id: "first".to_owned(), mode, write_mode };
        // Cache the keys of only 40 rows, to force files to be reread.
        let options =
            WriterOptions { key_memory: MemoryPool::new(40 * 16), ..WriterOptions::default() };
        let writer =
            Writer::open_with(store.clone(), &table, source.clone(), options.clone(), 0).unwrap();
        Self {
            store,
            table,
            source,
            options,
            writer,
            now_ms,
            schemas: Vec::new(),
            version: 0,
            seeds: 0,
        }
    }

    pub fn partition_by(&mut self, setting: &str) {
        self.options.partition_by = PartitionBy::parse(setting);
        self.restart();
    }

    pub fn seed(&mut self) -> u128 {
        self.seeds += 1;
        self.seeds
    }

    pub fn restart(&mut self) {
        let seed = self.seed();
        self.writer = Writer::open_with(
            self.store.clone(),
            &self.table,
            self.source.clone(),
            self.options.clone(),
            seed,
        )
        .unwrap();
    }

    /// Registers a schema, and returns the wire format prefix for its values.
    pub fn register(&mut self, format: SchemaType, text: &str) -> Vec<u8> {
        self.schemas.push(ParsedSchema::parse(format, text, &[], false).unwrap());
        let mut prefix = Vec::new();
        SchemaId::Id(self.schemas.len() as i32).write(&mut prefix);
        prefix
    }

    /// Registers an Avro record schema with these fields.
    pub fn avro(&mut self, fields: &[(&str, Json)]) -> Vec<u8> {
        self.register(SchemaType::Avro, &record("Row", fields).to_string())
    }

    /// Makes all registered schemas versions of the key schema.
    pub fn set_key_schemas(&mut self) {
        self.writer.set_key_schemas((1..).map(SchemaId::Id).zip(self.schemas.clone()).collect());
    }

    pub fn append(&mut self, record: &Record<'_>) -> Result<(), Error> {
        if let Some(id @ SchemaId::Id(number)) = self.writer.missing_schema(record) {
            let schema = self.schemas.get(number as usize - 1).cloned();
            self.writer.add_schema(id, schema.ok_or_else(|| "not found".to_owned()));
        }
        run(self.writer.append(record))
    }

    /// Appends the next record of partition 0.
    pub fn send(&mut self, key: Option<&str>, value: Option<&[u8]>) {
        let offset = self.writer.next_offset(0).unwrap_or_default();
        let key = key.map(str::as_bytes);
        let timestamp_ms = self.now_ms;
        self.append(&Record { offset, key, value, timestamp_ms, ..Record::default() }).unwrap();
    }

    pub fn send_parts(&mut self, parts: &[&[u8]]) {
        self.send(None, Some(&parts.concat()));
    }

    pub fn plan(&mut self) -> Result<Option<Commit>, Error> {
        run(self.writer.commit(&self.table, self.now_ms))
    }

    pub fn commit(&mut self) {
        while let Some(commit) = self.plan().unwrap() {
            self.apply(&commit).unwrap();
        }
    }

    /// Applies a commit as a catalog would, round-tripping both the commit and the table through
    /// JSON.
    pub fn apply(&mut self, commit: &Commit) -> Result<(), CommitError> {
        let sent = serde_json::from_value(json!(commit)).unwrap();
        assert_eq!(commit, &sent);
        let applied = self.table.apply(&sent, &self.metadata_location(), self.now_ms)?;
        self.table = TableMetadata::parse("", &applied.table.to_bytes()).unwrap();
        assert_eq!(self.table, applied.table);
        self.version += 1;
        self.now_ms += 1000;
        let bytes = self.table.to_bytes().into();
        self.store.files.lock().unwrap().insert(self.metadata_location(), bytes);
        self.delete(&applied.unused);
        Ok(())
    }

    pub fn metadata_location(&self) -> String {
        format!("{LOCATION}/metadata/v{}.metadata.json", self.version)
    }

    pub fn delete(&self, locations: &[String]) {
        self.store.files.lock().unwrap().retain(|location, _| !locations.contains(location));
    }

    pub fn merge(&mut self, limits: &MaintenanceLimits) {
        let store = self.store.clone();
        for round in 0.. {
            assert!(round < 100, "merging did not terminate");
            let seed = self.seed();
            let plan =
                run(maintenance::merge_files(&*store, &self.table, limits, seed, self.now_ms));
            let Some(commit) = plan.unwrap() else { break };
            self.apply(&commit).unwrap();
        }
        let seed = self.seed();
        let plan =
            run(maintenance::merge_manifests(&*store, &self.table, limits, seed, self.now_ms));
        plan.unwrap().inspect(|commit| self.apply(commit).unwrap());
    }

    pub fn expire(&mut self, limits: &MaintenanceLimits) {
        let plan = run(maintenance::expire(&*self.store, &self.table, limits, self.now_ms));
        if let Some(expiry) = plan.unwrap() {
            self.apply(&expiry.commit).unwrap();
            self.delete(&expiry.unused);
        }
    }

    /// Returns the orphan files, assuming that every file was written at `written_ms`.
    pub fn orphans(&self, written_ms: i64) -> Vec<String> {
        let listing =
            self.store.files.lock().unwrap().keys().map(|key| (key.clone(), written_ms)).collect();
        let location = self.metadata_location();
        run(maintenance::orphans(&*self.store, &self.table, &location, listing, self.now_ms))
            .unwrap()
    }

    pub fn live(&self) -> Vec<LiveFile> {
        live(&self.store, &self.table)
    }

    pub fn rows(&self) -> Vec<Json> {
        rows(&self.store, &self.table)
    }

    /// Returns the rows without the `kafka` struct.
    pub fn values(&self) -> Json {
        let mut rows = self.rows();
        rows.iter_mut().for_each(|row| drop(row.as_object_mut().unwrap().remove("kafka")));
        rows.into()
    }

    /// Returns the names and types of the columns after `kafka`.
    pub fn columns(&self) -> String {
        fields_text(&self.table.current_schema().unwrap().fields[1..])
    }
}

fn live(store: &Store, table: &TableMetadata) -> Vec<LiveFile> {
    let schema = table.current_schema().unwrap();
    let mut names = NameGenerator::new("", 0);
    run(run(SnapshotBuilder::begin(store, table, schema, &mut names)).unwrap().live_files())
        .unwrap()
}

/// Returns the rows of the current snapshot, sorted by partition and offset. Nulls are omitted, and
/// bytes are shown as strings.
pub fn rows(store: &Store, table: &TableMetadata) -> Vec<Json> {
    let fields = &table.current_schema().unwrap().fields;
    let live = live(store, table);
    let specs = BoundSpec::all_supported(table, table.current_schema().unwrap());
    check_totals(table, &live);
    let mut deletes_by_partition = BTreeMap::new();
    let mut rows = Vec::new();
    for LiveFile { file, .. } in live.iter().filter(|live| live.file.content == DATA) {
        // As in Iceberg's readers, a file is affected only by deletes in its own partition.
        let deletes = deletes_by_partition.entry(&file.partition).or_insert_with(|| {
            let related = live.iter().filter(|other| other.file.partition == file.partition);
            run(PositionDeletes::read(store, &related.cloned().collect::<Vec<_>>())).unwrap()
        });
        let spec = specs.iter().find(|spec| spec.id == file.partition.spec_id).unwrap();
        let bytes = run(store.read(&file.location)).unwrap();
        let mut positions = 0..;
        assert_eq!(bytes.len() as i64, file.bytes);
        let read = data_file::read(&file.location, bytes, fields, |row| {
            if spec.field.is_some() {
                assert_eq!(spec.partition_of(&row).as_ref(), Some(&file.partition));
            }
            if !deletes.positions(&file.location).contains(&positions.next().unwrap()) {
                rows.push(object(fields, row));
            }
            Ok(())
        });
        assert_eq!((read, positions.start), (Ok(()), file.rows));
    }
    rows.sort_by_key(|row| (row["kafka"]["partition"].as_i64(), row["kafka"]["offset"].as_i64()));
    rows
}

/// Checks the current snapshot's summary totals against its files.
fn check_totals(table: &TableMetadata, live: &[LiveFile]) {
    let Some(snapshot) = table.current_snapshot() else { return };
    let sum = |value: fn(&DataFile) -> i64| {
        live.iter().map(|live| value(&live.file)).sum::<i64>().to_string()
    };
    assert_eq!(snapshot.summary["total-files-size"], sum(|file| file.bytes));
    let deletes = sum(|file| if file.content == DATA { 0 } else { file.rows });
    assert_eq!(snapshot.summary["total-position-deletes"], deletes);
    assert_eq!(snapshot.summary["total-equality-deletes"], "0");
}

fn object(fields: &[Field], values: Vec<Value>) -> Json {
    let members = fields.iter().zip(values).filter(|(_, value)| *value != Value::Null);
    members.map(|(field, value)| (field.name.clone(), to_json(&field.kind, value))).collect()
}

fn to_json(kind: &Type, value: Value) -> Json {
    match (kind, value) {
        (Type::Struct { fields }, Value::Struct(values)) => object(fields, values),
        (Type::List { element, .. }, Value::List(items)) => {
            items.into_iter().map(|item| to_json(element, item)).collect()
        }
        (Type::Map { key, value, .. }, Value::Map(entries)) => entries
            .into_iter()
            .map(|entry| json!([to_json(key, entry.0), to_json(value, entry.1)]))
            .collect(),
        (_, Value::Boolean(flag)) => flag.into(),
        (_, Value::Int(number)) => number.into(),
        (_, Value::Long(number)) => number.into(),
        (_, Value::Float(number)) => number.into(),
        (_, Value::Double(number)) => number.into(),
        (_, Value::Decimal(digits)) => digits.to_string().into(),
        (_, Value::String(text)) => text.into(),
        (_, Value::Bytes(bytes)) => String::from_utf8_lossy(&bytes).into(),
        _ => Json::Null,
    }
}

fn fields_text(fields: &[Field]) -> String {
    let texts = fields.iter().map(|field| format!("{} {}", field.name, type_text(&field.kind)));
    texts.collect::<Vec<_>>().join(", ")
}

fn type_text(kind: &Type) -> String {
    match kind {
        Type::Struct { fields } => format!("{{{}}}", fields_text(fields)),
        Type::List { element, .. } => format!("[{}]", type_text(element)),
        Type::Map { key, value, .. } => format!("<{}: {}>", type_text(key), type_text(value)),
        Type::Primitive(primitive) => primitive.to_string(),
    }
}

pub fn record(name: &str, fields: &[(&str, Json)]) -> Json {
    let fields: Json =
        fields.iter().map(|(name, kind)| json!({"name": name, "type": kind})).collect();
    json!({"type": "record", "name": name, "fields": fields})
}

/// Encodes numbers as Avro `long` values.
pub fn longs(numbers: &[i64]) -> Vec<u8> {
    let mut bytes = Vec::new();
    numbers.iter().for_each(|number| write_number(*number, &mut bytes));
    bytes
}

pub fn text(text: &str) -> Vec<u8> {
    [longs(&[text.len() as i64]), text.into()].concat()
}
