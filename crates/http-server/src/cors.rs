//! CORS for the origins in `access.control.allow.origin`, matching the behavior of Kafka's server.

use axum::http::{HeaderMap, HeaderName, HeaderValue, Method, header};
use fancy_regex::Regex;
use ottla_java::regex::anchored_pattern;

use crate::ConfigError;

const ORIGINS: &str = "access.control.allow.origin";
const METHODS: &str = "access.control.allow.methods";
const HEADERS: &str = "access.control.allow.headers";
/// Allowed methods if [`METHODS`] is empty.
const DEFAULT_METHODS: &str = "GET,HEAD,POST";
/// Allowed headers if [`HEADERS`] is empty.
const DEFAULT_HEADERS: &str = "Content-Type";
/// How long a browser may cache a preflight response.
const MAX_AGE_SECONDS: &str = "60";

/// A CORS policy.
#[derive(Clone, Debug)]
pub struct CorsPolicy {
    /// Regular expressions that must match the whole origin, such as `https://.*\.example\.org`.
    allowed: Vec<Regex>,
    methods: HeaderValue,
    headers: HeaderValue,
}

impl CorsPolicy {
    /// Reads the settings through `value_of`. Returns `None` if no origins are allowed.
    ///
    /// # Errors
    /// Fails if an origin is not a valid regular expression, or if the methods or headers are not a
    /// valid header value.
    pub fn read(value_of: impl Fn(&str) -> Option<String>) -> Result<Option<Self>, ConfigError> {
        let text =
            |key: &str| value_of(key).map(|value| value.trim().to_owned()).unwrap_or_default();
        let origins = text(ORIGINS);
        if origins.is_empty() {
            return Ok(None);
        }
        let regex = |origin: &str| {
            let origin = if origin == "*" { ".*" } else { origin };
            Regex::new(&anchored_pattern(origin)).map_err(|error| {
                ConfigError::invalid(ORIGINS, &origins, format!("Invalid regex: {error}"))
            })
        };
        let header = |key: &str, default: &str| {
            let provided = text(key);
            let value = if provided.is_empty() { default } else { &provided };
            HeaderValue::from_str(value).map_err(|error| ConfigError::invalid(key, value, error))
        };
        let allowed = origins.split(',').map(str::trim).filter(|origin| !origin.is_empty());
        Ok(Some(Self {
            allowed: allowed.map(regex).collect::<Result<_, _>>()?,
            methods: header(METHODS, DEFAULT_METHODS)?,
            headers: header(HEADERS, DEFAULT_HEADERS)?,
        }))
    }

    /// Returns whether this origin is allowed.
    #[must_use]
    pub fn allows(&self, origin: &str) -> bool {
        self.allowed.iter().any(|allowed| allowed.is_match(origin).unwrap_or(false))
    }

    /// Returns whether this is a preflight request from an allowed origin.
    #[must_use]
    pub fn is_preflight(&self, method: &Method, request: &HeaderMap) -> bool {
        method == Method::OPTIONS
            && request.contains_key(header::ACCESS_CONTROL_REQUEST_METHOD)
            && self.allowed_origin(request).is_some()
    }

    /// Returns the request's origin if it is allowed.
    fn allowed_origin<'r>(&self, request: &'r HeaderMap) -> Option<&'r HeaderValue> {
        let is_allowed = |origin: &&HeaderValue| origin.to_str().is_ok_and(|one| self.allows(one));
        request.get(header::ORIGIN).filter(is_allowed)
    }

    /// Returns the CORS response headers for a request.
    #[must_use]
    pub fn headers(&self, method: &Method, request: &HeaderMap) -> Vec<(HeaderName, HeaderValue)> {
        let fixed = HeaderValue::from_static;
        let mut headers = vec![(header::VARY, fixed("Origin"))];
        let Some(origin) = self.allowed_origin(request) else { return headers };
        headers.push((header::ACCESS_CONTROL_ALLOW_ORIGIN, origin.clone()));
        // Browsers send a preflight before any request that a plain form could not send.
        if self.is_preflight(method, request) {
            headers.push((header::ACCESS_CONTROL_ALLOW_METHODS, self.methods.clone()));
            headers.push((header::ACCESS_CONTROL_ALLOW_HEADERS, self.headers.clone()));
            headers.push((header::ACCESS_CONTROL_MAX_AGE, fixed(MAX_AGE_SECONDS)));
        }
        headers
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_named_sites_get_headers() {
        let read = |origins: &'static str| {
            CorsPolicy::read(|key| (key == ORIGINS).then(|| origins.to_owned()))
        };
        assert!(read(" ").expect("valid").is_none());
        assert!(read("(").is_err());
        let cors =
            read("http://a.org, https://.*\\.b\\.org").expect("valid").expect("a CORS policy");
        let names = |method: Method, headers: &[(HeaderName, &'static str)]| {
            let pairs = headers.iter().map(|(name, value)| (name.clone(), *value));
            let request = pairs.map(|(name, value)| (name, HeaderValue::from_static(value)));
            cors.headers(&method, &request.collect()).len()
        };
        let site = (header::ORIGIN, "https://x.b.org");
        assert_eq!(names(Method::GET, &[]), 1);
        assert_eq!(names(Method::GET, &[(header::ORIGIN, "https://b.org.evil")]), 1);
        assert_eq!(names(Method::GET, std::slice::from_ref(&site)), 2);
        let preflight = (header::ACCESS_CONTROL_REQUEST_METHOD, "PUT");
        assert_eq!(names(Method::OPTIONS, &[site, preflight]), 5);
        assert!(read("*").expect("valid").expect("a CORS policy").allows("null"));
    }
}
