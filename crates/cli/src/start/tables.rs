//! The Iceberg table writers and catalog embedded in a node.

use std::io::ErrorKind;

use anyhow::{Context as _, Result};
use ottla_http_server::Address;
use ottla_iceberg_server::{
    CatalogConfig, CatalogServer, DesiredTables, TableServer, TableTopic, TablesConfig, TokenKey,
};
use ottla_metadata::config::ServerConfig;
use ottla_metadata::config::broker::{OTTLA_ICEBERG_LISTENER, writes_tables};
use ottla_metadata::image::{MetadataImage, ResourceType};
use ottla_node::Node;
use ottla_object_store::StoreSettings;
use ottla_registry_server::RegistryServer;
use ottla_world::disk::replace_file;
use ottla_world::{OsRandom, Random as _, RealDisk};

use super::embedded::{self, HostNode};
use super::http_service::{ClientService, Values};
use super::{local_client, registry};
use crate::storage::metadata_directory;

/// The file in the metadata directory that holds the key of the catalog's access tokens.
const TOKEN_KEY_FILE: &str = "ottla-catalog-key";

/// The running components.
#[derive(Default)]
pub(super) struct Tables {
    writers: Option<TableServer>,
    pub(super) catalog: Option<CatalogServer>,
}

impl ClientService for Tables {
    const NAME: &'static str = "iceberg";
    const TITLE: &'static str = "the Iceberg table writer";
    const CLIENT_PREFIX: &'static str = "";
    const OPTIONS: &'static [&'static str] = &["KAFKA_OPTS"];
}

impl Tables {
    /// Starts the enabled components. The node is usable without them, so a failure only causes a
    /// warning.
    pub(super) async fn start_embedded(
        node: &Node,
        host: HostNode<'_>,
        registry: Option<&RegistryServer>,
    ) -> Self {
        if !writes_tables(host.config.values()) {
            return Self::default();
        }
        let listener = host.config.text(OTTLA_ICEBERG_LISTENER).filter(|text| !text.is_empty());
        // A node with invalid object storage settings would not have started.
        let store = ottla_node::store_settings(host.config).ok().flatten();
        let started = async {
            let store = store
                .context("no object storage is configured\n  hint: set ottla.remote.storage.url")?;
            let others = registry::for_clients(host, registry, "schema.registry.");
            let values = embedded::settings::<Self>(host, listener.unwrap_or_default(), others)?;
            let (config, warnings) = TablesConfig::from_properties(&values, store.clone())?;
            warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
            let topics = node.topics();
            let guard = |store| node.guard_store(store);
            let desired = move || desired_tables(&topics.image());
            let writers = TableServer::start(config, node.node_id.0, node.jobs(), guard, desired)?;
            let catalog = match listener {
                Some(_) => catalog(host, &values, store).await.inspect_err(embedded::warn).ok(),
                None => None,
            };
            anyhow::Ok(Self { writers: Some(writers), catalog })
        };
        let started = started.await.context("the node runs without Iceberg tables");
        started.inspect_err(embedded::warn).unwrap_or_default()
    }

    pub(super) async fn stop(self) {
        if let Some(catalog) = self.catalog {
            catalog.stop().await;
        }
        if let Some(writers) = self.writers {
            writers.stop().await;
        }
    }
}

async fn catalog(
    node: HostNode<'_>,
    values: &Values,
    store: StoreSettings,
) -> Result<CatalogServer> {
    let started = async {
        let users = local_client::for_users(node.config, node.listening, false)
            .context(local_client::NO_USERS)?;
        // Tokens are checked only if users must authenticate.
        let has_users = users.contains_key("sasl.mechanism");
        let config = CatalogConfig::from_properties(values, store, users)?;
        let key = if has_users { stored_token_key(node.config) } else { random_token_key() };
        let catalog = CatalogServer::start(config, &key).await?;
        let address =
            node.config.text(OTTLA_ICEBERG_LISTENER).and_then(|text| Address::parse(text.trim()));
        if let Some(address) = address.filter(|_| !catalog.requires_authentication()) {
            local_client::warn_if_unauthenticated(
                node,
                "Iceberg catalog",
                OTTLA_ICEBERG_LISTENER.name(),
                &address,
            );
        }
        anyhow::Ok(catalog)
    };
    started.await.context("the node writes Iceberg tables, but runs without their catalog")
}

/// Returns the node's key for access tokens, which is created if it is missing or damaged. The
/// catalog also runs on a full disk, but its tokens then do not survive a restart.
fn stored_token_key(config: &ServerConfig) -> TokenKey {
    let path = metadata_directory(config).unwrap_or_default().join(TOKEN_KEY_FILE);
    let key = random_token_key();
    let stored = match std::fs::read(&path).map(TokenKey::try_from) {
        Ok(Ok(existing)) => return existing,
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
        _ => replace_file(&RealDisk, &path, &key),
    };
    if let Err(error) = stored {
        tracing::warn!(
            path = %path.display(), %error,
            "cannot store the key of the Iceberg catalog, so a restart will invalidate its tokens"
        );
    }
    key
}

fn random_token_key() -> TokenKey {
    let mut key = TokenKey::default();
    OsRandom.fill(&mut key);
    key
}

fn desired_tables(image: &MetadataImage) -> DesiredTables {
    let topic_configs =
        image.configs.iter().filter(|(resource, _)| resource.kind == ResourceType::Topic);
    let topics = topic_configs.filter_map(|(resource, values)| {
        let topic = image.topics.by_name(&resource.name)?;
        let setting = |key: &str| values.get(key).map(String::as_str);
        TableTopic::read(&resource.name, topic.id, topic.partitions.len() as i32, setting)
    });
    DesiredTables { topics: topics.collect(), has_other_brokers: image.brokers.len() > 1 }
}
