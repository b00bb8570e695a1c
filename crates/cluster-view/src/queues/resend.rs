//! Writes the records of a redrive.
//!
//! A redrive's progress is one offset per partition of the dead-letter topic, so any record that is
//! written after a rejected record is written again by the next run. To avoid that, a record that
//! is likely to be rejected is written by itself: a large record, and the first record of a run,
//! which is where the previous run stopped. All other records are pipelined.

use std::collections::HashMap;

use ottla_client::{
    Admin, Compression, CompressionType, Error, ErrorCode, Producer, ProducerConfig, ProducerRecord,
};

/// Size up to which a record shares a batch with other records.
const SMALL_BYTES_MAX: usize = 16_384;

/// A record to write.
pub(super) struct Resend {
    pub dead_letter_offset: i64,
    /// The original's place in its partition: the generation of its topic, and its offset.
    pub original_order: (i64, i64),
    pub record: ProducerRecord,
}

/// The outcome of [`Resender::write`], in terms of offsets in the dead-letter topic.
#[derive(Default)]
pub(super) struct Outcome {
    pub written: Vec<i64>,
    /// The rejected record with the lowest offset. All records before it have been written.
    pub failure: Option<(i64, Error)>,
}

/// The producers of one run.
pub(super) struct Resender {
    admin: Admin,
    producer: Producer,
    /// The size of the largest record that each topic has accepted uncompressed.
    accepted_bytes: HashMap<String, usize>,
    is_first_batch: bool,
}

impl Resend {
    pub fn size(&self) -> usize {
        let ProducerRecord { key, value, headers, .. } = &self.record;
        let header_values = headers.iter().map(|header| &header.value);
        let values = [key, value].into_iter().chain(header_values).flatten();
        let names = headers.iter().map(|header| header.key.len());
        values.map(|bytes| bytes.len()).chain(names).sum()
    }

    /// Returns whether this record came before `other` in the same partition.
    fn precedes(&self, other: &Self) -> bool {
        self.original_order < other.original_order
            && self.record.partition == other.record.partition
            && self.record.topic == other.record.topic
    }
}

impl Resender {
    pub fn new(admin: &Admin) -> Self {
        Self {
            admin: admin.clone(),
            producer: producer(admin, Compression::NONE),
            accepted_bytes: HashMap::new(),
            is_first_batch: true,
        }
    }

    /// Writes records, which are in the order of the dead-letter topic, until one is rejected.
    pub async fn write(&mut self, resends: Vec<Resend>) -> Outcome {
        let mut outcome = Outcome::default();
        let Some(first) = resends.first() else { return outcome };
        // Writing the first record by itself must not reorder its partition.
        let isolates_first = std::mem::take(&mut self.is_first_batch)
            && !resends.iter().any(|other| other.precedes(first));
        let mut pipelined = Vec::new();
        for (index, resend) in resends.into_iter().enumerate() {
            let accepted = self.accepted_bytes.get(&resend.record.topic).copied().unwrap_or(0);
            let is_risky =
                resend.size() > accepted.max(SMALL_BYTES_MAX) || (index == 0 && isolates_first);
            if !is_risky {
                pipelined.push(resend);
                continue;
            }
            self.write_pipelined(std::mem::take(&mut pipelined), &mut outcome).await;
            if outcome.failure.is_none() {
                outcome.add(resend.dead_letter_offset, self.write_one(&resend).await);
            }
            if outcome.failure.is_some() {
                return outcome;
            }
        }
        self.write_pipelined(pipelined, &mut outcome).await;
        outcome
    }

    /// Writes records in their original order, which can differ from the order in which they failed.
    async fn write_pipelined(&self, mut resends: Vec<Resend>, outcome: &mut Outcome) {
        resends.sort_by_key(|resend| resend.original_order);
        let mut deliveries = Vec::new();
        let mut error: Option<Error> = None;
        for Resend { dead_letter_offset, record, .. } in resends {
            // Each further attempt could block for `max.block.ms`.
            let queued = match error.clone() {
                Some(error) => Err(error),
                None => self.producer.send(record).await,
            };
            error = queued.as_ref().err().cloned();
            deliveries.push((dead_letter_offset, queued));
        }
        for (dead_letter_offset, queued) in deliveries {
            let result = match queued {
                Ok(delivery) => delivery.await.map(drop),
                Err(error) => Err(error),
            };
            outcome.add(dead_letter_offset, result);
        }
    }

    async fn write_one(&mut self, resend: &Resend) -> Result<(), Error> {
        let record = &resend.record;
        match write_and_wait(&self.producer, record).await {
            Ok(()) => {
                let accepted = self.accepted_bytes.entry(record.topic.clone()).or_default();
                *accepted = resend.size().max(*accepted);
                Ok(())
            }
            // The topic's size limit applied to the original after compression. Every consumer
            // supports gzip.
            Err(error) if error.code() == Some(ErrorCode::MessageTooLarge) => {
                let gzip = Compression::new(CompressionType::Gzip);
                write_and_wait(&producer(&self.admin, gzip), record).await
            }
            Err(error) => Err(error),
        }
    }
}

impl Outcome {
    fn add(&mut self, dead_letter_offset: i64, result: Result<(), Error>) {
        let is_lowest = self.failure.as_ref().is_none_or(|(known, _)| dead_letter_offset < *known);
        match result {
            Ok(()) => self.written.push(dead_letter_offset),
            Err(error) if is_lowest => self.failure = Some((dead_letter_offset, error)),
            Err(_) => {}
        }
    }
}

async fn write_and_wait(producer: &Producer, record: &ProducerRecord) -> Result<(), Error> {
    producer.send(record.clone()).await?.await.map(drop)
}

fn producer(admin: &Admin, compression: Compression) -> Producer {
    // The topics have accepted these records before, so only the topics' own size limits apply.
    let config = ProducerConfig::new("");
    let config = ProducerConfig {
        request_size_max: config.buffer_memory,
        create_topics: false,
        compression,
        ..config
    };
    Producer::with_cluster(admin.cluster().clone(), config)
}
