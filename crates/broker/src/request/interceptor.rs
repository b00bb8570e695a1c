//! The hook through which a test cluster injects faults and delays the controller's responses. An
//! ordinary node has no interceptor.

use std::pin::Pin;
use std::sync::Arc;

use bytes::Bytes;

use super::context::Connection;
use super::reply::Completion;
use crate::broker::Broker;
use crate::forward::ControllerChannel;

/// The future that an [`Interceptor`] returns.
pub type InterceptedRequest<'a> = Pin<Box<dyn Future<Output = Completion> + Send + 'a>>;

/// Receives every request instead of the router.
pub trait Interceptor: Send + Sync {
    /// Handles one request frame. [`Broker::dispatch`] passes a frame on to the router.
    fn intercept<'a>(
        &'a self,
        broker: &'a Broker,
        connection: &'a Arc<Connection>,
        frame: Bytes,
    ) -> InterceptedRequest<'a>;

    /// Returns the channel that the broker uses instead of the node's `channel`.
    fn wrap_controller(&self, channel: Arc<dyn ControllerChannel>) -> Arc<dyn ControllerChannel>;
}
