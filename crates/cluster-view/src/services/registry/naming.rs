//! Maps between subjects and topics, using the serializers' subject name strategies and the
//! registry's associations.

use ottla_http_client::escaped;

use crate::services::{Service, elements, text};

/// Returns the topic in a subject name such as `orders-key`, `orders-value` or
/// `orders-com.shop.Order`, ignoring any context prefix.
#[must_use]
pub fn topic_in(subject: &str) -> Option<&str> {
    let in_context = subject.strip_prefix(":.").and_then(|rest| rest.split_once(':'));
    let (topic, rest) = in_context.map_or(subject, |(_, name)| name).rsplit_once('-')?;
    let is_record = rest.contains('.') || rest.starts_with(char::is_uppercase);
    (is_record || ["key", "value"].contains(&rest)).then_some(topic)
}

/// Returns a subject's topics, whether or not they exist.
pub async fn topics_of(service: &Service, subject: &str) -> Vec<String> {
    let path = format!("/associations/subjects/{}?resourceType=topic", escaped(subject));
    associated(
        service,
        &path,
        "resourceName",
        topic_in(subject).map(str::to_owned).into_iter().collect(),
    )
    .await
}

/// Returns the subjects in `all` that belong to a topic.
pub async fn subjects_of(service: &Service, topic: &str, all: &[String]) -> Vec<String> {
    let path = format!("/associations/resources/-/{}?resourceType=topic", escaped(topic));
    let named = all.iter().filter(|subject| topic_in(subject) == Some(topic)).cloned().collect();
    let mut subjects = associated(service, &path, "subject", named).await;
    subjects.retain(|subject| all.contains(subject));
    subjects
}

/// Adds the field `member` of each association to `names`. Older registries do not support
/// associations and reject the request.
async fn associated(
    service: &Service,
    path: &str,
    member: &str,
    mut names: Vec<String>,
) -> Vec<String> {
    let response = service.get(path).await.unwrap_or_default();
    names.extend(elements(&response).map(|association| text(&association[member])));
    names.sort();
    names.dedup();
    names
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn subjects_name_their_topic_by_the_rules_of_serializers() {
        for subject in
            ["a-b-key", "a-b-value", ":.test:a-b-value", "a-b-com.shop.Order", "a-b-Order"]
        {
            assert_eq!(topic_in(subject), Some("a-b"), "{subject}");
        }
        assert_eq!(["com.shop.Order", "a-b"].map(topic_in), [None, None]);
    }
}
