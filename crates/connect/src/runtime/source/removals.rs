//! Carries out a source's [`Removal`]: reads the table's topic, and deletes the rows that it finds.
//!
//! All earlier records are written before the topic is read, and no later record is written until
//! the deletes are. The request's source offset follows the last delete. After a crash, the source
//! therefore repeats the request, and the topic then shows which rows are left. With exactly-once
//! support, a removal spans several transactions, so that its size cannot make one time out.
//!
//! A delete has the key bytes that the topic has, so that compaction removes the row. A mark already
//! deletes the keys whose columns the table has lost, because nothing shows which new keys replace
//! them. Other keys remain until their rows have [new versions](versions), or are known to be
//! [gone](former_keys).

mod former_keys;
mod versions;

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_client::admin::{IsolationLevel, OffsetSpec};
use ottla_client::producer::Delivery;
use ottla_client::wire::murmur2::partition_for_key;
use ottla_client::{
    Bytes, ConsumerRecord, Error, ErrorCode, ProducerRecord, RecordHeader, TimestampType,
};
use ottla_connect_api::config::Properties;
use ottla_connect_api::data::{SchemaAndValue, Value};
use ottla_connect_api::json::Json;
use ottla_connect_api::record::ConnectRecord;
use ottla_connect_api::removal::{FORMER_KEY_HEADER, OUTDATED, REMOVED, RENAMED, Removal, Scope};
use ottla_connect_api::{ConnectError, SourceTask};
use ottla_connect_warnings::{resolve, retrying, skipped};
use tokio::time::sleep;

use self::former_keys::{FormerKeys, Identity};
use self::versions::{Outcome, Stale, State, Version};
use super::delete_events::{Filler, KeyValues, Template, member, row_of, tombstone};
use super::key_shape::{Encoding, KeyShape};
use super::live_rows::{LiveRows, StoredKey, key_hash, row_hash};
use super::ownership::{Ownership, Samples, Verdict, Writers};
use super::{Commits, SourceRunner, handle_send_error};
use crate::runtime::errors::{ErrorPolicy, FailedRecord, RecordFailure, with_causes};
use crate::runtime::stages::{Converted, StageResult, Stages};
use crate::runtime::stall::StallWatch;
use crate::runtime::topic_reader::{Offsets, TopicReader};

/// Memory for the keys of one pass over a topic.
const KEYS_BYTES_MAX: usize = 128 << 20;
/// Maximum number of records in flight, or in one transaction.
const DELETES_MAX: usize = 10_000;
const RETRY_BACKOFF: Duration = Duration::from_secs(1);
/// The header in which a registry converter can store the ID of the key's schema.
const KEY_SCHEMA_HEADER: &str = "__key_schema_id";
/// Subject of the warning about a topic that cannot be read at the moment.
const READ: &str = "reading a topic for deletes";
/// Subject of the warning about a snapshot that waits for a commit.
const WAIT: &str = "commit before a snapshot";

/// A task's state between removals, by the tables' topics before the transforms.
#[derive(Default)]
pub struct Removals {
    marks: BTreeMap<String, Offsets>,
    /// The offsets before which all of a table's rows have been deleted.
    cleared: BTreeMap<String, Offsets>,
}

/// A removal in progress.
struct Plan {
    request: Removal,
    /// The topic after the transforms.
    topic: String,
    /// `None` if the task recognizes its records and builds their deletes.
    format: Option<(Template, Ownership)>,
    /// The template for the last stored row, if the source does not know the table's columns.
    adopted: Option<Arc<Template>>,
    is_schema_rejected: bool,
    /// A current key after the transforms, and its shape as a consumer sees it.
    sample_key: SchemaAndValue,
    shape: Option<KeyShape>,
    former_keys: FormerKeys,
    /// Whether a deleted key differs from the current key in its columns or their types.
    has_deleted_former_key: bool,
    /// Whether a barrier orders the further deletes after the refreshed rows.
    follows_snapshot: bool,
    /// Reasons why some rows get no delete.
    gaps: Vec<&'static str>,
}

/// The parts of a row's delete.
struct Row {
    event: Event,
    key_schema: Option<Bytes>,
    /// Whether the key has a column that the table has dropped or renamed.
    has_former_column: bool,
    /// Present if the table has another key, and the row can be compared with refreshed rows.
    identity: Option<Identity>,
}

#[derive(Clone)]
enum Event {
    /// The key's values, and the row's own template if it has one.
    Derived(KeyValues, Option<Arc<Template>>),
    Built(Box<ConnectRecord>),
}

