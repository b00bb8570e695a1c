//! Cluster health checks: problems that need attention, each with its cause, impact and next step.
//!
//! Each check gathers facts once, and the rules are pure functions of those facts. No state is kept
//! between checks; trends come from the rates that brokers report. A source that does not respond
//! or denies access is reported as a [`Gap`] and is never assumed to be healthy.

mod facts;
mod finding;
mod gather;
mod reachability;
mod rules;
mod servers;
mod stored_work;
mod views;

use ottla_client::{Admin, Error};

pub use facts::{Facts, Gap, NodeFacts};
pub use finding::{Finding, Subject, Urgency};

use crate::Properties;
use crate::records::{HIDDEN_REASON, Masks};
use crate::services::{ServiceKind, Services};

/// Sources of facts other than the brokers.
pub struct Sources<'a> {
    /// Consumer settings for reading the topics of SQL and Kafka Connect.
    pub client: &'a Properties,
    pub services: &'a Services,
    /// Services that use a default address and are not required to be running.
    pub optional: &'a [ServiceKind],
    /// Whether credentials for the services are configured, so that an authentication failure is a
    /// fault.
    pub has_credentials: bool,
}

/// The result of a health check.
#[derive(Debug)]
pub struct Health {
    pub facts: Facts,
    /// Most urgent first, grouped by rule.
    pub findings: Vec<Finding>,
}

impl Health {
    /// Checks a cluster and its services.
    ///
    /// # Errors
    /// Fails if no broker responds.
    pub async fn check(admin: &Admin, sources: &Sources<'_>) -> Result<Self, Error> {
        Ok(Self::from_facts(gather::facts(admin, sources).await?))
    }

    #[must_use]
    pub fn from_facts(facts: Facts) -> Self {
        Self { findings: rules::findings(&facts), facts }
    }

    /// Hides the error messages that may quote records of masked topics.
    #[must_use]
    pub fn masked(self, masks: &Masks) -> Self {
        if masks.is_empty() {
            return self;
        }
        let mut facts = self.facts;
        for (id, skipped) in &mut facts.skipped_records {
            // The inputs of a query that has ended are unknown.
            let query = facts.queries.iter().find(|query| query.id == *id);
            if query.is_none_or(|query| masks.covers_any(&query.topics())) {
                HIDDEN_REASON.clone_into(&mut skipped.reason);
            }
        }
        for query in &mut facts.queries {
            query.hide_causes(masks);
        }
        for connector in facts.group_connectors.values_mut().flatten().chain(&mut facts.connectors)
        {
            connector.hide_reasons(masks);
        }
        Self::from_facts(facts)
    }

    /// Returns whether there is an urgent finding, or a required source did not respond.
    #[must_use]
    pub fn needs_attention(&self) -> bool {
        self.findings.iter().any(|finding| finding.urgency < Urgency::Info)
            || self.facts.gaps.iter().any(|gap| gap.is_fault)
    }

    /// Returns a one-line summary.
    #[must_use]
    pub fn verdict(&self) -> &'static str {
        match (self.needs_attention(), self.facts.gaps.is_empty()) {
            (true, _) => "Something needs attention",
            (false, true) => "All is well",
            (false, false) => "Nothing needs attention in the parts that could be checked",
        }
    }

    /// Returns the findings grouped by rule.
    pub fn by_rule(&self) -> impl Iterator<Item = &[Finding]> {
        self.findings.chunk_by(|left, right| {
            // One rule covers all kinds of background jobs, and each kind has its own next step.
            let is_other_job = left.rule == rules::JOB_RULE && left.next_step != right.next_step;
            let is_other_setting = left.rule == rules::SETTING_RULE && left.cause != right.cause;
            (left.urgency, left.rule) == (right.urgency, right.rule)
                && !is_other_job
                && !is_other_setting
        })
    }
}

#[cfg(test)]
mod tests {
    use super::facts::examples::{cluster, topic};
    use super::*;

    #[test]
    fn healthy_only_if_every_source_was_checked() {
        let mut facts = cluster(3);
        topic(&mut facts, "single", &[1], &[1]);
        let mut health = Health::from_facts(facts);
        assert_eq!((health.findings.len(), health.verdict()), (1, "All is well"));
        health.facts.gaps.push(Gap::limit("disks", "no permission"));
        assert!(!health.needs_attention() && health.verdict() != "All is well");
        health.facts.gaps.push(Gap::fault("connectors", "no answer"));
        assert!(health.needs_attention());
    }
}
