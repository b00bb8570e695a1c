//! The summary line of a topic's pages, and the marks that it shares with the list of topics.

use futures_util::future::{OptionFuture, join};
use maud::{Html, html};
use ottla_client::admin::AclOperation;
use ottla_client::cluster::TopicMetadata;
use ottla_cluster_view::format::{count, pluralize};
use ottla_cluster_view::storage::{Sizes, StorageMode, Usage};
use ottla_cluster_view::timeouts::with_timeout;
use ottla_cluster_view::topics::controller::{ControllerView, Replication};
use ottla_cluster_view::topics::features::{Features, Figures};
use ottla_cluster_view::topics::{all_partitions, online_partitions};

use super::{Topic, iceberg, validation};
use crate::pages::topics::summary_settings;
use crate::parts::storage;
use crate::request_context::RequestContext;

/// The facts that a topic's metadata lacks. Those that the user may not see keep their defaults.
#[derive(Default)]
pub(super) struct Summary {
    /// Whether the page's deadline passed first, so that the script has to load the facts.
    pub is_late: bool,
    /// The storage mode, with sizes if the topic uses object storage.
    pub usage: Usage,
    pub features: Features,
    pub figures: Figures,
    pub controller: ControllerView,
}

impl Summary {
    pub(super) async fn load(context: &RequestContext, topic: &Topic) -> Self {
        let topics = [&topic.metadata];
        let loading = join(Self::from_brokers(context, topic), controller_view(context, &topics));
        match context.with_deadline(loading).await {
            Some((summary, controller)) => Self { controller, ..summary },
            None => Self { is_late: true, ..Self::default() },
        }
    }

    async fn from_brokers(context: &RequestContext, topic: &Topic) -> Self {
        if !topic.authorized.may_allow(AclOperation::DescribeConfigs) {
            return Self::default();
        }
        let admin = context.admin();
        let topics = [&topic.metadata];
        let settings = with_timeout("DescribeConfigs", summary_settings(admin, &topics));
        let entries = settings.await.unwrap_or_default().remove(&*topic.name).unwrap_or_default();
        let mode = StorageMode::from_settings(&entries);
        let features = Features::from_settings(&topic.name, &entries);
        let online: Vec<_> = online_partitions(&topic.metadata).collect();
        let sizes = mode.uses_object_storage().then(|| Sizes::fetch(admin, Some(&online)));
        let figures = features.have_figures().then(|| Figures::fetch(admin, &topic.metadata));
        let (sizes, figures) = join(OptionFuture::from(sizes), OptionFuture::from(figures)).await;
        let usage = sizes.unwrap_or_default().usage(all_partitions(&topic.metadata), mode);
        Self { usage, features, figures: figures.unwrap_or_default(), ..Self::default() }
    }
}

/// Queries the active controller. The view is empty if the user may not describe the cluster, or if
/// no controller responds.
pub(in crate::pages) async fn controller_view(
    context: &RequestContext,
    topics: &[&TopicMetadata],
) -> ControllerView {
    let fetching = async {
        if !context.session.may_describe_cluster().await? {
            return Ok(ControllerView::default());
        }
        ControllerView::fetch(context.session.controller().await, topics).await
    };
    with_timeout("ListPartitionReassignments", fetching).await.unwrap_or_default()
}

pub(super) fn line(context: &RequestContext, topic: &Topic) -> Html {
    let Summary { is_late, usage, features, controller, .. } = &topic.summary;
    html! {
        p.facts #summary data-late[*is_late] {
            @if let Some(records) = topic.records { span { (pluralize(records, "record")) } }
            span { (pluralize(topic.metadata.partitions.len(), "partition")) }
            span { "replicas: " (replication(&topic.metadata, controller)) }
            @if usage.mode.uses_object_storage() { (storage::facts(usage)) }
            @if features.validation.is_some() { span { span.badge { "validated" } " " (validation::fact(context, topic)) } }
            @if features.has_table { span { span.badge { "Iceberg" } " " (iceberg::fact(context, topic)) } }
            @if controller.is_protected(&topic.name) { span { span.badge { "protected" } } }
        }
    }
}

/// Renders a badge for each feature of a topic in a list.
pub(in crate::pages) fn badges(features: Features, is_protected: bool) -> Html {
    html! {
        @if features.validation.is_some() { " " span.badge { "validated" } }
        @if features.has_table { " " span.badge { "Iceberg" } }
        @if is_protected { " " span.badge { "protected" } }
    }
}

/// Renders the replication factor and the worst state of the partitions.
pub(in crate::pages) fn replication(topic: &TopicMetadata, controller: &ControllerView) -> Html {
    let states =
        || topic.partitions.iter().map(|partition| controller.replication(&topic.name, partition));
    let worst = states().max().unwrap_or(Replication::InSync);
    let affected = pluralize(states().filter(|state| *state == worst).count(), "partition");
    let replicas = topic.partitions.first().map_or(0, |partition| {
        let adding = controller.adding(&topic.name, partition.partition);
        partition.replicas.iter().filter(|id| !adding.contains(id)).count()
    });
    html! {
        (count(replicas))
        @match worst {
            Replication::Leaderless => { ", " span.bad { (affected) " without a leader" } }
            Replication::UnderReplicated => { ", " span.warn { (affected) " not in sync" } }
            Replication::Moving => { " (" (affected) " moving)" }
            Replication::InSync => { @if replicas > 1 { ", " span.good { "in sync" } } }
        }
    }
}
