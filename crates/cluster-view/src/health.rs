//! The faults of a cluster that need a person, each with its cause, what is at stake, and the next step.
//!
//! Facts are gathered once for each look, and rules are pure functions of them. Nothing is kept from one look to the next:
//! trends come from rates that brokers tell. A source that is silent or forbidden leaves a [`Gap`], never good news.
//!
//! # Layout
//! - `facts`: all that the rules know; `gather`: asks for it; `servers`: a part of that
//! - `finding`: a result of a rule; `rules`: the rules

mod facts;
mod finding;
mod gather;
mod rules;
mod servers;

use ottla_client::{Admin, Error};

pub use facts::{Facts, Gap, NodeFacts};
pub use finding::{Finding, Subject, Urgency};

use crate::Properties;
use crate::services::{ServiceKind, Services};

/// Sources of facts beside the brokers.
pub struct Sources<'a> {
    /// Settings of a consumer, for the processing log of the SQL server.
    pub client: &'a Properties,
    pub services: &'a Services,
    /// Servers that have a default address, and need not run.
    pub optional: &'a [ServiceKind],
    /// True if the servers' logins are settled, so that a refused one is a fault.
    pub has_logins: bool,
}

/// The result of one look at a cluster.
#[derive(Debug)]
pub struct Health {
    pub facts: Facts,
    /// The most urgent first; those of one rule stand together.
    pub findings: Vec<Finding>,
}

impl Health {
    /// Looks at a cluster and its servers.
    ///
    /// # Errors
    /// No broker answers.
    pub async fn look(admin: &Admin, sources: &Sources<'_>) -> Result<Self, Error> {
        Ok(Self::of(gather::facts(admin, sources).await?))
    }

    #[must_use]
    pub fn of(facts: Facts) -> Self {
        Self { findings: rules::findings(&facts), facts }
    }

    /// True if there is a finding that cannot wait, or a source that should answer and does not.
    #[must_use]
    pub fn needs_person(&self) -> bool {
        self.findings.iter().any(|finding| finding.urgency < Urgency::Look)
            || self.facts.gaps.iter().any(|gap| gap.is_fault)
    }

    /// The result in a few words.
    #[must_use]
    pub fn verdict(&self) -> &'static str {
        match (self.needs_person(), self.facts.gaps.is_empty()) {
            (true, _) => "Something needs a person",
            (false, true) => "All is well",
            (false, false) => "Nothing needs a person in the parts that could be looked at",
        }
    }

    /// The findings, rule by rule.
    pub fn by_rule(&self) -> impl Iterator<Item = &[Finding]> {
        self.findings.chunk_by(|left, right| {
            // One rule covers all kinds of background jobs, and each kind has its own next step.
            let is_other_job = left.rule == rules::JOB_RULE && left.next_step != right.next_step;
            (left.urgency, left.rule) == (right.urgency, right.rule) && !is_other_job
        })
    }
}

#[cfg(test)]
mod tests {
    use super::facts::examples::{cluster, topic};
    use super::*;

    #[test]
    fn all_is_well_only_if_everything_was_seen() {
        let mut facts = cluster(3);
        topic(&mut facts, "single", &[1], &[1]);
        let mut health = Health::of(facts);
        assert_eq!((health.findings.len(), health.verdict()), (1, "All is well"));
        health.facts.gaps.push(Gap::limit("disks", "no permission"));
        assert!(!health.needs_person() && health.verdict() != "All is well");
        health.facts.gaps.push(Gap::fault("connectors", "no answer"));
        assert!(health.needs_person());
    }
}
