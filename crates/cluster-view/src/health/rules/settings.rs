//! Health rule for the settings that nodes report as ineffective. Performs no I/O.

use ottla_metadata::config::preconditions::{Owner, Problem};

use super::SETTING_RULE;
use super::jobs::clause;
use crate::health::{Facts, Finding, Subject, Urgency};

pub(super) fn ineffective(facts: &Facts) -> Vec<Finding> {
    let settings = facts.ineffective_settings.0.iter();
    settings.map(|(problem, owner)| finding(facts, problem, owner)).collect()
}

fn finding(facts: &Facts, problem: &Problem, owner: &Owner) -> Finding {
    let is_broker = |id| facts.nodes.get(&id).is_some_and(|node| node.address.is_some());
    let (subject, location) = match owner {
        Owner::Topic(name) => (Subject::Topic(name.clone()), String::new()),
        Owner::Group(name) => (Subject::Group(name.clone()), String::new()),
        Owner::File(id) if is_broker(id.0) => (Subject::Broker(id.0), String::new()),
        Owner::Node(id) if is_broker(id.0) => {
            (Subject::Broker(id.0), " in its dynamic configuration".to_owned())
        }
        Owner::Cluster => (Subject::ClusterConfig, String::new()),
        Owner::File(_) | Owner::Node(_) => (Subject::Quorum, format!(" in {owner}")),
    };
    Finding {
        urgency: if problem.is_urgent { Urgency::Soon } else { Urgency::Info },
        rule: SETTING_RULE,
        subject,
        summary: format!("has an ineffective setting{location}"),
        cause: problem.description.clone(),
        impact: "the cluster does not do what the setting suggests".to_owned(),
        next_step: clause(&problem.hint),
        record: None,
    }
}
