//! `/topics/NAME/groups`: the groups that read the topic, and their lag on it.

use super::Topic;
use crate::pages::groups::list;
use crate::request_context::{PageResult, RequestContext};

pub(super) async fn show(context: &RequestContext, topic: &Topic) -> PageResult {
    topic.page(context, list(context, Some(&*topic.name)).await)
}
