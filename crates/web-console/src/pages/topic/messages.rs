//! `/topics/NAME`: a topic's records, and related subpages.
//!
//! # Layout
//! - `query`: parses the search from the URL
//! - `list`: the record list page
//! - `events`: server-sent events for long searches and the live view
//! - `rows`: markup shared by `list` and `events`
//! - `timeline`: the histogram
//! - `record`: a single record
//! - `produce`: produces new records and copies of existing records
//! - `export`: downloads all matching records
//! - `delete`: deletes the records before an offset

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
use crate::parts::address::Address;
use crate::refusal::Refusal;
use crate::visit::{Answer, Visit};

pub(super) async fn show(visit: &Visit, topic: &Topic, page: &str) -> Answer {
    let shown = match page {
        "" => list::show(visit, topic).boxed(),
        "events" => events::show(visit, topic).boxed(),
        "record" => record::show(visit, topic).boxed(),
        "export" => export::show(visit, topic).boxed(),
        "delete" => delete::show(visit, topic).boxed(),
        _ => return Err(Refusal::not_found("A topic has no such page.")),
    };
    // A stream holds the permit only until it starts, because streams have their own limit.
    let _permit = visit.console.record_pages.acquire().await;
    shown.await
}

pub(super) async fn change(visit: &Visit, topic: &Topic, page: &str) -> Answer {
    match (page, visit.action()) {
        ("", produce::PRODUCE) => produce::send(visit, topic).boxed().await,
        ("record", produce::REPEAT) => produce::repeat(visit, topic).boxed().await,
        ("delete", delete::DELETE) => delete::change(visit, topic).boxed().await,
        _ => Err(Refusal::no_action()),
    }
}

/// Returns the URL of a subpage.
fn step(visit: &Visit, topic: &Topic, step: &str) -> Address {
    visit.to().page(&["topics", &topic.name, step])
}
