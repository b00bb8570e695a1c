//! Service clients that use the same trust store as the Kafka client.

use ottla_tls::ClientTls;

use super::{Service, ServiceKind};
use crate::Properties;

impl Service {
    /// Creates a client that verifies the server's certificate against the trust store in `client`.
    /// No client certificate is sent.
    ///
    /// # Errors
    /// Same as [`Service::new`]. Also fails if the trust store cannot be read.
    pub fn with_truststore(
        client: &Properties,
        kind: ServiceKind,
        urls: &str,
    ) -> Result<Self, String> {
        let setting = |key: &str| {
            let value = client.get(key).filter(|_| key.starts_with("ssl.truststore."))?;
            let value = if key.ends_with("password") { value.as_str() } else { value.trim() };
            (!value.is_empty()).then(|| value.to_owned())
        };
        let tls = urls.contains("https://").then(|| ClientTls::load(&setting)).transpose();
        Self::new(kind, urls, tls.map_err(|error| error.to_string())?)
    }
}
