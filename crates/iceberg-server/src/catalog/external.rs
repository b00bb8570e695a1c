//! A client for an external REST catalog. The catalog manages the table metadata, but the files are
//! still stored in the node's bucket.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use ottla_http_client::header::{AUTHORIZATION, CONTENT_TYPE};
use ottla_http_client::{HttpClient, Method, Request, StatusCode, escaped};
use ottla_iceberg::{Commit, Mode, TableMetadata};
use ottla_object_store::{ObjectStore, Secret};
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::{Catalog, TableVersion, random};
use crate::config::ExternalCatalogConfig;
use crate::error::Error;
use crate::files::ROOT;

const TIMEOUT: Duration = Duration::from_mins(1);
/// The HTTP status that older catalogs return for an expired token.
const TOKEN_EXPIRED: u16 = 419;

pub(crate) struct ExternalCatalog {
    config: ExternalCatalogConfig,
    store: Arc<dyn ObjectStore>,
    http: HttpClient,
    token: Mutex<Option<Secret>>,
    /// The warehouse's namespaces URI, cached after the catalog's configuration is fetched.
    namespaces: Mutex<Option<String>>,
}

struct CatalogResponse {
    status: StatusCode,
    body: Value,
}

impl ExternalCatalog {
    pub fn new(config: ExternalCatalogConfig, store: Arc<dyn ObjectStore>) -> Self {
        let http = HttpClient::new(config.tls.clone());
        let token = Mutex::new(config.token.clone());
        Self { config, store, http, token, namespaces: Mutex::default() }
    }

    async fn namespaces_uri(&self) -> Result<String, Error> {
        if let Some(known) = self.namespaces.lock().clone() {
            return Ok(known);
        }
        let ExternalCatalogConfig { uri, warehouse, .. } = &self.config;
        let query = warehouse.as_ref().map(|name| format!("?warehouse={}", escaped(name)));
        let catalog_config =
            self.request(&format!("{uri}/v1/config{}", query.unwrap_or_default()), None).await?;
        let catalog_config = catalog_config.into_body("its configuration")?;
        let namespaces = namespaces_uri(uri, &catalog_config)?;
        Ok(self.namespaces.lock().insert(namespaces).clone())
    }

    async fn tables_uri(&self) -> Result<String, Error> {
        let levels = self.config.namespace.split('.').map(|level| escaped(level).to_string());
        let namespace = levels.collect::<Vec<_>>().join("%1F");
        Ok(format!("{}/{namespace}/tables", self.namespaces_uri().await?))
    }

    /// Returns the URI of a table. Topic names need no escaping.
    async fn table_uri(&self, name: &str) -> Result<String, Error> {
        Ok(format!("{}/{name}", self.tables_uri().await?))
    }

    async fn create(&self, name: &str, mode: Mode) -> Result<TableVersion, Error> {
        let namespace = json!({"namespace": self.config.namespace.split('.').collect::<Vec<_>>()});
        // Ignore the status: the namespace may already exist, or this user may lack permission to
        // create it. Any real problem surfaces when the table is created.
        self.request(&self.namespaces_uri().await?, Some(&namespace)).await?;
        // Use a unique location, so that the files of a dropped table with this name are not
        // treated as orphans of the new table.
        let location = self.store.url(&format!("{ROOT}foreign/{name}-{:08x}", random() as u32));
        let table = TableMetadata::create_request(name, Some(&location), mode);
        let version = self
            .request(&self.tables_uri().await?, Some(&table))
            .await?
            .into_version("a new table")?;
        tracing::info!(topic = name, at = version.table.location, "created an Iceberg table");
        Ok(version)
    }

    /// Sends a GET, or a POST if there is a body. Retries once with a new token if the token is
    /// rejected.
    async fn request(&self, uri: &str, body: Option<&Value>) -> Result<CatalogResponse, Error> {
        let method = if body.is_some() { Method::POST } else { Method::GET };
        let body = Bytes::from(body.map(Value::to_string).unwrap_or_default());
        let send = || {
            let token = self.token.lock().clone();
            self.send(method.clone(), uri, token, "application/json", body.clone())
        };
        let Some(credential) = &self.config.credential else { return send().await };
        if self.token.lock().is_some() {
            let response = send().await?;
            if response.status != StatusCode::UNAUTHORIZED && response.status != TOKEN_EXPIRED {
                return Ok(response);
            }
        }
        self.fetch_token(credential).await?;
        send().await
    }