/// The part of a topic that a removal reads.
struct Span<'a> {
    start: &'a Offsets,
    /// The offsets from which records are known to be current.
    mark: &'a Offsets,
    end: &'a Offsets,
}

enum Failure {
    Read(Error),
    Task(ConnectError),
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        Failure::Read(error)
    }
}

impl From<ConnectError> for Failure {
    fn from(error: ConnectError) -> Failure {
        Failure::Task(error)
    }
}

const EXPIRED: &str = "retention has removed older records, whose keys are unknown; hint: set \
    cleanup.policy=compact, and delete these rows from the copies yourself";
const DENIED: &str = "the connector may not read the topic; hint: allow its producer's principal \
    to READ the topic, and delete these rows from the copies yourself";
const KEYLESS: &str = "records without a key cannot be deleted; hint: set message.key.columns";
const UNREADABLE: &str = "the connector's converters cannot read some of the records";
const SHARED: &str = "some records may belong to another table or connector; hint: give each \
    connector its own topic.prefix, and keep that and the table's name in the records, as \
    ExtractNewRecordState's add.headers=name,table does";
const REJECTED: &str = "the converter rejects delete events for a dropped table; hint: set \
    tombstones.on.delete=true";
const MOVED: &str = "some rows have moved to another partition with a new type or schema of their \
    key, so compaction keeps their earlier records, which new consumers may apply; hint: let the \
    consumers catch up, recreate the topic, and restart the connector once with snapshot.mode=always";
const INCOMPARABLE: &str = "the table has another key, and the records do not show which rows of \
    the former key remain; hint: compare the copies with the table";
const SCATTERED: &str = "the transforms choose the topic by a row's values";

impl SourceRunner {
    /// Carries out a request that has this source partition and offset.
    ///
    /// # Errors
    /// Fails for the same reasons as sending an ordinary record.
    pub(super) async fn carry_out(
        &mut self,
        request: Removal,
        partition: Json,
        offset: Json,
        task: &mut dyn SourceTask,
    ) -> Result<(), ConnectError> {
        if request.scope != Scope::Nothing {
            self.remove(request, task).await?;
            self.track_offset(None, partition, offset);
            return Ok(());
        }
        self.track_offset(None, partition, offset);
        // In a transaction, later records cannot be committed without the offset.
        if let Commits::Acknowledged(submitted) = &mut self.commits {
            StallWatch::new("the records before a snapshot").wait(self.producer.flush()).await;
            let limit = self.context.config.offset_flush_timeout;
            submitted.commit(&self.offsets, limit, task).await?;
            while !submitted.is_committed() {
                retrying(WAIT, "all changes are waiting for the offsets to be written");
                sleep(RETRY_BACKOFF).await;
                submitted.commit(&self.offsets, limit, task).await?;
            }
            resolve(WAIT);
        }
        Ok(())
    }

    /// Deletes the rows, and reports those that cannot be deleted.
    async fn remove(
        &mut self,
        request: Removal,
        task: &mut dyn SourceTask,
    ) -> Result<(), ConnectError> {
        let table = request.event.topic.clone();
        let mark = self.removals.marks.get(&table);
        let had_rows = mark.is_some_and(|mark| mark.by_partition.values().any(|end| *end > 0));
        if request.scope == Scope::Unrefreshed && !had_rows {
            return Ok(());
        }
        let report = |reason: &str| {
            let message =
                format!("rows that were removed from {table} may get no deletes: {reason}");
            skipped(&message, &message);
        };
        let is_mark = request.scope == Scope::Mark;
        let mut plan = match self.plan(request).await {
            Ok(Some(plan)) => plan,
            Ok(None) => return Ok(()),
            // The transforms may reject every delete of a table that never has one.
            Err(_) if is_mark => return Ok(()),
            Err(error) => {
                report(&format!("the transforms reject a delete: {}", with_causes(&error)));
                return Ok(());
            }
        };
        if let Some(key) =
            plan.template().and_then(|_| self.key_changes.unchecked(&plan.request.event))
        {
            self.check_key(key, &plan.topic, &plan.sample_key).await;
        }
        loop {
            self.settle(Vec::new(), task).await?;
            match self.attempt(&mut plan, task).await {
                Ok(()) => break,
                Err(Failure::Task(error)) => return Err(error),
                Err(Failure::Read(error))
                    if error.code() == Some(ErrorCode::TopicAuthorizationFailed) =>
                {
                    plan.add_gap(DENIED);
                    break;
                }
                Err(Failure::Read(error)) => {
                    let topic = &plan.topic;
                    let message = format!("cannot read {topic} to derive deletes, will retry");
                    retrying(READ, format!("{message}: {error}"));
                    sleep(RETRY_BACKOFF).await;
                }
            }
        }
        resolve(READ);
        // A row that is gone can return under its new key, in another partition than its delete.
        if plan.has_deleted_former_key {
            self.add_barrier(&plan.topic).await;
        }
        // The removal that follows a mark reports the same gaps.
        plan.gaps
            .iter()
            .filter(|gap| !is_mark || **gap == DENIED)
            .for_each(|gap| report(&format!("in topic {}, {gap}", plan.topic)));
        Ok(())
    }

