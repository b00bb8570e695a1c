//! A result of a rule. Pure.
//!
//! Its texts hold names and messages that users wrote: they go through `text::visible` before they are shown.

use std::fmt;

use ottla_client::TopicPartition;

/// How soon a person has to act; the most urgent is the least.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Urgency {
    /// Clients fail or wait.
    Now,
    /// Something is falling back.
    Behind,
    /// Something will fail or be lost.
    Soon,
    /// Worth knowing; needs no person.
    Look,
}

/// The thing that a finding is about.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Subject {
    Quorum,
    Broker(i32),
    Topic(String),
    Group(String),
    Connector(String),
    Query(String),
    /// By its transactional id, or else its producer.
    Transaction(String),
    Client(String),
}

/// One fault. Texts are parts of sentences: in lower case, without a full stop.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    pub urgency: Urgency,
    /// Name of the rule, for scripts.
    pub rule: &'static str,
    pub subject: Subject,
    /// Follows the subject: `has failed`.
    pub summary: String,
    pub cause: String,
    pub stake: String,
    pub next_step: String,
    /// The record at which it happened.
    pub record: Option<(TopicPartition, i64)>,
}

impl Urgency {
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Now => "now",
            Self::Behind => "behind",
            Self::Soon => "soon",
            Self::Look => "look",
        }
    }
}

impl Subject {
    /// The noun before its name.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Quorum => "quorum",
            Self::Broker(_) => "broker",
            Self::Topic(_) => "topic",
            Self::Group(_) => "group",
            Self::Connector(_) => "connector",
            Self::Query(_) => "query",
            Self::Transaction(_) => "transaction",
            Self::Client(_) => "client",
        }
    }

    #[must_use]
    pub fn name(&self) -> String {
        match self {
            Self::Quorum => "of controllers".to_owned(),
            Self::Broker(id) => id.to_string(),
            Self::Topic(name)
            | Self::Group(name)
            | Self::Connector(name)
            | Self::Query(name)
            | Self::Transaction(name)
            | Self::Client(name) => name.clone(),
        }
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} {}", self.kind(), self.name())
    }
}

impl Finding {
    /// The word that stands before it.
    #[must_use]
    pub fn label(&self) -> &'static str {
        match (&self.subject, self.urgency) {
            (Subject::Connector(_) | Subject::Query(_), Urgency::Now) => "failed",
            (_, urgency) => urgency.name(),
        }
    }
}
