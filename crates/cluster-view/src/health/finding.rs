//! The output of a health rule. Performs no I/O.
//!
//! A finding's strings contain user-supplied names and messages, so they must go through
//! `text::visible` before display.

use std::fmt;

use ottla_client::TopicPartition;

/// How soon an operator must act. The most urgent variant sorts first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Urgency {
    /// Clients are failing or blocked.
    Now,
    /// Something is falling behind.
    Lagging,
    /// Something will fail or be lost.
    Soon,
    /// Informational; no action is required.
    Info,
}

/// The thing that a finding is about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Subject {
    /// The dynamic configuration that all brokers share.
    ClusterConfig,
    Quorum,
    Broker(i32),
    Topic(String),
    Group(String),
    Connector(String),
    Query(String),
    /// Identified by transactional ID or, failing that, by producer ID.
    Transaction(String),
    Client(String),
    Mirror(String),
}

/// A single problem. The strings are sentence fragments: lowercase, with no final period.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    pub urgency: Urgency,
    /// Name of the rule, for scripts.
    pub rule: &'static str,
    pub subject: Subject,
    /// Follows the subject: `has failed`.
    pub summary: String,
    pub cause: String,
    pub impact: String,
    pub next_step: String,
    /// The record where the problem occurred.
    pub record: Option<(TopicPartition, i64)>,
}

impl Urgency {
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Now => "now",
            Self::Lagging => "behind",
            Self::Soon => "soon",
            Self::Info => "look",
        }
    }
}

impl Subject {
    /// Returns the noun that precedes the subject's name.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        match self {
            Self::ClusterConfig => "cluster",
            Self::Quorum => "quorum",
            Self::Broker(_) => "broker",
            Self::Topic(_) => "topic",
            Self::Group(_) => "group",
            Self::Connector(_) => "connector",
            Self::Query(_) => "query",
            Self::Transaction(_) => "transaction",
            Self::Client(_) => "client",
            Self::Mirror(_) => "mirror",
        }
    }

    #[must_use]
    pub fn name(&self) -> String {
        match self {
            Self::ClusterConfig => "configuration".to_owned(),
            Self::Quorum => "of controllers".to_owned(),
            Self::Broker(id) => id.to_string(),
            Self::Topic(name)
            | Self::Group(name)
            | Self::Connector(name)
            | Self::Query(name)
            | Self::Transaction(name)
            | Self::Client(name)
            | Self::Mirror(name) => name.clone(),
        }
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} {}", self.kind(), self.name())
    }
}

impl Finding {
    /// Returns the label shown before the finding.
    #[must_use]
    pub fn label(&self) -> &'static str {
        match (&self.subject, self.urgency) {
            (Subject::Connector(_) | Subject::Query(_) | Subject::Mirror(_), Urgency::Now) => {
                "failed"
            }
            (_, urgency) => urgency.name(),
        }
    }
}
