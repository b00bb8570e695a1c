//! Association requests and their stateless validation.

use super::super::error::RequestError;
use super::super::request::SchemaRequest;
use super::refusals::invalid;
use super::{AssociationFilter, Lifecycle};

/// The only supported resource type.
pub const TOPIC: &str = "topic";

/// Maximum length of a resource name.
const NAME_CHARACTERS_MAX: usize = 256;

/// A resource and its requested associations.
#[derive(Clone, Debug, Default)]
pub struct AssociationsRequest {
    pub resource_name: String,
    pub resource_namespace: String,
    /// May be omitted in a dry run.
    pub resource_id: Option<String>,
    pub resource_type: Option<String>,
    pub associations: Vec<AssociationRequest>,
}

/// A single requested association.
#[derive(Clone, Debug, Default)]
pub struct AssociationRequest {
    pub subject: Option<String>,
    /// `key` or `value`. Defaults to `value`.
    pub association_type: Option<String>,
    pub lifecycle: Option<Lifecycle>,
    pub frozen: Option<bool>,
    /// A schema to register with the association. Providing a schema makes the association strong.
    pub schema: Option<SchemaRequest>,
}

/// An operation on a single association.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Operation {
    /// Creates an association. Also succeeds if an identical association exists.
    Create(AssociationRequest),
    /// Creates or updates an association.
    Upsert(AssociationRequest),
    Delete {
        association_type: Option<String>,
        /// Also deletes a strong association's subject.
        cascade: bool,
    },
}

/// A batch of operations on one resource.
#[derive(Clone, Debug, Default)]
pub struct OperationsRequest {
    pub resource_name: String,
    pub resource_namespace: String,
    pub resource_id: Option<String>,
    pub resource_type: Option<String>,
    pub operations: Vec<Operation>,
}

impl AssociationsRequest {
    /// Returns the subject name that a strong association must use.
    pub(super) fn own_subject(&self, association_type: &str) -> String {
        format!(":.{}:{}-{association_type}", self.resource_namespace, self.resource_name)
    }

    /// Returns a filter for the resource's associations, optionally of a single type. In a dry run,
    /// the resource may not have an ID yet.
    pub(super) fn existing(&self, association_type: Option<&str>) -> AssociationFilter {
        let association_types = association_type.into_iter().map(str::to_owned).collect();
        match &self.resource_id {
            Some(id) => AssociationFilter {
                resource_id: Some(id.clone()),
                association_types,
                ..AssociationFilter::default()
            },
            None => AssociationFilter {
                resource_name: Some(self.resource_name.clone()),
                resource_namespace: Some(self.resource_namespace.clone()),
                association_types,
                ..AssociationFilter::default()
            },
        }
    }

    /// Validates the fields that identify the resource.
    pub(super) fn check_resource(&self, dry_run: bool) -> Result<(), RequestError> {
        check_name(&self.resource_name, "resourceName")?;
        check_name(&self.resource_namespace, "resourceNamespace")?;
        if !dry_run && self.resource_id.as_deref().unwrap_or_default().is_empty() {
            return Err(invalid("resourceId", "cannot be null or empty"));
        }
        let resource_type = self.resource_type.as_deref().unwrap_or_default();
        if !["", TOPIC].contains(&resource_type) {
            return Err(invalid("resourceType", format!("must be '{TOPIC}'")));
        }
        Ok(())
    }

    /// Validates the request and fills in defaults.
    pub(super) fn completed(
        mut self,
        is_create: bool,
        dry_run: bool,
    ) -> Result<Self, RequestError> {
        self.check_resource(dry_run)?;
        self.resource_type = Some(TOPIC.to_owned());
        if self.associations.is_empty() {
            return Err(invalid("associations", "cannot be null or empty"));
        }
        let mut completed: Vec<AssociationRequest> = Vec::new();
        for association in std::mem::take(&mut self.associations) {
            let mut association = association.completed(is_create)?;
            let kind = association.kind().to_owned();
            if completed.iter().any(|other| other.kind() == kind) {
                let detail = format!(
                    "may only appear once per request, but '{kind}' appears more than once"
                );
                return Err(invalid("associationType", detail));
            }
            if is_create {
                association.check_subject(&self.own_subject(&kind))?;
            }
            completed.push(association);
        }
        self.associations = completed;
        Ok(self)
    }
}

