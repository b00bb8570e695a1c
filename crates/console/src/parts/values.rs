//! Single values on a page.

use maud::{Markup, html};
use ottla_cluster_view::figures::moment;
use ottla_cluster_view::text::visible;

use super::address::Address;

/// A moment, to the second. It is in UTC until the script makes it local.
pub(crate) fn time(epoch_ms: i64) -> Markup {
    time_element(epoch_ms, false)
}

/// A moment, to the millisecond.
pub(crate) fn exact_time(epoch_ms: i64) -> Markup {
    time_element(epoch_ms, true)
}

/// A link that is named as a user named the thing.
pub(crate) fn link(to: &Address, name: &str) -> Markup {
    html! { a href=(to) { @if name.is_empty() { i { "empty name" } } @else { (visible(name)) } } }
}

/// A value, or a dash where it is not known.
pub(crate) fn or_dash(value: Option<String>) -> String {
    value.unwrap_or_else(|| "–".to_owned())
}

fn time_element(epoch_ms: i64, is_exact: bool) -> Markup {
    let Some(moment) = moment(epoch_ms).filter(|_| epoch_ms >= 0) else {
        return html! { (epoch_ms) };
    };
    let end = moment.len() - if is_exact { "Z".len() } else { ".000Z".len() };
    html! { time datetime=(moment) data-exact[is_exact] { (moment[..end].replace('T', " ")) " UTC" } }
}
