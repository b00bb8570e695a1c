//! The broker on which mirrors run.

use std::sync::Arc;
use std::time::Duration;

use ottla_broker::{Broker, ControllerChannel, Requester};
use ottla_connection::Network;
use ottla_ids::NodeId;
use ottla_metadata::MetadataImage;
use ottla_mirror::Tagged;
use ottla_mirror::command::{Command, CommandResult, Outcome};
use ottla_mirror::protocol::RequestError;
use ottla_schema_validation::RegistrySource;
use ottla_wire::ErrorCode;
use ottla_wire::messages::{AlterPartitionRequest, RequestBody, ResponseBody};
use ottla_world::{Clock, Random};

/// The version of the AlterPartition request that carries a command.
const COMMAND_VERSION: i16 = 3;

/// How long to wait for committed metadata to reach this broker.
const METADATA_TIMEOUT: Duration = Duration::from_secs(10);

/// Time between checks of the metadata during that wait.
const METADATA_INTERVAL: Duration = Duration::from_millis(5);

/// The parts of a node that mirrors use.
pub struct HostParts {
    pub node_id: NodeId,
    pub broker: Arc<Broker>,
    pub controller: Arc<dyn ControllerChannel>,
    pub clock: Arc<dyn Clock>,
    pub random: Arc<dyn Random>,
    pub network: Arc<dyn Network>,
    /// The schema registry of this cluster, if the broker knows it.
    pub registry: Option<Arc<RegistrySource>>,
}

impl HostParts {
    pub(crate) fn image(&self) -> Arc<MetadataImage> {
        Arc::clone(&self.broker.image())
    }

    /// Has the controller carry out a command, and waits until this broker has seen its effect.
    pub(crate) async fn execute(&self, command: &Command) -> Result<Outcome, RequestError> {
        let request = RequestBody::from(AlterPartitionRequest {
            broker_id: self.node_id.0,
            unknown_tagged_fields: vec![command.field()],
            ..AlterPartitionRequest::default()
        });
        loop {
            let sent = self.controller.send(request.clone(), COMMAND_VERSION, Requester::BROKER);
            let outcome = read_outcome(sent.await)?;
            if !outcome.is_partial {
                self.wait_for_metadata(outcome.offset).await?;
                return Ok(outcome);
            }
        }
    }

    /// Waits until this broker has applied the metadata log up to `offset`.
    pub(crate) async fn wait_for_metadata(&self, offset: i64) -> Result<(), RequestError> {
        let applied = async {
            while self.image().provenance.offset < offset {
                tokio::time::sleep(METADATA_INTERVAL).await;
            }
        };
        tokio::time::timeout(METADATA_TIMEOUT, applied).await.map_err(|_| {
            RequestError::Unavailable(format!("Broker {} is behind the controller.", self.node_id))
        })
    }
}

fn read_outcome(response: Result<ResponseBody, ErrorCode>) -> Result<Outcome, RequestError> {
    let code = match response {
        Ok(ResponseBody::AlterPartition(response)) => {
            if let Some(result) = CommandResult::find(&response.unknown_tagged_fields) {
                return result.and_then(|result| result.0).map_err(RequestError::Rejected);
            }
            ErrorCode::from_code(response.error_code)
        }
        Ok(_) => ErrorCode::UnknownServerError,
        Err(code) => code,
    };
    Err(match code {
        // Other controllers ignore the command, and find no broker epoch in the request.
        ErrorCode::StaleBrokerEpoch => RequestError::Rejected(
            "The active controller does not support mirrors. Every node must run Ottla.".to_owned(),
        ),
        code => {
            RequestError::Unavailable(format!("The controller is unavailable: {}.", code.name()))
        }
    })
}
