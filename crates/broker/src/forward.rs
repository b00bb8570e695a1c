//! The channel to the active controller.
//!
//! The channel carries ordinary Kafka requests. The node determines whether they go to a controller
//! in this process or over the network.

use std::future::Future;
use std::pin::Pin;

use ottla_security::Groups;
use ottla_wire::ErrorCode;
use ottla_wire::messages::{ApiVersionsResponse, RequestBody, ResponseBody};

/// A future that resolves to the controller's response.
pub type ControllerFuture<'a> =
    Pin<Box<dyn Future<Output = Result<ResponseBody, ErrorCode>> + Send + 'a>>;

/// The original sender of a controller request, as identified in Kafka's Envelope.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Requester<'a> {
    pub principal: &'a str,
    pub groups: &'a Groups,
    /// The client's address in Kafka's format, such as `/127.0.0.1`.
    pub host: &'a str,
    /// The client's port, which an Envelope does not carry.
    pub port: Option<u16>,
    /// Whether the client authenticated with a delegation token.
    pub is_delegated: bool,
    /// Empty if the client did not send one.
    pub client_id: &'a str,
    /// Whether the sender is the node itself. Its in-process requests skip authorization.
    pub is_node: bool,
}

impl Requester<'static> {
    /// The node itself, used for registration, heartbeats, producer IDs and internal topics.
    pub const BROKER: Self = Self {
        principal: "User:ANONYMOUS",
        groups: Groups::NONE,
        host: "/127.0.0.1",
        port: None,
        is_delegated: false,
        client_id: "",
        is_node: true,
    };
}

/// Sends requests to the active controller.
pub trait ControllerChannel: Send + Sync {
    /// Sends a request to the controller. An `Err` (`NOT_CONTROLLER` or `REQUEST_TIMED_OUT`) means
    /// that the controller could not be reached. If the controller rejects the request, the error
    /// is in the response.
    fn send(
        &self,
        request: RequestBody,
        version: i16,
        requester: Requester<'_>,
    ) -> ControllerFuture<'_>;

    /// Returns the active controller's API versions if it runs on another node and has been
    /// contacted. An in-process controller supports the same versions as the broker.
    fn remote_versions(&self) -> Option<ApiVersionsResponse> {
        None
    }
}
