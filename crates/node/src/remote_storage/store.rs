//! Resolves a node's object storage location from Ottla's settings, falling back to the settings of
//! Aiven's tiered storage plugin for Kafka.

use std::sync::Arc;

use ottla_metadata::config::broker::{
    OTTLA_REMOTE_STORAGE_AZURE_ACCOUNT_KEY, OTTLA_REMOTE_STORAGE_AZURE_SAS_TOKEN,
    OTTLA_REMOTE_STORAGE_ENDPOINT, OTTLA_REMOTE_STORAGE_GCS_CREDENTIALS_PATH,
    OTTLA_REMOTE_STORAGE_REGION, OTTLA_REMOTE_STORAGE_SSE, OTTLA_REMOTE_STORAGE_SSE_KMS_KEY_ID,
    OTTLA_REMOTE_STORAGE_URL, REMOTE_LOG_STORAGE_MANAGER_IMPL_PREFIX,
};
use ottla_metadata::config::{BrokerSetting, ServerConfig};
use ottla_object_store::{
    AzureCredentials, Credentials, Encryption, Environment, ObjectStore, Secret, StoreSettings,
};

use super::plugin::PluginSettings;
use super::prefixed::PrefixedStore;
use super::settings_error::SettingsError;
use crate::environment::StoreOpener;
use crate::error::StartError;

const BACKEND: &str = "storage.backend.class";
const BUCKET: &str = "storage.s3.bucket.name";
const ROOT: &str = "storage.root";
const KEY_PREFIX: &str = "key.prefix";
const ENDPOINT: &str = "storage.s3.endpoint.url";
const REGION: &str = "storage.s3.region";
const PATH_STYLE: &str = "storage.s3.path.style.access.enabled";
const KEY_ID: &str = "storage.aws.access.key.id";
const SECRET: &str = "storage.aws.secret.access.key";
const SESSION_TOKEN: &str = "storage.aws.session.token";
const ENCRYPTION: &str = "encryption.enabled";
const FORMAT: &str = "segment.format";

/// Returns the object storage settings from the node's configuration and environment variables, or
/// `None` if object storage is not configured.
///
/// # Errors
/// A setting of Aiven's plugin is invalid or requests an unsupported feature.
pub fn store_settings(config: &ServerConfig) -> Result<Option<StoreSettings>, StartError> {
    settings_in(config, Environment::new(std::env::vars_os())).map_err(unusable)
}

/// Opens the object store for tiered segments.
pub(super) fn segment_store(
    config: &ServerConfig,
    open_store: &StoreOpener,
) -> Result<Option<Arc<dyn ObjectStore>>, StartError> {
    let Some(settings) = store_settings(config)? else { return Ok(None) };
    let store = open_store(&settings).map_err(unusable)?;
    Ok(Some(match name_prefix(config) {
        "" => store,
        prefix => Arc::new(PrefixedStore { store, prefix: prefix.to_owned() }),
    }))
}

/// Returns the plugin settings that are set but have no effect.
pub(super) fn ignored_settings(config: &ServerConfig) -> Vec<&str> {
    let mut read = vec![PATH_STYLE, KEY_ID, SECRET, SESSION_TOKEN, ENCRYPTION, FORMAT];
    for (own_key, others) in [
        (OTTLA_REMOTE_STORAGE_URL, &[BACKEND, BUCKET, ROOT, KEY_PREFIX][..]),
        (OTTLA_REMOTE_STORAGE_ENDPOINT, &[ENDPOINT]),
        (OTTLA_REMOTE_STORAGE_REGION, &[REGION]),
    ] {
        if own(config, own_key).is_none() {
            read.extend(others);
        }
    }
    PluginSettings::new(config, REMOTE_LOG_STORAGE_MANAGER_IMPL_PREFIX).others(&read)
}

fn unusable(reason: impl std::fmt::Display) -> StartError {
    StartError::new("cannot use remote storage", reason)
}

