//! The `/associations` endpoints, which link topics to subjects.

use axum::extract::Path;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response as HttpResponse};
use ottla_registry::state::associations::{
    Association, AssociationFilter, AssociationRequest, AssociationsRequest, AssociationsResponse,
    Lifecycle, Operation, OperationsRequest,
};
use ottla_registry::state::{Registry, SchemaRequest, Subject, VersionNumber};
use serde::{Deserialize, Serialize};

use super::entity::{SchemaBody, SchemaEntity};
use super::reply::JsonResponse;
use super::request_context::RequestContext;
use crate::error::RestError;

/// Wildcard for a resource name or namespace.
const ANY: &str = "-";

/// An association in a response. `frozen` is omitted because the lifecycle implies it.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct AssociationEntity {
    subject: String,
    guid: String,
    resource_name: String,
    resource_namespace: String,
    resource_id: String,
    resource_type: String,
    association_type: String,
    lifecycle: Lifecycle,
}

impl AssociationEntity {
    pub(super) fn new(association: &Association) -> Self {
        Self {
            subject: association.subject.clone(),
            guid: association.guid.clone(),
            resource_name: association.resource_name.clone(),
            resource_namespace: association.resource_namespace.clone(),
            resource_id: association.resource_id.clone(),
            resource_type: association.resource_type.clone(),
            association_type: association.association_type.clone(),
            lifecycle: association.lifecycle,
        }
    }
}

/// Builds a filter from the query parameters.
fn filter(call: &RequestContext) -> Result<AssociationFilter, RestError> {
    let lifecycle = call.text("lifecycle").filter(|name| !name.is_empty());
    let lifecycle = lifecycle.map(lifecycle_named).transpose()?;
    let resource_type = call.text("resourceType").filter(|name| !name.is_empty());
    Ok(AssociationFilter {
        resource_type: Some(resource_type.unwrap_or("topic").to_owned()),
        association_types: call.texts("associationType"),
        lifecycle,
        ..AssociationFilter::default()
    })
}

/// Selects the subjects in a list of schemas by their associations.
pub(super) struct SubjectFilter {
    associations: AssociationFilter,
    /// The accepted lifecycles, in which `None` stands for a subject without associations.
    lifecycles: Vec<Option<Lifecycle>>,
}

impl SubjectFilter {
    /// Builds the filter from the query parameters. Returns `None` if they specify no filter.
    pub(super) fn from_query(call: &RequestContext) -> Result<Option<Self>, RestError> {
        let names = call.texts("lifecycle");
        let lifecycles = names.iter().map(|name| match name.as_str() {
            "NONE" => Ok(None),
            name => lifecycle_named(name).map(Some),
        });
        let mut lifecycles = lifecycles.collect::<Result<Vec<_>, _>>()?;
        let associations = AssociationFilter {
            resource_type: call.text("resourceType").map(str::to_owned),
            association_types: call.texts("associationType"),
            ..AssociationFilter::default()
        };
        if lifecycles.is_empty() {
            if associations.resource_type.is_none() && associations.association_types.is_empty() {
                return Ok(None);
            }
            lifecycles = vec![Some(Lifecycle::Strong), Some(Lifecycle::Weak)];
        }
        Ok(Some(Self { associations, lifecycles }))
    }

    /// Returns the matching associations of a subject, or `None` if the subject is not selected.
    pub(super) fn select<'r>(
        &self,
        registry: &'r Registry,
        subject: &Subject,
    ) -> Option<Vec<&'r Association>> {
        let subject = Some(subject.to_string());
        let mut found =
            registry.associations(&AssociationFilter { subject, ..self.associations.clone() });
        if found.is_empty() {
            return self.lifecycles.contains(&None).then_some(found);
        }
        found.retain(|association| self.lifecycles.contains(&Some(association.lifecycle)));
        (!found.is_empty()).then_some(found)
    }
}