    /// Finds out what the transforms do with the table's records. Returns `None` if they drop its
    /// deletes.
    async fn plan(&mut self, request: Removal) -> Result<Option<Plan>, ConnectError> {
        let topic = request.event.topic.clone();
        let mut plan = Plan {
            request,
            topic,
            format: None,
            adopted: None,
            is_schema_rejected: false,
            sample_key: SchemaAndValue::NULL,
            shape: None,
            former_keys: FormerKeys::default(),
            has_deleted_former_key: false,
            follows_snapshot: false,
            gaps: Vec::new(),
        };
        let request = &plan.request;
        let Some(mut template) = Template::new(&request.event) else {
            if let Ok(Some(routed)) = self.probe(request.event.clone()).await {
                plan.topic = routed.topic;
            }
            return Ok(Some(plan));
        };
        if !template.has_columns() {
            let keyed = template.with_empty_key();
            if self.probe(keyed.sample_delete()).await.is_ok() {
                template = keyed;
            }
        }
        let mut samples = Samples { rows: Vec::new(), deletes: Vec::new(), others: Vec::new() };
        for record in with_tombstone(template.sample_delete(), request) {
            samples.deletes.extend(self.probe(record).await?);
        }
        let Some(delete) = samples.deletes.first() else { return Ok(None) };
        plan.topic.clone_from(&delete.topic);
        plan.sample_key = delete.key.clone();
        // A transform may reject a made-up value, such as a date that it cannot parse.
        for fills_optional in [true, false] {
            let [first, second] =
                [0, 1].map(|number| template.sample(Filler { number, fills_optional }));
            if let Ok(Some(first)) = self.probe(first).await
                && let Ok(Some(second)) = self.probe(second).await
            {
                samples.rows = vec![first, second];
                break;
            }
        }
        for table in &request.others {
            let other = template.for_table(table);
            let row = other.sample(Filler { number: 0, fills_optional: false });
            let routed = match self.probe(row).await {
                Ok(Some(row)) => Some(row),
                _ => self.probe(other.sample_delete()).await.ok().flatten(),
            };
            samples.others.extend(routed.filter(|record| record.topic == plan.topic));
        }
        let writers = self.writers(&plan.topic, &request.event);
        let ownership = Ownership::new(&request.event, &samples, writers);
        if samples.rows.iter().any(|row| row.topic != plan.topic) {
            plan.add_gap(SCATTERED);
        }
        plan.format = Some((template, ownership));
        Ok(Some(plan))
    }

    /// Looks for other sources among the connectors that use a topic.
    fn writers(&self, topic: &str, event: &ConnectRecord) -> Writers {
        let source = member(&event.value.value, "source");
        let server = source.and_then(|source| member(source, "name")?.as_str());
        let mut names = self.context.statuses.connectors_of(topic);
        names.retain(|name| *name != self.id.connector);
        let offsets =
            names.iter().flat_map(|name| self.context.offsets.cache().for_connector(name));
        let kinds =
            offsets.map(|(partition, _)| match partition.get("server").and_then(Json::as_str) {
                other @ Some(_) if other == server => Writers::Twin,
                _ => Writers::Other,
            });
        kinds.max().unwrap_or(Writers::None)
    }

    /// Returns the shape that a key has after it is written to the topic and read again.
    pub(super) async fn shape(&mut self, topic: &str, key: SchemaAndValue) -> Option<KeyShape> {
        let policy = ErrorPolicy::new(&Properties::new());
        let record = ConnectRecord { key, ..ConnectRecord::new(topic, SchemaAndValue::NULL) };
        let converted = self.stages.to_bytes(&policy, &record, &mut |_| {}).await.ok()??;
        let written = ConsumerRecord {
            topic: topic.into(),
            partition: 0,
            offset: 0,
            timestamp: 0,
            timestamp_type: TimestampType::CreateTime,
            leader_epoch: None,
            key: converted.key,
            value: None,
            headers: converted.headers,
        };
        let read = self.stages.to_record(&policy, &written, &mut |_| {}).await.ok()??;
        Some(KeyShape::of(&read.key))
    }

