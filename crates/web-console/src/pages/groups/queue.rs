//! The tabs and settings of a share group, which consumes topics as a queue.

use maud::{Html, html};
use ottla_client::admin::{AclOperation, ConfigEntry};
use ottla_cluster_view::format::duration;
use ottla_cluster_view::groups::Group;
use ottla_cluster_view::queues::redrive::PROGRESS_SUFFIX;
use ottla_cluster_view::queues::{
    DEAD_LETTER_TOPIC, Problem, config_resource, dead_letter_problem, is_share_setting,
};
use ottla_cluster_view::settings::{describe, entries, value};
use ottla_cluster_view::text::visible;
use ottla_cluster_view::timeouts::with_timeout;

use super::group::facts;
use crate::error::PageError;
use crate::parts::address::PageUrl;
use crate::parts::layout::tabs;
use crate::parts::settings;
use crate::parts::values::link;
use crate::request_context::{PageResult, RequestContext};

/// The query parameter that selects the tab, and its values.
pub(super) const TAB: &str = "show";
pub(super) const DEAD_LETTERS: &str = "dead-letters";
pub(super) const SETTINGS: &str = "config";

const TABS: [(&str, &str); 3] =
    [("Progress", ""), ("Dead-letter queue", DEAD_LETTERS), ("Configuration", SETTINGS)];

pub(super) fn tab_url(context: &RequestContext, group: &Group, tab: &str) -> PageUrl {
    let url = context.urls().group(&group.id);
    if tab.is_empty() { url } else { url.with(TAB, tab) }
}

pub(super) fn tab_bar(context: &RequestContext, group: &Group) -> Html {
    let (current, _) =
        TABS.into_iter().find(|(_, tab)| *tab == context.text(TAB)).unwrap_or(TABS[0]);
    tabs("Share group", &TABS.map(|(label, tab)| (label, tab_url(context, group, tab))), current)
}

/// Renders `content` below the group's summary line and tabs.
pub(super) fn page(context: &RequestContext, group: &Group, content: Html) -> PageResult {
    context.page(&group.id, html! { (facts(context, group)) (tab_bar(context, group)) (content) })
}

pub(super) async fn show_settings(context: &RequestContext, group: &Group) -> PageResult {
    let mut settings = match describe(context.admin(), &config_resource(&group.id)).await {
        Ok(settings) => settings,
        Err(error) => return page(context, group, html! { (PageError::from(error)) }),
    };
    settings.retain(|setting| is_share_setting(&setting.entry.name));
    let topic = settings.iter().find(|setting| setting.entry.name == DEAD_LETTER_TOPIC);
    let topic = topic.and_then(|setting| setting.entry.value.as_deref()).unwrap_or_default();
    let warning = unusable_topic_warning(context, topic).await;
    let is_editable = context.may_change(group.authorized_operations, AclOperation::AlterConfigs);
    page(context, group, html! { (warning) (settings::render(context, &settings, is_editable)) })
}

/// Renders the settings that determine what happens to a record, if the user may read them.
pub(super) async fn summary(context: &RequestContext, group: &Group) -> Html {
    // A group that stores a redrive's progress never has members.
    if let Some(owner) = group.id.strip_suffix(PROGRESS_SUFFIX).filter(|_| !group.is_active()) {
        return html! {
            p {
                "This group records which dead-letter records of " (link(&context.urls().group(owner), owner))
                " have been redriven. "
                b { "If you rewind or delete its offsets, the next redrive sends those records again." }
            }
        };
    }
    if !group.authorized_operations.may_allow(AclOperation::DescribeConfigs) {
        return html! {};
    }
    let resource = config_resource(&group.id);
    let request = with_timeout("DescribeConfigs", entries(context.admin(), &resource));
    let entries = context.with_deadline(request).await;
    html! {
        div #delivery data-late[entries.is_none()] {
            @match entries {
                Some(Ok(entries)) => { (delivery(context, &entries)) }
                Some(Err(error)) => { (PageError::from(error)) }
                None => { p.soft { "Waiting for the group's settings." } }
            }
        }
    }
}

/// Warns if the brokers cannot write to the dead-letter topic, which is empty if there is none.
pub(super) async fn unusable_topic_warning(context: &RequestContext, topic: &str) -> Html {
    if topic.is_empty() {
        return html! {};
    }
    // As in `ottla configs`, there is no warning if the user is not authorized to run the checks.
    let check = with_timeout("DescribeConfigs", dead_letter_problem(context.admin(), topic));
    let problem = context.with_deadline(check).await;
    html! {
        div #unusable data-late[problem.is_none()] {
            @if let Some(Ok(Some(Problem { cause, command }))) = problem {
                div.alert role="alert" {
                    p {
                        "The group cannot use " (visible(topic)) " as its dead-letter topic: " (visible(&cause)) "."
                    }
                    @if let Some(command) = command { p.soft { "To fix this, run " code { (visible(&command)) } } }
                }
            }
        }
    }
}

fn delivery(context: &RequestContext, entries: &[ConfigEntry]) -> Html {
    let number = |name| value(entries, name).and_then(|value| value.trim().parse::<i64>().ok());
    let backoff_ms = number("share.release.backoff.ms").unwrap_or(0);
    let backoff_max_ms = number("share.release.backoff.max.ms").unwrap_or(0);
    html! {
        dl {
            @if let Some(lock_ms) = number("share.record.lock.duration.ms") {
                dt { "Lock duration" } dd { (duration(lock_ms)) }
            }
            @if let Some(limit) = number("share.delivery.count.limit") { dt { "Delivery attempts" } dd { (limit) } }
            dt { "Retry backoff" }
            dd {
                @if backoff_ms == 0 { "none" } @else {
                    (duration(backoff_ms))
                    @if backoff_max_ms > backoff_ms { ", doubling up to " (duration(backoff_max_ms)) }
                }
            }
            dt { "Ordering" }
            dd { @if value(entries, "share.ordering").map(str::trim) == Some("key") { "by key" } @else { "none" } }
            dt { "Dead-letter topic" }
            dd {
                @match value(entries, DEAD_LETTER_TOPIC).filter(|topic| !topic.is_empty()) {
                    Some(topic) => { (link(&context.urls().topic(topic), topic)) }
                    None => { "none, so undeliverable records are dropped" }
                }
            }
        }
    }
}
