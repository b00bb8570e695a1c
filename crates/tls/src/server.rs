//! The server side of TLS.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use ottla_security::Principal;
use ottla_security::certificate::{Certificate, Details, PrincipalRules};
use rustls::ServerConfig;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio_rustls::TlsAcceptor;

use crate::ServerStream;
use crate::Settings;
use crate::error::TlsError;
use crate::failure::TlsFailure;
use crate::identity::Identity;
use crate::session::Session;
use crate::settings::{self, ClientAuth};
use crate::stores::Stores;
use crate::trust::Trust;
use crate::verifier::ClientVerifier;

/// Limits on draining input from a rejected peer while the alert is delivered.
const DRAIN_BYTES_MAX: usize = 64 << 10;
const DRAIN_TIMEOUT: Duration = Duration::from_secs(1);

/// TLS for a listener's connections. [`reload`](Self::reload) affects all clones.
#[derive(Clone, Debug)]
pub struct ServerTls {
    state: Arc<ArcSwap<State>>,
    alpn_protocols: Vec<Vec<u8>>,
}

struct State {
    acceptor: TlsAcceptor,
    stores: Arc<Stores>,
    rules: PrincipalRules,
}

impl std::fmt::Debug for State {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("State").field("stores", &self.stores).finish_non_exhaustive()
    }
}

impl State {
    fn load(settings: Settings<'_>) -> Result<Self, TlsError> {
        let versions = settings::protocols(settings)?;
        let provider = settings::provider(settings)?;
        let rules = settings("ssl.principal.mapping.rules")
            .map_or_else(|| Ok(PrincipalRules::default()), |text| PrincipalRules::parse(&text))?;
        let client_auth = settings::client_auth(settings)?;
        let stores = Stores::load(settings)?;
        let keystore = stores.keystore.as_ref().ok_or(TlsError::NoKeystore)?;
        let identity = Identity::new(keystore, &provider)?;
        let algorithms = provider.signature_verification_algorithms;
        let builder = ServerConfig::builder_with_provider(provider)
            .with_protocol_versions(&versions)
            .map_err(|error| TlsError::Setup(error.to_string()))?;
        let builder = match client_auth {
            ClientAuth::None => builder.with_no_client_auth(),
            ClientAuth::Requested | ClientAuth::Required => {
                builder.with_client_cert_verifier(Arc::new(ClientVerifier {
                    trust: Trust::new(stores.truststore.as_ref())?,
                    is_required: client_auth == ClientAuth::Required,
                    algorithms,
                }))
            }
        };
        let mut config = builder.with_cert_resolver(Arc::new(identity));
        // Use the server's cipher order, as Java servers do. Java clients list the slowest cipher
        // first.
        config.ignore_client_order = true;
        // `Session` needs the keys to do its own encryption.
        config.enable_secret_extraction = true;
        Ok(Self { acceptor: Arc::new(config).into(), stores: Arc::new(stores), rules })
    }

    fn with_alpn(&self, protocols: &[Vec<u8>]) -> Self {
        let mut config = ServerConfig::clone(self.acceptor.config());
        config.alpn_protocols = protocols.to_vec();
        let stores = Arc::clone(&self.stores);
        let rules = self.rules.clone();
        Self { acceptor: Arc::new(config).into(), stores, rules }
    }
}

impl ServerTls {
    /// Loads a listener's settings and stores.
    ///
    /// # Errors
    /// Fails if a setting is invalid or unsupported, or if a store cannot be read.
    pub fn load(settings: Settings<'_>) -> Result<Self, TlsError> {
        let state = Arc::new(ArcSwap::from_pointee(State::load(settings)?));
        Ok(Self { state, alpn_protocols: Vec::new() })
    }

    /// Sets the ALPN protocols, such as `h2`, in order of preference.
    #[must_use]
    pub fn with_alpn(self, protocols: &[&[u8]]) -> Self {
        let alpn_protocols: Vec<Vec<u8>> =
            protocols.iter().map(|protocol| protocol.to_vec()).collect();
        let state = self.state.load().with_alpn(&alpn_protocols);
        Self { state: Arc::new(ArcSwap::from_pointee(state)), alpn_protocols }
    }

    /// Reloads the settings and stores for new connections. On failure, the previous configuration
    /// stays in effect.
    ///
    /// # Errors
    /// Same as [`load`](Self::load). Also fails if the new certificate changes the subject or drops
    /// an alternative name, unless `ssl.allow.dn.changes` or `ssl.allow.san.changes` allows that
    /// change.
    pub fn reload(&self, settings: Settings<'_>) -> Result<(), TlsError> {
        self.state.store(Arc::new(self.replacement(settings)?));
        Ok(())
    }

