//! Credential settings for Azure Blob Storage and Google Cloud Storage.

use ottla_settings::{Effect, Kind, Rule};

use super::{BrokerKey, UpdateMode, key};

pub(super) static KEYS: &[BrokerKey] = &[
    key(
        "ottla.remote.storage.azure.account.key",
        Kind::Password,
        None,
        Rule::Any,
        UpdateMode::ReadOnly,
        Effect::Full,
        "The key of the Azure storage account; without it or a SAS token, the AZURE_ variables or the managed identity apply.",
    ),
    key(
        "ottla.remote.storage.azure.sas.token",
        Kind::Password,
        None,
        Rule::Any,
        UpdateMode::ReadOnly,
        Effect::Full,
        "A shared access signature for the Azure container, with the permissions racwdl.",
    ),
    key(
        "ottla.remote.storage.gcs.credentials.path",
        Kind::String,
        None,
        Rule::Any,
        UpdateMode::ReadOnly,
        Effect::Full,
        "The JSON key file of a service account for Google Cloud Storage; the application default credentials apply when not set.",
    ),
];
