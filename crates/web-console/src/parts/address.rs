//! Builds page URLs. Pages never hard-code a URL, so all links work behind a reverse proxy.
//! Performs no I/O.
//!
//! Topic names are safe in a path. Group, subject, connector and user names can be arbitrary
//! strings, so they go in the query string.

use std::fmt::{self, Display};

use maud::{Output, ToHtml};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use crate::request_context::PageRequest;

/// Characters that are percent-encoded in path segments, parameters and forms.
pub(crate) const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

/// The console's URL builder.
#[derive(Clone, Debug)]
pub(crate) struct UrlBuilder {
    prefix: String,
}

/// A path with parameters.
#[derive(Clone, Debug)]
pub(crate) struct PageUrl {
    path: String,
    parameters: Vec<(String, String)>,
}

impl UrlBuilder {
    pub(crate) fn new(prefix: String) -> Self {
        Self { prefix }
    }

    /// Returns the base path for all pages, which is also the cookie path.
    pub(crate) fn root(&self) -> &str {
        if self.prefix.is_empty() { "/" } else { &self.prefix }
    }

    /// Returns the URL with these path segments. No segments means the overview.
    pub(crate) fn page(&self, segments: &[&str]) -> PageUrl {
        let segments: Vec<_> = segments
            .iter()
            .map(|segment| utf8_percent_encode(segment, RESERVED).to_string())
            .collect();
        PageUrl { path: format!("{}/{}", self.prefix, segments.join("/")), parameters: Vec::new() }
    }

    pub(crate) fn topic(&self, name: &str) -> PageUrl {
        self.page(&["topics", name])
    }

    pub(crate) fn record(&self, topic: &str, partition: i32, offset: i64) -> PageUrl {
        self.page(&["topics", topic, "record"]).with("partition", partition).with("offset", offset)
    }

    pub(crate) fn group(&self, id: &str) -> PageUrl {
        self.page(&["groups"]).with("id", id)
    }

    pub(crate) fn subject(&self, subject: &str) -> PageUrl {
        self.page(&["schemas"]).with("subject", subject)
    }

    pub(crate) fn connector(&self, name: &str) -> PageUrl {
        self.page(&["connectors"]).with("name", name)
    }

    pub(crate) fn query(&self, id: &str) -> PageUrl {
        self.page(&["queries"]).with("id", id)
    }

    pub(crate) fn broker(&self, id: i32) -> PageUrl {
        self.page(&["brokers"]).with("id", id)
    }

    pub(crate) fn balancing(&self) -> PageUrl {
        self.page(&["brokers", "balancing"])
    }

    /// Returns the URL of the current request.
    pub(crate) fn for_request(&self, request: &PageRequest) -> PageUrl {
        let segments: Vec<&str> = request.path.iter().map(String::as_str).collect();
        PageUrl { parameters: request.query.clone(), ..self.page(&segments) }
    }

    /// Strips the path prefix if present. Some proxies remove it and others do not.
    pub(crate) fn without_prefix<'p>(&self, path: &'p str) -> &'p str {
        let rest = path.strip_prefix(&self.prefix);
        rest.filter(|rest| rest.is_empty() || rest.starts_with('/')).unwrap_or(path)
    }
}

impl PageUrl {
    /// Sets a parameter, replacing any existing values.
    pub(crate) fn with(self, name: &str, value: impl Display) -> Self {
        let mut address = self.without(name);
        address.parameters.push((name.to_owned(), value.to_string()));
        address
    }

    /// Replaces all parameters with those of `other`.
    pub(crate) fn with_query_of(self, other: &Self) -> Self {
        Self { parameters: other.parameters.clone(), ..self }
    }

    pub(crate) fn without(mut self, name: &str) -> Self {
        self.parameters.retain(|(known, _)| known != name);
        self
    }
}

impl Display for PageUrl {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.path)?;
        for (index, (name, value)) in self.parameters.iter().enumerate() {
            let [name, value] = [name, value].map(|text| utf8_percent_encode(text, RESERVED));
            write!(formatter, "{}{name}={value}", if index == 0 { '?' } else { '&' })?;
        }
        Ok(())
    }
}

impl ToHtml for PageUrl {
    fn append_html_to(&self, output: &mut Output) {
        output.push(maud::display(self));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_stay_query_parameters_under_a_path_prefix() {
        let to = UrlBuilder::new("/kafka".to_owned());
        assert_eq!(to.page(&[]).to_string(), "/kafka/");
        let group = to.group("../<a>&b").with("page", 1).with("page", 2);
        assert_eq!(group.to_string(), "/kafka/groups?id=..%2F%3Ca%3E%26b&page=2");
        let paths = ["/kafka", "/kafka/topics", "/topics", "/kafkas"];
        assert_eq!(
            paths.map(|path| to.without_prefix(path)),
            ["", "/topics", "/topics", "/kafkas"]
        );
    }
}
