//! Sets up authentication for all of a node's listeners at startup and keeps it up to date.

use std::sync::{Arc, OnceLock};

use ottla_broker::accounts::delegation_tokens;
use ottla_broker::metrics::history::CertificateSource;
use ottla_broker::{Accounts as StoredAccounts, ConfigValidator};
use ottla_connection::Security;
use ottla_http_server::StartError;
use ottla_ids::NodeId;
use ottla_metadata::MetadataImage;
use ottla_metadata::config::{BrokerValues, ServerConfig, Values};
use ottla_security::jaas::LoginFile;
use ottla_supervision::JobMonitor;
use ottla_wire::additions::Certificate;
use ottla_world::{Clock, Disk, Random};
use tokio::sync::Notify;

use super::core_dumps;
use super::credentials::{
    BROKER_MECHANISM_KEY, CONTROLLER_MECHANISM_KEY, PeerListener, PeerStores,
};
use super::jaas_file;
use super::kerberos::{Peer, PeerRole, spawn_keytab_monitor, spawn_ticket_monitor};
use super::listener::ListenerAuthentication;
use super::protocol::{ProtocolMap, SecurityProtocol};
use super::reload::{StoreUsers, spawn_reload_task};
use super::sasl::SaslParts;
use super::sessions::OpenSessions;
use crate::Publish;
use crate::config::listener_name;
use crate::connections::{BoundListener, Endpoints, SecuredListeners};

/// Returns this node's current metadata image.
pub type ImageSource = Arc<dyn Fn() -> Arc<MetadataImage> + Send + Sync>;

/// TLS and SASL configuration for connections to other nodes.
#[derive(Default)]
pub struct PeerSecurity {
    /// For the inter-broker listener.
    pub brokers: Security,
    /// For the controller listener.
    pub controllers: Security,
    /// The key stores and trust stores for both listeners.
    pub stores: Vec<PeerStores>,
}

/// The parts of a node's environment that authentication uses.
pub struct AuthenticationParts {
    pub clock: Arc<dyn Clock>,
    pub random: Arc<dyn Random>,
    pub disk: Arc<dyn Disk>,
    pub jobs: JobMonitor,
}

/// Whether a node needs credentials for other nodes.
#[derive(Clone, Copy, Debug)]
pub struct PeerScope {
    /// True if the node can start without credentials.
    pub is_standalone: bool,
    /// True if the node may connect to a controller listener.
    pub may_have_peers: bool,
}

/// The authentication state for all of a node's listeners.
pub struct NodeAuthentication {
    node_id: NodeId,
    jaas_file: Option<Arc<LoginFile>>,
    file: Arc<Values>,
    listeners: Vec<Arc<ListenerAuthentication>>,
    /// Set once the metadata log is open.
    image: Arc<OnceLock<ImageSource>>,
    /// Notified when this node's configuration changes.
    changed: Arc<Notify>,
    sessions: Arc<OpenSessions>,
    jobs: JobMonitor,
}

impl NodeAuthentication {
    /// Loads the settings, key store and trust store of every listener.
    ///
    /// # Errors
    /// A setting or a store is invalid.
    pub fn load(
        config: &ServerConfig,
        node_id: NodeId,
        endpoints: &Endpoints,
        environment: &AuthenticationParts,
    ) -> Result<Self, StartError> {
        let file = Arc::new(config.values().clone());
        let image = Arc::<OnceLock<ImageSource>>::default();
        let known = Arc::clone(&image);
        let values = Arc::clone(&file);
        let clock = Arc::clone(&environment.clock);
        let random = Arc::clone(&environment.random);
        let stored = move || {
            let image = known.get()?();
            let values = BrokerValues::new(Arc::clone(&values), node_id, &image);
            let seed = [random.next_u64(), random.next_u64()];
            Some(StoredAccounts::new(image, delegation_tokens(&values), clock.now_ms(), seed))
        };
        let known = Arc::clone(&image);
        let values = Arc::clone(&file);
        let current_values =
            move || Some(BrokerValues::new(Arc::clone(&values), node_id, &known.get()?()));
        let jaas_file = jaas_file::read(environment.disk.as_ref())?.map(Arc::new);
        let parts = SaslParts {
            clock: Arc::clone(&environment.clock),
            random: Arc::clone(&environment.random),
            disk: Arc::clone(&environment.disk),
            jobs: environment.jobs.clone(),
            stored: Arc::new(stored),
            values: Arc::new(current_values),
            sessions: Arc::new(OpenSessions::new(Arc::clone(&image))),
            replays: Arc::default(),
            file: jaas_file.clone(),
        };
        let endpoints = endpoints.broker.iter().chain(&endpoints.controller);
        let listeners = endpoints
            .map(|endpoint| {
                ListenerAuthentication::load(endpoint, &config.listener(&endpoint.name), &parts)
                    .map(Arc::new)
            })
            .collect::<Result<Vec<_>, _>>()?;
        if listeners.iter().any(|listener| listener.protocol != SecurityProtocol::Plaintext) {
            core_dumps::disable();
        }
        Ok(Self {
            node_id,
            jaas_file,
            file,
            listeners,
            image,
            changed: Arc::default(),
            sessions: parts.sessions,
            jobs: parts.jobs,
        })
    }