    /// Transforms a sample. An error is neither tolerated nor reported.
    async fn probe(&mut self, record: ConnectRecord) -> StageResult<ConnectRecord> {
        let policy = ErrorPolicy::new(&Properties::new());
        self.stages.transform(&policy, record, &mut |_| {}).await
    }

    async fn attempt(&mut self, plan: &mut Plan, task: &mut dyn SourceTask) -> Result<(), Failure> {
        let table = plan.request.event.topic.clone();
        let mut reader =
            TopicReader::open(&self.client, self.producer.cluster(), &plan.topic).await?;
        let end = reader.offsets(OffsetSpec::Latest, IsolationLevel::ReadUncommitted).await?;
        let is_current = |offsets: &&Offsets| offsets.topic_id == end.topic_id;
        let mark = self.removals.marks.get(&table).filter(is_current).cloned();
        match (plan.request.scope, mark) {
            (Scope::Mark, _) => {
                self.removals.marks.insert(table, end.clone());
                self.delete_rows(plan, &mut reader, &end, &end, task).await?;
            }
            (Scope::All, _) => {
                self.delete_rows(plan, &mut reader, &end, &end, task).await?;
                self.removals.cleared.insert(plan.table(), end);
            }
            (Scope::Unrefreshed, Some(mark)) => {
                self.delete_rows(plan, &mut reader, &mark, &end, task).await?;
            }
            // The topic is newer than the mark, and so are all of its rows.
            (Scope::Unrefreshed, None) | (Scope::Nothing, _) => {}
        }
        reader.close().await;
        Ok(())
    }

    /// Deletes the rows that have no record between `mark` and `end`.
    async fn delete_rows(
        &mut self,
        plan: &mut Plan,
        reader: &mut TopicReader,
        mark: &Offsets,
        end: &Offsets,
        task: &mut dyn SourceTask,
    ) -> Result<(), Failure> {
        let mut start =
            reader.offsets(OffsetSpec::Earliest, IsolationLevel::ReadUncommitted).await?;
        let cleared = self.removals.cleared.get(&plan.table());
        let cleared = cleared.filter(|offsets| offsets.topic_id == end.topic_id);
        for (partition, offset) in &mut start.by_partition {
            let needed = cleared.map_or(0, |cleared| cleared.get(*partition));
            if needed < mark.get(*partition).min(*offset) {
                plan.add_gap(EXPIRED);
            }
            *offset = needed.max(*offset);
        }
        if start.by_partition.iter().all(|(partition, offset)| *offset >= mark.get(*partition)) {
            return Ok(());
        }
        let needs_shape = plan.request.scope != Scope::All;
        if needs_shape || plan.template().is_some() {
            plan.shape = self.shape(&plan.topic, plan.sample_key.clone()).await;
        }
        if needs_shape && plan.shape.is_none() {
            plan.add_gap(UNREADABLE);
        }
        let span = Span { start: &start, mark, end };
        let mut count = 0_u64;
        let mut has_replaced_keys = false;
        let mut repeats_all = false;
        let mut next_hash = Some(0);
        while let Some(first_hash) = next_hash {
            let Some(rows) = self.read_keys(plan, reader, &span, first_hash, task).await? else {
                return Ok(());
            };
            next_hash = rows.next_hash();
            let outcomes: Vec<_> = rows.into_rows().map(Outcome::of).collect();
            let all_stale = outcomes.iter().flat_map(|outcome| &outcome.stale);
            let identities = all_stale.filter_map(|stale| stale.row.identity);
            let hashes = identities.flat_map(Identity::hashes).collect();
            let gone = self.gone_rows(plan, reader, &span, hashes, task).await?;
            let is_gone = |identity: Identity| identity.hashes().all(|hash| gone.contains(&hash));
            let mut deliveries = Vec::new();
            let mut keys = Vec::new();
            for Outcome { mut stale, refreshed } in outcomes {
                for Stale { row, .. } in &stale {
                    if row.identity.is_some_and(|own| own.is_outdated(&gone)) {
                        let records = self.outdated_deletes(plan, &row.event).await?;
                        self.dispatch_together(records, &mut deliveries, task).await?;
                    }
                }
                if !refreshed.is_empty() {
                    has_replaced_keys |= !stale.is_empty();
                    // If the old row had both columns, the keys' values are equal only by chance.
                    stale.retain(|stale| {
                        stale.row.identity.is_some_and(|own| own.has_both_keys() && is_gone(own))
                    });
                }
                for mut stale in stale {
                    if stale.encoding == Encoding::Rekeyed {
                        stale.is_superseded = !stale.row.identity.is_some_and(is_gone);
                    }
                    // A sink may convert this key to the key of any row.
                    repeats_all |= stale.encoding == Encoding::Retyped
                        && plan.request.scope == Scope::Unrefreshed;
                    keys.push(stale);
                }
            }
            // A refreshed row can wait in a sink for a row that is gone, so no barrier may precede
            // the deletes of those.
            keys.sort_by_key(|stale| stale.is_superseded);
            for stale in keys {
                let records = self.deletes(plan, stale, None, span.partitions()).await?;
                self.dispatch_together(records, &mut deliveries, task).await?;
                count += 1;
            }
            self.settle(deliveries, task).await?;
        }
        if has_replaced_keys || repeats_all {
            count += self.replace_keys(plan, reader, &span, repeats_all, task).await?;
        }
        tracing::info!(task = %self.id, topic = plan.topic, rows = count, "deletes derived from the topic");
        Ok(())
    }