    async fn fetch_token(&self, Secret(credential): &Secret) -> Result<(), Error> {
        let (id, secret) = credential.split_once(':').unwrap_or(("", credential));
        let id = escaped(id);
        let secret = escaped(secret);
        let scope = escaped(&self.config.scope);
        let form = format!(
            "grant_type=client_credentials&client_id={id}&client_secret={secret}&scope={scope}"
        );
        let granted = self
            .send(
                Method::POST,
                &self.config.token_uri,
                None,
                "application/x-www-form-urlencoded",
                form.into(),
            )
            .await?;
        let token = granted.into_body("a token")?["access_token"].as_str().map(str::to_owned);
        *self.token.lock() = token.map(Secret);
        Ok(())
    }

    async fn send(
        &self,
        method: Method,
        uri: &str,
        token: Option<Secret>,
        kind: &str,
        body: Bytes,
    ) -> Result<CatalogResponse, Error> {
        let mut request = Request::builder().method(method).uri(uri).header(CONTENT_TYPE, kind);
        if let Some(Secret(token)) = token {
            request = request.header(AUTHORIZATION, format!("Bearer {token}"));
        }
        let request =
            request.body(body).map_err(|error| Error::Catalog(format!("{uri}: {error}")))?;
        let response = self
            .http
            .exchange(request, TIMEOUT)
            .await
            .map_err(|error| Error::Catalog(error.to_string()))?;
        let body = serde_json::from_slice(response.body()).unwrap_or_default();
        Ok(CatalogResponse { status: response.status(), body })
    }
}

/// Applies the `uri` and `prefix` in the configuration that the catalog at `configured` returned.
fn namespaces_uri(configured: &str, catalog_config: &Value) -> Result<String, Error> {
    let overrides = &catalog_config["overrides"];
    let uri = overrides["uri"].as_str().unwrap_or(configured).trim_end_matches('/');
    // Every request carries the token.
    let is_plain = |uri: &str| uri.starts_with("http://");
    if !(uri.starts_with("https://") || is_plain(uri) && is_plain(configured)) {
        return Err(Error::Catalog(format!(
            "the catalog overrides its URI with {uri}, which does not use HTTPS; hint: correct \
             the catalog's external address"
        )));
    }
    let prefix = overrides["prefix"].as_str().or(catalog_config["defaults"]["prefix"].as_str());
    let prefix = prefix.map(|prefix| format!("{prefix}/")).unwrap_or_default();
    Ok(format!("{uri}/v1/{prefix}namespaces"))
}

#[async_trait]
impl Catalog for ExternalCatalog {
    fn namespace(&self) -> &str {
        &self.config.namespace
    }

    async fn open(&self, name: &str, mode: Mode) -> Result<TableVersion, Error> {
        let response = self.request(&self.table_uri(name).await?, None).await?;
        match response.status {
            StatusCode::NOT_FOUND => self.create(name, mode).await,
            _ => response.into_version("the table"),
        }
    }

    async fn commit(
        &self,
        name: &str,
        _: &TableVersion,
        commit: &Commit,
    ) -> Result<TableVersion, Error> {
        self.request(&self.table_uri(name).await?, Some(&json!(commit)))
            .await?
            .into_version("a commit")
    }
}

impl CatalogResponse {
    /// Returns the body of a successful response. `action` describes the request in the error
    /// message.
    fn into_body(self, action: &str) -> Result<Value, Error> {
        let Self { status, body } = self;
        if status.is_success() {
            return Ok(body);
        }
        let reasons = [&body["error"]["message"], &body["error_description"], &body["error"]];
        let reason = reasons.into_iter().find_map(Value::as_str).unwrap_or("no reason given");
        Err(Error::Catalog(format!("the request for {action} failed with {status}: {reason}")))
    }

    fn into_version(self, action: &str) -> Result<TableVersion, Error> {
        let body = self.into_body(action)?;
        let location = body["metadata-location"].as_str().unwrap_or_default().to_owned();
        let table = TableMetadata::parse(&location, body["metadata"].to_string().as_bytes())?;
        Ok(TableVersion { location, table })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overrides_replace_the_uri_but_never_remove_tls() {
        let defaults = json!({"uri": "https://ignored", "prefix": "p"});
        for (configured, overrides, expected) in [
            ("http://a", json!({}), Some("http://a/v1/p/namespaces")),
            ("http://a", json!({"uri": "http://b/"}), Some("http://b/v1/p/namespaces")),
            (
                "https://a",
                json!({"uri": "https://b", "prefix": "q"}),
                Some("https://b/v1/q/namespaces"),
            ),
            ("https://a", json!({"uri": "http://b"}), None),
        ] {
            let config = json!({"defaults": defaults, "overrides": overrides});
            assert_eq!(namespaces_uri(configured, &config).ok().as_deref(), expected);
        }
    }
}
