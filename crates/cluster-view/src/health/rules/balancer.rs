//! Health rule for a balancer that cannot make necessary moves. Performs no I/O.

use std::collections::BTreeMap;

use crate::format::pluralize;
use crate::health::{Facts, Finding, Subject, Urgency};
use crate::moves::status::{Obstacle, State};

/// Reports each broker that the obstacles concern.
pub(super) fn stalled(facts: &Facts) -> Vec<Finding> {
    if facts.balancer.state != State::Stalled {
        return Vec::new();
    }
    let mut by_broker: BTreeMap<Option<i32>, Vec<&Obstacle>> = BTreeMap::new();
    for obstacle in &facts.balancer.obstacles {
        by_broker.entry(obstacle.broker).or_default().push(obstacle);
    }
    let finding = |(broker, obstacles): (Option<i32>, Vec<&Obstacle>)| Finding {
        urgency: Urgency::Soon,
        rule: "balancer-stalled",
        subject: broker.map_or(Subject::Quorum, Subject::Broker),
        summary: format!(
            "has stalled the balancer with {}",
            pluralize(obstacles.len(), "obstacle")
        ),
        cause: obstacles[0].to_string(),
        impact: "replicas that have to move stay where they are; `ottla cluster balance --status` \
                 lists them"
            .to_owned(),
        next_step: obstacles[0].hint.clone(),
        record: None,
    };
    by_broker.into_iter().map(finding).collect()
}

#[cfg(test)]
mod tests {
    use ottla_client::TopicPartition;

    use super::*;
    use crate::health::facts::examples::{cluster, lines};

    #[test]
    fn obstacles_are_reported_only_while_nothing_moves() {
        let mut facts = cluster(3);
        let obstacle = |index| Obstacle {
            partition: Some(TopicPartition::new("t", index)),
            broker: Some(3),
            cause: "too few brokers".to_owned(),
            hint: "add a node".to_owned(),
        };
        facts.balancer.obstacles = vec![obstacle(0), obstacle(1)];
        facts.balancer.state = State::Moving;
        assert!(lines(&facts).is_empty());
        facts.balancer.state = State::Stalled;
        assert_eq!(
            lines(&facts),
            ["soon broker 3 has stalled the balancer with 2 obstacles: t-0: too few brokers"]
        );
    }
}
