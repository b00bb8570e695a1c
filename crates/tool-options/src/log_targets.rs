//! Former log target names that scripts and configurations still use.

use std::borrow::Cow;

/// Pairs of former and current names. If one name is a prefix of another, the longer name comes
/// first.
const FORMER: &[(&str, &str)] = &[
    ("ottla::start::beside", "ottla::start::embedded"),
    ("ottla::start::http_part", "ottla::start::http_service"),
    ("ottla::start::log_bounds", "ottla::start::log_limits"),
    ("ottla::start::own_client", "ottla::start::local_client"),
    ("ottla_broker::security", "ottla_broker::authorization"),
    (
        "ottla_broker::shares::dead_letters::originals",
        "ottla_broker::shares::dead_letters::source_records",
    ),
    ("ottla_broker::shares::keeper", "ottla_broker::shares::task"),
    ("ottla_cluster::connection", "ottla_connection"),
    ("ottla_cluster", "ottla_client_core"),
    ("ottla_command_line", "ottla_tool_options"),
    ("ottla_connect::runtime::acknowledged", "ottla_connect::runtime::submitted_records"),
    ("ottla_connectors::cdc", "ottla_connectors_cdc"),
    ("ottla_connectors::clickhouse", "ottla_connectors_clickhouse"),
    ("ottla_connectors::jdbc", "ottla_connectors_jdbc"),
    ("ottla_connectors::mongodb", "ottla_connectors_mongodb"),
    ("ottla_connectors::mysql", "ottla_connectors_mysql"),
    ("ottla_connectors::opensearch", "ottla_connectors_opensearch"),
    ("ottla_connectors::postgres", "ottla_connectors_postgres"),
    ("ottla_connectors::redis", "ottla_connectors_redis"),
    ("ottla_connectors::s3", "ottla_connectors_s3"),
    (
        "ottla_console::pages::brokers::under_way",
        "ottla_web_console::pages::brokers::reassignments",
    ),
    ("ottla_console", "ottla_web_console"),
    ("ottla_coordination::kind", "ottla_coordinator_runtime::shard"),
    ("ottla_coordination::shards", "ottla_coordinator_runtime::runtime"),
    ("ottla_coordination", "ottla_coordinator_runtime"),
    ("ottla_coordinator_runtime::driver", "ottla_coordinator_runtime::loading"),
    ("ottla_coordinator_runtime::gathered", "ottla_coordinator_runtime::batcher"),
    ("ottla_coordinator_runtime::loader", "ottla_coordinator_runtime::loading"),
    ("ottla_coordinator_runtime::serving", "ottla_coordinator_runtime::task"),
    ("ottla_hosting::partitions", "ottla_replicas::replica_manager"),
    ("ottla_hosting", "ottla_replicas"),
    ("ottla_journal::gathered", "ottla_wal::buffer"),
    ("ottla_journal::handle", "ottla_wal::wal"),
    ("ottla_journal::journal", "ottla_wal::wal"),
    ("ottla_journal", "ottla_wal"),
    ("ottla_log::directory::journaled", "ottla_log::directory::wal"),
    ("ottla_log::log::condition", "ottla_log::log::status"),
    ("ottla_log::log::durability::doubt", "ottla_log::log::durability::recovery_marker"),
    ("ottla_log::log::open::lacking", "ottla_log::log::open::wal_replay"),
    ("ottla_log_store", "ottla_diskless"),
    ("ottla_node::authentication::core_files", "ottla_node_network::authentication::core_dumps"),
    ("ottla_node::authentication::logins", "ottla_node_network::authentication::sasl"),
    ("ottla_node::authentication", "ottla_node_network::authentication"),
    ("ottla_node::cluster", "ottla_node::membership"),
    ("ottla_node::controller::metadata_log", "ottla_node::metadata_log::log"),
    ("ottla_node::controller::registration", "ottla_node::membership::controller_registration"),
    ("ottla_node::controller::snapshot_file", "ottla_node::metadata_log::snapshot_file"),
    ("ottla_node::controller::snapshot_store", "ottla_node::metadata_log::snapshot_store"),
    ("ottla_node::controller::snapshots", "ottla_node::metadata_log::snapshot_store"),
    ("ottla_node::network", "ottla_node_network::connections"),
    ("ottla_node::registration", "ottla_node::membership::broker_registration"),
    (
        "ottla_node::remote_storage::duties::take_over",
        "ottla_node::remote_storage::controller_tasks::failover",
    ),
    ("ottla_node::remote_storage::duties", "ottla_node::remote_storage::controller_tasks"),
    ("ottla_node::roles", "ottla_node::membership::roles"),
    ("ottla_node::security::logins", "ottla_node_network::authentication::sasl"),
    ("ottla_node::security::node_security", "ottla_node_network::authentication::node"),
    ("ottla_node::security", "ottla_node_network::authentication"),
    ("ottla_node::upkeep", "ottla_node::scheduler"),
    ("ottla_node::vitals", "ottla_node::health"),
    (
        "ottla_producer::transactions::manager::answers",
        "ottla_producer::transactions::manager::responses",
    ),
    (
        "ottla_registry_converters::json_schema::understand",
        "ottla_registry_converters::json_schema::to_connect",
    ),
    ("ottla_remote_log::metadata::catalogue", "ottla_tiered::metadata::catalog"),
    ("ottla_remote_log", "ottla_tiered"),
    ("ottla_replicas::fetchers::from_store", "ottla_replicas::fetchers::remote_bootstrap"),
    ("ottla_replicas::log_store", "ottla_replicas::object_storage"),
    ("ottla_replicas::partition::journals", "ottla_replicas::partition::wal"),
    ("ottla_replicas::remote::duties", "ottla_replicas::remote::tasks"),
    ("ottla_replicas::remote::rounds", "ottla_replicas::remote::tiering_task"),
    ("ottla_replicas::replica_manager::ending", "ottla_replicas::replica_manager::shutdown"),
    ("ottla_service", "ottla_state_topic"),
    ("ottla_sql_server::earlier", "ottla_sql_server::legacy"),
    ("ottla_sql_server::neighbours", "ottla_sql_server::peers"),
    ("ottla_table_server::catalog::foreign", "ottla_iceberg_server::catalog::external"),
    ("ottla_table_server", "ottla_iceberg_server"),
    ("ottla_terminal", "ottla_tool_options"),
    ("ottla_traffic", "ottla_console_tools"),
];

