//! `/topics/NAME/groups`: the groups that read the topic, with their lag in it.

use super::Topic;
use crate::pages::groups::list;
use crate::visit::{Answer, Visit};

pub(super) async fn show(visit: &Visit, topic: &Topic) -> Answer {
    topic.page(visit, list(visit, Some(&*topic.name)).await)
}