    /// Returns those of the [`FormerKeys`] that no refreshed row has.
    async fn gone_rows(
        &mut self,
        plan: &mut Plan,
        reader: &mut TopicReader,
        span: &Span<'_>,
        mut gone: HashSet<u64>,
        task: &mut dyn SourceTask,
    ) -> Result<HashSet<u64>, Failure> {
        if gone.is_empty() {
            return Ok(gone);
        }
        let policy = ErrorPolicy::new(&Properties::new());
        reader.seek(span.mark, span.end).await?;
        while let Some(records) = reader.next().await? {
            for record in records {
                let stored = self.stages.to_record(&policy, &record, &mut |_| {}).await;
                let is_compared = stored.ok().flatten().is_some_and(|stored| {
                    plan.event(&stored, None, task).is_none()
                        || plan.former_keys.remove_from(&mut gone, row_of(&stored))
                });
                if !is_compared {
                    plan.add_gap(INCOMPARABLE);
                    return Ok(HashSet::new());
                }
            }
        }
        Ok(gone)
    }

    /// Deletes the old keys of refreshed rows, and follows each delete with the row's latest record.
    /// Returns the number of deleted keys.
    async fn replace_keys(
        &mut self,
        plan: &mut Plan,
        reader: &mut TopicReader,
        span: &Span<'_>,
        repeats_all: bool,
        task: &mut dyn SourceTask,
    ) -> Result<u64, Failure> {
        let mut count = 0;
        let mut next_hash = Some(0);
        while let Some(first_hash) = next_hash {
            let Some(rows) = self.read_keys(plan, reader, span, first_hash, task).await? else {
                break;
            };
            next_hash = rows.next_hash();
            let mut repeated = BTreeMap::new();
            for Outcome { mut stale, refreshed } in rows.into_rows().map(Outcome::of) {
                if repeats_all || !stale.is_empty() {
                    let with_deletes = |position| (position, std::mem::take(&mut stale));
                    repeated.extend(refreshed.into_iter().map(with_deletes));
                }
            }
            let mut deliveries = Vec::new();
            reader.seek(span.start, span.end).await?;
            while let Some(records) = reader.next().await? {
                for record in records {
                    let ConsumerRecord { partition, offset, key, value, headers, .. } = record;
                    let Some(stale) = repeated.remove(&(partition, offset)) else { continue };
                    let mut records = Vec::new();
                    for stale in stale {
                        let deletes = self.deletes(plan, stale, Some(partition), span.partitions());
                        records.extend(deletes.await?);
                        count += 1;
                    }
                    let topic = plan.topic.clone();
                    let timestamp = None;
                    records.push(ProducerRecord {
                        topic,
                        partition: Some(partition),
                        timestamp,
                        key,
                        value,
                        headers,
                    });
                    self.dispatch_together(records, &mut deliveries, task).await?;
                }
            }
            self.settle(deliveries, task).await?;
        }
        Ok(count)
    }