/// Returns the current name of a log target that may have been renamed.
#[must_use]
pub fn present(target: &str) -> Cow<'_, str> {
    let renamed = FORMER.iter().find_map(|(former, present)| {
        let rest = target.strip_prefix(former)?;
        let is_whole_name = !rest.starts_with(|next: char| next.is_alphanumeric() || next == '_');
        is_whole_name.then(|| format!("{present}{rest}"))
    });
    // A module may have been renamed after its crate.
    renamed.map_or(Cow::Borrowed(target), |name| Cow::Owned(present(&name).into_owned()))
}

/// Returns the former names of a log target.
pub fn former_names(target: &str) -> impl Iterator<Item = String> {
    FORMER
        .iter()
        .filter_map(move |(former, current)| {
            Some(format!("{former}{}", target.strip_prefix(current)?))
        })
        .filter(move |name| present(name) == target)
}

/// Replaces former target names in an `OTTLA_LOG` filter, a comma-separated list of `target=level`
/// items.
#[must_use]
pub fn present_filter(filter: &str) -> String {
    filter.split(',').map(|item| present(item.trim())).collect::<Vec<_>>().join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn aliases_point_to_current_names() {
        for (former, current) in FORMER {
            assert_eq!(present(former), *current);
        }
    }

    #[test]
    fn former_targets_in_filters_are_replaced() {
        for (given, wanted) in [
            ("info", "info"),
            ("ottla_connectors,ottla_connectors::s3", "ottla_connectors,ottla_connectors_s3"),
            ("ottla_replicas::log_store::jobs", "ottla_replicas::object_storage::jobs"),
            ("ottla_journal=warn,ottla_journal::gathered", "ottla_wal=warn,ottla_wal::buffer"),
            ("ottla_console,ottla_console_tools", "ottla_web_console,ottla_console_tools"),
            ("ottla_log_store::journal=debug", "ottla_diskless::journal=debug"),
            ("info, ottla_hosting=debug", "info,ottla_replicas=debug"),
            (
                "ottla_hosting::partitions::moves=trace",
                "ottla_replicas::replica_manager::moves=trace",
            ),
            ("ottla_hosting::partitions::ending", "ottla_replicas::replica_manager::shutdown"),
            ("ottla_hostings=debug,ottla_cluster", "ottla_hostings=debug,ottla_client_core"),
        ] {
            assert_eq!(present_filter(given), wanted);
        }
    }
}
