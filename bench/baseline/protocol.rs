//! Produce version 12 with one topic, one partition and one batch.
//!
//! This module avoids Ottla's message codec, because the cost of that codec is part of what the
//! benchmark measures.

use anyhow::{Context, Result, bail, ensure};
use bytes::{Buf, BufMut};

const API_KEY: i16 = 0;
const VERSION: i16 = 12;
/// The length prefix of a compact array with one element.
const ONE_ELEMENT: u8 = 2;

/// A produce request that borrows from the receive buffer.
pub struct Request<'a> {
    correlation_id: i32,
    /// The topic name, including its length prefix.
    topic: &'a [u8],
    pub partition: u32,
    pub batch: &'a [u8],
}

impl<'a> Request<'a> {
    /// Parses a frame without its length prefix.
    pub fn parse(mut frame: &'a [u8]) -> Result<Request<'a>> {
        ensure!(frame.try_get_i16()? == API_KEY, "expected a produce request");
        ensure!(frame.try_get_i16()? == VERSION, "expected version {VERSION}");
        let correlation_id = frame.try_get_i32()?;
        let client_id_bytes = frame.try_get_u16()?;
        take(&mut frame, usize::from(client_id_bytes))?;
        ensure!(frame.try_get_u8()? == 0, "expected no tagged fields");
        ensure!(frame.try_get_u8()? == 0, "expected no transactional ID");
        let _acks = frame.try_get_i16()?;
        let _timeout_ms = frame.try_get_i32()?;
        ensure!(frame.try_get_u8()? == ONE_ELEMENT, "expected one topic");
        let from_topic = frame;
        take_compact(&mut frame)?;
        let topic = &from_topic[..from_topic.len() - frame.len()];
        ensure!(frame.try_get_u8()? == ONE_ELEMENT, "expected one partition");
        let partition = frame.try_get_u32()?;
        let batch = take_compact(&mut frame)?;
        Ok(Request { correlation_id, topic, partition, batch })
    }

    /// Appends the frame of a successful response.
    pub fn write_response(&self, output: &mut Vec<u8>) {
        let prefix = output.len()..output.len() + size_of::<u32>();
        output.put_u32(0);
        output.put_i32(self.correlation_id);
        output.put_u8(0); // Tagged fields
        output.put_u8(ONE_ELEMENT);
        output.put_slice(self.topic);
        output.put_u8(ONE_ELEMENT);
        output.put_u32(self.partition);
        output.put_i16(0); // Error code
        output.put_i64(0); // Base offset
        output.put_i64(-1); // Log append time
        output.put_i64(0); // Log start offset
        output.put_u8(1); // No record errors
        output.put_u8(0); // No error message
        output.put_slice(&[0, 0]); // Tagged fields of the partition and the topic
        output.put_i32(0); // Throttle time
        output.put_u8(0); // Tagged fields
        let length = (output.len() - prefix.end) as u32;
        output[prefix].copy_from_slice(&length.to_be_bytes());
    }
}

fn take<'a>(input: &mut &'a [u8], length: usize) -> Result<&'a [u8]> {
    input.split_off(..length).context("the request is truncated")
}

/// Takes a field that is prefixed with its length plus one, as an unsigned varint.
fn take_compact<'a>(input: &mut &'a [u8]) -> Result<&'a [u8]> {
    let mut prefix = 0;
    for shift in [0, 7, 14, 21] {
        let byte = input.try_get_u8()?;
        prefix |= usize::from(byte & 0x7f) << shift;
        if byte < 0x80 {
            return take(input, prefix.checked_sub(1).context("a required field is null")?);
        }
    }
    bail!("a field is too long")
}