fn settings_in(
    config: &ServerConfig,
    environment: Environment,
) -> Result<Option<StoreSettings>, SettingsError> {
    let Some(url) = store_url(config) else { return Ok(None) };
    let keys = PluginSettings::new(config, REMOTE_LOG_STORAGE_MANAGER_IMPL_PREFIX);
    if keys.parsed(ENCRYPTION)? == Some(true) {
        return Err(SettingsError::SegmentEncryption { name: keys.full_name(ENCRYPTION) });
    }
    if let Some(format) = keys.text(FORMAT).filter(|format| !format.eq_ignore_ascii_case("kafka")) {
        return Err(SettingsError::SegmentFormat {
            name: keys.full_name(FORMAT),
            format: format.to_owned(),
        });
    }
    let either =
        |own_key, other| own(config, own_key).or_else(|| keys.text(other)).map(str::to_owned);
    let mut settings = StoreSettings::new(&url, environment);
    settings.endpoint = either(OTTLA_REMOTE_STORAGE_ENDPOINT, ENDPOINT);
    settings.region = either(OTTLA_REMOTE_STORAGE_REGION, REGION);
    settings.is_virtual_hosted = keys.parsed(PATH_STYLE)? == Some(false);
    settings.credentials = credentials(keys)?;
    settings.encryption = encryption(config)?;
    settings.azure_credentials = azure_credentials(config)?;
    settings.gcs_credentials_path =
        own(config, OTTLA_REMOTE_STORAGE_GCS_CREDENTIALS_PATH).map(str::to_owned);
    Ok(Some(settings))
}

/// Returns the object storage URL, including the directory part of the plugin's key prefix.
pub(crate) fn store_url(config: &ServerConfig) -> Option<String> {
    if let Some(url) = own(config, OTTLA_REMOTE_STORAGE_URL) {
        return Some(url.to_owned());
    }
    let keys = PluginSettings::new(config, REMOTE_LOG_STORAGE_MANAGER_IMPL_PREFIX);
    let base = match keys.text(BACKEND).and_then(|class| class.rsplit('.').next()) {
        Some("FileSystemStorage") => format!("file://{}", keys.text(ROOT)?.trim_end_matches('/')),
        Some("S3Storage") | None => format!("s3://{}", keys.text(BUCKET)?),
        Some(_) => return None,
    };
    Some(match keys.text(KEY_PREFIX).and_then(|prefix| prefix.rsplit_once('/')) {
        Some((directories, _)) => format!("{base}/{directories}"),
        None => base,
    })
}

/// Returns the part of the plugin's key prefix after the last slash.
fn name_prefix(config: &ServerConfig) -> &str {
    let prefix = PluginSettings::new(config, REMOTE_LOG_STORAGE_MANAGER_IMPL_PREFIX)
        .text(KEY_PREFIX)
        .filter(|_| own(config, OTTLA_REMOTE_STORAGE_URL).is_none());
    prefix.and_then(|prefix| prefix.rsplit('/').next()).unwrap_or_default()
}

fn own(config: &ServerConfig, setting: BrokerSetting<String>) -> Option<&str> {
    config.text(setting).filter(|value| !value.is_empty())
}

fn encryption(config: &ServerConfig) -> Result<Option<Encryption>, SettingsError> {
    match (own(config, OTTLA_REMOTE_STORAGE_SSE), own(config, OTTLA_REMOTE_STORAGE_SSE_KMS_KEY_ID))
    {
        (Some("aws:kms"), key_id) => Ok(Some(Encryption::Kms(key_id.map(str::to_owned)))),
        (_, Some(_)) => Err(SettingsError::KeyWithoutKms),
        (Some("AES256"), None) => Ok(Some(Encryption::Managed)),
        (Some(other), None) => Err(SettingsError::UnknownEncryption(other.to_owned())),
        (None, None) => Ok(None),
    }
}

fn azure_credentials(config: &ServerConfig) -> Result<Option<AzureCredentials>, SettingsError> {
    let secret = |key| own(config, key).map(|text| Secret(text.to_owned()));
    match (
        secret(OTTLA_REMOTE_STORAGE_AZURE_ACCOUNT_KEY),
        secret(OTTLA_REMOTE_STORAGE_AZURE_SAS_TOKEN),
    ) {
        (Some(_), Some(_)) => Err(SettingsError::ConflictingAzureCredentials),
        (Some(key), None) => Ok(Some(AzureCredentials::AccountKey(key))),
        (None, token) => Ok(token.map(AzureCredentials::SasToken)),
    }
}

fn credentials(keys: PluginSettings<'_>) -> Result<Option<Credentials>, SettingsError> {
    let secret = |name| keys.text(name).map(|text| Secret(text.to_owned()));
    match (keys.text(KEY_ID), secret(SECRET)) {
        (Some(key_id), Some(key)) => Ok(Some(Credentials {
            key_id: key_id.to_owned(),
            secret: key,
            session_token: secret(SESSION_TOKEN),
        })),
        (None, None) => Ok(None),
        _ => Err(SettingsError::IncompleteAccessKey {
            id_name: keys.full_name(KEY_ID),
            secret_name: keys.full_name(SECRET),
        }),
    }
}

