//! The client side of TLS.

use std::io;
use std::sync::Arc;

use arc_swap::ArcSwap;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;

use crate::ClientStream;
use crate::error::TlsError;
use crate::failure::TlsFailure;
use crate::identity::Identity;
use crate::stores::Stores;
use crate::trust::Roots;
use crate::verifier::ServerVerifier;
use crate::{Settings, settings};

/// TLS for outgoing connections. [`reload`](Self::reload) affects all clones.
#[derive(Clone, Debug)]
pub struct ClientTls {
    state: Arc<ArcSwap<State>>,
    verifies: bool,
}

struct State {
    connector: TlsConnector,
    stores: Stores,
}

impl std::fmt::Debug for State {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("State").field("stores", &self.stores).finish_non_exhaustive()
    }
}

impl State {
    fn load(settings: Settings<'_>, verifies: bool) -> Result<Self, TlsError> {
        let versions = settings::protocols(settings)?;
        let provider = settings::provider(settings)?;
        let checks_host_names = settings::checks_host_names(settings)?;
        let stores = Stores::load(settings)?;
        let identity = stores.keystore.as_ref().map(|store| Identity::new(store, &provider));
        let algorithms = provider.signature_verification_algorithms;
        let roots = verifies.then(|| Roots::new(stores.truststore.as_ref())).transpose()?;
        let verifier = ServerVerifier { roots, checks_host_names, algorithms };
        let builder = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&versions)
            .map_err(|error| TlsError::Setup(error.to_string()))?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier));
        let config = match identity.transpose()? {
            Some(identity) => builder.with_client_cert_resolver(Arc::new(identity)),
            None => builder.with_no_client_auth(),
        };
        Ok(Self { connector: Arc::new(config).into(), stores })
    }
}

impl ClientTls {
    /// Loads a client's settings and stores. Without a trust store, the operating system's CA
    /// certificates are trusted.
    ///
    /// # Errors
    /// Fails if a setting is invalid or unsupported, or if a store cannot be read.
    pub fn load(settings: Settings<'_>) -> Result<Self, TlsError> {
        Self::load_with(settings, true)
    }

    /// Like [`load`](Self::load), but accepts any server certificate. Traffic is encrypted, but the
    /// server is not authenticated.
    ///
    /// # Errors
    /// Same as [`load`](Self::load).
    pub fn load_unverified(settings: Settings<'_>) -> Result<Self, TlsError> {
        Self::load_with(settings, false)
    }

    fn load_with(settings: Settings<'_>, verifies: bool) -> Result<Self, TlsError> {
        let state = Arc::new(ArcSwap::from_pointee(State::load(settings, verifies)?));
        Ok(Self { state, verifies })
    }

    /// Reloads the settings and stores for new connections. On failure, the previous configuration
    /// stays in effect.
    ///
    /// # Errors
    /// Same as [`load`](Self::load).
    pub fn reload(&self, settings: Settings<'_>) -> Result<(), TlsError> {
        self.state.store(Arc::new(State::load(settings, self.verifies)?));
        Ok(())
    }

    pub(crate) fn config(&self) -> Arc<ClientConfig> {
        Arc::clone(self.state.load().connector.config())
    }

    /// Returns whether a store file has changed since it was loaded.
    #[must_use]
    pub fn has_changed_files(&self) -> bool {
        self.state.load().stores.have_changed()
    }

    /// Performs the handshake with `host`, which is a name or an IP address. The caller must apply
    /// a timeout.
    ///
    /// # Errors
    /// Fails if the connection is lost or the handshake is rejected (see [`TlsFailure::of`]).
    pub async fn connect<S>(&self, host: &str, stream: S) -> io::Result<ClientStream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin + Send,
    {
        // IPv6 addresses are bracketed and may end with a zone ID.
        let host = host.trim_start_matches('[').trim_end_matches(']');
        let host = host.split('%').next().unwrap_or_default();
        let name = ServerName::try_from(host.to_owned()).map_err(|_| {
            io::Error::new(
                io::ErrorKind::InvalidInput,
                format!("'{host}' is not a valid host name"),
            )
        })?;
        let connected = self.state.load().connector.connect(name, stream);
        connected.await.map_err(TlsFailure::explain)
    }
}
