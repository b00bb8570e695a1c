//! A blocking schema registry client for the engine.

use std::future::Future;
use std::sync::Arc;
use std::sync::mpsc::sync_channel;
use std::time::Duration;

use ottla_registry::rules::{RuleSettings, Work};
use ottla_registry::schema::SchemaType;
use ottla_registry_client::{
    ClientError, ConfigError, Guid, RegistryClient, RegistryClientConfig, Schema, SchemaDetails,
    SchemaId,
};
use ottla_sql::schemas::{RegisteredSchema, SchemaRestrictions, Schemas};
use tokio::runtime::Handle;

use crate::config::SqlConfig;
use crate::error::StartError;

/// A registry accessed over HTTP. Its methods block, so they must not be called from an async task.
struct HttpRegistry {
    client: Arc<RegistryClient>,
    rules: Arc<RuleSettings>,
    runtime: Handle,
}

/// A stub used when no registry is configured.
struct NoRegistry;

impl Schemas for NoRegistry {
    fn latest(&self, _: &str) -> Option<RegisteredSchema> {
        None
    }

    fn by_id(&self, _: u32) -> Option<RegisteredSchema> {
        None
    }

    fn register(&self, _: &str, _: SchemaType, _: &str) -> Result<u32, String> {
        Err("no schema registry is configured: set ksql.schema.registry.url".to_owned())
    }
}

/// Creates the client for the configured registry. Must be called inside a tokio runtime.
pub(crate) fn schemas(config: &SqlConfig) -> Result<Arc<dyn Schemas>, StartError> {
    let Some(properties) = config.registry_properties() else { return Ok(Arc::new(NoRegistry)) };
    let client = RegistryClientConfig::from_properties(&properties).and_then(|config| {
        RegistryClient::new(RegistryClientConfig {
            timeout: Duration::from_secs(10),
            // Disable caching, so that the next statement sees a new schema version.
            latest_ttl: Some(Duration::ZERO),
            ..config
        })
    });
    let client =
        client.map_err(|error| StartError::new("invalid value for ksql.schema.registry", error))?;
    let rules = RuleSettings::from_properties(&properties)
        .map_err(ConfigError)
        .map_err(|error| StartError::new("invalid value for ksql.schema.registry", error))?;
    let client = Arc::new(client);
    let rules = Arc::new(rules);
    Ok(Arc::new(HttpRegistry { client, rules, runtime: Handle::current() }))
}

impl HttpRegistry {
    fn block_on<T: Send + 'static>(
        &self,
        request: impl Future<Output = Result<T, ClientError>> + Send + 'static,
    ) -> Result<T, String> {
        let (sender, receiver) = sync_channel(1);
        self.runtime.spawn(async move {
            // The caller is still waiting, unless its thread has panicked.
            let _ = sender.send(request.await);
        });
        let response = receiver.recv().map_err(|_| "the server is stopping".to_owned())?;
        response.map_err(|error| error.to_string())
    }

    /// Looks up a schema that should exist, and retries briefly if the registry does not have it.
    /// `number` becomes the result's ID.
    fn record_schema(&self, id: SchemaId, number: u32) -> Result<Option<RegisteredSchema>, String> {
        let client = Arc::clone(&self.client);
        let rules = Arc::clone(&self.rules);
        self.find(async move {
            let details = client.record_schema(id, "").await?;
            with_dependencies(&client, &rules, number, &details).await
        })
    }

    /// Waits for a schema that the registry may not have.
    fn find<T: Send + 'static>(
        &self,
        request: impl Future<Output = Result<T, ClientError>> + Send + 'static,
    ) -> Result<Option<T>, String> {
        self.block_on(async move {
            match request.await {
                Ok(schema) => Ok(Some(schema)),
                Err(ClientError::Refused { code, .. }) if is_missing(code) => Ok(None),
                Err(error) => Err(error),
            }
        })
    }
}

fn schema_id(id: u32) -> SchemaId {
    SchemaId::Id(i32::try_from(id).unwrap_or(i32::MAX))
}

/// Returns true if the error code means that a subject, version or schema was not found.
fn is_missing(code: u32) -> bool {
    code == 404 || code / 100 == 404
}

