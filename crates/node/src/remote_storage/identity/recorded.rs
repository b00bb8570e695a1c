//! The bucket's ID in the metadata log. It is stored as a cluster-wide broker setting, because
//! Apache Kafka preserves such settings even if it does not recognize the name.

use ottla_metadata::config::broker::OTTLA_REMOTE_STORAGE_ID;
use ottla_metadata::{ConfigResource, MetadataImage, ResourceType};
use ottla_wire::ErrorCode;
use ottla_wire::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use ottla_wire::messages::{ConfigRecord, IncrementalAlterConfigsRequest, ResponseBody};

use crate::quorum::QuorumHandle;

const CREATING: &str = "creating:";
const ALTER_CONFIGS_VERSION: i16 = 1;

/// Why the identity cannot be recorded.
#[derive(Debug, thiserror::Error)]
pub(super) enum RecordError {
    #[error("cannot record {OTTLA_REMOTE_STORAGE_ID}: {message}")]
    Rejected { message: String },
    #[error("cannot record {OTTLA_REMOTE_STORAGE_ID}: {}", .0.name())]
    Unavailable(ErrorCode),
}

/// The bucket identity as recorded in the metadata.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum RecordedIdentity {
    Nothing,
    /// The controller has chosen this ID, and may have written it to the bucket.
    Creating(String),
    /// The bucket has this ID.
    Confirmed(String),
}

impl RecordedIdentity {
    pub(crate) fn from_image(image: &MetadataImage) -> Self {
        let values = image.configs.get(&ConfigResource::all_brokers());
        let Some(value) = values.and_then(|values| values.get(OTTLA_REMOTE_STORAGE_ID.name()))
        else {
            return Self::Nothing;
        };
        match value.strip_prefix(CREATING) {
            Some(id) => Self::Creating(id.to_owned()),
            None => Self::Confirmed(value.clone()),
        }
    }

    pub(super) fn id(&self) -> Option<&str> {
        match self {
            Self::Nothing => None,
            Self::Creating(id) | Self::Confirmed(id) => Some(id),
        }
    }

    pub(crate) fn to_record(&self) -> ConfigRecord {
        let value = match self {
            Self::Nothing => None,
            Self::Creating(id) => Some(format!("{CREATING}{id}")),
            Self::Confirmed(id) => Some(id.clone()),
        };
        ConfigRecord {
            resource_type: ResourceType::Broker.code(),
            name: OTTLA_REMOTE_STORAGE_ID.name().to_owned(),
            value,
            ..Default::default()
        }
    }

    /// Commits this value through the controller in this process. Returns false if the current
    /// value is no longer `previous`.
    pub(super) async fn replace(
        &self,
        previous: &Self,
        quorum: &QuorumHandle,
    ) -> Result<bool, RecordError> {
        // A newly elected controller may not have published its predecessor's last records yet. A
        // validate-only request completes only after they are published.
        self.request(quorum, true).await?;
        if Self::from_image(&quorum.image()) != *previous {
            return Ok(false);
        }
        self.request(quorum, false).await.map(|()| true)
    }

    async fn request(&self, quorum: &QuorumHandle, validate_only: bool) -> Result<(), RecordError> {
        let ConfigRecord { resource_type, name, value, .. } = self.to_record();
        let configs = vec![AlterableConfig { name, value, ..Default::default() }];
        let resources = vec![AlterConfigsResource { resource_type, configs, ..Default::default() }];
        let request =
            IncrementalAlterConfigsRequest { resources, validate_only, ..Default::default() };
        match quorum.call_controller(request.into(), ALTER_CONFIGS_VERSION).await {
            Ok(ResponseBody::IncrementalAlterConfigs(response)) => {
                let mut results = response.responses.into_iter();
                match results.find(|result| result.error_code != ErrorCode::None.code()) {
                    Some(rejected) => Err(RecordError::Rejected {
                        message: rejected.error_message.unwrap_or_default(),
                    }),
                    None => Ok(()),
                }
            }
            Ok(_) => unreachable!("the controller's response type matches the request"),
            Err(code) => Err(RecordError::Unavailable(code)),
        }
    }
}
