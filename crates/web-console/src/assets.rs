//! The stylesheet, script and icon, which are embedded in the binary.

use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::response::{IntoResponse as _, Response};

/// Name, content type and content of each asset.
const ASSETS: [(&str, &str, &str); 3] = [
    (
        "console.css",
        "text/css; charset=utf-8",
        concat!(
            include_str!("../assets/console.css"),
            include_str!("../assets/charts.css"),
            include_str!("../assets/cluster.css"),
            include_str!("../assets/health.css"),
            include_str!("../assets/messages.css"),
            include_str!("../assets/services.css"),
            include_str!("../assets/settings.css"),
        ),
    ),
    (
        "console.js",
        "text/javascript; charset=utf-8",
        concat!(include_str!("../assets/syntax.js"), include_str!("../assets/console.js")),
    ),
    ("icon.svg", "image/svg+xml", include_str!("../assets/icon.svg")),
];

/// Returns the asset at `path`.
pub(crate) fn find(path: &[String]) -> Option<Response> {
    let [directory, name] = path else { return None };
    let (_, kind, content) =
        ASSETS.iter().find(|(known, ..)| directory == "assets" && name == known)?;
    // The cache lifetime is short so that browsers pick up a new release quickly.
    Some(([(CONTENT_TYPE, *kind), (CACHE_CONTROL, "max-age=300")], *content).into_response())
}