    /// Reads the keys whose hashes follow `first_hash`, as many as fit in memory. Returns `None` if
    /// a refreshed record is unreadable, because it could belong to any of the older rows.
    async fn read_keys(
        &mut self,
        plan: &mut Plan,
        reader: &mut TopicReader,
        span: &Span<'_>,
        first_hash: u64,
        task: &mut dyn SourceTask,
    ) -> Result<Option<LiveRows<Version<Row>>>, Failure> {
        let policy = ErrorPolicy::new(&Properties::new());
        let mut rows = LiveRows::new(first_hash, KEYS_BYTES_MAX);
        reader.seek(span.start, span.end).await?;
        while let Some(records) = reader.next().await? {
            for record in records {
                let is_refreshed = record.offset >= span.mark.get(record.partition);
                let Ok(Some(stored)) = self.stages.to_record(&policy, &record, &mut |_| {}).await
                else {
                    plan.add_gap(UNREADABLE);
                    if is_refreshed {
                        return Ok(None);
                    }
                    continue;
                };
                plan.collect(&mut rows, &record, &stored, is_refreshed, task);
            }
        }
        Ok(Some(rows))
    }

    /// Sends records that must be in one transaction.
    async fn dispatch_together(
        &mut self,
        records: Vec<ProducerRecord>,
        deliveries: &mut Vec<Delivery>,
        task: &mut dyn SourceTask,
    ) -> Result<(), ConnectError> {
        for record in records {
            deliveries.extend(self.dispatch(record).await?);
        }
        if deliveries.len() >= DELETES_MAX {
            self.settle(std::mem::take(deliveries), task).await?;
        }
        Ok(())
    }

    /// Returns the records that delete a key. `row_partition` has the row's latest record, if that
    /// is repeated after them.
    async fn deletes(
        &mut self,
        plan: &mut Plan,
        stale: Stale<Row>,
        row_partition: Option<i32>,
        partitions: i32,
    ) -> Result<Vec<ProducerRecord>, ConnectError> {
        let Stale { key, hash, encoding, is_superseded, row } = stale;
        let Row { mut event, key_schema, has_former_column, .. } = row;
        plan.has_deleted_former_key |= encoding != Encoding::Current;
        let is_rekeyed = encoding == Encoding::Rekeyed;
        // The row's new record may be in another partition, and a sink may need it first.
        if is_rekeyed && (is_superseded || row_partition.is_some()) && !plan.follows_snapshot {
            self.add_barrier(&plan.topic).await;
            plan.follows_snapshot = true;
        }
        let reason = match row_partition {
            // A current key has the same values, as after a rename.
            Some(_) if is_rekeyed => RENAMED,
            None if is_rekeyed && !is_superseded => REMOVED,
            _ => encoding.header_value(),
        };
        let mut is_former_key =
            is_superseded || has_former_column || is_rekeyed || encoding == Encoding::Redefined;
        let mut records = Vec::new();
        if encoding == Encoding::Renamed {
            let current = std::mem::replace(&mut event, Event::Derived(KeyValues::new(), None));
            if !is_superseded {
                // Sinks may skip the former key, so a row that is gone also needs an ordinary delete.
                records = self.convert_delete(plan, current, hash).await?;
                records.retain(|record| record.key.is_some());
                is_former_key = !records.is_empty();
            }
        }
        for mut record in self.convert_delete(plan, event, hash).await? {
            let current = record.key.replace(key.bytes.clone()).filter(|own| *own != key.bytes);
            record.partition = if is_rekeyed || encoding == Encoding::Renamed {
                Some(key.partition)
            } else {
                // A sink may take the key for the current key, so the row's next record must follow.
                let current = current.map(|current| partition_for_key(&current, partitions));
                row_partition.or(record.partition).or(current)
            };
            if record.partition.is_some_and(|partition| partition != key.partition) {
                plan.add_gap(MOVED);
            }
            let headers = &mut record.headers;
            headers.retain(|header| header.key != KEY_SCHEMA_HEADER);
            if key_schema.is_some() {
                let value = key_schema.clone();
                headers.push(RecordHeader { key: KEY_SCHEMA_HEADER.into(), value });
            }
            if is_former_key {
                headers.push(former_key_header(reason));
            }
            records.push(record);
        }
        Ok(records)
    }

    /// Returns the records that delete the current key of an [outdated](Identity::is_outdated) row.
    async fn outdated_deletes(
        &mut self,
        plan: &mut Plan,
        event: &Event,
    ) -> Result<Vec<ProducerRecord>, ConnectError> {
        let (Event::Derived(values, _), Some(shape)) = (event, &plan.shape) else {
            return Ok(Vec::new());
        };
        let value = |name| Some(values.iter().find(|(own, _)| own == name)?.1.clone());
        let hash = key_hash(&Value::Array(shape.names().filter_map(value).collect()));
        let mut records = self.convert_delete(plan, event.clone(), hash).await?;
        records.retain(|record| record.key.is_some());
        for record in &mut records {
            record.headers.push(former_key_header(OUTDATED));
        }
        Ok(records)
    }

