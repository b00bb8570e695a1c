//! Gathers each busy partition's current block in a slot of a mapped file.
//!
//! A partition can get a slot at the start of a block, unless its previous block filled slowly.
//! Without a slot, it writes each batch, with no padding. A closed slot serves consumers until it
//! is reused. A slot has two headers that alternate, so that a crash leaves one intact.

use anyhow::{Result, anyhow};
use rustix::fs::{Advice, FallocateFlags, Mode, OFlags, fadvise, fallocate};
use std::collections::VecDeque;
use std::fs::File;
use std::io::IoSlice;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::{self, JoinHandle};

use crate::memory::{GATHER_BYTES, map};
use crate::store::{
    Append, BLOCK_BYTES, HEADER_BYTES, LINGER_MS, Store, replay_header, segment_path, write,
};
use crate::trial::thread_seconds;

const SLOTS: usize = GATHER_BYTES / BLOCK_BYTES;
/// This many slots are left for writes in flight.
const CLOSED_SLOTS_MIN: usize = 8;
const WRITERS: usize = 4;
/// With `O_DIRECT`, disk blocks are allocated in steps of this size.
const ALLOCATION_BYTES: usize = 4 << 20;

type Block = Arc<&'static mut [u8]>;

pub struct Slots<'a> {
    files: &'a [File],
    logs: Vec<Log>,
    slots: Vec<Slot>,
    headers: &'static mut [u8],
    /// The slots that are not being filled, oldest first.
    closed: VecDeque<usize>,
    /// Empty without `O_DIRECT`.
    writers: Vec<Writer>,
}

#[derive(Clone, Default)]
struct Log {
    end: usize,
    block_started_ms: i64,
    open_slot: Option<usize>,
    /// The slots that hold this log's blocks, oldest first.
    readable_slots: Vec<usize>,
    direct_file: Option<Arc<File>>,
    allocated_end: usize,
}

#[derive(Default)]
struct Slot {
    block: Block,
    partition: usize,
    position: usize,
    filled: usize,
    version: usize,
    is_in_flight: bool,
}

struct Writer {
    jobs: Sender<Box<dyn FnOnce() -> Result<()> + Send>>,
    results: Receiver<Result<()>>,
    thread: JoinHandle<Result<f64>>,
}

impl Writer {
    fn spawn() -> Writer {
        let (jobs, queue) = channel::<Box<dyn FnOnce() -> Result<()> + Send>>();
        let (completions, results) = channel();
        let thread = thread::spawn(move || {
            for job in queue {
                completions.send(job())?;
            }
            thread_seconds()
        });
        Writer { jobs, results, thread }
    }
}

impl<'a> Slots<'a> {
    pub fn new(directory: &Path, files: &'a [File], is_direct: bool) -> Result<Self> {
        let memory = map(directory, GATHER_BYTES + 2 * SLOTS * HEADER_BYTES)?;
        let (blocks, headers) = memory.split_at_mut(GATHER_BYTES);
        let blocks = blocks.chunks_mut(BLOCK_BYTES).map(Arc::new);
        let slots = blocks.map(|block| Slot { block, ..Slot::default() }).collect();
        let mut logs = vec![Log::default(); files.len()];
        let mut writers = Vec::new();
        if is_direct {
            writers.resize_with(WRITERS, Writer::spawn);
            for (partition, log) in logs.iter_mut().enumerate() {
                let path = segment_path(directory, partition);
                let file = rustix::fs::open(path, OFlags::WRONLY | OFlags::DIRECT, Mode::empty())?;
                log.direct_file = Some(Arc::new(file.into()));
                // Readahead would cache blocks that have not been written yet.
                fadvise(&files[partition], 0, None, Advice::Random)?;
            }
        }
        Ok(Slots { files, logs, slots, headers, closed: (0..SLOTS).collect(), writers })
    }

