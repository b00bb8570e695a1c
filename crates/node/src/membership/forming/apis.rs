//! Serves the controller listeners of a node that has no cluster yet. No request changes the
//! node's state.

use std::sync::Arc;

use bytes::Bytes;
use futures_core::future::BoxFuture;
use ottla_broker::{Connection, controller_api_versions};
use ottla_metadata::MetadataImage;
use ottla_node_network::connections::{ControllerHandler, RequestError};
use ottla_wire::additions::Addition as _;
use ottla_wire::codec::Reader;
use ottla_wire::header::decode_request_header;
use ottla_wire::messages::{ApiVersionsResponse, DescribeClusterResponse, RequestBody};
use ottla_wire::{ApiKey, ErrorCode};
use parking_lot::Mutex;

use super::report::SeedReport;
use crate::controller::apis::{CONTROLLERS, ReplyTo};

/// Per-request memory limit for decoded array elements.
const REQUEST_ELEMENT_BYTES_MAX: usize = 1 << 20;

/// Responds to the polls of other nodes.
pub(crate) struct FormingApis {
    report: Mutex<SeedReport>,
}

impl FormingApis {
    pub(super) fn new(report: SeedReport) -> Self {
        Self { report: Mutex::new(report) }
    }

    /// Replaces the report. Returns true if it changed.
    pub(super) fn publish(&self, report: SeedReport) -> bool {
        let mut current = self.report.lock();
        let has_changed = *current != report;
        *current = report;
        has_changed
    }

    /// Handles one request frame. Returns `None` for a request that needs a cluster, so that the
    /// peer tries another node.
    ///
    /// # Errors
    /// Returns the reason for rejecting the request and closing the connection.
    async fn respond(&self, frame: Bytes) -> Result<Option<Bytes>, RequestError> {
        let mut reader = Reader::bounded(&frame, REQUEST_ELEMENT_BYTES_MAX);
        let start = decode_request_header(&mut reader)?;
        let api = start.api_key;
        let version = start.header.request_api_version;
        let address = ReplyTo { api, version, correlation_id: start.header.correlation_id };
        let is_supported = api.stable_versions().contains(&version);
        match api {
            ApiKey::ApiVersions if is_supported => {
                let versions = controller_api_versions(&MetadataImage::empty(), version, false);
                address.reply(&versions.into()).map(Some)
            }
            ApiKey::ApiVersions => {
                let error_code = ErrorCode::UnsupportedVersion.code();
                let response = ApiVersionsResponse { error_code, ..Default::default() };
                ReplyTo { version: 0, ..address }.reply(&response.into()).map(Some)
            }
            ApiKey::DescribeCluster if is_supported => {
                let body = RequestBody::decode(api, &mut reader, version)
                    .map_err(|error| RequestError::Malformed { api, source: error })?;
                let is_poll = matches!(&body, RequestBody::DescribeCluster(request)
                    if request.endpoint_type == CONTROLLERS
                        && SeedReport::is_asked_for(&request.unknown_tagged_fields));
                if !is_poll {
                    return Ok(None);
                }
                let field = self.report.lock().field()?;
                let response = DescribeClusterResponse {
                    endpoint_type: CONTROLLERS,
                    unknown_tagged_fields: vec![field],
                    ..DescribeClusterResponse::default()
                };
                address.reply(&response.into()).map(Some)
            }
            _ => Ok(None),
        }
    }
}

impl ControllerHandler for FormingApis {
    fn handle<'a>(
        &'a self,
        _: &'a Arc<Connection>,
        frame: Bytes,
    ) -> BoxFuture<'a, Result<Option<Bytes>, RequestError>> {
        Box::pin(self.respond(frame))
    }
}