impl AssociationRequest {
    /// Returns `key` or `value`.
    pub(super) fn kind(&self) -> &str {
        self.association_type.as_deref().unwrap_or_default()
    }

    fn completed(mut self, is_create: bool) -> Result<Self, RequestError> {
        if let Some(subject) = &self.subject
            && (subject.is_empty() || subject.chars().any(char::is_control))
        {
            return Err(invalid("subject", "must not be empty"));
        }
        self.association_type = Some(association_type(self.association_type.take())?);
        if is_create {
            self.decide_lifecycle()?;
        }
        if self.lifecycle == Some(Lifecycle::Weak) {
            if self.schema.is_some() {
                return Err(invalid("lifecycle", "cannot be WEAK when schema is provided"));
            }
            check_frozen(Lifecycle::Weak, self.frozen)?;
        }
        Ok(self)
    }

    /// Fills in the lifecycle of a new association: strong if it has a schema, and otherwise weak
    /// by default.
    pub(super) fn decide_lifecycle(&mut self) -> Result<(), RequestError> {
        if self.schema.is_some() {
            if self.lifecycle == Some(Lifecycle::Weak) {
                return Err(invalid("lifecycle", "cannot be WEAK when schema is provided"));
            }
            if self.frozen == Some(false) {
                return Err(invalid("frozen", "cannot be false when a schema is provided"));
            }
            self.lifecycle = Some(Lifecycle::Strong);
        }
        let lifecycle = *self.lifecycle.get_or_insert(Lifecycle::Weak);
        check_frozen(lifecycle, self.frozen)?;
        self.frozen = Some(lifecycle == Lifecycle::Strong);
        Ok(())
    }

    /// Checks that a strong association uses the subject `own`, which is its default, and that a
    /// weak association does not.
    fn check_subject(&mut self, own: &str) -> Result<(), RequestError> {
        let is_strong = self.lifecycle == Some(Lifecycle::Strong);
        if self.subject.is_none() && !is_strong {
            return Err(invalid("subject", "must be provided for WEAK associations"));
        }
        let subject = self.subject.get_or_insert_with(|| own.to_owned());
        match (is_strong, subject == own) {
            (true, false) => {
                Err(invalid("subject", format!("frozen associations must use subject '{own}'")))
            }
            (false, true) => {
                Err(invalid("subject", format!("WEAK associations cannot use subject '{own}'")))
            }
            _ => Ok(()),
        }
    }
}

/// Checks that an association is frozen if and only if it is strong.
pub(super) fn check_frozen(lifecycle: Lifecycle, frozen: Option<bool>) -> Result<(), RequestError> {
    let (name, expected) = match lifecycle {
        Lifecycle::Strong => ("STRONG", true),
        Lifecycle::Weak => ("WEAK", false),
    };
    match frozen {
        Some(frozen) if frozen != expected => {
            let detail = format!("association with lifecycle of {name} cannot be frozen={frozen}");
            Err(invalid("frozen", detail))
        }
        _ => Ok(()),
    }
}

pub(super) fn association_type(provided: Option<String>) -> Result<String, RequestError> {
    match provided.filter(|name| !name.is_empty()) {
        None => Ok("value".to_owned()),
        Some(name) if name == "key" || name == "value" => Ok(name),
        Some(_) => Err(invalid("associationType", "must be either 'key' or 'value'")),
    }
}

fn check_name(name: &str, property: &str) -> Result<(), RequestError> {
    if name.is_empty() {
        return Err(invalid(property, "cannot be null or empty"));
    }
    if name.chars().count() > NAME_CHARACTERS_MAX {
        return Err(invalid(property, format!("exceeds max length of {NAME_CHARACTERS_MAX}")));
    }
    match name.chars().find(|other| !other.is_alphanumeric() && !"_-".contains(*other)) {
        Some(other) => Err(invalid(property, format!("illegal character '{other}'"))),
        None => Ok(()),
    }
}
