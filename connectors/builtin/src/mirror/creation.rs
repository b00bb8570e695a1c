//! Creates topics on the target cluster, leaving out the settings that it does not support.
//!
//! A source topic's settings can depend on its cluster's version or resources, such as object
//! storage. A rejection does not identify the setting in a form that a program can rely on, so the
//! settings are searched by bisection.

use ottla_client::admin::{CreateTopicsOptions, NewTopic};
use ottla_client::{Admin, ApiError, Error, ErrorCode};

/// The maximum number of partitions created per request. A controller rejects any request that
/// needs more than 10,000 metadata records. A larger topic gets a separate request.
const PARTITIONS_PER_REQUEST: i32 = 500;

/// Settings that are never left out, because the target would delete records that the source keeps.
const RETENTION_SETTINGS: [&str; 3] = ["cleanup.policy", "retention.ms", "retention.bytes"];

const FEWER_REPLICAS: &str = "topics get the target cluster's default number of replicas, because \
    it has fewer brokers than replication.factor";

/// Creates topics, and returns a message for each topic that the cluster rejects.
pub async fn create(
    admin: &Admin,
    topics: Vec<NewTopic>,
    validate_only: bool,
) -> Result<Vec<String>, Error> {
    let mut rejections = Vec::new();
    for batch in batches(topics) {
        for (name, outcome) in
            admin.create_topics(&batch, CreateTopicsOptions { validate_only }).await?
        {
            let Some(topic) = batch.iter().find(|topic| topic.name == name) else { continue };
            let rejection = match outcome {
                Ok(_) => None,
                Err(error) => create_adapted(admin, topic.clone(), error, validate_only).await?,
            };
            match rejection {
                None if validate_only => {}
                None => tracing::info!(topic = name, "topic created"),
                // Another task got there first.
                Some(error) if error.code == ErrorCode::TopicAlreadyExists => {}
                Some(error) => rejections.push(format!(
                    "topic {name} is not replicated, because the target cluster rejects it: {error}; \
                     hint: create the topic there, or add it to topics.exclude"
                )),
            }
        }
    }
    Ok(rejections)
}

/// Retries a rejected topic with the default replication factor or with fewer settings. Returns
/// the rejection that neither change avoids.
async fn create_adapted(
    admin: &Admin,
    mut topic: NewTopic,
    mut error: ApiError,
    validate_only: bool,
) -> Result<Option<ApiError>, Error> {
    let mut changes = Vec::new();
    loop {
        let new_changes = match error.code {
            ErrorCode::InvalidReplicationFactor if topic.replication_factor.is_some() => {
                topic.replication_factor = None;
                vec![FEWER_REPLICAS.to_owned()]
            }
            ErrorCode::InvalidConfig => remove_invalid_settings(admin, &mut topic).await?,
            _ => Vec::new(),
        };
        if new_changes.is_empty() {
            return Ok(Some(error));
        }
        changes.extend(new_changes);
        match create_one(admin, topic.clone(), validate_only).await? {
            Some(next) => error = next,
            None => break,
        }
    }
    if !validate_only {
        for change in &changes {
            ottla_connect_warnings::warn(change, change);
        }
    }
    Ok(None)
}

/// Removes the settings that the cluster finds invalid, and returns a message for each.
async fn remove_invalid_settings(
    admin: &Admin,
    topic: &mut NewTopic,
) -> Result<Vec<String>, Error> {
    let (required, optional): (Vec<_>, Vec<_>) = topic
        .configs
        .clone()
        .into_iter()
        .partition(|(name, _)| RETENTION_SETTINGS.contains(&name.as_str()));
    let attempt = |mut settings: Vec<(String, String)>| {
        settings.extend_from_slice(&required);
        let candidate = NewTopic { configs: settings.into_iter().collect(), ..topic.clone() };
        create_one(admin, candidate, true)
    };
    let invalid = invalid_settings(optional, attempt).await?;
    let mut messages = Vec::new();
    for (name, error) in invalid {
        topic.configs.remove(&name);
        messages.push(setting_left_out(&topic.name, &name, &error));
    }
    Ok(messages)
}

