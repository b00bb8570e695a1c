//! Associations link a resource, which is always a topic, to the subjects that hold its schemas.
//!
//! A strong association is owned by its topic: it is created with the topic, is immutable, and uses
//! a subject named after the topic. A weak association refers to a subject that other topics may
//! share. A topic's associations are either all strong or all weak.

mod decide;
pub mod request;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::error::RequestError;
use super::registry::Registry;
use super::request::Request;
use super::subject::Subject;

pub use decide::{Associated, AssociationsResponse};
pub use request::{AssociationRequest, AssociationsRequest, Operation, OperationsRequest};

/// Errors that are specific to associations.
pub(super) mod refusals {
    use super::super::error::RequestError;

    fn request_error(number: u32, message: String) -> RequestError {
        RequestError { number, message }
    }

    pub fn invalid(property: &str, detail: impl std::fmt::Display) -> RequestError {
        let message = "The association specified an invalid value for property";
        request_error(42212, format!("{message}: '{property}', detail: {detail}"))
    }

    pub fn not_found(resource: &str) -> RequestError {
        request_error(40410, format!("Association for '{resource}' not found."))
    }

    pub fn of_resource_exists(kind: &str, resource: &str) -> RequestError {
        let message = format!("An association of type '{kind}' already exists for resource");
        request_error(40903, format!("{message} '{resource}'"))
    }

    pub fn of_subject_exists(subject: &str) -> RequestError {
        request_error(40904, format!("An association already exists for subject '{subject}'"))
    }

    pub fn strong_exists(subject: &str) -> RequestError {
        request_error(40905, format!("A strong association already exists for subject '{subject}'"))
    }

    pub fn no_version(subject: &str) -> RequestError {
        request_error(
            40907,
            format!("No active (non-deleted) version exists for subject '{subject}'"),
        )
    }

    pub fn frozen(kind: &str, subject: &str) -> RequestError {
        request_error(
            40908,
            format!("The association of type  '{kind}' is frozen for subject '{subject}'"),
        )
    }

    pub fn incompatible(messages: &[String]) -> RequestError {
        request_error(40901, format!("[{}]", messages.join(", ")))
    }
}

/// The key of an association's record.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AssociationKey {
    pub tenant: String,
    pub resource_name: String,
    pub resource_namespace: String,
    pub resource_type: String,
    pub association_type: String,
    pub subject: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum Lifecycle {
    Strong,
    Weak,
}

/// An association, as stored in its record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Association {
    pub subject: String,
    pub guid: String,
    #[serde(default)]
    pub tenant: String,
    pub resource_name: String,
    pub resource_namespace: String,
    pub resource_id: String,
    pub resource_type: String,
    /// `key` or `value`.
    pub association_type: String,
    pub lifecycle: Lifecycle,
    #[serde(default)]
    pub frozen: bool,
}

impl Association {
    fn key(&self) -> AssociationKey {
        AssociationKey {
            tenant: self.tenant.clone(),
            resource_name: self.resource_name.clone(),
            resource_namespace: self.resource_namespace.clone(),
            resource_type: self.resource_type.clone(),
            association_type: self.association_type.clone(),
            subject: self.subject.clone(),
        }
    }
}

/// Selects associations. A field that is `None` or empty matches any association.
#[derive(Clone, Debug, Default)]
pub struct AssociationFilter {
    pub subject: Option<String>,
    pub resource_id: Option<String>,
    pub resource_name: Option<String>,
    pub resource_namespace: Option<String>,
    pub resource_type: Option<String>,
    pub association_types: Vec<String>,
    pub lifecycle: Option<Lifecycle>,
}

impl AssociationFilter {
    fn accepts(&self, found: &Association) -> bool {
        let is = |requested: &Option<String>, value: &str| {
            requested.as_deref().is_none_or(|requested| requested == value)
        };
        is(&self.subject, &found.subject)
            && is(&self.resource_id, &found.resource_id)
            && is(&self.resource_name, &found.resource_name)
            && is(&self.resource_namespace, &found.resource_namespace)
            && is(&self.resource_type, &found.resource_type)
            && (self.association_types.is_empty()
                || self.association_types.contains(&found.association_type))
            && self.lifecycle.is_none_or(|lifecycle| lifecycle == found.lifecycle)
    }
}

/// All associations, in listing order.
#[derive(Clone, Debug, Default)]
pub(super) struct Associations(BTreeMap<AssociationKey, Association>);

impl Associations {
    pub(super) fn set(&mut self, key: &AssociationKey, value: Option<Association>) {
        match value {
            Some(value) => self.0.insert(key.clone(), value),
            None => self.0.remove(key),
        };
    }
}

impl Registry {
    /// Returns the associations that match `filter`.
    #[must_use]
    pub fn associations(&self, filter: &AssociationFilter) -> Vec<&Association> {
        self.associations.0.values().filter(|found| filter.accepts(found)).collect()
    }

    fn associations_of_subject(&self, subject: &Subject) -> Vec<&Association> {
        let subject = Some(subject.to_string());
        self.associations(&AssociationFilter { subject, ..AssociationFilter::default() })
    }

    /// Rejects a request that would delete a topic's schemas or reference a strongly associated
    /// subject.
    pub(super) fn check_associations(&self, request: &Request) -> Result<(), RequestError> {
        if self.associations.0.is_empty() {
            return Ok(());
        }
        match request {
            Request::Register { subject, schema, .. } => {
                for reference in &schema.references {
                    let target = Subject::parse_within(&reference.subject, &subject.context);
                    let found = self.associations_of_subject(&target);
                    if found.iter().any(|found| found.lifecycle == Lifecycle::Strong) {
                        let message = format!(
                            "Subject '{target}' has a strong association and cannot be referenced"
                        );
                        return Err(RequestError { number: 42205, message });
                    }
                }
                Ok(())
            }
            Request::DeleteSubject { subject, .. }
                if !self.associations_of_subject(subject).is_empty() =>
            {
                Err(refusals::of_subject_exists(&subject.to_string()))
            }
            Request::DeleteVersion { subject, permanent: false, .. }
                if !self.associations_of_subject(subject).is_empty()
                    && self.versions(subject, false).is_ok_and(|versions| versions.len() == 1) =>
            {
                Err(refusals::no_version(&subject.to_string()))
            }
            _ => Ok(()),
        }
    }
}
