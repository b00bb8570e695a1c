//! Subjects and topics that belong together: by the names that serializers give subjects, or by an association.

use ottla_http_client::escaped;

use crate::services::{Service, elements, text};

/// The topic that a subject is named after: `orders-key`, `orders-value` or `orders-com.shop.Order`, in any context.
#[must_use]
pub fn topic_in(subject: &str) -> Option<&str> {
    let in_context = subject.strip_prefix(":.").and_then(|rest| rest.split_once(':'));
    let (topic, rest) = in_context.map_or(subject, |(_, name)| name).rsplit_once('-')?;
    let is_record = rest.contains('.') || rest.starts_with(char::is_uppercase);
    (is_record || ["key", "value"].contains(&rest)).then_some(topic)
}

/// Topics of a subject, whether they exist or not.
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

/// Subjects of a topic, out of `all`.
pub async fn subjects_of(service: &Service, topic: &str, all: &[String]) -> Vec<String> {
    let path = format!("/associations/resources/-/{}?resourceType=topic", escaped(topic));
    let named = all.iter().filter(|subject| topic_in(subject) == Some(topic)).cloned().collect();
    let mut subjects = associated(service, &path, "subject", named).await;
    subjects.retain(|subject| all.contains(subject));
    subjects
}

/// Adds a member of each association to `names`. Older registries have none, and refuse the question.
async fn associated(
    service: &Service,
    path: &str,
    member: &str,
    mut names: Vec<String>,
) -> Vec<String> {
    let answer = service.get(path).await.unwrap_or_default();
    names.extend(elements(&answer).map(|association| text(&association[member])));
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