async fn with_dependencies(
    client: &RegistryClient,
    rules: &RuleSettings,
    id: u32,
    found: &SchemaDetails,
) -> Result<RegisteredSchema, ClientError> {
    let schema = &found.schema;
    let dependencies = client.dependencies(&schema.references).await?;
    let kind = schema.schema_type;
    let text = schema.schema.clone();
    let restriction = |work| {
        let missed = rules.missed(found.rule_set.as_ref(), work);
        missed.first().map(ToString::to_string)
    };
    let restrictions =
        SchemaRestrictions { writes: restriction(Work::Write), reads: restriction(Work::Read) };
    Ok(RegisteredSchema { id, kind, text, dependencies, restrictions })
}

impl Schemas for HttpRegistry {
    fn latest(&self, subject: &str) -> Option<RegisteredSchema> {
        self.try_latest(subject)
            .inspect_err(|error| tracing::debug!(error, "cannot read a schema"))
            .ok()?
    }

    fn by_id(&self, id: u32) -> Option<RegisteredSchema> {
        // Unlike `try_by_id`, this does not retry a miss, because its callers only probe for an ID.
        let client = Arc::clone(&self.client);
        let rules = Arc::clone(&self.rules);
        let found = self.find(async move {
            let details = client.details(schema_id(id), "").await?;
            with_dependencies(&client, &rules, id, &details).await
        });
        found.inspect_err(|error| tracing::debug!(error, "cannot read a schema")).ok()?
    }

    fn delete(&self, subject: &str) -> Result<(), String> {
        let client = Arc::clone(&self.client);
        let subject = subject.to_owned();
        self.block_on(async move {
            match client.delete_subject(&subject).await {
                Err(ClientError::Refused { code, .. }) if is_missing(code) => Ok(()),
                outcome => outcome,
            }
        })
    }

    fn try_latest(&self, subject: &str) -> Result<Option<RegisteredSchema>, String> {
        let client = Arc::clone(&self.client);
        let subject = subject.to_owned();
        let rules = Arc::clone(&self.rules);
        self.find(async move {
            let latest = client.latest_details(&subject).await?;
            let id = latest.id.unwrap_or_default().unsigned_abs();
            with_dependencies(&client, &rules, id, &latest).await
        })
    }

    fn try_earlier(
        &self,
        subject: &str,
        distance: u16,
    ) -> Result<Option<RegisteredSchema>, String> {
        let client = Arc::clone(&self.client);
        let subject = subject.to_owned();
        let rules = Arc::clone(&self.rules);
        let found = self.find(async move {
            let latest = client.latest_details(&subject).await?;
            let version = latest.version.unwrap_or_default() - i32::from(distance);
            if version < 1 {
                return Ok(None);
            }
            let earlier = client.version_details(&subject, version).await?;
            let id = earlier.id.unwrap_or_default().unsigned_abs();
            with_dependencies(&client, &rules, id, &earlier).await.map(Some)
        });
        found.map(Option::flatten)
    }

    fn has_several_versions(&self, subject: &str) -> Result<bool, String> {
        let client = Arc::clone(&self.client);
        let subject = subject.to_owned();
        self.block_on(async move {
            match client.latest_details(&subject).await {
                // Include deleted versions, because the topic may still have records that use them.
                Ok(latest) => Ok(latest.version.is_some_and(|version| version > 1)),
                Err(ClientError::Refused { code, .. }) if is_missing(code) => Ok(false),
                Err(error) => Err(error),
            }
        })
    }

    fn try_by_id(&self, id: u32) -> Result<Option<RegisteredSchema>, String> {
        self.record_schema(schema_id(id), id)
    }

    fn try_by_guid(&self, guid: Guid) -> Result<Option<RegisteredSchema>, String> {
        self.record_schema(SchemaId::Guid(guid), 0)
    }

    fn register(&self, subject: &str, kind: SchemaType, text: &str) -> Result<u32, String> {
        let client = Arc::clone(&self.client);
        let subject = subject.to_owned();
        let schema = Schema::new(kind, text);
        let id = self.block_on(async move { client.register(&subject, &schema, false).await })?;
        Ok(id.unsigned_abs())
    }
}
