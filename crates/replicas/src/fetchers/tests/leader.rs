//! A leader whose fetch responses are written by the test.

use bytes::Bytes;
use ottla_connection::{Connecting, ConnectionOptions, Network, Stream};
use ottla_wire::frame::write_response;
use ottla_wire::header::decode_request_header;
use ottla_wire::messages::api_versions_response::ApiVersion;
use ottla_wire::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use ottla_wire::messages::{ApiVersionsResponse, FetchRequest, FetchResponse};
use ottla_wire::{ApiKey, Message, Reader, Writer};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::sync::{mpsc, oneshot};

/// A network on which every fetch goes to a channel. There are no fetch sessions.
pub(super) struct ScriptedLeader(pub mpsc::Sender<PendingFetch>);

/// A fetch for one topic that waits for its response.
pub(super) struct PendingFetch {
    pub request: FetchRequest,
    response: oneshot::Sender<FetchResponse>,
}

impl PendingFetch {
    /// Returns the index and the fetch offset of each partition.
    pub(super) fn positions(&self) -> Vec<(i32, i64)> {
        let partitions = &self.request.topics[0].partitions;
        partitions.iter().map(|each| (each.partition, each.fetch_offset)).collect()
    }

    pub(super) fn respond(self, partitions: impl Into<Vec<PartitionData>>) {
        let topic = FetchableTopicResponse {
            topic_id: self.request.topics[0].topic_id,
            partitions: partitions.into(),
            ..FetchableTopicResponse::default()
        };
        let response = FetchResponse { responses: vec![topic], ..FetchResponse::default() };
        self.response.send(response).expect("the connection is open");
    }
}

impl Network for ScriptedLeader {
    fn connect<'a>(&'a self, _: &'a str, _: &'a ConnectionOptions) -> Connecting<'a> {
        let (client, server) = tokio::io::duplex(1 << 16);
        tokio::spawn(serve(server, self.0.clone()));
        let (incoming, outgoing) = tokio::io::split(client);
        Box::pin(async {
            Ok(Stream { incoming: Box::new(incoming), outgoing: Box::new(outgoing) })
        })
    }
}

async fn serve(mut stream: DuplexStream, fetches: mpsc::Sender<PendingFetch>) -> Option<()> {
    loop {
        let mut frame = vec![0; stream.read_u32().await.ok()? as usize];
        stream.read_exact(&mut frame).await.ok()?;
        let frame = Bytes::from(frame);
        let mut reader = Reader::new(&frame);
        let start = decode_request_header(&mut reader).expect("a valid header");
        let version = start.header.request_api_version;
        let id = start.header.correlation_id;
        let mut writer = Writer::contiguous(1024);
        let written = if start.api_key == ApiKey::Fetch {
            let request = FetchRequest::decode(&mut reader, version).expect("a valid request");
            let (response, receiver) = oneshot::channel();
            fetches.send(PendingFetch { request, response }).await.ok()?;
            write_response(&mut writer, &receiver.await.ok()?, start.api_key, version, id)
        } else {
            let api_key = ApiKey::Fetch.number();
            let api_keys = vec![ApiVersion { api_key, max_version: 13, ..ApiVersion::default() }];
            let response = ApiVersionsResponse { api_keys, ..ApiVersionsResponse::default() };
            write_response(&mut writer, &response, start.api_key, version, id)
        };
        written.expect("a valid response");
        stream.write_all(&writer.into_bytes()).await.ok()?;
    }
}
