//! Path normalization, which runs before routing, access control and auditing, so that all of them
//! see the same spelling of a path.

use std::borrow::Cow;

use axum::Router;
use axum::extract::Request;
use axum::http::Uri;
use percent_encoding::{AsciiSet, CONTROLS, percent_decode_str, percent_encode};
use tower::ServiceExt as _;

/// The ASCII characters that cannot appear literally in a path segment (RFC 3986, section 3.3).
const ESCAPED: &AsciiSet = &CONTROLS
    .add(b' ')
    .add(b'"')
    .add(b'#')
    .add(b'%')
    .add(b'/')
    .add(b'<')
    .add(b'>')
    .add(b'?')
    .add(b'[')
    .add(b'\\')
    .add(b']')
    .add(b'^')
    .add(b'`')
    .add(b'{')
    .add(b'|')
    .add(b'}');

/// The spellings of a path that a server accepts, named after the server that it replaces. All of
/// them ignore a trailing slash.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PathRules {
    /// Also removes parameters, such as `;a=1`. Empty segments are kept, so that the server can
    /// reject them.
    Connect,
    /// Also removes empty segments, except for the default context in `/contexts//subjects`. Dots
    /// are kept, because `.` is a context name.
    SchemaRegistry,
    /// Also removes empty segments and unnecessary escapes, and resolves `.` and `..`.
    KsqlDb,
}

impl PathRules {
    /// Returns a router that normalizes the path of each request and passes it to `routes`.
    pub fn apply_to(self, routes: Router) -> Router {
        // A layer would run after routing.
        Router::new().fallback_service(routes.map_request(move |mut request: Request| {
            if let Some(uri) = self.normalize_uri(request.uri()) {
                *request.uri_mut() = uri;
            }
            request
        }))
    }

    /// Returns the normalized form of an absolute path, which is still percent-encoded.
    #[must_use]
    pub fn normalize(self, path: &str) -> String {
        let Some(relative) = path.strip_prefix('/') else { return path.to_owned() };
        let relative = match self {
            Self::Connect => without_parameters(relative),
            Self::SchemaRegistry => without_empty_segments(relative),
            Self::KsqlDb => resolve(relative),
        };
        format!("/{relative}")
    }

    /// Returns `None` if the URI is already normalized.
    fn normalize_uri(self, uri: &Uri) -> Option<Uri> {
        let mut target = self.normalize(uri.path());
        if target == uri.path() {
            return None;
        }
        if let Some(query) = uri.query() {
            target = format!("{target}?{query}");
        }
        // HTTP/2 carries the host in the URI, so the other parts must be kept.
        let mut parts = uri.clone().into_parts();
        parts.path_and_query = Some(target.parse().ok()?);
        Uri::from_parts(parts).ok()
    }
}

fn without_parameters(path: &str) -> String {
    let path = path.strip_suffix('/').filter(|rest| !rest.is_empty()).unwrap_or(path);
    let segments = path.split('/').map(|segment| segment.split(';').next().unwrap_or_default());
    segments.collect::<Vec<_>>().join("/")
}

fn without_empty_segments(path: &str) -> String {
    let path = path.trim_matches('/');
    let is_kept = |(index, segment): &(usize, &str)| {
        !segment.is_empty() || (*index == 1 && path.starts_with("contexts/"))
    };
    let segments = path.split('/').enumerate().filter(is_kept).map(|(_, segment)| segment);
    segments.collect::<Vec<_>>().join("/")
}

fn resolve(path: &str) -> String {
    let mut segments = Vec::new();
    for segment in path.split('/') {
        let decoded: Cow<'_, [u8]> = percent_decode_str(segment).into();
        match &*decoded {
            b"" | b"." => {}
            b".." => drop(segments.pop()),
            name => segments.push(percent_encode(name, ESCAPED).to_string()),
        }
    }
    segments.join("/")
}

#[cfg(test)]
mod tests {
    use axum::body::Body;
    use axum::extract::Path;
    use axum::middleware::{Next, from_fn};
    use axum::routing::get;

    use super::*;

    #[test]
    fn each_server_accepts_the_spellings_of_its_original() {
        for (path, connect, registry, ksqldb) in [
            ("/", "/", "/", "/"),
            ("*", "*", "*", "*"),
            ("//", "//", "/", "/"),
            ("/a/b/", "/a/b", "/a/b", "/a/b"),
            ("//a//", "//a/", "/a", "/a"),
            ("/a//b", "/a//b", "/a/b", "/a/b"),
            ("/contexts//a//b", "/contexts//a//b", "/contexts//a/b", "/contexts/a/b"),
            ("/a;x=1/b", "/a/b", "/a;x=1/b", "/a;x=1/b"),
            ("/a/./b/../c", "/a/./b/../c", "/a/./b/../c", "/a/c"),
            ("/a/%2e%2E/../%62", "/a/%2e%2E/../%62", "/a/%2e%2E/../%62", "/b"),
            ("/a%2Fb/%252e", "/a%2Fb/%252e", "/a%2Fb/%252e", "/a%2Fb/%252e"),
            ("/%%32e", "/%%32e", "/%%32e", "/%252e"),
        ] {
            assert_eq!(PathRules::Connect.normalize(path), connect);
            assert_eq!(PathRules::SchemaRegistry.normalize(path), registry);
            assert_eq!(PathRules::KsqlDb.normalize(path), ksqldb);
        }
    }

    #[tokio::test]
    async fn routes_and_their_layers_see_the_normalized_uri() {
        let check = |request: Request, next: Next| async move {
            assert_eq!(request.uri(), "http://localhost:1/subjects/a%2Fb?c=/");
            next.run(request).await
        };
        let name = |Path(name): Path<String>| async move { name };
        let routes = Router::new().route("/subjects/{name}", get(name)).layer(from_fn(check));
        let request = Request::get("http://localhost:1/subjects/a%2Fb/?c=/").body(Body::empty());

        let routes = PathRules::SchemaRegistry.apply_to(routes);
        let response = routes.oneshot(request.expect("valid")).await.expect("infallible");

        assert_eq!(crate::read_body(response.into_body(), 100).await.expect("a body"), "a/b");
    }
}
