//! The producer, the tailing consumer, and the verification of batches.
//!
//! A batch's base timestamp holds the number of its request, which determines its partition. The
//! partitions are random, like those of Kafka's producer for full batches without keys.

use anyhow::{Context, Result, ensure};
use bytes::{Buf, Bytes};
use ottla_wire::frame::write_request;
use ottla_wire::messages::ProduceRequest;
use ottla_wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ottla_wire::records::{BatchBuilder, BatchOptions, BatchView, crc32c};
use ottla_wire::{Records, Writer};
use rustix::buffer::spare_capacity;
use rustix::event::{Timespec, epoll};
use rustix::io::retry_on_intr;
use std::collections::VecDeque;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::io::{BufReader, Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use crate::protocol::Request;
use crate::server::poller;
use crate::trial::Case;

const IN_FLIGHT_MAX: usize = 5;
const CRC_AT: usize = 17;
const NUMBER_AT: usize = 27;

pub fn batch(case: Case) -> Result<Bytes> {
    let mut builder = BatchBuilder::with_capacity(BatchOptions::default(), 0);
    for record in 0..case.batch_kb {
        let value: Vec<u8> = (0..1024).map(|index| hash(record * 1024 + index) as u8).collect();
        builder.append(0, None, Some(&value), &[])?;
    }
    Ok(builder.build()?.freeze())
}

/// Sends each request with its own write, and returns the latencies. At a fixed rate, a latency
/// starts at the scheduled time.
pub fn produce(case: Case, mut streams: Vec<TcpStream>) -> Result<Vec<Duration>> {
    let batch = batch(case)?;
    let mut frame = frame(batch.clone())?;
    let mut response = Vec::new();
    Request::parse(&frame[4..])?.write_response(&mut response);
    let poller = poller(&streams)?;
    let mut events = Vec::with_capacity(streams.len());
    let mut in_flight = vec![VecDeque::new(); streams.len()];
    let mut input = vec![0; IN_FLIGHT_MAX * response.len()];
    let mut latencies = Vec::with_capacity(case.requests as usize);
    let mut number = 0;
    let started_at = Instant::now();
    while latencies.len() < case.requests as usize {
        let mut timeout = None;
        while number < case.requests
            && let Some(index) = in_flight.iter().position(|queue| queue.len() < IN_FLIGHT_MAX)
        {
            let now = Instant::now();
            let due = case.rate.map_or(now, |rate| started_at + Duration::from_secs(number) / rate);
            if due > now {
                timeout = Some(Timespec::try_from(due - now)?);
                break;
            }
            patch(&mut frame, batch.len(), number, hash(number) % case.partitions);
            streams[index].write_all(&frame)?;
            in_flight[index].push_back(due);
            number += 1;
        }
        retry_on_intr(|| epoll::wait(&poller, spare_capacity(&mut events), timeout.as_ref()))?;
        for index in events.drain(..).map(|event| event.data.u64() as usize) {
            let count = streams[index].read(&mut input)?;
            ensure!(count > 0 && count.is_multiple_of(response.len()), "incomplete response");
            let acknowledged = in_flight[index].drain(..count / response.len());
            latencies.extend(acknowledged.map(|due| due.elapsed()));
        }
    }
    Ok(latencies)
}

/// Fetches and verifies every batch, if the case has a consumer.
pub fn consume(case: Case, stream: TcpStream) -> Result<()> {
    let mut stream = BufReader::new(stream);
    let mut verifier = Verifier::new(case)?;
    let mut input = Vec::new();
    while case.has_consumer && verifier.missing > 0 {
        stream.get_mut().write_all(&[0])?;
        let mut prefix = [0; 4];
        stream.read_exact(&mut prefix)?;
        let length = u32::from_be_bytes(prefix) as usize;
        input.resize(length.max(input.len()), 0);
        stream.read_exact(&mut input[..length])?;
        let mut rest = &input[..length];
        while !rest.is_empty() {
            let partition = rest.try_get_u32()? as usize;
            let length = rest.try_get_u32()? as usize;
            verifier.check(partition, rest.split_off(..length).context("incomplete response")?)?;
        }
    }
    Ok(())
}

/// Checks that each batch is intact, in its partition, in order and not repeated.
pub struct Verifier {
    batch_bytes: usize,
    next_offsets: Vec<u64>,
    seen: Vec<bool>,
    pub missing: u64,
}

impl Verifier {
    pub fn new(case: Case) -> Result<Verifier> {
        Ok(Verifier {
            batch_bytes: batch(case)?.len(),
            next_offsets: vec![0; case.partitions],
            seen: vec![false; case.requests as usize],
            missing: case.requests,
        })
    }

    pub fn check(&mut self, partition: usize, batches: &[u8]) -> Result<()> {
        for mut batch in batches.chunks(self.batch_bytes) {
            BatchView::first(batch)?.check_crc()?;
            let number = (&batch[NUMBER_AT..]).get_u64();
            ensure!(hash(number) % self.next_offsets.len() == partition, "wrong partition");
            ensure!(batch.get_u64() == self.next_offsets[partition], "wrong offset");
            ensure!(!self.seen[number as usize], "duplicate batch");
            self.seen[number as usize] = true;
            self.next_offsets[partition] += 1;
            self.missing -= 1;
        }
        Ok(())
    }
}

fn frame(batch: Bytes) -> Result<Vec<u8>> {
    let records = Some(Records::Bytes(batch));
    let partition_data = vec![PartitionProduceData { records, ..Default::default() }];
    let topic = TopicProduceData { name: "load".to_owned(), partition_data, ..Default::default() };
    let request = ProduceRequest { topic_data: vec![topic], ..Default::default() };
    let mut writer = Writer::contiguous(0);
    write_request(&mut writer, &request, 12, 0, Some("load"))?;
    Ok(writer.into_bytes().to_vec())
}

/// A frame ends with the partition, a varint length, the batch and three empty lists of tags.
fn patch(frame: &mut [u8], batch_bytes: usize, number: u64, partition: usize) {
    let batch_at = frame.len() - 3 - batch_bytes;
    let length_bytes = (batch_bytes + 1).ilog2() as usize / 7 + 1;
    frame[batch_at - length_bytes - 4..][..4].copy_from_slice(&(partition as u32).to_be_bytes());
    let batch = &mut frame[batch_at..][..batch_bytes];
    batch[NUMBER_AT..][..8].copy_from_slice(&number.to_be_bytes());
    let crc = crc32c(&batch[CRC_AT + 4..]);
    batch[CRC_AT..][..4].copy_from_slice(&crc.to_be_bytes());
}

fn hash(number: u64) -> usize {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(number) as usize
}
