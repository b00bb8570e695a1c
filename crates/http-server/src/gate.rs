//! The checks applied to every request, and the headers added to every response.

use std::sync::Arc;

use axum::extract::Request;
use axum::response::Response;

use crate::guard::{self, Foreign, Pages};
use crate::{CrossOrigin, HttpListener, ResponseHeaders};

/// Middleware between a listener and its routes.
#[derive(Clone, Debug)]
pub struct Gate {
    rules: Arc<Rules>,
}

#[derive(Debug)]
struct Rules {
    is_loopback: bool,
    is_secure: bool,
    pages: Pages,
    sites: Option<CrossOrigin>,
    headers: ResponseHeaders,
}

impl Gate {
    pub(crate) fn new(
        listener: &HttpListener,
        pages: Pages,
        sites: Option<CrossOrigin>,
        headers: ResponseHeaders,
    ) -> Self {
        let is_loopback = listener.address().ip().is_loopback();
        let is_secure = listener.is_secure();
        Self { rules: Arc::new(Rules { is_loopback, is_secure, pages, sites, headers }) }
    }

    /// Handles a request with `answer`, or with `refuse` if it may be a disallowed cross-site
    /// request.
    pub async fn pass<A: Future<Output = Response>>(
        &self,
        request: Request,
        refuse: impl FnOnce(Foreign<'_>) -> Response,
        answer: impl FnOnce(Request) -> A,
    ) -> Response {
        let sites = self.rules.sites.as_ref();
        let headers = sites.map(|sites| sites.headers(request.method(), request.headers()));
        let refused = self.foreign(&request).map(refuse);
        let mut response = match refused {
            Some(refused) => refused,
            None => answer(request).await,
        };
        response.headers_mut().extend(headers.into_iter().flatten());
        self.rules.headers.add_to(response.headers_mut());
        response
    }

    /// Returns whether this is a CORS preflight request from an allowed origin.
    #[must_use]
    pub fn is_question(&self, request: &Request) -> bool {
        let sites = self.rules.sites.as_ref();
        sites.is_some_and(|sites| sites.is_question(request.method(), request.headers()))
    }

    fn foreign<'r>(&self, request: &'r Request) -> Option<Foreign<'r>> {
        let Rules { is_loopback, is_secure, pages, .. } = *self.rules;
        let address = request.uri();
        let headers = request.headers();
        let found = if is_loopback {
            guard::find(address, headers, pages, is_secure)
        } else {
            guard::find_without_preflight(request.method(), address, headers)
        };
        let is_named =
            |origin: &str| self.rules.sites.as_ref().is_some_and(|sites| sites.allows(origin));
        found.filter(|found| !matches!(found, Foreign::Origin(origin) if is_named(origin)))
    }
}
