//! Consumes a topic's committed records, resuming from the offsets stored in its table.
//!
//! Each partition is read starting at the last record in the table, rather than the record after
//! it. If the log still contains that record, the log and the table share the same history. Any
//! divergence, caused by truncation, retention or compaction, is logged and recorded in the table
//! as a gap.

mod continuity;
mod time_order;

use std::collections::BTreeSet;
use std::time::Duration;

use ottla_client::admin::{IsolationLevel, OffsetSpec};
use ottla_client::consumer::OffsetReset;
use ottla_client::{
    Admin, ClientConfig, Consumer, ConsumerConfig, ConsumerRecord, ErrorCode, TopicPartition,
};
use ottla_iceberg::Writer;

use self::time_order::HeldRecords;
use crate::catalog::now_ms;
use crate::error::Error;
use crate::topics::TableTopic;

/// A record younger than this is assumed to have been read on arrival, so compaction cannot have
/// removed the records before it.
const FRESH_RECORD_MS: i64 = 10_000;

pub(super) struct TopicReader {
    consumer: Consumer,
    opened_ms: i64,
    /// Indexed by partition number.
    partitions: Vec<PartitionState>,
    /// A partition is paused while it has records here.
    held: HeldRecords,
}

struct PartitionState {
    name: TopicPartition,
    /// False until the table's last record has been compared with the log.
    is_verified: bool,
    /// There are no undetected gaps before this offset. `None` until a new table has a record from
    /// the partition.
    complete_until: Option<i64>,
}

impl TopicReader {
    pub fn new(client: &ClientConfig, fetch_bytes_max: i32) -> Result<Self, Error> {
        let consumer = Consumer::new(ConsumerConfig {
            client: client.clone(),
            isolation: IsolationLevel::ReadCommitted,
            offset_reset: OffsetReset::None,
            fetch_bytes_max,
            create_topics: false,
            ..ConsumerConfig::new("", None)
        })?;
        Ok(Self {
            consumer,
            opened_ms: now_ms(),
            partitions: Vec::new(),
            held: HeldRecords::default(),
        })
    }

    /// Returns the next records that are not yet in the table. The result is empty if `timeout`
    /// expires.
    pub async fn poll(
        &mut self,
        topic: &TableTopic,
        writer: &mut Writer,
        timeout: Duration,
    ) -> Result<Vec<ConsumerRecord>, Error> {
        if self.partitions.len() < topic.partitions as usize {
            self.assign(topic, writer).await?;
        }
        let polled = self.consumer.poll(timeout).await;
        // The consumer is assigned by topic name. The offsets of a recreated topic must not be
        // recorded for the old topic.
        let metadata = self.consumer.cluster().metadata();
        let id = metadata.topic(&topic.name).map(|found| found.topic_id.to_string());
        if id.is_some_and(|id| id != topic.source.topic_id) {
            return Err(Error::Outdated("the topic was recreated"));
        }
        match polled {
            Ok(records) => return self.new_records(records, writer).await,
            Err(ottla_client::Error::Truncated { partition, offset }) => {
                if writer.progress().last_record(partition.partition).is_none() {
                    let description = format!("the log was truncated before offset {offset}");
                    report_gap(writer, &partition, description);
                }
                self.seek_to_table(partition.partition as usize, writer)?;
            }
            Err(error) if error.code() == Some(ErrorCode::OffsetOutOfRange) => {
                self.reset_out_of_range_positions(writer).await?;
            }
            Err(error) => return Err(error.into()),
        }
        Ok(Vec::new())
    }

    /// Takes the records of a poll, and returns those that no unread record precedes in time. The
    /// others are held for a later call.
    pub async fn in_time_order(
        &mut self,
        records: Vec<ConsumerRecord>,
    ) -> Result<Vec<ConsumerRecord>, Error> {
        self.held.extend(records);
        let names: Vec<_> = self.partitions.iter().map(|state| state.name.clone()).collect();
        let (behind, caught_up): (Vec<_>, Vec<_>) =
            names.iter().cloned().partition(|name| self.consumer.lag(name) > Some(0));
        let mut lagging: BTreeSet<_> = behind.iter().map(|name| name.partition).collect();
        if self.held.count() > 0 && !caught_up.is_empty() {
            // A lag of zero may have been measured before the held records were written.
            for (name, end) in self.consumer.end_offsets(&caught_up).await? {
                if self.consumer.position(&name).await? < end {
                    lagging.insert(name.partition);
                }
            }
        }
        let released = self.held.release(&lagging);
        let (paused, resumed): (Vec<_>, Vec<_>) =
            names.into_iter().partition(|name| self.held.holds(name.partition));
        self.consumer.pause(&paused)?;
        self.consumer.resume(&resumed)?;
        Ok(released)
    }