    /// Checks that [`reload`](Self::reload) would succeed, without applying it.
    ///
    /// # Errors
    /// Same as [`reload`](Self::reload).
    pub fn check(&self, settings: Settings<'_>) -> Result<(), TlsError> {
        self.replacement(settings).map(|_| ())
    }

    fn replacement(&self, settings: Settings<'_>) -> Result<State, TlsError> {
        let new = State::load(settings)?.with_alpn(&self.alpn_protocols);
        let allows_other_names = settings::flag(settings, "ssl.allow.dn.changes")?;
        let allows_fewer_names = settings::flag(settings, "ssl.allow.san.changes")?;
        if let (Some(old), Some(new)) = (&self.state.load().stores.keystore, &new.stores.keystore) {
            old.check_replacement(new, allows_other_names, allows_fewer_names)?;
        }
        Ok(new)
    }

    pub(crate) fn config(&self) -> Arc<ServerConfig> {
        Arc::clone(self.state.load().acceptor.config())
    }

    /// Returns whether a store file has changed since it was loaded.
    #[must_use]
    pub fn has_changed_files(&self) -> bool {
        self.state.load().stores.have_changed()
    }

    /// Returns the earliest expiration time of the server's leaf certificates, in seconds since the
    /// Unix epoch.
    #[must_use]
    pub fn expires_at_s(&self) -> Option<i64> {
        let state = self.state.load();
        let entries = state.stores.keystore.as_ref()?.entries.iter();
        entries
            .filter_map(|entry| Some(Details::read(entry.chain.first()?.der())?.not_after_s))
            .min()
    }

    /// Performs the handshake with a client. The caller must apply a timeout.
    ///
    /// # Errors
    /// Fails if the connection is lost or the handshake is rejected (see [`TlsFailure::of`]). A
    /// rejected client is sent an alert with the reason.
    pub async fn accept<S>(&self, stream: S) -> io::Result<ServerStream<S>>
    where
        S: AsyncRead + AsyncWrite + Unpin + Send,
    {
        let accepted = self.state.load().acceptor.accept(stream).into_fallible();
        match accepted.await {
            Ok(stream) => Ok(stream),
            Err((error, mut stream)) => {
                if TlsFailure::of(&error).is_some() {
                    close_after_alert(&mut stream).await;
                }
                Err(TlsFailure::explain(error))
            }
        }
    }

    /// Returns the principal from the client certificate, or `User:ANONYMOUS` if there is no
    /// certificate.
    ///
    /// # Errors
    /// Fails if no rule in `ssl.principal.mapping.rules` matches. The caller must then close the
    /// connection.
    pub fn principal<S>(&self, stream: &ServerStream<S>) -> Result<Principal, TlsError> {
        let certificates = stream.get_ref().1.peer_certificates().unwrap_or_default();
        self.map_principal(certificates.first().map(|leaf| leaf.as_ref()))
    }

    /// Like [`principal`](Self::principal), but for a `Session`.
    ///
    /// # Errors
    /// Same as [`principal`](Self::principal).
    pub fn principal_of(&self, session: &Session) -> Result<Principal, TlsError> {
        self.map_principal(session.certificate())
    }

    fn map_principal(&self, certificate: Option<&[u8]>) -> Result<Principal, TlsError> {
        let leaf = certificate.and_then(|leaf| Certificate::from_der(leaf.to_vec()).ok());
        match leaf {
            Some(leaf) => Ok(Principal::user(&self.state.load().rules.apply(&leaf.subject())?)),
            None => Ok(Principal::anonymous()),
        }
    }
}

/// Closes a connection gracefully, so that the peer can read the alert. Closing with unread input
/// would cause a TCP reset.
pub(crate) async fn close_after_alert<S: AsyncRead + AsyncWrite + Unpin>(stream: &mut S) {
    // The peer may already have disconnected.
    let _ = tokio::time::timeout(DRAIN_TIMEOUT, read_to_end(stream)).await;
}

async fn read_to_end<S: AsyncRead + AsyncWrite + Unpin>(stream: &mut S) {
    if stream.shutdown().await.is_ok() {
        let mut buffer = [0; 1024];
        let mut bytes = 0;
        while bytes < DRAIN_BYTES_MAX {
            match stream.read(&mut buffer).await {
                Ok(0) | Err(_) => return,
                Ok(read) => bytes += read,
            }
        }
    }
}
