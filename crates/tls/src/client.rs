//! The client's end.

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

/// TLS for connections to servers. Clones share what [`reload`](Self::reload) changes.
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
        let (versions, provider) = (settings::protocols(settings)?, settings::provider(settings)?);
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
    /// Reads the settings of a client, and its stores. Without a trust store the certificates that the operating system
    /// trusts count.
    ///
    /// # Errors
    /// A setting is wrong or not supported, or a store can't be read.
    pub fn load(settings: Settings<'_>) -> Result<Self, TlsError> {
        Self::load_with(settings, true)
    }

    /// As [`load`](Self::load), but takes any certificate of a server: bytes are encrypted for whichever host answers.
    ///
    /// # Errors
    /// As [`load`](Self::load).
    pub fn load_unverified(settings: Settings<'_>) -> Result<Self, TlsError> {
        Self::load_with(settings, false)
    }

    fn load_with(settings: Settings<'_>, verifies: bool) -> Result<Self, TlsError> {
        let state = Arc::new(ArcSwap::from_pointee(State::load(settings, verifies)?));
        Ok(Self { state, verifies })
    }

    /// Reads settings and stores again, for new connections. An error leaves all as it was.
    ///
    /// # Errors
    /// As [`load`](Self::load).
    pub fn reload(&self, settings: Settings<'_>) -> Result<(), TlsError> {
        self.state.store(Arc::new(State::load(settings, self.verifies)?));
        Ok(())
    }

    pub(crate) fn config(&self) -> Arc<ClientConfig> {
        Arc::clone(self.state.load().connector.config())
    }

    /// Returns true if a store's file is another one than when it was read.
    #[must_use]
    pub fn has_changed_files(&self) -> bool {
        self.state.load().stores.have_changed()
    }

    /// Does the handshake with the server at `host`, a name or an address. The caller sets the time limit.
    ///
    /// # Errors
    /// The server went away, or TLS refused the connection ([`TlsFailure::of`]).
    pub async fn connect<S>(&self, host: &str, stream: S) -> io::Result<ClientStream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin + Send,
    {
        // IPv6 addresses stand in brackets, and can have a network interface behind them.
        let host = host.trim_start_matches('[').trim_end_matches(']');
        let host = host.split('%').next().unwrap_or_default();
        let name = ServerName::try_from(host.to_owned()).map_err(|_| {
            io::Error::new(io::ErrorKind::InvalidInput, format!("'{host}' is no host name"))
        })?;
        let connected = self.state.load().connector.connect(name, stream);
        connected.await.map_err(TlsFailure::explain)
    }
}
