//! The failures and changes injected into the company. An event is over when everything is running
//! again.

mod changes;
mod disks;
mod moves;
mod nodes;
mod outages;
mod parts;

use std::path::Path;

use crate::harness::random::Random;
use crate::life::company::Company;

/// A failure or an operational change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Event {
    NodeKilled,
    NodeRestarted,
    NodeCutOff,
    AllNodesStopped,
    NodeUnregistered,
    DiskFull,
    DiskReplaced,
    StreamsKilled,
    StreamsRestarted,
    StreamsMoved,
    StreamsCutOff,
    SqlKilled,
    SqlRestarted,
    SqlRestartedWithoutRegistry,
    SqlMoved,
    SqlCutOff,
    ConnectKilled,
    ConnectRestarted,
    ConnectMoved,
    ConnectCutOff,
    RegistryKilled,
    RegistryRestarted,
    RegistryMoved,
    RegistryCutOff,
    ReadersKilled,
    ReadersRestarted,
    ColumnAdded,
    ColumnAddedWithoutRegistry,
    TopicAdded,
    PartitionsAdded,
    CertificatesChanged,
    PasswordsChanged,
}

const ALL: [Event; 32] = [
    Event::NodeKilled,
    Event::NodeRestarted,
    Event::NodeCutOff,
    Event::AllNodesStopped,
    Event::NodeUnregistered,
    Event::DiskFull,
    Event::DiskReplaced,
    Event::StreamsKilled,
    Event::StreamsRestarted,
    Event::StreamsMoved,
    Event::StreamsCutOff,
    Event::SqlKilled,
    Event::SqlRestarted,
    Event::SqlRestartedWithoutRegistry,
    Event::SqlMoved,
    Event::SqlCutOff,
    Event::ConnectKilled,
    Event::ConnectRestarted,
    Event::ConnectMoved,
    Event::ConnectCutOff,
    Event::RegistryKilled,
    Event::RegistryRestarted,
    Event::RegistryMoved,
    Event::RegistryCutOff,
    Event::ReadersKilled,
    Event::ReadersRestarted,
    Event::ColumnAdded,
    Event::ColumnAddedWithoutRegistry,
    Event::TopicAdded,
    Event::PartitionsAdded,
    Event::CertificatesChanged,
    Event::PasswordsChanged,
];

impl Event {
    /// Returns whether this system can inject the event.
    fn is_possible(self, company: &Company) -> bool {
        match self {
            Self::NodeCutOff
            | Self::StreamsCutOff
            | Self::SqlCutOff
            | Self::ConnectCutOff
            | Self::RegistryCutOff
            | Self::ColumnAddedWithoutRegistry => company.network.is_some(),
            Self::DiskFull => company.disk.is_some(),
            _ => true,
        }
    }

    /// Injects the event.
    #[track_caller]
    pub fn inject(self, company: &mut Company, random: &mut Random) {
        match self {
            Self::NodeKilled => nodes::kill(company, random),
            Self::NodeRestarted => nodes::restart(company, random),
            Self::NodeCutOff => outages::cut_off_node(company, random),
            Self::AllNodesStopped => outages::stop_all_nodes(company),
            Self::NodeUnregistered => disks::unregister(company, random),
            Self::DiskFull => disks::fill(company),
            Self::DiskReplaced => disks::replace(company, random),
            Self::StreamsKilled => parts::kill_streams(company),
            Self::StreamsRestarted => parts::restart_streams(company),
            Self::StreamsMoved => moves::streams(company),
            Self::StreamsCutOff => outages::cut_off_streams(company),
            Self::SqlKilled => parts::kill_sql(company),
            Self::SqlRestarted => parts::restart_sql(company),
            Self::SqlRestartedWithoutRegistry => outages::restart_sql_without_registry(company),
            Self::SqlMoved => moves::sql(company),
            Self::SqlCutOff => outages::cut_off_sql(company),
            Self::ConnectKilled => parts::kill_connect(company),
            Self::ConnectRestarted => parts::restart_connect(company),
            Self::ConnectMoved => moves::connect(company),
            Self::ConnectCutOff => outages::cut_off_connect(company),
            Self::RegistryKilled => parts::kill_registry(company),
            Self::RegistryRestarted => parts::restart_registry(company),
            Self::RegistryMoved => moves::registry(company),
            Self::RegistryCutOff => outages::cut_off_registry(company),
            Self::ReadersKilled => parts::kill_readers(company),
            Self::ReadersRestarted => parts::restart_readers(company),
            Self::ColumnAdded => changes::add_column(company),
            Self::ColumnAddedWithoutRegistry => outages::add_column_without_registry(company),
            Self::TopicAdded => changes::add_topic(company),
            Self::PartitionsAdded => changes::add_partitions(company, random),
            Self::CertificatesChanged => changes::change_certificates(company),
            Self::PasswordsChanged => changes::change_passwords(company),
        }
    }
}

/// Upgrades to another release: first the nodes one by one, then each server. There is only one SQL
/// server, so SQL is briefly unavailable.
pub fn upgrade(company: &mut Company, program: &Path) {
    for id in 1..=3 {
        company.cluster.restart_as(id, program);
        nodes::all_in_sync(company);
    }
    company.cluster.tool("features", &["upgrade", "--release-version", "4.4"]);
    for part in [&mut company.registry, &mut company.sql, &mut company.connect] {
        part.process.stop();
        program.clone_into(&mut part.process.program);
    }
    company.start_registry();
    company.start_sql();
    company.start_connect();
}

/// Returns the events that this system can inject, in a seeded order. `only` restricts them to the
/// given name prefixes.
pub fn shuffled(company: &Company, random: &mut Random, only: Option<&str>) -> Vec<Event> {
    let is_selected = |event: &Event| {
        let name = format!("{event:?}");
        only.is_none_or(|only| only.split(',').any(|start| name.starts_with(start)))
    };
    let mut events: Vec<Event> = ALL.into_iter().filter(is_selected).collect();
    assert!(!events.is_empty(), "no matching event; available events: {ALL:?}");
    events.retain(|event| event.is_possible(company));
    assert!(
        !events.is_empty(),
        "{only:?} needs a network or a disk that this system does not provide"
    );
    for end in (1..events.len()).rev() {
        events.swap(end, random.below(end + 1));
    }
    events
}
