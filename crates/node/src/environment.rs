//! Everything outside the process that a node depends on, so that a simulation can replace it.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_broker::log_levels::LogLevels;
use ottla_broker::request::Interceptor;
use ottla_connection::Tcp;
use ottla_node_network::connections::HostNetwork;
use ottla_object_store::{ObjectStore, OpenError, StoreSettings};
use ottla_supervision::JobMonitor;
use ottla_world::{Clock, Disk, OsRandom, Random, RealDisk};

const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";

/// Opens an object store without sending a request, or explains why the settings are invalid.
pub type StoreOpener =
    Arc<dyn Fn(&StoreSettings) -> Result<Arc<dyn ObjectStore>, OpenError> + Send + Sync>;

/// A node's disk, clock, randomness, network, object storage, log levels and job monitor.
#[derive(Clone)]
pub struct Environment {
    pub disk: Arc<dyn Disk>,
    pub clock: Arc<dyn Clock>,
    pub random: Arc<dyn Random>,
    pub network: Arc<dyn HostNetwork>,
    pub open_store: StoreOpener,
    pub log_levels: Arc<dyn LogLevels>,
    pub jobs: JobMonitor,
    /// Identifies the running kernel, whose page cache all nodes on the machine share. `None` if
    /// the system does not provide an ID.
    pub machine_id: Option<String>,
    /// Receives the broker's requests in a test cluster.
    pub interceptor: Option<Arc<dyn Interceptor>>,
    /// Whether all brokers are running before the first topic is created, as in a test cluster. A
    /// new controller then need not wait for late brokers before it fails over diskless partitions.
    pub brokers_start_together: bool,
}

impl Environment {
    /// Returns the environment that the operating system provides.
    #[must_use]
    #[expect(clippy::disallowed_types, reason = "selects the real clock")]
    pub fn real(log_levels: Arc<dyn LogLevels>) -> Self {
        let clock = Arc::new(ottla_world::SystemClock::default());
        Self {
            disk: Arc::new(RealDisk),
            jobs: JobMonitor::new(clock.clone()),
            clock,
            random: Arc::new(OsRandom),
            network: Arc::new(Tcp),
            open_store: Arc::new(StoreSettings::open),
            log_levels,
            machine_id: std::fs::read_to_string(BOOT_ID).ok().map(|id| id.trim().to_owned()),
            interceptor: None,
            brokers_start_together: false,
        }
    }
}

/// For a process whose log levels cannot be listed or changed at runtime.
#[derive(Clone, Copy, Debug)]
pub struct FixedLogLevels;

impl LogLevels for FixedLogLevels {
    fn all(&self) -> BTreeMap<String, String> {
        BTreeMap::new()
    }

    fn exists(&self, _target: &str) -> bool {
        false
    }

    fn set(&self, _target: &str, _level: Option<&str>) {}
}
