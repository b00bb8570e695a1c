//! `/topics/NAME/…`: the shared layout and router of a topic's pages.

mod configuration;
mod flow;
mod groups;
mod messages;
mod partitions;
mod permissions;
mod schema;

use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt as _;
use maud::{Markup, html};
use ottla_client::admin::TopicRef;
use ottla_client::cluster::{PartitionMetadata, TopicMetadata, Topics};
use ottla_client::{ApiError, ErrorCode};
use ottla_cluster_view::figures::{count, counted};
use ottla_cluster_view::rights::Rights;
use ottla_cluster_view::topics::{led_partitions, offsets};
use tokio::time::timeout;

use crate::parts::layout::tabs;
use crate::refusal::Refusal;
use crate::visit::{Answer, Visit};

/// Each tab's label and the last segment of its URL.
const TABS: [(&str, &str); 7] = [
    ("Messages", ""),
    ("Partitions", "partitions"),
    ("Groups", "groups"),
    ("Schema", "schema"),
    ("Configuration", "config"),
    ("Permissions", "permissions"),
    ("Flow", "flow"),
];

/// Maximum time that a page waits for the record count.
const COUNT_TIMEOUT: Duration = Duration::from_millis(150);

/// A topic that exists, and that the user may describe.
pub(super) struct Topic {
    pub(super) name: Arc<str>,
    pub(super) metadata: TopicMetadata,
    pub(super) rights: Rights,
    /// Total number of offsets in all partitions, or `None` if the leaders did not respond in time.
    records: Option<i64>,
}

pub(super) async fn show(visit: &Visit, name: &str, page: &str) -> Answer {
    let topic = &Topic::find(visit, name).await?;
    let shown = match page {
        "partitions" => partitions::show(visit, topic).boxed(),
        "groups" => groups::show(visit, topic).boxed(),
        "schema" => schema::show(visit, topic).boxed(),
        "config" => configuration::show(visit, topic).boxed(),
        "permissions" => permissions::show(visit, topic).boxed(),
        "flow" => flow::show(visit, topic).boxed(),
        page => messages::show(visit, topic, page).boxed(),
    };
    // Render the error inside the topic layout, so that the other tabs remain reachable.
    shown.await.or_else(|refusal| {
        if refusal.login.is_some() {
            return Err(refusal);
        }
        let mut response = topic.page(visit, html! { (refusal) })?;
        *response.status_mut() = refusal.status;
        Ok(response)
    })
}

pub(super) async fn change(visit: &Visit, name: &str, page: &str) -> Answer {
    let topic = &Topic::find(visit, name).await?;
    match page {
        "partitions" => partitions::change(visit, topic).boxed().await,
        "config" => configuration::change(visit, topic).boxed().await,
        "permissions" => permissions::change(visit, topic).boxed().await,
        page => messages::change(visit, topic, page).boxed().await,
    }
}

impl Topic {
    async fn find(visit: &Visit, name: &str) -> Result<Self, Refusal> {
        const PARTITIONS_A_RESPONSE: i32 = 2000;
        let topics = [TopicRef::Name(name.to_owned())];
        let described = visit.admin().describe_topics(&topics, PARTITIONS_A_RESPONSE).await?;
        let unknown = || Refusal::from(ApiError::new(ErrorCode::UnknownTopicOrPartition));
        let described = described.into_iter().next().ok_or_else(unknown)?.1?;
        let image = visit
            .admin()
            .cluster()
            .refresh(Topics::Named { names: &[name], create: false })
            .await?;
        let metadata = image.topic(name).ok_or_else(unknown)?.clone();
        let partitions: Vec<_> = led_partitions(&metadata).collect();
        let ranges = timeout(COUNT_TIMEOUT, offsets(visit.admin(), &partitions))
            .await
            .ok()
            .and_then(Result::ok);
        let ranges = ranges.filter(|ranges| ranges.len() == metadata.partitions.len());
        let records =
            ranges.map(|ranges| ranges.values().map(|range| range.end - range.start).sum());
        let rights = Rights(described.authorized_operations);
        Ok(Self { name: name.into(), metadata, rights, records })
    }

    /// Renders `content` below the topic's summary and tabs.
    pub(super) fn page(&self, visit: &Visit, content: Markup) -> Answer {
        let step = visit.asked.path.get(2).map_or("", String::as_str);
        let (current, _) = TABS.into_iter().find(|(_, known)| *known == step).unwrap_or(TABS[0]);
        let links = TABS.map(|(name, step)| match step {
            "" => (name, visit.to().topic(&self.name)),
            step => (name, visit.to().page(&["topics", &self.name, step])),
        });
        visit.page(
            &self.name,
            html! {
                p.facts {
                    @if let Some(records) = self.records { span { (counted(records, "record")) } }
                    span { (counted(self.metadata.partitions.len(), "partition")) }
                    span { "replicas: " (replication(&self.metadata)) }
                }
                (tabs("Topic", &links, current))
                (content)
            },
        )
    }
}

/// Returns whether the responding broker knows the topic.
pub(super) async fn exists(visit: &Visit, name: &str) -> bool {
    let image =
        visit.admin().cluster().refresh(Topics::Named { names: &[name], create: false }).await;
    image.is_ok_and(|image| image.topic(name).is_some())
}

/// Renders the replication factor and the worst replica status.
pub(super) fn replication(topic: &TopicMetadata) -> Markup {
    let having = |fault: fn(&PartitionMetadata) -> bool| {
        topic.partitions.iter().filter(|one| fault(one)).count()
    };
    let offline = having(|partition| partition.leader.is_none());
    let behind = having(|partition| partition.in_sync.len() < partition.replicas.len());
    let replicas = topic.partitions.first().map_or(0, |partition| partition.replicas.len());
    html! {
        (count(replicas))
        @if offline > 0 { ", " span.bad { (counted(offline, "partition")) " without a leader" } }
        @else if behind > 0 { ", " span.warn { (counted(behind, "partition")) " not in sync" } }
        @else if replicas > 1 { ", " span.good { "in sync" } }
    }
}