    /// Loads the credentials that this node presents to other nodes. A standalone node can start
    /// without them. If they are Kerberos credentials, also starts maintaining their tickets.
    ///
    /// # Errors
    /// The credentials are required but invalid.
    pub fn peers(
        &self,
        config: &ServerConfig,
        endpoints: &Endpoints,
        scope: PeerScope,
    ) -> Result<PeerSecurity, StartError> {
        let mut stores = Vec::new();
        let mut kerberos_peers = Vec::new();
        let mut security_at = |listener: PeerListener<'_>| {
            let name = listener.name;
            let values = config.listener(listener.name);
            // Controllers may be configured differently, but all brokers share the same settings.
            let mut candidates =
                self.listeners.iter().filter(|_| listener.mechanism_key == BROKER_MECHANISM_KEY);
            let own = candidates.find(|own| own.name == name).and_then(|own| own.tls.as_ref());
            match listener.security(&values, self.jaas_file.as_deref(), own) {
                Err(error) if scope.is_standalone => {
                    tracing::info!(
                        listener = name,
                        reason = error.detail,
                        "this node would be unable to connect to other nodes"
                    );
                    Ok(Security::default())
                }
                outcome => {
                    let security = outcome?;
                    stores.extend(PeerStores::new(name, &security, &values));
                    kerberos_peers.extend(security.tokens.kerberos().map(|client| Peer {
                        listener: name.to_owned(),
                        role: if listener.mechanism_key == BROKER_MECHANISM_KEY {
                            PeerRole::Broker
                        } else {
                            PeerRole::Controller
                        },
                        client: Arc::clone(client),
                    }));
                    Ok(security)
                }
            }
        };
        let mut peers = PeerSecurity::default();
        if scope.may_have_peers {
            let name = &listener_name(config).to_ascii_uppercase();
            let protocol = ProtocolMap::new(config)?.protocol_for(name)?;
            let listener = PeerListener { name, protocol, mechanism_key: CONTROLLER_MECHANISM_KEY };
            peers.controllers = security_at(listener)?;
        }
        let brokers = endpoints.broker.iter();
        for own in brokers.filter(|endpoint| endpoint.name == endpoints.inter_broker) {
            let name = own.name.as_str();
            let protocol = own.protocol;
            peers.brokers =
                security_at(PeerListener { name, protocol, mechanism_key: BROKER_MECHANISM_KEY })?;
        }
        peers.stores = stores;
        let image = Arc::clone(&self.image);
        spawn_ticket_monitor(kerberos_peers, image, scope.is_standalone, &self.jobs);
        Ok(peers)
    }

    /// Makes SASL look up accounts in the metadata, and starts watching key stores, trust stores and
    /// keytabs for changes.
    pub fn watch(&self, image: ImageSource, peers: Vec<PeerStores>) {
        // A node has one metadata log.
        let _ = self.image.set(Arc::clone(&image));
        let file = Arc::clone(&self.file);
        let node_id = self.node_id;
        let values = move || BrokerValues::new(Arc::clone(&file), node_id, &image());
        let users = StoreUsers { listeners: self.listeners.clone(), peers };
        spawn_reload_task(users, values, Arc::clone(&self.changed), &self.jobs);
        let kerberos = self.listeners.iter().filter_map(|listener| listener.kerberos().cloned());
        spawn_keytab_monitor(kerberos.collect(), &self.jobs);
    }

    /// Returns the authentication state of each listener.
    pub fn listeners(&self) -> Vec<Arc<ListenerAuthentication>> {
        self.listeners.clone()
    }

    /// Returns a function that lists the listeners' current certificates, which can be replaced at
    /// runtime.
    pub fn certificates(&self) -> CertificateSource {
        let listeners = self.listeners();
        Box::new(move || {
            let certificates = listeners.iter().filter_map(|listener| {
                let expires_at_ms = listener.tls.as_ref()?.expires_at_s()?.saturating_mul(1000);
                Some(Certificate { listener: listener.name.clone(), expires_at_ms })
            });
            certificates.collect()
        })
    }

    /// Applies the dynamic configuration before clients connect.
    pub fn apply(&self, image: &MetadataImage) {
        let values = BrokerValues::new(Arc::clone(&self.file), self.node_id, image);
        for listener in &self.listeners {
            // The reload task reports any failure.
            listener.reload_if_changed(&values.listener(&listener.name));
        }
    }

    /// Returns the validator for dynamic changes to this node's configuration.
    pub fn validator(&self) -> ConfigValidator {
        let file = Arc::clone(&self.file);
        let node_id = self.node_id;
        let image = Arc::clone(&self.image);
        let changed = Arc::clone(&self.changed);
        let listeners = self.listeners.clone();
        Box::new(move |proposed| {
            let Some(image) = image.get() else { return Ok(()) };
            let now = BrokerValues::new(Arc::clone(&file), node_id, &image());
            listeners
                .iter()
                .try_for_each(|listener| listener.validate(&now, proposed))
                .map_err(|error| error.to_string())?;
            // Setting the same path again signals that the file has changed.
            changed.notify_one();
            Ok(())
        })
    }

    /// Wraps `publish` so that listeners apply configuration changes, and close the connections of
    /// deleted credentials, as soon as a change is published.
    pub fn wrap_publish(&self, mut publish: Publish) -> Publish {
        let changed = Arc::clone(&self.changed);
        let sessions = Arc::clone(&self.sessions);
        Box::new(move |image, delta| {
            sessions.publish(image, delta);
            publish(image, delta);
            if !delta.changes().configs.is_empty() {
                changed.notify_one();
            }
        })
    }

    /// Pairs each bound listener with its authentication state.
    pub fn secure(&self, bound: Vec<BoundListener>) -> SecuredListeners {
        let secured = bound.into_iter().map(|bound| {
            let own = self
                .listeners
                .iter()
                .find(|security| security.name == bound.endpoint.name)
                .expect("every configured endpoint has authentication state");
            (bound, Arc::clone(own))
        });
        secured.collect()
    }
}
