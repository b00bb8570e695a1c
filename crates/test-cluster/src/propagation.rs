//! Makes a change visible on every running broker before it is acknowledged.
//!
//! An ordinary node applies a change before its own controller responds. The controller of a test
//! cluster is a separate node, which responds before the brokers have fetched the change. Each
//! broker therefore holds back the controller's responses until all running brokers have caught up.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_broker::{Broker, ControllerChannel, ControllerFuture, Requester};
use ottla_ids::NodeId;
use ottla_node::inspect::Inspector;
use ottla_wire::api::{RequestBody, ResponseBody};
use ottla_wire::messages::ApiVersionsResponse;
use parking_lot::Mutex;

use crate::error::Error;
use crate::poller::Poller;
use crate::settings::CONTROLLER_ID;

/// Tracks how much of the metadata log each running node has applied.
#[derive(Default)]
pub(crate) struct Propagation {
    nodes: Mutex<BTreeMap<NodeId, RunningNode>>,
}

struct RunningNode {
    inspector: Inspector,
    broker: Option<Arc<Broker>>,
}

/// A node's entry in a [`Propagation`]. Once it is dropped, nothing waits for the node.
pub(crate) struct Registration {
    propagation: Arc<Propagation>,
    id: NodeId,
}

impl Propagation {
    /// Adds a node that has started.
    pub(crate) fn register(
        self: Arc<Self>,
        id: NodeId,
        inspector: Inspector,
        broker: Option<Arc<Broker>>,
    ) -> Registration {
        self.nodes.lock().insert(id, RunningNode { inspector, broker });
        Registration { propagation: self, id }
    }

    /// Waits until every running broker has applied what the controller has committed so far.
    pub(crate) async fn wait(&self) -> Result<(), Error> {
        let committed = self.nodes.lock().get(&CONTROLLER_ID).map(RunningNode::applied_offset);
        let Some(committed) = committed else { return Ok(()) };
        let mut poller = Poller::new("the brokers to receive the metadata");
        while self.is_pending(committed) {
            poller.pause().await?;
        }
        Ok(())
    }

    fn is_pending(&self, offset: i64) -> bool {
        let nodes = self.nodes.lock();
        // Without the controller, a broker cannot catch up.
        nodes.contains_key(&CONTROLLER_ID)
            && nodes.values().any(|node| node.applied_offset() < offset)
    }
}

impl RunningNode {
    fn applied_offset(&self) -> i64 {
        // A broker stores its image before it notifies its coordinators. The node's image follows.
        let offset = self.inspector.image().provenance.offset;
        self.broker.as_ref().map_or(offset, |broker| offset.min(broker.image().provenance.offset))
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.propagation.nodes.lock().remove(&self.id);
    }
}

/// A broker's channel to the controller, which responds once a change has propagated.
pub(crate) struct PropagatingChannel {
    pub channel: Arc<dyn ControllerChannel>,
    pub propagation: Arc<Propagation>,
}

impl PropagatingChannel {
    async fn after_propagation(&self, response: ResponseBody) -> ResponseBody {
        // The change is committed, so the request must not fail.
        if let Err(error) = self.propagation.wait().await {
            tracing::warn!("a change is acknowledged before all brokers have applied it: {error}");
        }
        response
    }
}

impl ControllerChannel for PropagatingChannel {
    fn send(
        &self,
        request: RequestBody,
        version: i16,
        requester: Requester<'_>,
    ) -> ControllerFuture<'_> {
        let response = self.channel.send(request, version, requester);
        Box::pin(async move { Ok(self.after_propagation(response.await?).await) })
    }

    fn remote_versions(&self) -> Option<ApiVersionsResponse> {
        self.channel.remote_versions()
    }
}
