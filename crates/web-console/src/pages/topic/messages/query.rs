//! Parses a record search from the URL.

use ottla_client::admin::IsolationLevel;
use ottla_cluster_view::records::{Cursor, Filter, Format, Search, Selector, Source, Start, Tally};
use ottla_cluster_view::services::Service;

use crate::pages::topic::Topic;
use crate::parts::address::Address;
use crate::refusal::Refusal;
use crate::visit::Visit;

/// Parameters that say which records are shown, and how.
const PARAMETERS: [&str; 5] = ["filter", "from", "partition", "format", "uncommitted"];
/// Parameter with the cursor at which a page begins.
pub(super) const CURSOR: &str = "cursor";

/// A parsed search request.
pub(super) struct Query {
    pub(super) source: Source,
    pub(super) start: Start,
    pub(super) cursor: Cursor,
    pub(super) selector: Selector,
}

impl Query {
    pub(super) fn of(visit: &Visit, topic: &Topic) -> Result<Self, Refusal> {
        let filter = Filter::parse(visit.text("filter"), visit.now_ms()).map_err(|reason| {
            Refusal::mistake(format!("Filter: {reason}.")).hint(
                "A condition looks like value.total > 200 and value.country = 'AT'. To search \
                 for the literal text, put it in double quotes.",
            )
        })?;
        let start = Start::parse(visit.text("from"), visit.now_ms())
            .map_err(|reason| Refusal::mistake(format!("From: {reason}.")))?;
        let mut query = Self {
            source: source(visit, topic)?,
            start,
            cursor: Cursor::parse(visit.text(CURSOR)).ok_or_else(invalid_position)?,
            selector: selector(visit, topic, filter)?,
        };
        if is_live(visit) {
            (query.start, query.cursor) = Default::default();
        }
        if let Some(position) = visit.given("resume") {
            (query.selector.tally, query.cursor) =
                resumed(position).ok_or_else(invalid_position)?;
        }
        Ok(query)
    }

    /// Opens the search and returns it with its selector.
    pub(super) async fn open(self) -> Result<(Search, Selector), Refusal> {
        Ok((Search::open(&self.source, self.start, &self.cursor).await?, self.selector))
    }
}

pub(super) fn is_live(visit: &Visit) -> bool {
    !visit.text("live").is_empty()
}

/// Returns the partitions that the URL selects.
pub(super) fn source(visit: &Visit, topic: &Topic) -> Result<Source, Refusal> {
    let partition = visit.number("partition", "Partition")?;
    let isolation = match visit.text("uncommitted") {
        "" => IsolationLevel::ReadCommitted,
        _ => IsolationLevel::ReadUncommitted,
    };
    let source = Source {
        admin: visit.admin().clone(),
        topic: topic.metadata.clone(),
        partition,
        isolation,
    };
    match partition {
        Some(partition) if source.partitions().next().is_none() => {
            Err(Refusal::not_found(format!("The topic has no partition {partition}.")))
        }
        _ => Ok(source),
    }
}

/// Builds a selector. All record pages use this function, so masks are always applied.
pub(super) fn selector(visit: &Visit, topic: &Topic, filter: Filter) -> Result<Selector, Refusal> {
    let format = Format::parse(visit.text("format"));
    let format = format.map_err(|reason| Refusal::mistake(format!("Show as: {reason}.")))?;
    let registry = visit.registry_for_records().as_ref().map(Service::registry_config);
    Ok(Selector::new(&topic.name, registry, format, visit.config().masks.of(&topic.name), filter))
}

/// Copies this request's search parameters to `address`.
pub(super) fn with_search(visit: &Visit, address: Address) -> Address {
    let given = PARAMETERS.into_iter().filter(|name| !visit.text(name).is_empty());
    given.fold(address, |address, name| address.with(name, visit.text(name)))
}

/// Encodes the position from which an event stream resumes.
pub(super) fn position(Tally { read, matched, undecoded }: Tally, cursor: &Cursor) -> String {
    format!("{read}-{matched}-{undecoded}-{cursor}")
}

fn resumed(position: &str) -> Option<(Tally, Cursor)> {
    let mut parts = position.splitn(4, '-');
    // Parsing the counts as `i64` leaves headroom in the `u64`, so incrementing them cannot
    // overflow.
    let mut count = || parts.next()?.parse().ok().map(i64::unsigned_abs);
    let tally = Tally { read: count()?, matched: count()?, undecoded: count()? };
    Some((tally, Cursor::parse(parts.next()?)?))
}

fn invalid_position() -> Refusal {
    Refusal::mistake("The URL has an invalid position in the topic.").hint("Search again.")
}