    /// Advances the writer to the consumer's positions, past transaction markers and aborted
    /// records. All records from the last poll must have been appended or be held.
    pub async fn sync_positions(&mut self, writer: &mut Writer) -> Result<(), Error> {
        let mut ends_before_table = false;
        for PartitionState { name, .. } in &self.partitions {
            if self.held.holds(name.partition) {
                continue;
            }
            // If the lag is known, the position is available without a request.
            let Some(lag) = self.consumer.lag(name) else { continue };
            let position = self.consumer.position(name).await?;
            writer.skip_to(name.partition, position);
            ends_before_table |= lag == 0 && writer.next_offset(name.partition) > Some(position);
        }
        if ends_before_table {
            self.reset_out_of_range_positions(writer).await?;
        }
        Ok(())
    }

    /// Returns the total known lag of all partitions.
    pub fn lag(&self) -> i64 {
        let lags = self.partitions.iter().filter_map(|state| self.consumer.lag(&state.name));
        lags.sum::<i64>() + self.held.count() as i64
    }

    /// Starts consuming newly added partitions.
    async fn assign(&mut self, topic: &TableTopic, writer: &Writer) -> Result<(), Error> {
        let name = |index| TopicPartition::new(topic.name.as_str(), index);
        let names: Vec<_> = (0..topic.partitions).map(name).collect();
        self.consumer.assign(&names).await?;
        self.consumer.cluster().invalidate_metadata();
        for name in names.into_iter().skip(self.partitions.len()) {
            self.partitions.push(PartitionState { name, is_verified: true, complete_until: None });
            self.seek_to_table(self.partitions.len() - 1, writer)?;
        }
        Ok(())
    }

    fn seek_to_table(&mut self, index: usize, writer: &Writer) -> Result<(), Error> {
        let state = &mut self.partitions[index];
        self.held.discard(state.name.partition);
        // Only a new table may start at the log start offset. For an existing table, a later start
        // is a gap.
        let first_offset = writer.progress().history.is_complete().then_some(0);
        let next_offset = writer.next_offset(state.name.partition).or(first_offset);
        let last = writer.progress().last_record(state.name.partition);
        state.is_verified = last.is_none();
        state.complete_until = next_offset;
        match last.map(|last| last.offset).or(next_offset) {
            Some(offset) => self.consumer.seek(&state.name, offset)?,
            None => self.consumer.seek_to_beginning(std::slice::from_ref(&state.name))?,
        }
        Ok(())
    }

    /// Checks polled records against the table, and returns the records that are not in it yet.
    async fn new_records(
        &mut self,
        records: Vec<ConsumerRecord>,
        writer: &mut Writer,
    ) -> Result<Vec<ConsumerRecord>, Error> {
        let mut new_records = Vec::with_capacity(records.len());
        let mut rewound = Vec::new();
        for record in records {
            let index = record.partition as usize;
            if rewound.contains(&index) {
                continue;
            }
            if let Some(offset) = self.find_truncation(&record, writer).await? {
                let description = format!(
                    "the log was truncated to offset {offset} and has grown again: the rows of the lost records stay, and \
                     the new records are added"
                );
                self.rewind(index, offset, description, writer)?;
                rewound.push(index);
            } else if writer.next_offset(record.partition) <= Some(record.offset) {
                self.detect_compacted_records(&record, writer).await?;
                new_records.push(record);
            }
        }
        Ok(new_records)
    }

    /// Returns the offset at which the log diverges from the table, if this record reveals a
    /// divergence.
    async fn find_truncation(
        &mut self,
        record: &ConsumerRecord,
        writer: &Writer,
    ) -> Result<Option<i64>, Error> {
        let Some(last) = writer.progress().last_record(record.partition) else { return Ok(None) };
        let state = &mut self.partitions[record.partition as usize];
        if !std::mem::replace(&mut state.is_verified, true) {
            let is_at_last = record.offset == last.offset;
            let is_replaced = is_at_last && record.timestamp != last.timestamp_ms;
            let has_same_epoch = record.leader_epoch.unwrap_or(-1) == last.leader_epoch;
            if !is_at_last || is_replaced || !has_same_epoch {
                let cluster = self.consumer.cluster();
                let found =
                    continuity::find_truncation(cluster, &state.name, last, is_replaced).await?;
                if found.is_some() {
                    return Ok(found);
                }
            }
        }
        // The table skipped this offset as a transaction marker or an aborted record, so a record
        // here means that the log has changed.
        let is_in_skipped_range = record.offset > last.offset
            && writer.next_offset(record.partition) > Some(record.offset);
        Ok(is_in_skipped_range.then_some(record.offset))
    }

