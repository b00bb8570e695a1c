//! The checks applied to every request, and the headers added to every response.

use std::sync::Arc;

use axum::extract::Request;
use axum::response::Response;

use crate::guard::{self, CrossSite, OriginPolicy};
use crate::{CorsPolicy, HttpListener, ResponseHeaders};

/// Middleware between a listener and its routes.
#[derive(Clone, Debug)]
pub struct Gate {
    rules: Arc<Rules>,
}

#[derive(Debug)]
struct Rules {
    is_loopback: bool,
    is_secure: bool,
    origin_policy: OriginPolicy,
    cors: Option<CorsPolicy>,
    headers: ResponseHeaders,
}

impl Gate {
    pub(crate) fn new(
        listener: &HttpListener,
        origin_policy: OriginPolicy,
        cors: Option<CorsPolicy>,
        headers: ResponseHeaders,
    ) -> Self {
        let is_loopback = listener.address().ip().is_loopback();
        let is_secure = listener.is_secure();
        Self { rules: Arc::new(Rules { is_loopback, is_secure, origin_policy, cors, headers }) }
    }

    /// Handles a request with `respond`, or with `reject` if it may be a disallowed cross-site
    /// request.
    pub async fn handle<A: Future<Output = Response>>(
        &self,
        request: Request,
        reject: impl FnOnce(CrossSite<'_>) -> Response,
        respond: impl FnOnce(Request) -> A,
    ) -> Response {
        let cors = self.rules.cors.as_ref();
        let headers = cors.map(|cors| cors.headers(request.method(), request.headers()));
        let rejected = self.find_cross_site(&request).map(reject);
        let mut response = match rejected {
            Some(rejected) => rejected,
            None => respond(request).await,
        };
        response.headers_mut().extend(headers.into_iter().flatten());
        self.rules.headers.add_to(response.headers_mut());
        response
    }

    /// Returns whether this is a CORS preflight request from an allowed origin.
    #[must_use]
    pub fn is_preflight(&self, request: &Request) -> bool {
        let cors = self.rules.cors.as_ref();
        cors.is_some_and(|cors| cors.is_preflight(request.method(), request.headers()))
    }

    fn find_cross_site<'r>(&self, request: &'r Request) -> Option<CrossSite<'r>> {
        let Rules { is_loopback, is_secure, origin_policy, .. } = *self.rules;
        let address = request.uri();
        let headers = request.headers();
        let found = if is_loopback {
            guard::find(address, headers, origin_policy, is_secure)
        } else {
            guard::find_without_preflight(request.method(), address, headers)
        };
        let is_named =
            |origin: &str| self.rules.cors.as_ref().is_some_and(|cors| cors.allows(origin));
        found.filter(|found| !matches!(found, CrossSite::Origin(origin) if is_named(origin)))
    }
}
