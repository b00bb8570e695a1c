//! The marks and sizes of tiered and diskless topics. Performs no I/O.

use maud::{Html, html};
use ottla_cluster_view::storage::{Size, StorageMode, Usage};

/// Renders a badge for each way in which a topic uses object storage.
pub(crate) fn badges(mode: StorageMode) -> Html {
    html! {
        @if mode.is_tiered { " " span.badge { "tiered" } }
        @if mode.is_diskless { " " span.badge { "diskless" } }
    }
}

/// Renders the headers for [`cells`].
pub(crate) fn headers() -> Html {
    html! { th.number.wide { "Local disk" } th.number.wide { "Object storage" } }
}

/// Renders the cells with the size on the local disk and the size in object storage.
pub(crate) fn cells(usage: &Usage) -> Html {
    html! {
        td.number.wide { (size_or_dash(usage.local)) }
        td.number.wide { @if usage.mode.uses_object_storage() { (usage.object_storage) } @else { "–" } }
    }
}

/// Formats a size for a table cell.
pub(crate) fn size_or_dash(size: Size) -> String {
    if size == Size::Unknown { "–".to_owned() } else { size.to_string() }
}

/// Renders a tiered or diskless topic's marks and sizes for its summary line.
pub(crate) fn facts(usage: &Usage) -> Html {
    html! {
        span { (badges(usage.mode)) }
        @if usage.local == Size::Unknown { span { "size unknown" } } @else {
            span { "size " b { (usage.total) } }
            span { "local disk " b { (usage.local) } }
            span { "object storage " b { (usage.object_storage) } }
        }
    }
}

/// Explains the columns of a table that has tiered or diskless rows.
pub(crate) fn legend<'a>(usages: impl IntoIterator<Item = &'a Usage>) -> Html {
    let is_incomplete = usages.into_iter().any(|usage| {
        usage.mode.uses_object_storage() && !matches!(usage.object_storage, Size::Exact(_))
    });
    html! {
        p.soft {
            "Size counts each record once, whether it is on a local disk, in object storage, or both. \
             Object storage does not include the snapshots of topics that are neither tiered nor diskless."
            @if is_incomplete {
                " The size in object storage is known only once an Ottla leader has measured it, and \
                 only to users with Describe on the cluster. Apache Kafka brokers do not report it."
            }
        }
    }
}
