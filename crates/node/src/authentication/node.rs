//! All that protects the listeners of a node, from its start on.

use std::sync::{Arc, OnceLock};

use ottla_broker::accounts::delegation_tokens;
use ottla_broker::metrics::history::CertificateSource;
use ottla_broker::{Accounts as StoredAccounts, ValuesCheck};
use ottla_connection::Security;
use ottla_metadata::MetadataImage;
use ottla_metadata::config::{BrokerValues, ServerConfig, Values};
use ottla_security::jaas::LoginFile;
use ottla_supervision::JobMonitor;
use ottla_wire::additions::Certificate;
use tokio::sync::Notify;

use super::core_files;
use super::credentials::{BROKERS, CONTROLLERS, PeerListener, PeerStores};
use super::follow::{Followers, follow_changes};
use super::listener::ListenerAuthentication;
use super::login_file;
use super::logins::LoginParts;
use super::protocol::{ProtocolMap, SecurityProtocol};
use crate::controller::bootstrap::listener_name;
use crate::error::StartError;
use crate::membership::Membership;
use crate::metadata_log::Publish;
use crate::network::{Bound, Endpoints, SecuredListeners};
use crate::node::NodeContext;

/// The cluster's metadata as this node has it now.
pub(crate) type ImageSource = Arc<dyn Fn() -> Arc<MetadataImage> + Send + Sync>;

/// TLS and login of this node's connections to others.
#[derive(Default)]
pub(crate) struct Peers {
    /// At the listener that brokers use among each other.
    pub brokers: Security,
    /// At controllers.
    pub controllers: Security,
    /// The stores of both.
    pub stores: Vec<PeerStores>,
}

/// The protection of a node's listeners.
pub(crate) struct NodeAuthentication {
    node_id: i32,
    login_file: Option<Arc<LoginFile>>,
    file: Arc<Values>,
    listeners: Vec<Arc<ListenerAuthentication>>,
    /// Set once the metadata log is open.
    image: Arc<OnceLock<ImageSource>>,
    /// Notified when this node's values have changed.
    changed: Arc<Notify>,
    jobs: JobMonitor,
}

impl NodeAuthentication {
    /// Reads the settings of every listener, and their stores.
    ///
    /// # Errors
    /// A setting or a store can't be used.
    pub(crate) fn load(node: &NodeContext<'_>, endpoints: &Endpoints) -> Result<Self, StartError> {
        let NodeContext { config, environment, node_id, .. } = *node;
        let file = Arc::new(config.values().clone());
        let image = Arc::<OnceLock<ImageSource>>::default();
        let (known, values, clock) =
            (Arc::clone(&image), Arc::clone(&file), Arc::clone(&environment.clock));
        let random = Arc::clone(&environment.random);
        let stored = move || {
            let image = known.get()?();
            let values = BrokerValues::new(Arc::clone(&values), node_id, &image);
            let seed = [random.next_u64(), random.next_u64()];
            Some(StoredAccounts::new(image, delegation_tokens(&values), clock.now_ms(), seed))
        };
        let login_file = login_file::read(environment.disk.as_ref())?.map(Arc::new);
        let parts = LoginParts {
            clock: Arc::clone(&environment.clock),
            random: Arc::clone(&environment.random),
            disk: Arc::clone(&environment.disk),
            jobs: environment.jobs.clone(),
            stored: Arc::new(stored),
            file: login_file.clone(),
        };
        let endpoints = endpoints.broker.iter().chain(&endpoints.controller);
        let listeners = endpoints.map(|endpoint| {
            ListenerAuthentication::load(endpoint, &config.listener(&endpoint.name), &parts)
                .map(Arc::new)
        });
        let listeners = listeners.collect::<Result<Vec<_>, _>>()?;
        if listeners.iter().any(|listener| listener.protocol != SecurityProtocol::Plaintext) {
            core_files::forbid();
        }
        Ok(Self {
            node_id,
            login_file,
            file,
            listeners,
            image,
            changed: Arc::default(),
            jobs: parts.jobs,
        })
    }

