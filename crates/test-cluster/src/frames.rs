//! Converts between messages and the frames that a broker handles.

use std::net::Ipv4Addr;
use std::sync::{Arc, OnceLock};

use bytes::{Bytes, BytesMut};
use ottla_broker::request::REQUEST_ELEMENT_BYTES_MAX;
use ottla_broker::{Broker, Completion, Connection, Mute, RequestOutcome, ResponseChunk};
use ottla_node_network::connections::dispatch;
use ottla_security::Principal;
use ottla_wire::ApiKey;
use ottla_wire::api::{RequestBody, ResponseBody};
use ottla_wire::codec::{Reader, Writer};
use ottla_wire::header::{
    decode_request_header, decode_response_header, encode_request_header, encode_response_header,
};
use ottla_world::disk::read_exact_at;

use crate::settings::INTERNAL_LISTENER;

pub(crate) type BoxedError = Box<dyn std::error::Error + Send + Sync>;

/// The client ID of the control interface's own requests.
const CLIENT_ID: &str = "ottla-test-cluster";

/// The fields of a request header.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Header {
    pub api: ApiKey,
    pub version: i16,
    pub correlation_id: i32,
    pub client_id: Option<String>,
}

/// Decodes a request's header, or returns `None` if it is malformed.
pub(crate) fn decode_header(frame: &Bytes) -> Option<Header> {
    read_header(&mut Reader::new(frame))
}

/// Decodes a request's body, or returns `None` if it is malformed.
pub(crate) fn decode_body(frame: &Bytes) -> Option<RequestBody> {
    let mut reader = Reader::bounded(frame, REQUEST_ELEMENT_BYTES_MAX);
    let header = read_header(&mut reader)?;
    RequestBody::decode(header.api, &mut reader, header.version).ok()
}

fn read_header(reader: &mut Reader<'_>) -> Option<Header> {
    let start = decode_request_header(reader).ok()?;
    Some(Header {
        api: start.api_key,
        version: start.header.request_api_version,
        correlation_id: start.header.correlation_id,
        client_id: start.header.client_id,
    })
}

impl Header {
    pub(crate) fn encode_request(&self, body: &RequestBody) -> Result<Bytes, BoxedError> {
        let mut writer = Writer::contiguous(0);
        let client_id = self.client_id.as_deref();
        encode_request_header(&mut writer, self.api, self.version, self.correlation_id, client_id)?;
        body.encode(&mut writer, self.version)?;
        Ok(writer.into_bytes())
    }

    pub(crate) fn encode_response(
        &self,
        body: &ResponseBody,
    ) -> Result<RequestOutcome, BoxedError> {
        let mut writer = Writer::contiguous(0);
        encode_response_header(&mut writer, self.api, self.version, self.correlation_id)?;
        body.encode(&mut writer, self.version)?;
        let bytes = writer.into_bytes();
        let size = u32::try_from(bytes.len())?;
        Ok(RequestOutcome::Reply { size, chunks: vec![ResponseChunk::Bytes(bytes)] })
    }

    /// Decodes a response, including any records that are still in their files.
    pub(crate) fn decode_response(
        &self,
        chunks: &[ResponseChunk],
    ) -> Result<ResponseBody, BoxedError> {
        let mut frame = BytesMut::new();
        for chunk in chunks {
            match chunk {
                ResponseChunk::Bytes(bytes) => frame.extend_from_slice(bytes),
                ResponseChunk::File(slice) => {
                    let Some(file) = slice.file() else { continue };
                    let start = frame.len();
                    frame.resize(start + slice.len(), 0);
                    read_exact_at(file.as_ref(), &mut frame[start..], slice.position())?;
                }
            }
        }
        let frame = frame.freeze();
        let mut reader = Reader::new(&frame);
        decode_response_header(&mut reader, self.api, self.version)?;
        Ok(ResponseBody::decode(self.api, &mut reader, self.version)?)
    }
}

/// Passes a frame to the router, and waits for the outcome.
pub(crate) async fn complete(
    broker: &Broker,
    connection: &Arc<Connection>,
    frame: Bytes,
) -> RequestOutcome {
    outcome(broker, dispatch(broker, connection, frame).await).await
}

/// Waits for the outcome of a request that the broker has handled.
pub(crate) async fn outcome(broker: &Broker, completion: Completion) -> RequestOutcome {
    match completion {
        Completion::Ready(outcome) => outcome,
        Completion::Delayed(mut delayed) => delayed.complete(broker).await,
    }
}

/// Sends a request to a broker in this process, as an anonymous client of its internal listener.
pub(crate) async fn call(
    broker: &Broker,
    request: RequestBody,
) -> Result<ResponseBody, BoxedError> {
    let api = request.api_key();
    let version = *api.stable_versions().end();
    let header = Header { api, version, correlation_id: 0, client_id: Some(CLIENT_ID.to_owned()) };
    let connection = Arc::new(Connection {
        id: u64::MAX,
        peer: Ipv4Addr::LOCALHOST.into(),
        host: format!("/{}", Ipv4Addr::LOCALHOST),
        peer_port: 0,
        listener: INTERNAL_LISTENER.to_owned(),
        principal: Principal::anonymous(),
        groups: Default::default(),
        is_delegated: false,
        is_controller_listener: false,
        mute: Mute::default(),
        unacknowledged: Default::default(),
        software: OnceLock::new(),
    });
    match complete(broker, &connection, header.encode_request(&request)?).await {
        RequestOutcome::Reply { chunks, .. } => header.decode_response(&chunks),
        RequestOutcome::NoResponse | RequestOutcome::Disconnect => {
            Err(format!("{api} got no response").into())
        }
        RequestOutcome::Close(reason) => Err(reason.into()),
    }
}
