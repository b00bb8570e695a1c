//! Rendering of individual values.

use maud::{Html, html};
use ottla_cluster_view::format::format_timestamp;
use ottla_cluster_view::text::visible;

use super::address::PageUrl;

/// Renders a timestamp with second precision. It is in UTC, unless the user has chosen local
/// time.
pub(crate) fn time(epoch_ms: i64) -> Html {
    time_element(epoch_ms, false)
}

/// Renders a timestamp with millisecond precision.
pub(crate) fn exact_time(epoch_ms: i64) -> Html {
    time_element(epoch_ms, true)
}

/// Renders a link whose text is a user-supplied name.
pub(crate) fn link(to: &PageUrl, name: &str) -> Html {
    html! { a href=(to) { @if name.is_empty() { i { "empty name" } } @else { (visible(name)) } } }
}

/// Renders a message in which commands are between backticks.
pub(crate) fn with_code(message: &str) -> Html {
    html! {
        @for (index, part) in visible(message).split('`').enumerate() {
            @if index.is_multiple_of(2) { (part) } @else { code { (part) } }
        }
    }
}

/// Returns the value, or a dash if it is unknown.
pub(crate) fn or_dash(value: Option<String>) -> String {
    value.unwrap_or_else(|| "–".to_owned())
}

fn time_element(epoch_ms: i64, is_exact: bool) -> Html {
    let Some(moment) = format_timestamp(epoch_ms).filter(|_| epoch_ms >= 0) else {
        return html! { (epoch_ms) };
    };
    let end = moment.len() - if is_exact { "Z".len() } else { ".000Z".len() };
    html! { time datetime=(moment) data-exact[is_exact] { (moment[..end].replace('T', " ")) " UTC" } }
}
