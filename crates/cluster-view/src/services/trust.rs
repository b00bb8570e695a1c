//! Servers that are trusted as the brokers are.

use ottla_tls::ClientTls;

use super::{Service, ServiceKind};
use crate::Properties;

impl Service {
    /// A server whose certificate is checked against the trust store of a client's settings. It is shown none.
    ///
    /// # Errors
    /// As [`Service::new`], or the trust store cannot be read.
    pub fn trusted_by(client: &Properties, kind: ServiceKind, urls: &str) -> Result<Self, String> {
        let setting = |key: &str| {
            let value = client.get(key).filter(|_| key.starts_with("ssl.truststore."))?;
            let value = if key.ends_with("password") { value.as_str() } else { value.trim() };
            (!value.is_empty()).then(|| value.to_owned())
        };
        let tls = urls.contains("https://").then(|| ClientTls::load(&setting)).transpose();
        Self::new(kind, urls, tls.map_err(|error| error.to_string())?)
    }
}