    /// Transforms and converts a delete and its tombstone. They have the current encoding of the key
    /// with this hash, or no key if there is none.
    async fn convert_delete(
        &mut self,
        plan: &mut Plan,
        event: Event,
        hash: u64,
    ) -> Result<Vec<ProducerRecord>, ConnectError> {
        let is_adopted = matches!(event, Event::Derived(_, Some(_)));
        let event = match (event, &plan.format) {
            (Event::Built(event), _) => *event,
            (Event::Derived(values, Some(template)), _) => template.delete(&values),
            (Event::Derived(values, None), Some((template, _))) => template.delete(&values),
            (Event::Derived(..), None) => unreachable!("only a template derives events"),
        };
        let SourceRunner { id, policy, stages, .. } = &*self;
        let mut report = |failure: RecordFailure<'_>| {
            policy.report(id, &failure, FailedRecord::Source(None));
        };
        let mut records = Vec::new();
        for record in with_tombstone(event, &plan.request) {
            let Some(mut record) = stages.transform(policy, record, &mut report).await? else {
                continue;
            };
            if key_hash(&record.key.value) != hash {
                record.key = SchemaAndValue::NULL;
            }
            let converted = if is_adopted && !record.value.value.is_null() {
                plan.convert_adopted(stages, &record).await
            } else {
                stages.to_bytes(policy, &record, &mut report).await?
            };
            let Some(converted) = converted else { continue };
            records.push(ProducerRecord {
                topic: plan.topic.clone(),
                partition: record.partition,
                timestamp: record.timestamp,
                key: converted.key,
                value: converted.value,
                headers: converted.headers,
            });
        }
        Ok(records)
    }

    /// Waits until consumers can read all records that were sent so far.
    async fn settle(
        &mut self,
        deletes: Vec<Delivery>,
        task: &mut dyn SourceTask,
    ) -> Result<(), ConnectError> {
        if let Commits::Transactions(transactions) = &mut self.commits {
            return transactions.commit(&self.offsets, task).await;
        }
        StallWatch::new("the deletes and the records before them")
            .wait(self.producer.flush())
            .await;
        for delivery in deletes {
            if let Err(error) = delivery.await {
                handle_send_error(self.policy.tolerates_all, error)?;
            }
        }
        Ok(())
    }
}

impl Span<'_> {
    fn partitions(&self) -> i32 {
        self.end.by_partition.len() as i32
    }
}

impl Plan {
    /// Identifies the table. A task that builds its own deletes names it in the event's key, because
    /// its tables can share a topic before any transform.
    fn table(&self) -> String {
        let event = &self.request.event;
        format!("{} {}", event.topic, event.key.value.as_str().unwrap_or_default())
    }

    /// Applies a record of the topic to the rows. `stored` is the converted record.
    fn collect(
        &mut self,
        rows: &mut LiveRows<Version<Row>>,
        record: &ConsumerRecord,
        stored: &ConnectRecord,
        is_refreshed: bool,
        task: &dyn SourceTask,
    ) {
        let own = KeyShape::of(&stored.key);
        let encoding = self.encoding(&own, stored);
        let event = self.event(stored, encoding, task);
        let Some(bytes) = record.key.clone() else {
            // A table that has a key can also have truncate events, which have none.
            if event.is_some() && self.request.event.key.schema.is_none() {
                self.add_gap(KEYLESS);
            }
            return;
        };
        let is_in_scope = match self.request.scope {
            Scope::All => true,
            Scope::Nothing => false,
            Scope::Mark => encoding == Some(Encoding::Redefined),
            Scope::Unrefreshed => encoding.is_some_and(|known| known != Encoding::Redefined),
        };
        let encoding = encoding.unwrap_or(Encoding::Current);
        let is_outdated = encoding != Encoding::Current
            || record.headers.iter().any(|header| header.key == FORMER_KEY_HEADER);
        let value = &stored.value.value;
        let is_delete = value.is_null() || member(value, "op").and_then(Value::as_str) == Some("d");
        let state = match event {
            Some(_) if is_refreshed => Some(State::Refreshed(record.offset)),
            Some(event) if is_in_scope => {
                let header = record.headers.iter().find(|header| header.key == KEY_SCHEMA_HEADER);
                let key_schema = header.and_then(|header| header.value.as_deref());
                let key_schema = key_schema.map(Bytes::copy_from_slice);
                let has_former_column = own.names().any(|name| self.is_former_column(name));
                let mut identity = None;
                if encoding == Encoding::Rekeyed {
                    let current = self.shape.iter().flat_map(KeyShape::names);
                    identity = self.former_keys.add(own.names(), current, row_of(stored));
                    if identity.is_none() {
                        self.add_gap(INCOMPARABLE);
                    }
                }
                Some(State::Old(Row { event, key_schema, has_former_column, identity }))
            }
            None if is_delete && is_outdated => Some(State::Deleted),
            None if !is_delete && is_refreshed => Some(State::Foreign),
            _ => None,
        };
        let hash = key_hash(&stored.key.value);
        let timestamp = record.timestamp;
        let version = state.map(|state| Version { hash, encoding, timestamp, state });
        rows.set(row_hash(&stored.key), &StoredKey { bytes, partition: record.partition }, version);
    }

