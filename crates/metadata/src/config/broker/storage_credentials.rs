//! Credential settings for Azure Blob Storage and Google Cloud Storage.

use ottla_settings::{Effect, Kind, Rule};

use super::{BrokerKey, UpdateMode, key};
use crate::config::BrokerSetting;

pub(super) static KEYS: &[BrokerKey] = &[
    *OTTLA_REMOTE_STORAGE_AZURE_ACCOUNT_KEY.entry(),
    *OTTLA_REMOTE_STORAGE_AZURE_SAS_TOKEN.entry(),
    *OTTLA_REMOTE_STORAGE_GCS_CREDENTIALS_PATH.entry(),
];

pub const OTTLA_REMOTE_STORAGE_AZURE_ACCOUNT_KEY: BrokerSetting<String> = key(
    "ottla.remote.storage.azure.account.key",
    Kind::Password,
    None,
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "The key of the Azure storage account; without it or a SAS token, the AZURE_ variables or the managed identity apply.",
).typed();

pub const OTTLA_REMOTE_STORAGE_AZURE_SAS_TOKEN: BrokerSetting<String> = key(
    "ottla.remote.storage.azure.sas.token",
    Kind::Password,
    None,
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "A shared access signature for the Azure container, with the permissions racwdl.",
)
.typed();

pub const OTTLA_REMOTE_STORAGE_GCS_CREDENTIALS_PATH: BrokerSetting<String> = key(
    "ottla.remote.storage.gcs.credentials.path",
    Kind::String,
    None,
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "The JSON key file of a service account for Google Cloud Storage; the application default credentials apply when not set.",
).typed();