    /// Reads this node's own credentials for other nodes. A node by itself starts without them, too.
    ///
    /// # Errors
    /// They are needed, and can't be used.
    pub(crate) fn peers(
        &self,
        config: &ServerConfig,
        endpoints: &Endpoints,
        membership: Membership,
    ) -> Result<Peers, StartError> {
        let mut stores = Vec::new();
        let mut security_at = |listener: PeerListener<'_>| {
            let (name, values) = (listener.name, config.listener(listener.name));
            // Controllers may have settings of their own; brokers are all alike.
            let mut alike = self.listeners.iter().filter(|_| listener.mechanism_key == BROKERS);
            let own = alike.find(|own| own.name == name).and_then(|own| own.tls.as_ref());
            match listener.security(&values, self.login_file.as_deref(), own) {
                Err(error) if membership.is_by_itself => {
                    tracing::info!(
                        listener = name,
                        reason = error.detail,
                        "this node could not connect to others"
                    );
                    Ok(Security::default())
                }
                outcome => {
                    let security = outcome?;
                    stores.extend(PeerStores::new(name, &security, &values));
                    Ok(security)
                }
            }
        };
        let mut peers = Peers::default();
        if membership.may_have_peers {
            let name = &listener_name(config).to_ascii_uppercase();
            let protocol = ProtocolMap::new(config)?.of(name)?;
            let listener = PeerListener { name, protocol, mechanism_key: CONTROLLERS };
            peers.controllers = security_at(listener)?;
        }
        let brokers = endpoints.broker.iter();
        for own in brokers.filter(|endpoint| endpoint.name == endpoints.inter_broker) {
            let (name, protocol) = (own.name.as_str(), own.protocol);
            peers.brokers = security_at(PeerListener { name, protocol, mechanism_key: BROKERS })?;
        }
        peers.stores = stores;
        Ok(peers)
    }

    /// Has logins look up their accounts in the metadata, and everything with stores follow their changes.
    pub(crate) fn follow(&self, image: ImageSource, peers: Vec<PeerStores>) {
        // A node has one metadata log.
        let _ = self.image.set(Arc::clone(&image));
        let (file, node_id) = (Arc::clone(&self.file), self.node_id);
        let values = move || BrokerValues::new(Arc::clone(&file), node_id, &image());
        let followers = Followers { listeners: self.listeners.clone(), peers };
        follow_changes(followers, values, Arc::clone(&self.changed), &self.jobs);
    }

    /// The protection of each listener.
    pub(crate) fn listeners(&self) -> Vec<Arc<ListenerAuthentication>> {
        self.listeners.clone()
    }

    /// The way to the certificates that the listeners show, which may be replaced while the node runs.
    pub(crate) fn certificates(&self) -> CertificateSource {
        let listeners = self.listeners();
        Box::new(move || {
            let certificates = listeners.iter().filter_map(|listener| {
                let expires_at_ms = listener.tls.as_ref()?.expires_at_s()?.saturating_mul(1000);
                Some(Certificate { listener: listener.name.clone(), expires_at_ms })
            });
            certificates.collect()
        })
    }

    /// Applies values that were set at run time, before clients come.
    pub(crate) fn apply(&self, image: &MetadataImage) {
        let values = BrokerValues::new(Arc::clone(&self.file), self.node_id, image);
        for listener in &self.listeners {
            // The task that follows changes reports a failure.
            listener.follow(&values.listener(&listener.name));
        }
    }

    /// The check of changes that an administrator wants to make to this node's values.
    pub(crate) fn check(&self) -> ValuesCheck {
        let (file, node_id) = (Arc::clone(&self.file), self.node_id);
        let (image, changed) = (Arc::clone(&self.image), Arc::clone(&self.changed));
        let listeners = self.listeners.clone();
        Box::new(move |then| {
            let Some(image) = image.get() else { return Ok(()) };
            let now = BrokerValues::new(Arc::clone(&file), node_id, &image());
            listeners.iter().try_for_each(|listener| listener.check(&now, then))?;
            // The same path again means a changed file.
            changed.notify_one();
            Ok(())
        })
    }

    /// Has listeners apply changed values at once, after `publish`.
    pub(crate) fn noticing(&self, mut publish: Publish) -> Publish {
        let changed = Arc::clone(&self.changed);
        Box::new(move |image, delta| {
            publish(image, delta);
            if !delta.changes().configs.is_empty() {
                changed.notify_one();
            }
        })
    }

    /// Gives each bound listener its protection.
    pub(crate) fn protect(&self, bound: Vec<Bound>) -> SecuredListeners {
        let protected = bound.into_iter().map(|bound| {
            let own = self.listeners.iter().find(|security| security.name == bound.endpoint.name);
            let own = own.expect("every endpoint of the configuration has one");
            (bound, Arc::clone(own))
        });
        protected.collect()
    }
}
