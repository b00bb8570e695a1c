//! Faults: their description, and the handle of a fault that was added to a cluster.

use std::time::Duration;

use hyper::Method;
use serde::Deserialize;
use serde_json::{Map, Value};

use crate::Error;
use crate::control::Control;

/// A failure, and the requests that it applies to. Pass it to [`Cluster::add_fault`].
///
/// A request must match every condition that is set. By default, a fault affects one request.
///
/// ```
/// let fault = ottla_test::Fault::lose_response().api("Produce").topic("orders").count(2);
/// ```
///
/// [`Cluster::add_fault`]: crate::Cluster::add_fault
#[derive(Clone, Debug)]
#[must_use]
pub struct Fault {
    fields: Map<String, Value>,
}

impl Fault {
    /// Responds with a Kafka error, such as `NOT_ENOUGH_REPLICAS`, without handling the request.
    pub fn error(name: &str) -> Fault {
        Fault::new("error").with("error", name)
    }

    /// Delays the response. The delay is rounded down to whole milliseconds.
    pub fn delay(delay: Duration) -> Fault {
        Fault::new("delay").with("ms", milliseconds(delay))
    }

    /// Closes the connection without handling the request.
    pub fn disconnect() -> Fault {
        Fault::new("disconnect")
    }

    /// Handles the request, and then closes the connection instead of responding.
    pub fn lose_response() -> Fault {
        Fault::new("lose-response")
    }

    /// Matches requests of one API, such as `Produce`.
    pub fn api(self, name: &str) -> Fault {
        self.with("api", name)
    }

    /// Matches requests for a topic.
    pub fn topic(self, name: &str) -> Fault {
        self.with("topic", name)
    }

    /// Matches requests for a partition.
    pub fn partition(self, partition: i32) -> Fault {
        self.with("partition", partition)
    }

    /// Matches requests for a group.
    pub fn group(self, group_id: &str) -> Fault {
        self.with("group", group_id)
    }

    /// Matches requests from clients with this `client.id`.
    pub fn client_id(self, client_id: &str) -> Fault {
        self.with("client_id", client_id)
    }

    /// Matches requests that one node receives.
    pub fn node(self, node_id: i32) -> Fault {
        self.with("node", node_id)
    }

    /// Sets the number of requests to affect.
    pub fn count(self, requests: u32) -> Fault {
        self.with("count", requests)
    }

    /// Affects every matching request until the fault is removed.
    pub fn until_removed(self) -> Fault {
        self.with("count", -1)
    }

    pub(crate) fn into_json(self) -> Value {
        Value::Object(self.fields)
    }

    fn new(action: &str) -> Fault {
        Fault { fields: Map::new() }.with("action", action)
    }

    fn with(mut self, field: &str, value: impl Into<Value>) -> Fault {
        self.fields.insert(field.to_owned(), value.into());
        self
    }
}

/// A fault that was added to a cluster. Dropping the handle does not remove the fault.
#[derive(Clone, Debug)]
pub struct FaultHandle {
    pub(crate) control: Control,
    pub(crate) id: u64,
}

impl FaultHandle {
    /// Returns the fault's ID in the control interface.
    pub fn id(&self) -> u64 {
        self.id
    }

    /// Returns the number of requests that the fault has affected. Assert on this number, because
    /// a fault that never matches lets a test pass without testing anything.
    pub async fn hits(&self) -> Result<u64, Error> {
        #[derive(Deserialize)]
        struct Response {
            hits: u64,
        }
        let response: Response = self.control.request(Method::GET, &self.path(), None).await?;
        Ok(response.hits)
    }

    /// Removes the fault.
    pub async fn remove(self) -> Result<(), Error> {
        self.control.delete(&self.path()).await
    }

    fn path(&self) -> String {
        format!("/faults/{}", self.id)
    }
}

/// Converts a duration to milliseconds. The cluster rejects the saturated value.
pub(crate) fn milliseconds(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}
