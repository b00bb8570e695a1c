//! Builds the request for the records after an offset. Performs no I/O.

use bytes::Bytes;
use ottla_http_client::header::{AUTHORIZATION, HeaderValue};
use ottla_http_client::{Method, Request};

use super::offset::Offset;
use super::template::Template;
use crate::http::text::{headers, request};

/// Request parts.
pub struct RequestFormat {
    pub method: Method,
    pub url: Template,
    /// `a=1 & b=2`
    pub parameters: Template,
    /// `A: 1, B: 2`, with `\,` for a comma in a value.
    pub headers: Template,
    pub body: Template,
    pub authorization: Option<HeaderValue>,
}

impl RequestFormat {
    /// Builds the request for an offset.
    ///
    /// # Errors
    /// Fails if a template cannot be rendered, or produces an invalid URL or header.
    pub fn request(&self, offset: &Offset) -> Result<Request<Bytes>, String> {
        let mut url = self.url.render(offset)?;
        let parameters = self.parameters.render(offset)?;
        for parameter in parameters.split('&').filter(|parameter| !parameter.trim().is_empty()) {
            let pair = parameter.split_once('=');
            let (name, value) = pair.ok_or("A parameter is not of the form NAME=VALUE")?;
            let separator = if url.contains('?') { '&' } else { '?' };
            url = format!("{url}{separator}{}={}", name.trim(), value.trim());
        }
        // NUL cannot occur in a header, so it can stand in for escaped commas.
        let lines = self.headers.render(offset)?.replace("\\,", "\0");
        let mut headers = headers(lines.split(',').map(|line| line.replace('\0', ",")))?;
        if let Some(authorization) = &self.authorization {
            headers.insert(AUTHORIZATION, authorization.clone());
        }
        let has_body = self.method != Method::GET && self.method != Method::HEAD;
        let body = if has_body { self.body.render(offset)?.into() } else { Bytes::new() };
        request(self.method.clone(), &url, headers, body)
    }
}