#[cfg(test)]
mod tests {
    use ottla_metadata::config::properties::parse;

    use super::*;

    const S3: &str = "rsm.config.storage.s3.bucket.name=b\n";

    fn config(file: &str) -> ServerConfig {
        let (config, notices) = ServerConfig::new(parse(file)).expect("valid");
        assert_eq!(notices, []);
        config
    }

    #[test]
    fn plugin_settings_yield_the_plugins_object_keys() {
        for (file, expected) in [
            (S3.to_owned(), Some(("s3://b", ""))),
            (format!("{S3}rsm.config.key.prefix=a/b/"), Some(("s3://b/a/b", ""))),
            (format!("{S3}rsm.config.key.prefix=a/b-"), Some(("s3://b/a", "b-"))),
            (
                format!("{S3}rsm.config.key.prefix=a\n{OTTLA_REMOTE_STORAGE_URL}=s3://c"),
                Some(("s3://c", "")),
            ),
            (
                format!("{REMOTE_LOG_STORAGE_MANAGER_IMPL_PREFIX}=x.\nx.storage.s3.bucket.name=d"),
                Some(("s3://d", "")),
            ),
            (format!("{S3}rsm.config.storage.backend.class=a.GcsStorage"), None),
            (String::new(), None),
        ] {
            let config = config(&file);
            let url = store_url(&config);
            assert_eq!(url.as_deref().map(|url| (url, name_prefix(&config))), expected, "{file}");
        }
    }

    #[test]
    fn server_side_encryption_is_requested_or_its_settings_are_rejected() {
        let kms = Encryption::Kms(Some("alias/kafka".to_owned()));
        for (file, expected) in [
            (String::new(), Some(None)),
            (format!("{OTTLA_REMOTE_STORAGE_SSE}=AES256"), Some(Some(Encryption::Managed))),
            (
                format!(
                    "{OTTLA_REMOTE_STORAGE_SSE}=aws:kms\n{OTTLA_REMOTE_STORAGE_SSE_KMS_KEY_ID}=alias/kafka"
                ),
                Some(Some(kms)),
            ),
            (format!("{OTTLA_REMOTE_STORAGE_SSE_KMS_KEY_ID}=alias/kafka"), None),
            (format!("{OTTLA_REMOTE_STORAGE_SSE}=kms"), None),
        ] {
            let settings = settings_in(&config(&format!("{S3}{file}")), Environment::default());
            let found = settings.ok().map(|settings| settings.expect("a store").encryption);
            assert_eq!(found, expected, "{file}");
        }
    }

    #[test]
    fn credentials_for_azure_and_google_reach_the_store_and_are_hidden() {
        let read = |lines: String| {
            settings_in(&config(&format!("{S3}{lines}")), Environment::default())
                .map(|settings| settings.expect("a store"))
        };
        let settings =
            read(format!("{OTTLA_REMOTE_STORAGE_AZURE_SAS_TOKEN}=sig=hush")).expect("valid");
        assert_eq!(
            settings.azure_credentials,
            Some(AzureCredentials::SasToken(Secret("sig=hush".into())))
        );
        assert!(!format!("{settings:?}").contains("hush"));
        let settings =
            read(format!("{OTTLA_REMOTE_STORAGE_GCS_CREDENTIALS_PATH}=key.json")).expect("valid");
        assert_eq!(settings.gcs_credentials_path.as_deref(), Some("key.json"));
        assert!(read(format!("{OTTLA_REMOTE_STORAGE_AZURE_ACCOUNT_KEY}=a2V5\n{OTTLA_REMOTE_STORAGE_AZURE_SAS_TOKEN}=sig=hush")).is_err());
    }

    #[test]
    fn ottla_settings_take_precedence_over_plugin_settings() {
        let config = config(&format!(
            "{S3}rsm.config.{REGION}=north\n{OTTLA_REMOTE_STORAGE_REGION}=south\nrsm.config.{ENDPOINT}=http://127.0.0.1:1\n\
             rsm.config.{PATH_STYLE}=false\nrsm.config.chunk.size=1"
        ));
        let settings =
            settings_in(&config, Environment::default()).expect("valid").expect("a store");
        assert_eq!(settings.effective_region(), "south");
        assert_eq!(settings.effective_endpoint(), Some("http://127.0.0.1:1"));
        assert!(settings.is_virtual_hosted);
        assert_eq!(
            ignored_settings(&config),
            ["rsm.config.chunk.size", "rsm.config.storage.s3.region"]
        );
    }
}
