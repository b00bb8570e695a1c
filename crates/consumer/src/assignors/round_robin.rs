//! The round-robin assignor gives each partition in turn to the next member that subscribes to its
//! topic.

use std::sync::Arc;

use ottla_client_core::TopicPartition;

use super::{Assignment, Member, Topics, empty_assignment};

pub(super) fn assign(members: &[&Member], topics: &Topics) -> Assignment {
    let mut assignment = empty_assignment(members);
    let mut turn = 0;
    for (topic, partitions) in topics {
        let is_subscribed = |member: &Member| member.subscription.topics.contains(topic);
        if !members.iter().any(|member| is_subscribed(member)) {
            continue;
        }
        let name: Arc<str> = topic.as_str().into();
        for (index, _) in (0..).zip(partitions) {
            while !is_subscribed(members[turn % members.len()]) {
                turn += 1;
            }
            let member = members[turn % members.len()];
            turn += 1;
            let partition = TopicPartition::new(Arc::clone(&name), index);
            assignment.entry(member.id.clone()).or_default().push(partition);
        }
    }
    assignment
}
