//! Revokes the sessions of a SCRAM credential or a delegation token when it is deleted.
//!
//! A new password revokes nothing, so that passwords can be rotated without downtime.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, OnceLock};

use ottla_metadata::{MetadataDelta, MetadataImage};
use ottla_security::sasl::{Login, LoginCredential, Mechanism};
use ottla_security::scram::ScramMechanism;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::node::ImageSource;

/// A credential in the cluster metadata.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum StoredCredential {
    Scram { mechanism: ScramMechanism, user: String },
    DelegationToken { id: String },
}

impl StoredCredential {
    /// Returns the credential that a client presented, if the cluster stores it.
    pub(crate) fn from_login(mechanism: Mechanism, login: &Login) -> Option<Self> {
        match (&login.credential, mechanism) {
            (LoginCredential::DelegationToken(token), _) => {
                Some(Self::DelegationToken { id: token.id.clone() })
            }
            (LoginCredential::Password, Mechanism::Scram(mechanism)) => {
                Some(Self::Scram { mechanism, user: login.principal.name().to_owned() })
            }
            _ => None,
        }
    }

    fn exists(&self, image: &MetadataImage) -> bool {
        match self {
            Self::Scram { mechanism, user } => {
                image.security.scram.contains_key(&(mechanism.code(), user.clone()))
            }
            Self::DelegationToken { id } => image.security.delegation_tokens.contains_key(id),
        }
    }
}

impl fmt::Display for StoredCredential {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Scram { mechanism, user } => {
                write!(formatter, "{} credential of {user}", Mechanism::Scram(*mechanism))
            }
            Self::DelegationToken { id } => write!(formatter, "delegation token {id}"),
        }
    }
}

/// A node's sessions that depend on a stored credential.
pub(crate) struct OpenSessions {
    /// The metadata in which clients are authenticated.
    image: Arc<OnceLock<ImageSource>>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    published: Option<Arc<MetadataImage>>,
    /// Each session's credential and revocation signal, by connection ID.
    sessions: BTreeMap<u64, (StoredCredential, watch::Sender<bool>)>,
}

impl OpenSessions {
    pub(super) fn new(image: Arc<OnceLock<ImageSource>>) -> Self {
        Self { image, state: Mutex::default() }
    }

    /// Starts tracking a connection that has just authenticated.
    pub(crate) fn open(
        self: &Arc<Self>,
        connection_id: u64,
        credential: StoredCredential,
    ) -> OpenSession {
        let signal = watch::Sender::new(false);
        let session = OpenSession { sessions: Arc::clone(self), connection_id, signal };
        session.set_credential(credential);
        session
    }

    /// Revokes the sessions whose credentials are gone.
    pub(super) fn publish(&self, image: &Arc<MetadataImage>, delta: &MetadataDelta) {
        let mut state = self.state.lock();
        state.published = Some(Arc::clone(image));
        if !delta.changes().scram && !delta.changes().delegation_tokens {
            return;
        }
        let Some(image) = self.newest_image(&state) else { return };
        let mut revoked = BTreeMap::<&StoredCredential, usize>::new();
        for (credential, signal) in state.sessions.values() {
            if !credential.exists(&image) && !signal.send_replace(true) {
                *revoked.entry(credential).or_default() += 1;
            }
        }
        for (credential, connections) in revoked {
            tracing::info!(connections, "closing the connections of the deleted {credential}");
        }
    }

    /// Returns the newer of the two images. A change can reach either of them first.
    fn newest_image(&self, state: &State) -> Option<Arc<MetadataImage>> {
        let current = self.image.get().map(|image| image());
        let images = current.into_iter().chain(state.published.clone());
        images.max_by_key(|image| image.provenance.offset)
    }
}

/// A connection's entry in [`OpenSessions`], which is removed when this value is dropped.
pub(crate) struct OpenSession {
    sessions: Arc<OpenSessions>,
    connection_id: u64,
    signal: watch::Sender<bool>,
}

impl OpenSession {
    /// Records the credential of the latest authentication, which may just have been deleted.
    pub(crate) fn set_credential(&self, credential: StoredCredential) {
        let mut state = self.sessions.state.lock();
        if self.sessions.newest_image(&state).is_some_and(|image| !credential.exists(&image)) {
            self.signal.send_replace(true);
        }
        state.sessions.insert(self.connection_id, (credential, self.signal.clone()));
    }

    /// Returns true once the credential has been deleted.
    pub(crate) fn is_revoked(&self) -> bool {
        *self.signal.borrow()
    }

    /// Returns a future that resolves once the credential has been deleted.
    pub(crate) fn revoked(&self) -> impl Future<Output = ()> + Send + use<> {
        let mut signal = self.signal.subscribe();
        async move {
            // The signal is closed only after the session has ended.
            let _ = signal.wait_for(|is_revoked| *is_revoked).await;
        }
    }
}

impl Drop for OpenSession {
    fn drop(&mut self) {
        self.sessions.state.lock().sessions.remove(&self.connection_id);
    }
}
