//! Tables, with server-side filtering and pagination.

use maud::{Html, html};
use ottla_cluster_view::format::count;

use crate::request_context::RequestContext;

/// Maximum rows per page.
const ROWS_MAX: usize = 100;
/// ID of the element that the script replaces as the user types a filter.
pub(crate) const LIST: &str = "list";

/// Renders a table that scrolls horizontally if it is too wide. `head` holds `th` elements, and
/// `rows` holds `tr` elements.
pub(crate) fn table(label: &str, head: Html, rows: Html) -> Html {
    html! {
        div.scroll role="group" aria-label=(label) tabindex="0" {
            table aria-label=(label) { thead { tr { (head) } } tbody { (rows) } }
        }
    }
}

impl RequestContext {
    /// Renders a list's search box. The list must be in an element with the ID [`LIST`]. Parameters
    /// named in `kept` are preserved.
    pub(crate) fn filter_box(&self, label: &str, kept: &[&str]) -> Html {
        self.search_form(label, None, kept)
    }

    /// Renders a search box that hides rows in the element with the ID `rows` instead of reloading
    /// them, so that the user's edits in those rows are preserved.
    pub(crate) fn row_filter_box(&self, label: &str, rows: &str, kept: &[&str]) -> Html {
        self.search_form(label, Some(rows), kept)
    }

    fn search_form(&self, label: &str, hides: Option<&str>, kept: &[&str]) -> Html {
        html! {
            form role="search" aria-label=(label) {
                input type="search" name="filter" value=(self.text("filter")) aria-label=(label) placeholder=(label)
                    data-filters=[hides.is_none().then_some(LIST)] data-hides=[hides] autocomplete="off" spellcheck="false";
                @for name in kept {
                    @if let Some(value) = self.parameter(name) { input type="hidden" name=(name) value=(value); }
                }
            }
        }
    }

    /// Returns whether `name` contains the search box text, ignoring case.
    pub(crate) fn passes_filter(&self, name: &str) -> bool {
        let filter = self.text("filter").trim();
        filter.is_empty() || name.to_lowercase().contains(&filter.to_lowercase())
    }

    /// Renders a sortable column header. The first column, which is the default order, has an empty
    /// `key`.
    pub(crate) fn sortable_header(&self, name: &str, key: &str, class: &str) -> Html {
        let order = if key.is_empty() { "ascending" } else { "descending" };
        html! {
            th class=(class) aria-sort=[(self.text("sort") == key).then_some(order)] {
                a href=(self.current_url().without("page").with("sort", key)) { (name) }
            }
        }
    }

    /// Returns the rows on the requested page, along with the pagination links.
    pub(crate) fn paged<'a, T>(&self, rows: &'a [T]) -> (&'a [T], Html) {
        let pages = rows.len().div_ceil(ROWS_MAX).max(1);
        let page = self.text("page").parse().unwrap_or(1).clamp(1, pages);
        let shown = (page - 1) * ROWS_MAX..rows.len().min(page * ROWS_MAX);
        let links = html! {
            @if pages > 1 {
                p.pager {
                    span { (count(shown.start + 1)) " to " (count(shown.end)) " of " (count(rows.len())) }
                    @if page > 1 { a.button href=(self.current_url().with("page", page - 1)) { "Previous" } }
                    @if page < pages { a.button href=(self.current_url().with("page", page + 1)) { "Next" } }
                }
            }
        };
        (&rows[shown], links)
    }
}
