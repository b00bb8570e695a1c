//! Warns when an at-least-once aggregate resumes after a crash.
//!
//! A clean shutdown removes a server's members from the query's group. A member that has this
//! server's client ID before the query starts was therefore left behind by a crash. The default
//! client ID contains the process ID, which Kafka Streams keeps in the state directory.

use ottla_client::Admin;
use ottla_sql::engine::PersistentQuery;
use ottla_streams::KafkaStreams;

use super::PROGRESS_TIMEOUT;

/// Logs the warning if it applies. Must be called before `streams` starts, because starting removes
/// the members of the last run.
pub(super) async fn warn_about_repeated_rows(
    admin: &Admin,
    query: &PersistentQuery,
    streams: &KafkaStreams,
) {
    // A configured client ID may be shared with other servers.
    let has_own_client_id = query.config.get("client.id").is_none_or(str::is_empty);
    if !query.has_aggregate || query.config.is_exactly_once() || !has_own_client_id {
        return;
    }
    let Some(client_id) = client_id(streams) else { return };
    let members = dynamic_members(admin, query.config.application_id());
    // The query starts without the warning if the group's coordinator is unavailable.
    let members = tokio::time::timeout(PROGRESS_TIMEOUT, members).await.unwrap_or_default();
    if members.iter().any(|member| member.starts_with(&client_id)) {
        tracing::warn!(
            query = %query.id,
            "an at-least-once aggregate is resuming after a crash and may count rows twice; set \
             processing.guarantee=exactly_once_v2 to prevent this"
        );
    }
}

fn client_id(streams: &KafkaStreams) -> Option<String> {
    let mut tags = streams.metrics().into_iter().flat_map(|metric| metric.tags);
    tags.find(|(name, _)| *name == "client-id").map(|(_, id)| id)
}

/// Returns the client IDs of a group's members, under either group protocol. Static members are
/// omitted, because they stay in the group after a clean shutdown.
async fn dynamic_members(admin: &Admin, group: &str) -> Vec<String> {
    let groups = [group.to_owned()];
    let (classic, streams) =
        tokio::join!(admin.describe_groups(&groups), admin.describe_streams_groups(&groups, false));
    let mut client_ids = Vec::new();
    for description in classic.into_iter().flatten().filter_map(|(_, outcome)| outcome.ok()) {
        let members = description.members.into_iter().filter(|member| member.instance_id.is_none());
        client_ids.extend(members.map(|member| member.client_id));
    }
    for description in streams.into_iter().flatten().filter_map(|(_, outcome)| outcome.ok()) {
        let members =
            description.group.members.into_iter().filter(|member| member.instance_id.is_none());
        client_ids.extend(members.map(|member| member.client_id));
    }
    client_ids
}