/// Requests one topic, and returns the cluster's rejection.
async fn create_one(
    admin: &Admin,
    topic: NewTopic,
    validate_only: bool,
) -> Result<Option<ApiError>, Error> {
    let outcomes = admin.create_topics(&[topic], CreateTopicsOptions { validate_only }).await?;
    Ok(outcomes.into_iter().find_map(|(_, outcome)| outcome.err()))
}

/// Finds the settings for which `attempt` returns `INVALID_CONFIG`. Each attempt includes the
/// settings that were accepted before, because settings can conflict with each other. Rejected
/// settings get a second attempt, because they may depend on a setting that was accepted later.
pub async fn invalid_settings<T: Clone, F>(
    settings: Vec<(String, T)>,
    attempt: impl Fn(Vec<(String, T)>) -> F,
) -> Result<Vec<(String, ApiError)>, Error>
where
    F: Future<Output = Result<Option<ApiError>, Error>>,
{
    let mut accepted = Vec::new();
    let mut rejected = Vec::new();
    let mut untried = vec![settings];
    while let Some(mut part) = untried.pop() {
        let rejection = attempt([accepted.as_slice(), part.as_slice()].concat()).await?;
        match rejection.filter(|error| error.code == ErrorCode::InvalidConfig) {
            None => accepted.append(&mut part),
            Some(_) if part.len() > 1 => {
                untried.push(part.split_off(part.len() / 2));
                untried.push(part);
            }
            Some(_) => rejected.append(&mut part),
        }
    }
    let mut invalid = Vec::new();
    for setting in rejected {
        accepted.push(setting);
        let rejection = attempt(accepted.clone()).await?;
        if let Some(error) = rejection.filter(|error| error.code == ErrorCode::InvalidConfig) {
            invalid.extend(accepted.pop().map(|(name, _)| (name, error)));
        }
    }
    Ok(invalid)
}

/// Returns the warning for a setting that a target topic lacks.
pub fn setting_left_out(topic: &str, setting: &str, error: &ApiError) -> String {
    format!(
        "topic {topic} is replicated without its setting {setting}, which the target cluster rejects: \
         {error}; hint: add the setting to config.properties.exclude"
    )
}

/// Splits new topics into requests of at most [`PARTITIONS_PER_REQUEST`] partitions.
fn batches(topics: Vec<NewTopic>) -> Vec<Vec<NewTopic>> {
    let mut batches: Vec<Vec<NewTopic>> = Vec::new();
    let mut remaining = 0;
    for topic in topics {
        let partitions = topic.partitions.unwrap_or(1);
        match batches.last_mut() {
            Some(batch) if partitions <= remaining => batch.push(topic),
            _ => {
                remaining = PARTITIONS_PER_REQUEST;
                batches.push(vec![topic]);
            }
        }
        remaining -= partitions;
    }
    batches
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_invalid_and_conflicting_settings_are_left_out() {
        let attempt = |settings: Vec<(String, ())>| async move {
            let has = |wanted: &str| settings.iter().any(|(name, ())| name == wanted);
            let is_invalid = has("b") || (has("a") && has("e")) || (has("f") && !has("d"));
            Ok(is_invalid.then(|| ApiError::from(ErrorCode::InvalidConfig)))
        };
        let settings = ["f", "b", "a", "c", "d", "e"].map(|name| (name.to_owned(), ()));
        let invalid = invalid_settings(settings.into(), attempt).await.unwrap();
        assert_eq!(Vec::from_iter(invalid.into_iter().map(|(name, _)| name)), ["b", "e"]);
    }

    #[test]
    fn many_partitions_are_created_in_several_requests() {
        let topic = |partitions| NewTopic { partitions: Some(partitions), ..NewTopic::default() };
        let topics = [300, 200, 1, 2000, 1, 1].map(topic).into();
        let sizes: Vec<usize> = batches(topics).iter().map(Vec::len).collect();
        assert_eq!(sizes, [2, 1, 1, 2]);
    }
}
