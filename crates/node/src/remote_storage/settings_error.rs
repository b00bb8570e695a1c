//! Errors in the settings for remote storage.

use ottla_metadata::config::broker::{
    OTTLA_REMOTE_STORAGE_AZURE_ACCOUNT_KEY, OTTLA_REMOTE_STORAGE_AZURE_SAS_TOKEN,
    OTTLA_REMOTE_STORAGE_SSE, OTTLA_REMOTE_STORAGE_SSE_KMS_KEY_ID,
};

/// Why the settings for remote storage are invalid.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum SettingsError {
    #[error("Invalid value {text} for configuration {name}")]
    InvalidValue { name: String, text: String },
    #[error(
        "{name}=true is not supported: Ottla neither encrypts segments nor reads encrypted \
         segments"
    )]
    SegmentEncryption { name: String },
    #[error(
        "{name}={format} is not supported: remote segments use Kafka's format; use \
         ottla.iceberg.mode to create tables"
    )]
    SegmentFormat { name: String, format: String },
    #[error("{OTTLA_REMOTE_STORAGE_SSE_KMS_KEY_ID} requires {OTTLA_REMOTE_STORAGE_SSE}=aws:kms")]
    KeyWithoutKms,
    #[error("{OTTLA_REMOTE_STORAGE_SSE} must be AES256 or aws:kms, not {0}")]
    UnknownEncryption(String),
    #[error(
        "set either {OTTLA_REMOTE_STORAGE_AZURE_ACCOUNT_KEY} or \
         {OTTLA_REMOTE_STORAGE_AZURE_SAS_TOKEN}"
    )]
    ConflictingAzureCredentials,
    #[error("{id_name} and {secret_name} must be set together")]
    IncompleteAccessKey { id_name: String, secret_name: String },
}