    /// Reports a gap if compaction removed earlier records before they reached the table.
    async fn detect_compacted_records(
        &mut self,
        record: &ConsumerRecord,
        writer: &mut Writer,
    ) -> Result<(), Error> {
        let state = &mut self.partitions[record.partition as usize];
        let mut complete_until = state.complete_until.unwrap_or(record.offset);
        // Records that were compacted before the table was created are not a gap.
        let is_suspect = complete_until < record.offset
            && record.timestamp >= writer.progress().history.since_ms
            && record.timestamp < self.opened_ms.max(now_ms() - FRESH_RECORD_MS);
        while is_suspect && complete_until < record.offset {
            let scanned =
                continuity::scan(self.consumer.cluster(), &state.name, complete_until).await?;
            if scanned.ends_at_removal && scanned.complete_until < record.offset {
                let description = format!(
                    "compaction has removed records from offset {} on before they were written, so the table may lack \
                     rows, and may keep rows that were deleted",
                    scanned.complete_until
                );
                report_gap(writer, &state.name, description);
                // One report covers the rest of the backlog.
                let position = self.consumer.position(&state.name).await?;
                complete_until = position + self.consumer.lag(&state.name).unwrap_or(0);
            } else if scanned.complete_until > complete_until {
                complete_until = scanned.complete_until;
            } else {
                break;
            }
        }
        state.complete_until = Some(complete_until.max(record.offset + 1));
        Ok(())
    }

    /// Resets positions that are out of range, and reports the resulting gaps.
    async fn reset_out_of_range_positions(&mut self, writer: &mut Writer) -> Result<(), Error> {
        for (index, end) in self.list_offsets(OffsetSpec::Latest).await? {
            let name = &self.partitions[index].name;
            let Some(next) = writer.next_offset(name.partition).filter(|next| *next > end) else {
                continue;
            };
            let mut offset = end;
            if let Some(last) = writer.progress().last_record(name.partition) {
                let cluster = self.consumer.cluster();
                let found =
                    continuity::find_truncation(cluster, name, last, end <= last.offset).await?;
                offset = found.map_or(end, |found| found.min(end));
            }
            let description = format!(
                "the partition ends at offset {end}, and its Iceberg table at {next}: the rows stay, and the records from \
                 offset {offset} on are added"
            );
            self.rewind(index, offset, description, writer)?;
        }
        for (index, start) in self.list_offsets(OffsetSpec::Earliest).await? {
            let state = &mut self.partitions[index];
            let position = self.consumer.position(&state.name).await?;
            if position >= start || self.held.holds(state.name.partition) {
                continue;
            }
            let first = writer.next_offset(state.name.partition).unwrap_or(position).max(position);
            if first < start {
                let may_be_markers = writer.progress().may_end_before_markers(state.name.partition);
                match describe_deletion(first, start - 1, may_be_markers) {
                    Some(description) => report_gap(writer, &state.name, description),
                    None => tracing::warn!(
                        partition = %state.name,
                        "offset {first} was deleted before the Iceberg table passed it, and is assumed to be a transaction marker"
                    ),
                }
                writer.skip_to(state.name.partition, start);
            }
            state.complete_until = Some(first.max(start));
            self.consumer.seek(&state.name, start)?;
        }
        Ok(())
    }

    /// Looks up the offset for `spec` in each partition, and returns it with the partition number.
    async fn list_offsets(&mut self, spec: OffsetSpec) -> Result<Vec<(usize, i64)>, Error> {
        let admin = Admin::new(self.consumer.cluster().clone());
        let queries: Vec<_> = self.partitions.iter().map(|one| (one.name.clone(), spec)).collect();
        let mut offsets = Vec::new();
        for (name, found) in admin.list_offsets(&queries, IsolationLevel::default()).await? {
            offsets
                .push((name.partition as usize, found.map_err(ottla_client::Error::from)?.offset));
        }
        Ok(offsets)
    }

    fn rewind(
        &mut self,
        index: usize,
        offset: i64,
        description: String,
        writer: &mut Writer,
    ) -> Result<(), Error> {
        let name = &self.partitions[index].name;
        report_gap(writer, name, description);
        writer.rewind(name.partition, offset);
        self.seek_to_table(index, writer)
    }
}

/// Describes a range of offsets that were deleted before they were read. Returns `None` for a
/// single offset that may be the commit marker for the table's last record. The log no longer shows
/// what the offsets held, so a longer range is always reported.
fn describe_deletion(first: i64, last: i64, may_be_markers: bool) -> Option<String> {
    if may_be_markers && first == last {
        return None;
    }
    let mut description =
        format!("offsets {first} to {last} were deleted before they were written");
    if may_be_markers {
        description.push_str("; they may have been only transaction markers and aborted records");
    }
    Some(description)
}

fn report_gap(writer: &mut Writer, partition: &TopicPartition, description: String) {
    tracing::warn!(%partition, "the Iceberg table has a gap: {description}");
    writer.record_gap(partition.partition, description);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_single_offset_that_may_be_a_marker_is_not_a_gap() {
        assert_eq!(describe_deletion(1, 1, true), None);
        assert!(describe_deletion(1, 1, false).is_some());
        assert!(describe_deletion(1, 2, true).unwrap().contains("transaction markers"));
    }
}