    /// Returns the template, if the source knows the table's columns.
    fn template(&self) -> Option<&Template> {
        self.format.as_ref().map(|(template, _)| template).filter(|known| known.has_columns())
    }

    /// Compares the key of a stored record with the current key, if that is known.
    fn encoding(&self, key: &KeyShape, stored: &ConnectRecord) -> Option<Encoding> {
        let is_rename = |old: &str, new: &str| {
            self.is_former_column(old) && member(row_of(stored), new).is_none()
        };
        let has_columns = |table: &Template| {
            key.names().next().is_some() && key.names().all(|name| table.has_column(name))
        };
        Some(match key.encoding(self.shape.as_ref()?, is_rename) {
            Encoding::Redefined if self.template().is_some_and(has_columns) => Encoding::Rekeyed,
            other => other,
        })
    }

    /// Returns true if the table is known to have no column with this name.
    fn is_former_column(&self, name: &str) -> bool {
        self.template().is_some_and(|template| !template.has_column(name))
            && self.shape.as_ref().is_some_and(|key| key.names().all(|own| own != name))
    }

    /// Returns the delete for a record of the topic, or `None` if it is not a row of the table.
    fn event(
        &mut self,
        stored: &ConnectRecord,
        encoding: Option<Encoding>,
        task: &dyn SourceTask,
    ) -> Option<Event> {
        if stored.value.value.is_null() {
            return None;
        }
        let Some((template, ownership)) = &self.format else {
            let event = task.derived_delete(&self.request.event, stored)?;
            return Some(Event::Built(Box::new(event)));
        };
        match ownership.judge(stored) {
            Verdict::Row => {}
            Verdict::NoRow => return None,
            Verdict::Unknown => {
                self.add_gap(SHARED);
                return None;
            }
        }
        let key = match encoding {
            Some(Encoding::Renamed) => template.renamed_key_values(&stored.key.value),
            Some(Encoding::Rekeyed) => template.values_of_both_keys(stored),
            _ => template.key_values(stored),
        };
        if !template.has_columns() {
            let row = template.stored_row(stored, &key);
            if !self.adopted.as_ref().is_some_and(|adopted| adopted.has_row(&row)) {
                self.adopted = Some(Arc::new(template.with_row(&row)));
            }
        }
        Some(Event::Derived(key, self.adopted.clone()))
    }

    /// Converts a delete event whose schema comes from the topic. A converter may not restore a
    /// schema exactly, and the registry may then reject it. The tombstones still delete the rows.
    async fn convert_adopted(
        &mut self,
        stages: &Stages,
        event: &ConnectRecord,
    ) -> Option<Converted> {
        if !self.is_schema_rejected {
            let policy = ErrorPolicy::new(&Properties::new());
            match stages.to_bytes(&policy, event, &mut |_| {}).await {
                Ok(converted) => return converted,
                Err(_) => self.is_schema_rejected = true,
            }
        }
        if !self.request.has_tombstones {
            self.add_gap(REJECTED);
        }
        None
    }

    fn add_gap(&mut self, gap: &'static str) {
        if !self.gaps.contains(&gap) {
            self.gaps.push(gap);
        }
    }
}

fn former_key_header(reason: &'static str) -> RecordHeader {
    RecordHeader { key: FORMER_KEY_HEADER.into(), value: Some(reason.into()) }
}

fn with_tombstone(event: ConnectRecord, request: &Removal) -> Vec<ConnectRecord> {
    let tombstone = request.has_tombstones.then(|| tombstone(&event));
    std::iter::once(event).chain(tombstone).collect()
}