fn lifecycle_named(name: &str) -> Result<Lifecycle, RestError> {
    match name {
        "STRONG" => Ok(Lifecycle::Strong),
        "WEAK" => Ok(Lifecycle::Weak),
        _ => Err(RestError::plain(404, "HTTP 404 Not Found")),
    }
}

fn list(call: &RequestContext, filter: &AssociationFilter) -> Result<JsonResponse, RestError> {
    call.read(|registry| {
        let found = call.page(registry.associations(filter))?;
        JsonResponse::new(&found.into_iter().map(AssociationEntity::new).collect::<Vec<_>>())
    })
}

pub(super) async fn by_subject(
    Path(name): Path<String>,
    call: RequestContext,
) -> Result<JsonResponse, RestError> {
    let subject = Some(call.resolved(&name)?.to_string());
    list(&call, &AssociationFilter { subject, ..filter(&call)? })
}

pub(super) async fn by_resource_id(
    Path(id): Path<String>,
    call: RequestContext,
) -> Result<JsonResponse, RestError> {
    list(&call, &AssociationFilter { resource_id: Some(id), ..filter(&call)? })
}

pub(super) async fn by_resource_name(
    Path((namespace, name)): Path<(String, String)>,
    call: RequestContext,
) -> Result<JsonResponse, RestError> {
    let specified = |name: String| Some(name).filter(|name| name != ANY);
    let resource_name = specified(name);
    let resource_namespace = specified(namespace);
    list(&call, &AssociationFilter { resource_name, resource_namespace, ..filter(&call)? })
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ResourceBody<T> {
    resource_name: Option<String>,
    resource_namespace: Option<String>,
    resource_id: Option<String>,
    resource_type: Option<String>,
    #[serde(default = "Vec::new")]
    associations: Vec<T>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct AssociationBody {
    /// `CREATE`, `UPSERT` or `DELETE`. Used only in batch requests.
    op_type: Option<String>,
    subject: Option<String>,
    association_type: Option<String>,
    lifecycle: Option<Lifecycle>,
    frozen: Option<bool>,
    schema: Option<SchemaBody>,
    normalize: Option<bool>,
    cascade_lifecycle: Option<bool>,
}

impl AssociationBody {
    fn into_request(self) -> Result<AssociationRequest, RestError> {
        let schema = match self.schema {
            Some(mut schema) => {
                let normalize = self.normalize.filter(|normalize| *normalize);
                Some(SchemaRequest { normalize, ..schema.take_request()? })
            }
            None => None,
        };
        let Self { subject, association_type, lifecycle, frozen, .. } = self;
        Ok(AssociationRequest { subject, association_type, lifecycle, frozen, schema })
    }

    fn into_operation(self) -> Result<Operation, RestError> {
        Ok(match self.op_type.as_deref() {
            Some("CREATE") => Operation::Create(self.into_request()?),
            Some("UPSERT") => Operation::Upsert(self.into_request()?),
            Some("DELETE") => Operation::Delete {
                association_type: self.association_type,
                cascade: self.cascade_lifecycle.unwrap_or_default(),
            },
            _ => return Err(RestError::plain(400, "opType must be CREATE, UPSERT or DELETE")),
        })
    }
}

/// A resource and its associations in a response.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ResourceEntity {
    resource_name: String,
    resource_namespace: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    resource_id: Option<String>,
    resource_type: String,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    associations: Vec<AssociatedEntity>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct AssociatedEntity {
    subject: String,
    association_type: String,
    lifecycle: Lifecycle,
    #[serde(skip_serializing_if = "Option::is_none")]
    schema: Option<SchemaEntity>,
}

impl ResourceEntity {
    fn new(registry: &Registry, response: AssociationsResponse) -> Self {
        let associations = response.associations.into_iter().map(|associated| {
            let schema = associated.registered.and_then(|(subject, number)| {
                let number = VersionNumber::Number(number);
                let (number, version) = registry.version(&subject, number, true).ok()?;
                Some(SchemaEntity::for_version(registry, &subject, number, version))
            });
            let Association { subject, association_type, lifecycle, .. } = associated.association;
            AssociatedEntity { subject, association_type, lifecycle, schema }
        });
        Self {
            associations: associations.collect(),
            resource_name: response.resource_name,
            resource_namespace: response.resource_namespace,
            resource_id: response.resource_id,
            resource_type: response.resource_type,
        }
    }
}

/// Returns the context for unqualified subjects, from the `context` parameter or else from the
/// path.
fn context(call: &RequestContext) -> String {
    call.subject(call.text("context").unwrap_or_default()).context
}

pub(super) async fn create(call: RequestContext) -> Result<JsonResponse, RestError> {
    let body: ResourceBody<AssociationBody> = call.body()?;
    associate(&call, body, true).await
}

pub(super) async fn upsert(
    Path(id): Path<String>,
    call: RequestContext,
) -> Result<JsonResponse, RestError> {
    let mut body: ResourceBody<AssociationBody> = call.body()?;
    if body.resource_id.get_or_insert_with(|| id.clone()) != &id {
        let message = "The association specified an invalid value for property: 'resourceId', detail: Resource ID in \
                       the path parameter does not match the one in the request";
        return Err(RestError { code: 42212, ..RestError::plain(422, message) });
    }
    associate(&call, body, false).await
}

async fn associate(
    call: &RequestContext,
    body: ResourceBody<AssociationBody>,
    is_create: bool,
) -> Result<JsonResponse, RestError> {
    let associations = body.associations.into_iter().map(AssociationBody::into_request);
    let request = AssociationsRequest {
        resource_name: body.resource_name.unwrap_or_default(),
        resource_namespace: body.resource_namespace.unwrap_or_default(),
        resource_id: body.resource_id,
        resource_type: body.resource_type,
        associations: associations.collect::<Result<_, _>>()?,
    };
    let context = context(call);
    let dry_run = call.flag("dryRun");
    let response = call
        .change(move |registry| registry.associate(&context, request, is_create, dry_run))
        .await?;
    call.read(|registry| JsonResponse::new(&ResourceEntity::new(registry, response)))
}

pub(super) async fn delete(
    Path(id): Path<String>,
    call: RequestContext,
) -> Result<HttpResponse, RestError> {
    let filter = AssociationFilter { resource_id: Some(id), lifecycle: None, ..filter(&call)? };
    let cascade = call.flag("cascadeLifecycle");
    let dry_run = call.flag("dryRun");
    call.change(move |registry| Ok(((), registry.dissociate(&filter, cascade, dry_run)?))).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

#[derive(Deserialize)]
struct BatchBody<T> {
    #[serde(default = "Vec::new")]
    requests: Vec<T>,
}

impl<T> BatchBody<T> {
    fn checked(self) -> Result<Vec<T>, RestError> {
        if !self.requests.is_empty() {
            return Ok(self.requests);
        }
        let message = "The association specified an invalid value for property: 'requests', detail: cannot be null \
                       or empty";
        Err(RestError { code: 42212, ..RestError::plain(422, message) })
    }
}

#[derive(Serialize)]
struct BatchEntity {
    results: Vec<ResultEntity>,
}

/// The result of one request in a batch.
#[derive(Serialize)]
#[serde(rename_all = "lowercase")]
enum ResultEntity {
    Result(ResourceEntity),
    Error { error_code: u32, message: String },
}

impl ResultEntity {
    fn new(result: Result<ResourceEntity, RestError>) -> Self {
        match result {
            Ok(entity) => Self::Result(entity),
            Err(RestError { code, message, .. }) => Self::Error { error_code: code, message },
        }
    }
}

/// Builds a 207 Multi-Status response, with a separate result for each request.
fn batch(results: Vec<ResultEntity>) -> Result<HttpResponse, RestError> {
    let mut response = JsonResponse::new(&BatchEntity { results })?.into_response();
    *response.status_mut() = StatusCode::MULTI_STATUS;
    Ok(response)
}

/// Applies a batch of changes. Each resource succeeds or fails independently.
pub(super) async fn change(call: RequestContext) -> Result<HttpResponse, RestError> {
    let body: BatchBody<ResourceBody<AssociationBody>> = call.body()?;
    let mut results = Vec::new();
    for request in body.checked()? {
        results.push(ResultEntity::new(change_one(&call, request).await));
    }
    batch(results)
}

async fn change_one(
    call: &RequestContext,
    body: ResourceBody<AssociationBody>,
) -> Result<ResourceEntity, RestError> {
    let operations = body.associations.into_iter().map(AssociationBody::into_operation);
    let request = OperationsRequest {
        resource_name: body.resource_name.unwrap_or_default(),
        resource_namespace: body.resource_namespace.unwrap_or_default(),
        resource_id: body.resource_id,
        resource_type: body.resource_type,
        operations: operations.collect::<Result<_, _>>()?,
    };
    let context = context(call);
    let dry_run = call.flag("dryRun");
    let response = call
        .change(move |registry| registry.change_associations(&context, request, dry_run))
        .await?;
    call.read(|registry| Ok(ResourceEntity::new(registry, response)))
}

/// A query for one resource's associations.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct GetBody {
    resource_name: Option<String>,
    resource_namespace: Option<String>,
    resource_id: Option<String>,
    resource_type: Option<String>,
    association_types: Option<Vec<String>>,
    lifecycle: Option<Lifecycle>,
}

pub(super) async fn batch_get(call: RequestContext) -> Result<HttpResponse, RestError> {
    let body: BatchBody<GetBody> = call.body()?;
    let with_schemas = call.flag("includeSchemas");
    let requests = body.checked()?;
    let results = call.read(|registry| {
        let found = requests
            .into_iter()
            .map(|request| ResultEntity::new(find(registry, request, with_schemas)));
        Ok(found.collect())
    })?;
    batch(results)
}

fn find(
    registry: &Registry,
    request: GetBody,
    with_schemas: bool,
) -> Result<ResourceEntity, RestError> {
    let specified = |name: Option<String>| name.filter(|name| !name.is_empty());
    let resource_id = specified(request.resource_id);
    let name = specified(request.resource_name);
    let namespace = specified(request.resource_namespace);
    if resource_id.is_none() && (name.is_none() || namespace.is_none()) {
        let message = "Error while getting associations: specify a resource ID, or a resource name and \
             namespace";
        return Err(RestError::plain(500, message));
    }
    let resource_type = specified(request.resource_type).unwrap_or_else(|| "topic".to_owned());
    let filter = AssociationFilter {
        resource_name: name.clone().filter(|_| resource_id.is_none()),
        resource_namespace: namespace.clone().filter(|_| resource_id.is_none()),
        resource_id: resource_id.clone(),
        resource_type: Some(resource_type.clone()),
        association_types: request.association_types.unwrap_or_default(),
        lifecycle: request.lifecycle,
        subject: None,
    };
    let found = registry.associations(&filter);
    let first = found.first();
    let associations = found.iter().map(|association| {
        let subject = ottla_registry::state::Subject::parse(&association.subject);
        let latest = registry.version(&subject, VersionNumber::Latest, false).ok();
        let schema = latest.filter(|_| with_schemas).map(|(number, version)| {
            SchemaEntity::for_version(registry, &subject, number, version)
        });
        AssociatedEntity {
            subject: association.subject.clone(),
            association_type: association.association_type.clone(),
            lifecycle: association.lifecycle,
            schema,
        }
    });
    Ok(ResourceEntity {
        associations: associations.collect(),
        resource_name: name.or(first.map(|first| first.resource_name.clone())).unwrap_or_default(),
        resource_namespace: namespace
            .or(first.map(|first| first.resource_namespace.clone()))
            .unwrap_or_default(),
        resource_id: resource_id.or(first.map(|first| first.resource_id.clone())),
        resource_type,
    })
}
