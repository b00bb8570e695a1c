//! Gathers the batches of all partitions in one ring, in order of arrival.
//!
//! A partition is written when it completes a block, or when its oldest batch expires or is about
//! to be overwritten. The pieces are not aligned in memory, which rules out `O_DIRECT`.

use anyhow::Result;
use std::collections::VecDeque;
use std::fs::File;
use std::io::IoSlice;
use std::ops::Range;
use std::path::Path;

use crate::memory::{GATHER_BYTES, gathering_file, map};
use crate::store::{Append, BLOCK_BYTES, HEADER_BYTES, LINGER_MS, Store, replay_header, write};

pub struct Ring<'a> {
    files: &'a [File],
    memory: &'static mut [u8],
    /// The file that receives a copy of the memory, unless the memory is mapped.
    copy: Option<File>,
    /// The next entry's sequence number, which counts bytes and does not wrap.
    head: usize,
    entries: VecDeque<Entry>,
    /// Each partition's unwritten pieces: a position in the segment and a range of the memory.
    pieces: Vec<Vec<(usize, Range<usize>)>>,
}

#[derive(Clone, Copy)]
struct Entry {
    sequence: usize,
    partition: usize,
    end: usize,
    appended_ms: i64,
}

impl<'a> Ring<'a> {
    pub fn new(directory: &Path, files: &'a [File], is_mapped: bool) -> Result<Self> {
        let (memory, copy) = if is_mapped {
            (map(directory, GATHER_BYTES)?, None)
        } else {
            (vec![1; GATHER_BYTES].leak(), Some(gathering_file(directory, GATHER_BYTES)?))
        };
        let pieces = vec![Vec::new(); files.len()];
        Ok(Ring { files, memory, copy, head: 0, entries: VecDeque::new(), pieces })
    }

    fn reclaim(&mut self, is_due: impl Fn(&Entry) -> bool) -> Result<()> {
        while let Some(entry) = self.entries.front().copied().filter(&is_due) {
            self.entries.pop_front();
            if self.pieces[entry.partition].first().is_some_and(|piece| piece.0 < entry.end) {
                self.flush(entry.partition)?;
            }
        }
        Ok(())
    }

    fn flush(&mut self, partition: usize) -> Result<()> {
        let position = self.pieces[partition][0].0;
        let pieces = self.pieces[partition].drain(..);
        let slices: Vec<_> = pieces.map(|(_, range)| IoSlice::new(&self.memory[range])).collect();
        write(&self.files[partition], &slices, position)
    }

    fn copy_since(&self, sequence: usize) -> Result<()> {
        if let Some(file) = &self.copy
            && sequence < self.head
        {
            let start = sequence % GATHER_BYTES;
            write(file, &[IoSlice::new(&self.memory[start..][..self.head - sequence])], start)?;
        }
        Ok(())
    }
}

impl Store for Ring<'_> {
    fn append(&mut self, appends: &mut [Append], now_ms: i64) -> Result<()> {
        let mut copied = self.head;
        for &Append { partition, position, batch } in &*appends {
            let bytes = (HEADER_BYTES + batch.len()).next_multiple_of(HEADER_BYTES);
            if self.head % GATHER_BYTES + bytes >= GATHER_BYTES {
                self.copy_since(copied)?;
                self.head = self.head.next_multiple_of(GATHER_BYTES);
                copied = self.head;
            }
            let sequence = self.head;
            self.reclaim(|entry| entry.sequence + GATHER_BYTES < sequence + bytes)?;
            self.head += bytes;
            let start = sequence % GATHER_BYTES + HEADER_BYTES;
            let mut range = start..start + batch.len();
            let header = replay_header([sequence, partition, position, batch.len()], batch);
            self.memory[range.clone()].copy_from_slice(batch);
            self.memory[start - HEADER_BYTES..start].copy_from_slice(&header);
            let end = position + batch.len();
            self.entries.push_back(Entry { sequence, partition, end, appended_ms: now_ms });
            let room = BLOCK_BYTES - position % BLOCK_BYTES;
            if room <= batch.len() {
                range.start += room;
                self.pieces[partition].push((position, start..range.start));
                self.flush(partition)?;
            }
            if !range.is_empty() {
                self.pieces[partition].push((end - range.len(), range));
            }
        }
        self.copy_since(copied)
    }

    fn gathered(&self, partition: usize, from: usize) -> Vec<(usize, &[u8])> {
        let pieces = &self.pieces[partition];
        let unread = &pieces[pieces.partition_point(|piece| piece.0 < from)..];
        unread.iter().map(|(position, range)| (*position, &self.memory[range.clone()])).collect()
    }

    fn expire(&mut self, now_ms: i64) -> Result<()> {
        self.reclaim(|entry| now_ms - entry.appended_ms >= LINGER_MS)
    }
}
