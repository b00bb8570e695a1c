//! The options with which `ottla tail` and `ottla load` find a cluster and its schema registry.

use ottla_client::cluster::{TopicMetadata, Topics};
use ottla_client::{Admin, ApiError, Error, ErrorCode};
use ottla_cluster_view::text::visible;
use ottla_serializers::RegistryClientConfig;
use ottla_tool_options::connect::{self, Properties};
use ottla_tool_options::options::{EarlyExit, Options, Parser};
use ottla_tool_options::profile::{self, REGISTRY_URL};

use crate::schema_formats::DEFAULT_URL;

/// The addresses of a node that runs without a configuration file, and has a registry.
const LOCAL_BROKERS: [&str; 3] = ["localhost:9092", "127.0.0.1:9092", "[::1]:9092"];

/// The settings for a cluster and its registry.
pub(crate) struct ClusterOptions {
    pub(crate) client: Properties,
    pub(crate) registry: Option<RegistryClientConfig>,
    /// Whether the user named no registry, so that none may be running.
    pub(crate) is_registry_implied: bool,
}

impl ClusterOptions {
    pub(crate) fn declare(parser: &mut Parser) {
        parser.value("bootstrap-server", "Brokers to connect to.").described_as("host:port");
        let about_file = "Client settings, and the URL and credentials of the schema registry.";
        parser.value("command-config", about_file).described_as("file");
        let about_registry = format!(
            "Address of the schema registry. For localhost:9092, the default is {DEFAULT_URL}."
        );
        parser.value("registry", about_registry).described_as("url");
    }

    pub(crate) fn read(options: &Options<'_>) -> Result<Self, EarlyExit> {
        let servers = options.value("bootstrap-server")?;
        let settings = connect::command_config(options.value("command-config")?)?;
        let (from_file, mut client): (Properties, Properties) =
            settings.into_iter().partition(|(key, _)| profile::is_registry_setting(key));
        connect::set_bootstrap_servers(&mut client, servers, None);
        let mut registry = profile::registry_settings();
        registry.extend(from_file);
        if let Some(url) = options.value("registry")? {
            registry.insert(REGISTRY_URL.to_owned(), url.to_owned());
        }
        let is_registry_implied = !registry.contains_key(REGISTRY_URL);
        if is_registry_implied && servers.is_some_and(|servers| LOCAL_BROKERS.contains(&servers)) {
            registry.insert(REGISTRY_URL.to_owned(), DEFAULT_URL.to_owned());
        }
        let registry = registry
            .contains_key(REGISTRY_URL)
            .then(|| RegistryClientConfig::from_properties(&registry))
            .transpose()
            .map_err(EarlyExit::error)?;
        Ok(Self { client, registry, is_registry_implied })
    }

    pub(crate) fn admin(&self) -> Result<Admin, EarlyExit> {
        connect::admin(None, self.client.clone())
    }
}

/// Returns a topic's metadata, or `None` if the topic does not exist.
pub(crate) async fn find_topic(
    admin: &Admin,
    name: &str,
) -> Result<Option<TopicMetadata>, EarlyExit> {
    let named = Topics::Named { names: &[name], create: false };
    let image = admin.cluster().refresh(named).await.map_err(failed)?;
    match (image.topic(name), image.refused.get(name)) {
        (Some(topic), _) => Ok(Some(topic.clone())),
        (None, None | Some(ErrorCode::UnknownTopicOrPartition)) => Ok(None),
        (None, Some(code)) => Err(failed(ApiError::new(*code).into())),
    }
}

pub(crate) fn failed(error: Error) -> EarlyExit {
    EarlyExit::error(visible(&connect::message(&error)))
}
