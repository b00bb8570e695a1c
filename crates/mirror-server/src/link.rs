//! One mirror on this broker. A change of its settings replaces the link.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_mirror::command::{Change, Command, Outcome};
use ottla_mirror::config::MirrorConfig;
use ottla_mirror::protocol::RequestError;
use ottla_mirror::state::Mirror;
use parking_lot::Mutex;

use crate::compare::Suspended;
use crate::copying::Copies;
use crate::host::HostParts;
use crate::schemas;
use crate::source::Source;

/// The state that a mirror's tasks and requests share.
pub(crate) struct Link {
    pub host: Arc<HostParts>,
    pub name: String,
    pub id: u64,
    pub config: MirrorConfig,
    pub source: Source,
    pub copies: Copies,
    pub comparisons: Suspended,
    pub schemas: schemas::Progress,
    /// One lock for each `Part`, held while the part is copied, so that an older state of the source
    /// never overwrites a newer one.
    pub round_locks: [tokio::sync::Mutex<()>; 4],
    /// The error of each part whose last round has failed.
    pub round_errors: Mutex<BTreeMap<&'static str, String>>,
    /// The groups whose own offsets the source has overtaken, as of the last round, with the details.
    pub overtaken_groups: Mutex<BTreeMap<String, String>>,
}

impl Link {
    pub fn new(host: &Arc<HostParts>, name: &str, mirror: &Mirror) -> Result<Self, String> {
        Ok(Self {
            host: Arc::clone(host),
            name: name.to_owned(),
            id: mirror.id,
            config: MirrorConfig::new(&mirror.properties, &mirror.started)?,
            source: Source::new(Arc::clone(host), name, mirror.properties.clone()),
            copies: Copies::default(),
            comparisons: Suspended::default(),
            schemas: schemas::Progress::default(),
            round_locks: Default::default(),
            round_errors: Mutex::default(),
            overtaken_groups: Mutex::default(),
        })
    }

    /// Has the controller change this mirror, and waits until this broker has seen the change.
    pub async fn change(&self, change: Change) -> Result<Outcome, RequestError> {
        self.host.execute(&Command { mirror: self.name.clone(), id: self.id, change }).await
    }
}
