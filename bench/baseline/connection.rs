//! A client connection and its buffers.

use crate::protocol::Request;
use anyhow::Result;
use ottla_wire::frame::frame_length;
use ottla_wire::records::BatchView;
use std::io::{Read, Write};
use std::ops::ControlFlow;

const PREFIX_BYTES: usize = size_of::<u32>();
/// Initial size of the receive buffer. It holds many small requests, but stays in the CPU cache.
const BUFFER_BYTES: usize = 128 << 10;
const FRAME_BYTES_MAX: usize = 16 << 20;

/// A blocking connection. Writes do not block in practice, because clients limit their requests in
/// flight and responses are small.
pub struct Connection<S> {
    stream: S,
    input: Vec<u8>,
    /// Number of received bytes at the start of `input`.
    filled: usize,
    output: Vec<u8>,
}

impl<S: Read + Write> Connection<S> {
    pub fn new(stream: S) -> Self {
        Connection { stream, input: vec![0; BUFFER_BYTES], filled: 0, output: Vec::new() }
    }

    /// Reads once, passes the partition and batch of each complete request to `append`, and
    /// responds. Returns `Break` if the client has closed the connection.
    pub fn serve(
        &mut self,
        mut append: impl FnMut(u32, &[u8]) -> Result<()>,
    ) -> Result<ControlFlow<()>> {
        let count = self.stream.read(&mut self.input[self.filled..])?;
        if count == 0 {
            return Ok(ControlFlow::Break(()));
        }
        self.filled += count;
        let mut rest = &self.input[..self.filled];
        while let Some(length) = frame_length(rest, FRAME_BYTES_MAX)?
            && let Some(frame) = rest.split_off(..PREFIX_BYTES + length)
        {
            let request = Request::parse(&frame[PREFIX_BYTES..])?;
            BatchView::first(request.batch)?.check_crc()?;
            append(request.partition, request.batch)?;
            request.write_response(&mut self.output);
        }
        self.stream.write_all(&self.output)?;
        self.output.clear();
        self.keep_partial_frame(rest.len())?;
        Ok(ControlFlow::Continue(()))
    }

    fn keep_partial_frame(&mut self, partial_bytes: usize) -> Result<()> {
        if partial_bytes < self.filled {
            self.input.copy_within(self.filled - partial_bytes..self.filled, 0);
            self.filled = partial_bytes;
        }
        // With an exact fit, a read ends where a large frame ends, and nothing is left to move.
        if let Some(length) = frame_length(&self.input[..self.filled], FRAME_BYTES_MAX)?
            && self.input.len() < PREFIX_BYTES + length
        {
            self.input.resize(PREFIX_BYTES + length, 0);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::{Bytes, BytesMut};
    use ottla_wire::frame::{take_frame, write_request};
    use ottla_wire::header::decode_response_header;
    use ottla_wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
    use ottla_wire::messages::{ProduceRequest, ProduceResponse};
    use ottla_wire::records::{BatchBuilder, BatchOptions};
    use ottla_wire::{ApiKey, Message, Reader, Records, Writer};
    use std::net::Shutdown;
    use std::os::unix::net::UnixStream;
    use std::thread;

    fn batch(value_bytes: usize) -> BytesMut {
        let mut builder = BatchBuilder::with_capacity(BatchOptions::default(), value_bytes);
        builder.append(0, None, Some(&vec![b'x'; value_bytes]), &[]).unwrap();
        builder.build().unwrap()
    }

    /// Encodes a request for each batch, with its index as the partition and the correlation ID.
    fn requests(batches: &[Bytes]) -> Bytes {
        let mut writer = Writer::contiguous(0);
        for (index, batch) in (0..).zip(batches) {
            let records = Some(Records::Bytes(batch.clone()));
            let topic = TopicProduceData {
                name: "topic".to_owned(),
                partition_data: vec![PartitionProduceData { index, records, ..Default::default() }],
                ..Default::default()
            };
            let request = ProduceRequest { topic_data: vec![topic], ..Default::default() };
            write_request(&mut writer, &request, 12, index, Some("client")).unwrap();
        }
        writer.into_bytes()
    }

    /// Serves the requests, and returns the appended batches and the responses.
    fn exchange(requests: Bytes) -> Result<(Vec<Bytes>, BytesMut)> {
        let (mut client, server) = UnixStream::pair()?;
        let client = thread::spawn(move || -> Result<BytesMut> {
            client.write_all(&requests)?;
            client.shutdown(Shutdown::Write)?;
            let mut responses = Vec::new();
            client.read_to_end(&mut responses)?;
            Ok(BytesMut::from(&responses[..]))
        });
        let mut appended = Vec::new();
        let mut append = |_, batch: &[u8]| {
            appended.push(Bytes::copy_from_slice(batch));
            Ok(())
        };
        let mut connection = Connection::new(server);
        while connection.serve(&mut append)?.is_continue() {}
        drop(connection);
        Ok((appended, client.join().unwrap()?))
    }

    #[test]
    fn pipelined_requests_are_appended_and_acknowledged_in_order() {
        let batches = [10, 100_000, 100_000, 600_000, 10].map(|bytes| batch(bytes).freeze());
        let (appended, mut responses) = exchange(requests(&batches)).unwrap();
        assert!(appended == batches);
        for index in 0..5 {
            let frame = take_frame(&mut responses, FRAME_BYTES_MAX).unwrap().unwrap();
            let mut reader = Reader::new(&frame);
            let header = decode_response_header(&mut reader, ApiKey::Produce, 12).unwrap();
            let response = ProduceResponse::decode(&mut reader, 12).unwrap();
            assert_eq!(header.correlation_id, index);
            assert_eq!(response.responses[0].partition_responses[0].index, index);
            assert_eq!(reader.remaining(), 0);
        }
    }

    #[test]
    fn corrupt_batch_is_rejected() {
        let mut batch = batch(100);
        batch[100] ^= 1;
        assert!(exchange(requests(&[batch.freeze()])).is_err());
    }
}
