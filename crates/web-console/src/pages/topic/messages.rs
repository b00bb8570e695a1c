//! `/topics/NAME`: a topic's records, and related subpages.

mod contents;
mod delete;
mod events;
mod export;
mod list;
mod produce;
mod query;
mod record;
mod rows;
mod timeline;

use futures_util::FutureExt as _;

use super::Topic;
use crate::error::PageError;
use crate::parts::address::PageUrl;
use crate::request_context::{PageResult, RequestContext};

pub(super) async fn show(context: &RequestContext, topic: &Topic, page: &str) -> PageResult {
    let shown = match page {
        "" => list::show(context, topic).boxed(),
        "events" => events::show(context, topic).boxed(),
        "record" => record::show(context, topic).boxed(),
        "expanded" => record::show_expanded(context, topic).boxed(),
        "export" => export::show(context, topic).boxed(),
        "delete" => delete::show(context, topic).boxed(),
        _ => return Err(PageError::not_found("A topic has no such page.")),
    };
    // A stream holds the permit only until it starts, because streams have their own limit.
    let _permit = context.console.record_pages.acquire().await;
    shown.await
}

pub(super) async fn submit(context: &RequestContext, topic: &Topic, page: &str) -> PageResult {
    match (page, context.action()) {
        ("", produce::PRODUCE) => produce::send(context, topic).boxed().await,
        ("record", produce::REPEAT) => produce::repeat(context, topic).boxed().await,
        ("delete", delete::DELETE) => delete::submit(context, topic).boxed().await,
        _ => Err(PageError::unknown_action()),
    }
}

/// Returns whether a subpage shows the topic's summary line.
pub(super) fn has_summary(page: &str) -> bool {
    !matches!(page, "events" | "expanded" | "export")
}

/// Returns the URL of a subpage.
fn subpage_url(context: &RequestContext, topic: &Topic, segment: &str) -> PageUrl {
    context.urls().page(&["topics", &topic.name, segment])
}
