//! Parses a record search from the URL.

use ottla_client::Uuid;
use ottla_client::admin::IsolationLevel;
use ottla_cluster_view::records::{
    Cursor, Format, RecordCounts, Search, Selector, Source, StartPosition,
};
use ottla_cluster_view::services::Service;
use ottla_cluster_view_sql::Filter;

use crate::error::PageError;
use crate::pages::topic::{Topic, recreated};
use crate::parts::address::PageUrl;
use crate::request_context::RequestContext;

/// Parameters that control which records are shown, and how.
const PARAMETERS: [&str; 5] = ["filter", "from", "partition", "format", "uncommitted"];
/// Parameter that holds a page's starting cursor.
pub(super) const CURSOR: &str = "cursor";

/// A parsed search request.
pub(super) struct Query {
    pub(super) source: Source,
    pub(super) start: StartPosition,
    pub(super) cursor: Cursor,
    pub(super) selector: Selector,
    /// Whether a live view resumes in a topic that has replaced the one that it was showing.
    pub(super) is_new_topic: bool,
}

impl Query {
    pub(super) fn from_request(context: &RequestContext, topic: &Topic) -> Result<Self, PageError> {
        let filter = Filter::parse(context.text("filter"), context.now_ms()).map_err(|reason| {
            PageError::invalid_input(format!("Filter: {reason}.")).hint(
                "A condition looks like value.total > 200 and value.country = 'AT'. To search \
                 for the literal text, put it in double quotes.",
            )
        })?;
        let filter = filter.with_budget(&context.config().filter_budget);
        let start = StartPosition::parse(context.text("from"), context.now_ms())
            .map_err(|reason| PageError::invalid_input(format!("From: {reason}.")))?;
        let mut query = Self {
            source: source(context, topic)?,
            start,
            cursor: Cursor::parse(context.text(CURSOR)).ok_or_else(invalid_position)?,
            selector: selector(context, topic, filter)?,
            is_new_topic: false,
        };
        if is_live(context) {
            (query.start, query.cursor) = Default::default();
        }
        if let Some(position) = context.parameter("resume") {
            let own_id = topic.metadata.topic_id.to_string();
            let (position, topic_id) = position.split_once('~').unwrap_or((position, &own_id));
            (query.selector.counts, query.cursor) =
                parse_position(position).ok_or_else(invalid_position)?;
            query.is_new_topic = topic_id != own_id;
        }
        if query.is_new_topic {
            if !is_live(context) {
                return Err(recreated());
            }
            query.cursor = query.source.beginning();
        }
        Ok(query)
    }

    /// Opens the search and returns it with its selector.
    pub(super) async fn open(self) -> Result<(Search, Selector), PageError> {
        Ok((Search::open(&self.source, self.start, &self.cursor).await?, self.selector))
    }
}

pub(super) fn is_live(context: &RequestContext) -> bool {
    !context.text("live").is_empty()
}

/// Returns the partitions that the URL selects.
pub(super) fn source(context: &RequestContext, topic: &Topic) -> Result<Source, PageError> {
    let partition = context.number("partition", "Partition")?;
    let isolation = match context.text("uncommitted") {
        "" => IsolationLevel::ReadCommitted,
        _ => IsolationLevel::ReadUncommitted,
    };
    let source = Source {
        admin: context.admin().clone(),
        topic: topic.metadata.clone(),
        partition,
        isolation,
    };
    match partition {
        Some(partition) if source.partitions().next().is_none() => {
            Err(PageError::not_found(format!("The topic has no partition {partition}.")))
        }
        _ => Ok(source),
    }
}

/// Builds a selector. All record pages use this function, so masks are always applied.
pub(super) fn selector(
    context: &RequestContext,
    topic: &Topic,
    filter: Filter,
) -> Result<Selector, PageError> {
    let format = Format::parse(context.text("format"));
    let format =
        format.map_err(|reason| PageError::invalid_input(format!("Show as: {reason}.")))?;
    let registry = context.registry_for_records().as_ref().map(Service::registry_config);
    let is_legacy = context.config().has_legacy_avro_bytes(&topic.name);
    let selector = Selector::new(
        &topic.name,
        registry,
        format,
        context.config().masks.for_topic(&topic.name),
        filter,
    );
    Ok(selector.with_legacy_avro_bytes(is_legacy))
}

/// Copies this request's search parameters to `address`.
pub(super) fn with_search(context: &RequestContext, address: PageUrl) -> PageUrl {
    let specified = PARAMETERS.into_iter().filter(|name| !context.text(name).is_empty());
    specified.fold(address, |address, name| address.with(name, context.text(name)))
}

/// Adds the `format` parameter to a record's URL, unless it is the default.
pub(super) fn with_format(address: PageUrl, format: &str) -> PageUrl {
    if format.is_empty() { address } else { address.with("format", format) }
}

/// Encodes the position from which an event stream resumes.
pub(super) fn position(
    RecordCounts { read, matched, undecoded }: RecordCounts,
    cursor: &Cursor,
    topic_id: Uuid,
) -> String {
    format!("{read}-{matched}-{undecoded}-{cursor}~{topic_id}")
}

fn parse_position(position: &str) -> Option<(RecordCounts, Cursor)> {
    let mut parts = position.splitn(4, '-');
    // Parsing the counts as `i64` leaves headroom in the `u64`, so incrementing them cannot
    // overflow.
    let mut count = || parts.next()?.parse().ok().map(i64::unsigned_abs);
    let counts = RecordCounts { read: count()?, matched: count()?, undecoded: count()? };
    Some((counts, Cursor::parse(parts.next()?)?))
}

fn invalid_position() -> PageError {
    PageError::invalid_input("The URL has an invalid position in the topic.").hint("Search again.")
}
