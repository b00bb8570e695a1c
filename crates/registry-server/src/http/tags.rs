//! The `/subjects/…/versions/…/tags` endpoint, which registers a new version with modified tags.

use axum::extract::Path;
use ottla_registry::schema::tags::{EntityTags, TagChanges};
use ottla_registry::state::content::{Metadata, RuleSet};
use ottla_registry::state::tags::TagRequest;
use ottla_registry::state::{Subject, VersionNumber};
use serde::Deserialize;

use super::reply::JsonResponse;
use super::request_context::{RequestContext, deduplicate};
use super::subjects::registered;
use crate::error::RestError;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct TagBody {
    new_version: Option<i32>,
    tags_to_add: Option<Vec<EntityTags>>,
    tags_to_remove: Option<Vec<EntityTags>>,
    metadata: Option<Metadata>,
    rule_set: Option<RuleSet>,
    rules_to_merge: Option<RuleSet>,
    rules_to_remove: Option<Vec<String>>,
}

pub(super) async fn change(
    Path((name, number)): Path<(String, String)>,
    call: RequestContext,
) -> Result<JsonResponse, RestError> {
    let subject = call.resolved(&name)?;
    let number = VersionNumber::parse(&number)?;
    let body: TagBody = call.body()?;
    let request = TagRequest {
        new_version: body.new_version,
        tags: TagChanges {
            added: body.tags_to_add.unwrap_or_default(),
            removed: body.tags_to_remove.unwrap_or_default(),
        },
        metadata: body.metadata,
        rule_set: body.rule_set,
        rules_to_merge: body.rules_to_merge,
        rules_to_remove: body.rules_to_remove,
    };
    let is_retry = call.is_retry;
    let response = call.change(move |registry| {
        let has_version = |subject: &Subject| registry.version(subject, number, false).is_ok();
        let subject = registry.in_any_context(&subject, has_version);
        let (response, entries) = registry.decide_tags(&subject, number, request)?;
        let (response, entries) = deduplicate(is_retry, registry, response, entries);
        Ok(((subject, response), entries))
    });
    let (subject, response) = response.await?;
    registered(&call, &subject, &response, None)
}
