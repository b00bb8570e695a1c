//! Encoded responses, which consist of byte chunks interleaved with file slices.

use bytes::Bytes;
use ottla_log::FileSlice;
use ottla_wire::EncodeError;
use ottla_wire::api::ApiKey;
use ottla_wire::codec::{Chunk, Message, Writer};
use ottla_wire::header::encode_response_header;

use super::delayed_produce::DelayedProduce;
use crate::api::records::produce_appended::ProduceOutcome;

/// One piece of a response.
#[derive(Debug)]
pub enum ResponseChunk {
    Bytes(Bytes),
    /// Records that stay in their file until the transport sends them.
    File(FileSlice),
}

/// The outcome of a request.
#[derive(Debug)]
pub enum RequestOutcome {
    /// A response. `size` is in bytes and excludes the length prefix.
    Reply { size: u32, chunks: Vec<ResponseChunk> },
    /// No response is sent (`acks=0`).
    NoResponse,
    /// Close the connection, because the request is malformed or not allowed, or because an
    /// `acks=0` request failed.
    Close(String),
    /// Close the connection although the request is valid. Only an interceptor returns this.
    Disconnect,
}

/// The immediate or delayed outcome of a request.
#[derive(Debug)]
pub enum Completion {
    Ready(RequestOutcome),
    /// The records are appended, so their order is fixed and the connection can process its next
    /// request.
    Delayed(Box<DelayedProduce>),
}

impl Completion {
    pub(super) fn close(reason: String) -> Completion {
        Completion::Ready(RequestOutcome::Close(reason))
    }
}

/// The request that a response belongs to.
#[derive(Clone, Copy, Debug)]
pub(super) struct ReplyTo {
    pub(super) api: ApiKey,
    pub(super) version: i16,
    pub(super) correlation_id: i32,
}

impl ReplyTo {
    pub(super) fn reply(self, response: &impl Message) -> RequestOutcome {
        self.encode(&[], |writer| response.encode(writer, self.version))
    }

    pub(super) fn reply_to_produce(self, outcome: ProduceOutcome) -> RequestOutcome {
        match outcome {
            ProduceOutcome::Response(response) => self.reply(&response),
            ProduceOutcome::NoResponse => RequestOutcome::NoResponse,
            ProduceOutcome::Close(reason) => RequestOutcome::Close(reason),
        }
    }

    pub(super) fn encode(
        self,
        slices: &[FileSlice],
        body: impl FnOnce(&mut Writer) -> Result<(), EncodeError>,
    ) -> RequestOutcome {
        let ReplyTo { api, version, correlation_id } = self;
        let mut writer = Writer::chunked();
        let written = encode_response_header(&mut writer, api, version, correlation_id)
            .and_then(|()| body(&mut writer));
        if let Err(error) = written {
            tracing::error!(%api, version, %error, "cannot encode a response: closing the connection");
            return RequestOutcome::Close(format!("the response to {api} can't be encoded"));
        }
        let Ok(size) = u32::try_from(writer.len()) else {
            return RequestOutcome::Close(format!("the response to {api} is too large"));
        };
        let chunks = writer.into_chunks().into_iter().map(|chunk| match chunk {
            Chunk::Bytes(bytes) => ResponseChunk::Bytes(bytes),
            Chunk::Slot { index, .. } => ResponseChunk::File(slices[index as usize].clone()),
        });
        RequestOutcome::Reply { size, chunks: chunks.collect() }
    }
}