    fn start_block(&mut self, partition: usize, now_ms: i64) -> Result<()> {
        let is_busy = now_ms - self.logs[partition].block_started_ms < LINGER_MS;
        self.logs[partition].block_started_ms = now_ms;
        if is_busy
            && self.closed.len() > CLOSED_SLOTS_MIN
            && let Some(index) = self.closed.pop_front()
        {
            let slot = &mut self.slots[index];
            if slot.is_in_flight {
                // Slots are reused in the order in which they were submitted.
                self.writers[slot.partition % WRITERS].results.recv()??;
                slot.is_in_flight = false;
            }
            self.logs[slot.partition].readable_slots.retain(|other| *other != index);
            let log = &mut self.logs[partition];
            slot.partition = partition;
            slot.position = log.end;
            slot.filled = 0;
            log.open_slot = Some(index);
            log.readable_slots.push(index);
        }
        Ok(())
    }

    fn close_slot(&mut self, partition: usize) -> Result<()> {
        let log = &mut self.logs[partition];
        let Some(index) = log.open_slot.take() else { return Ok(()) };
        self.closed.push_back(index);
        let slot = &mut self.slots[index];
        let position = slot.position;
        let block = Arc::clone(&slot.block);
        let Some(file) = log.direct_file.clone().filter(|_| slot.filled == BLOCK_BYTES) else {
            return write(&self.files[partition], &[IoSlice::new(&block[..slot.filled])], position);
        };
        let allocates = log.allocated_end <= position;
        if allocates {
            log.allocated_end = position + ALLOCATION_BYTES;
        }
        slot.is_in_flight = true;
        let job = Box::new(move || {
            if allocates {
                fallocate(
                    &file,
                    FallocateFlags::empty(),
                    position as u64,
                    ALLOCATION_BYTES as u64,
                )?;
            }
            write(&file, &[IoSlice::new(&block)], position)
        });
        self.writers[partition % WRITERS].jobs.send(job).map_err(|_| anyhow!("a writer stopped"))
    }
}

impl Store for Slots<'_> {
    fn append(&mut self, appends: &mut [Append], now_ms: i64) -> Result<()> {
        for &Append { partition, position, batch } in &*appends {
            let halves = batch.split_at(batch.len().min(BLOCK_BYTES - position % BLOCK_BYTES));
            for piece in [halves.0, halves.1].into_iter().filter(|piece| !piece.is_empty()) {
                let position = self.logs[partition].end;
                if position.is_multiple_of(BLOCK_BYTES) {
                    self.start_block(partition, now_ms)?;
                }
                self.logs[partition].end += piece.len();
                let Some(index) = self.logs[partition].open_slot else {
                    write(&self.files[partition], &[IoSlice::new(piece)], position)?;
                    continue;
                };
                let slot = &mut self.slots[index];
                let block = Arc::get_mut(&mut slot.block).expect("an open slot is not in flight");
                block[slot.filled..][..piece.len()].copy_from_slice(piece);
                slot.filled += piece.len();
                slot.version += 1;
                let fields = [slot.version, partition, slot.position, slot.filled];
                self.headers[(2 * index + slot.version % 2) * HEADER_BYTES..][..HEADER_BYTES]
                    .copy_from_slice(&replay_header(fields, batch));
                if slot.filled == BLOCK_BYTES {
                    self.close_slot(partition)?;
                }
            }
        }
        Ok(())
    }

    fn gathered(&self, partition: usize, from: usize) -> Vec<(usize, &[u8])> {
        let slots = self.logs[partition].readable_slots.iter().map(|index| &self.slots[*index]);
        slots
            .filter(|slot| from < slot.position + slot.filled)
            .map(|slot| {
                let start = from.max(slot.position);
                (start, &slot.block[start - slot.position..slot.filled])
            })
            .collect()
    }

    fn expire(&mut self, now_ms: i64) -> Result<()> {
        for partition in 0..self.logs.len() {
            if now_ms - self.logs[partition].block_started_ms >= LINGER_MS {
                self.close_slot(partition)?;
            }
        }
        Ok(())
    }

    fn close(&mut self) -> Result<f64> {
        self.expire(i64::MAX)?;
        let mut seconds = 0.0;
        for Writer { jobs, results, thread } in self.writers.drain(..) {
            drop(jobs);
            results.iter().collect::<Result<()>>()?;
            seconds += thread.join().map_err(|_| anyhow!("a writer panicked"))??;
        }
        for (file, log) in self.files.iter().zip(&self.logs) {
            if log.allocated_end > log.end {
                file.set_len(log.end as u64)?;
            }
        }
        Ok(seconds)
    }
}
