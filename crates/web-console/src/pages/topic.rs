//! `/topics/NAME/…`: the shared layout and router for a topic's pages.

mod configuration;
mod flow;
mod groups;
mod iceberg;
mod messages;
mod partitions;
mod permissions;
mod schema;
pub(super) mod summary;
mod validation;

use std::sync::Arc;
use std::time::Duration;

use axum::http::StatusCode;
use futures_util::FutureExt as _;
use futures_util::future::ready;
use maud::{Html, html};
use ottla_client::admin::TopicRef;
use ottla_client::cluster::{TopicMetadata, Topics};
use ottla_client::{ApiError, ErrorCode};
use ottla_cluster_view::authorized_operations::AuthorizedOperations;
use ottla_cluster_view::topics::{offsets, online_partitions};
use tokio::time::timeout;

use self::summary::Summary;
use crate::error::PageError;
use crate::parts::form::TOPIC_ID;
use crate::parts::layout::tabs;
use crate::request_context::{PageResult, RequestContext};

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

/// An existing topic that the user may describe.
pub(super) struct Topic {
    pub(super) name: Arc<str>,
    pub(super) metadata: TopicMetadata,
    pub(super) authorized: AuthorizedOperations,
    /// Total number of offsets in all partitions, or `None` if the leaders did not respond in time.
    records: Option<i64>,
    summary: Summary,
}

pub(super) async fn show(context: &RequestContext, name: &str, page: &str) -> PageResult {
    let mut topic = Topic::find(context, name).await?;
    context.topic_id.get_or_init(|| topic.metadata.topic_id);
    if messages::has_summary(page) {
        topic.summary = Summary::load(context, &topic).await;
    }
    let topic = &topic;
    let shown = match page {
        _ if topic.is_other_than(&context.request.query) => ready(Err(recreated())).boxed(),
        "partitions" => partitions::show(context, topic).boxed(),
        "groups" => groups::show(context, topic).boxed(),
        "schema" => schema::show(context, topic).boxed(),
        "config" => configuration::show(context, topic).boxed(),
        "permissions" => permissions::show(context, topic).boxed(),
        "flow" => flow::show(context, topic).boxed(),
        page => messages::show(context, topic, page).boxed(),
    };
    // Render the error inside the topic layout, so that the other tabs remain reachable.
    shown.await.or_else(|error| {
        if error.login.is_some() {
            return Err(error);
        }
        let mut response = topic.page(context, html! { (error) })?;
        *response.status_mut() = error.status;
        Ok(response)
    })
}

pub(super) async fn submit(context: &RequestContext, name: &str, page: &str) -> PageResult {
    let topic = &Topic::find(context, name).await?;
    if topic.is_other_than(&context.request.form) {
        return Err(PageError::stale("the topic has been deleted and created again"));
    }
    match page {
        "partitions" => partitions::submit(context, topic).boxed().await,
        "config" => configuration::submit(context, topic).boxed().await,
        "permissions" => permissions::submit(context, topic).boxed().await,
        page => messages::submit(context, topic, page).boxed().await,
    }
}

impl Topic {
    async fn find(context: &RequestContext, name: &str) -> Result<Self, PageError> {
        const PARTITIONS_PER_RESPONSE: i32 = 2000;
        let topics = [TopicRef::Name(name.to_owned())];
        let described = context.admin().describe_topics(&topics, PARTITIONS_PER_RESPONSE).await?;
        let unknown = || PageError::from(ApiError::new(ErrorCode::UnknownTopicOrPartition));
        let described = described.into_iter().next().ok_or_else(unknown)?.1?;
        let image = context
            .admin()
            .cluster()
            .refresh(Topics::Named { names: &[name], create: false })
            .await?;
        let metadata = image.topic(name).ok_or_else(unknown)?.clone();
        let partitions: Vec<_> = online_partitions(&metadata).collect();
        let ranges = timeout(COUNT_TIMEOUT, offsets(context.admin(), &partitions))
            .await
            .ok()
            .and_then(Result::ok);
        let ranges = ranges.filter(|ranges| ranges.len() == metadata.partitions.len());
        let records =
            ranges.map(|ranges| ranges.values().map(|range| range.end - range.start).sum());
        let authorized = AuthorizedOperations(described.authorized_operations);
        Ok(Self { name: name.into(), metadata, authorized, records, summary: Summary::default() })
    }

    /// Returns whether a form or a link was made for an earlier topic with this name.
    fn is_other_than(&self, fields: &[(String, String)]) -> bool {
        fields
            .iter()
            .any(|(name, id)| name == TOPIC_ID && *id != self.metadata.topic_id.to_string())
    }

    /// Renders `content` below the topic's summary and tabs.
    pub(super) fn page(&self, context: &RequestContext, content: Html) -> PageResult {
        let segment = context.request.path.get(2).map_or("", String::as_str);
        let (current, _) = TABS.into_iter().find(|(_, known)| *known == segment).unwrap_or(TABS[0]);
        let links = TABS.map(|(name, segment)| match segment {
            "" => (name, context.urls().topic(&self.name)),
            segment => (name, context.urls().page(&["topics", &self.name, segment])),
        });
        context.page(
            &self.name,
            html! {
                (summary::line(context, self))
                (tabs("Topic", &links, current))
                (content)
            },
        )
    }
}

/// Returns the error for a link to a position in an earlier topic with the same name.
fn recreated() -> PageError {
    PageError::new(StatusCode::CONFLICT, "The topic has been deleted and created again.")
        .hint("Its earlier records are gone. The Messages tab shows the new topic.")
}

/// Returns whether the responding broker knows the topic.
pub(super) async fn exists(context: &RequestContext, name: &str) -> bool {
    let image =
        context.admin().cluster().refresh(Topics::Named { names: &[name], create: false }).await;
    image.is_ok_and(|image| image.topic(name).is_some())
}
