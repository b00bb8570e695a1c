//! Style sheet, script and icon, which are part of the binary.

use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE};
use axum::response::{IntoResponse as _, Response};

/// Name, type and content of each.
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
        ),
    ),
    ("console.js", "text/javascript; charset=utf-8", include_str!("../assets/console.js")),
    ("icon.svg", "image/svg+xml", include_str!("../assets/icon.svg")),
];

/// The asset at this path.
pub(crate) fn find(path: &[String]) -> Option<Response> {
    let [folder, name] = path else { return None };
    let (_, kind, content) =
        ASSETS.iter().find(|(known, ..)| folder == "assets" && name == known)?;
    // Short, so that browsers have those of a new release soon.
    Some(([(CONTENT_TYPE, *kind), (CACHE_CONTROL, "max-age=300")], *content).into_response())
}
