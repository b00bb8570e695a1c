//! Creates, updates and deletes associations.
//!
//! A single request can register several schemas and delete several subjects. Each step is
//! therefore evaluated against a copy of the registry with the previous steps' records applied.

use std::collections::BTreeMap;

use md5::{Digest as _, Md5};

use super::super::entry::{Entry, TENANT};
use super::super::error::RequestError;
use super::super::registry::{Registry, VersionNumber};
use super::super::request::{Request, Response, SchemaRequest};
use super::super::settings::Mode;
use super::super::subject::Subject;
use super::request::{association_type, check_frozen};
use super::{
    Association, AssociationFilter, AssociationRequest, AssociationsRequest, Lifecycle, Operation,
    OperationsRequest, refusals,
};
use refusals::invalid;

/// A resource's associations after a change.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct AssociationsResponse {
    pub resource_name: String,
    pub resource_namespace: String,
    pub resource_id: Option<String>,
    pub resource_type: String,
    pub associations: Vec<Associated>,
}

/// An association, and the version that was registered with it.
#[derive(Clone, Debug, PartialEq)]
pub struct Associated {
    pub association: Association,
    pub registered: Option<(Subject, i32)>,
}

/// A working copy of the registry, with entries applied that have not been written yet.
struct WorkingCopy {
    registry: Registry,
    entries: Vec<Entry>,
}

impl WorkingCopy {
    fn new(registry: &Registry) -> Self {
        Self { registry: registry.clone(), entries: Vec::new() }
    }

    fn add(&mut self, entries: Vec<Entry>) {
        entries.iter().for_each(|entry| self.registry.apply_entry(entry));
        self.entries.extend(entries);
    }

    /// Evaluates and applies a request, skipping the association checks.
    fn execute(&mut self, request: Request) -> Result<Response, RequestError> {
        let (response, records) = self.registry.decide_request(request)?;
        let entries = self.registry.with_contexts(records);
        self.add(entries);
        Ok(response)
    }
}

/// A requested association, paired with the existing association, if any.
struct Change<'a> {
    requested: AssociationRequest,
    subject: Subject,
    lifecycle: Lifecycle,
    old: Option<&'a Association>,
    /// True if the existing association already matches the request.
    is_same: bool,
}

impl Registry {
    /// Creates a resource's associations if `is_create` is set, and upserts them otherwise.
    /// Unqualified subject names are resolved in `context`.
    ///
    /// # Errors
    /// Fails if the request is inconsistent or conflicts with the current state.
    pub fn associate(
        &self,
        context: &str,
        request: AssociationsRequest,
        is_create: bool,
        dry_run: bool,
    ) -> Result<(AssociationsResponse, Vec<Entry>), RequestError> {
        let (mut response, entries) =
            self.decide_associations(context, request, is_create, dry_run)?;
        if dry_run {
            response.associations.clear();
            return Ok((response, Vec::new()));
        }
        Ok((response, entries))
    }

    /// Implements `associate`. Here `dry_run` only affects which fields the request may omit.
    fn decide_associations(
        &self,
        context: &str,
        request: AssociationsRequest,
        is_create: bool,
        dry_run: bool,
    ) -> Result<(AssociationsResponse, Vec<Entry>), RequestError> {
        let request = request.completed(is_create, dry_run)?;
        let mut changes = Vec::new();
        for requested in request.associations.clone() {
            changes.push(self.change(context, &request, requested, is_create)?);
        }
        self.check_same_lifecycle(&request, &changes)?;
        for change in &changes {
            self.check_subject(&request, change)?;
        }
        let mut response = AssociationsResponse {
            resource_name: request.resource_name.clone(),
            resource_namespace: request.resource_namespace.clone(),
            resource_id: request.resource_id.clone(),
            resource_type: request.resource_type.clone().unwrap_or_default(),
            associations: Vec::new(),
        };
        let mut working_copy = WorkingCopy::new(self);
        for change in &changes {
            let registered = match &change.requested.schema {
                Some(schema) => Some(register(&mut working_copy, &change.subject, schema)?),
                None => None,
            };
            if change.is_same {
                continue;
            }
            let association = change.outcome(&request);
            working_copy.add(vec![Entry::Association {
                key: association.key(),
                value: Some(association.clone()),
            }]);
            response.associations.push(Associated { association, registered });
        }
        Ok((response, working_copy.entries))
    }

    /// Deletes a resource's associations. With `cascade`, also deletes the subjects of strong
    /// associations.
    ///
    /// # Errors
    /// Fails if no association matches, or if any of them cannot be deleted.
    pub fn dissociate(
        &self,
        filter: &AssociationFilter,
        cascade: bool,
        dry_run: bool,
    ) -> Result<Vec<Entry>, RequestError> {
        let found = self.associations(filter);
        if found.is_empty() {
            let resource = filter.resource_id.clone().unwrap_or_default();
            return Err(refusals::not_found(&resource));
        }
        for association in &found {
            self.check_writable(Some(&Subject::parse(&association.subject)))?;
            if association.frozen && !cascade {
                return Err(refusals::frozen(&association.association_type, &association.subject));
            }
        }
        let mut working_copy = WorkingCopy::new(self);
        for association in found {
            working_copy.add(vec![Entry::Association { key: association.key(), value: None }]);
            let subject = Subject::parse(&association.subject);
            let imports = self.mode_in_scope(Some(&subject)) == Mode::Import;
            if cascade && association.lifecycle == Lifecycle::Strong && !imports {
                for permanent in [false, true] {
                    let subject = subject.clone();
                    working_copy.execute(Request::DeleteSubject { subject, permanent })?;
                }
            }
        }
        Ok(if dry_run { Vec::new() } else { working_copy.entries })
    }

    /// Evaluates a batch of operations on one resource. Either all of them are accepted or none is.
    ///
    /// # Errors
    /// Fails if any operation is rejected.
    pub fn change_associations(
        &self,
        context: &str,
        request: OperationsRequest,
        dry_run: bool,
    ) -> Result<(AssociationsResponse, Vec<Entry>), RequestError> {
        let common = AssociationsRequest {
            resource_name: request.resource_name,
            resource_namespace: request.resource_namespace,
            resource_id: request.resource_id,
            resource_type: request.resource_type,
            associations: Vec::new(),
        };
        common.check_resource(dry_run)?;
        if request.operations.is_empty() {
            return Err(invalid("associations", "cannot be null or empty"));
        }
        let mut working_copy = WorkingCopy::new(self);
        let mut registered: BTreeMap<String, (Subject, i32)> = BTreeMap::new();
        let mut operations = request.operations.into_iter().peekable();
        while let Some(operation) = operations.next() {
            let is_create = matches!(operation, Operation::Create(_));
            let first = match operation {
                Operation::Create(first) | Operation::Upsert(first) => first,
                Operation::Delete { association_type: kind, cascade } => {
                    let filter = common.existing(Some(&association_type(kind)?));
                    if !working_copy.registry.associations(&filter).is_empty() {
                        let entries = working_copy.registry.dissociate(&filter, cascade, false)?;
                        working_copy.add(entries);
                    }
                    continue;
                }
            };
            // Merge adjacent operations of the same kind into one request, so that a topic's key
            // and value can change lifecycle together.
            let mut associations = vec![first];
            while let Some(Operation::Create(next) | Operation::Upsert(next)) =
                operations.next_if(|next| match next {
                    Operation::Create(_) => is_create,
                    Operation::Upsert(_) => !is_create,
                    Operation::Delete { .. } => false,
                })
            {
                associations.push(next);
            }
            let part = AssociationsRequest { associations, ..common.clone() };
            let (response, entries) =
                working_copy.registry.decide_associations(context, part, is_create, dry_run)?;
            working_copy.add(entries);
            for associated in response.associations {
                if let Some(version) = associated.registered {
                    registered.insert(associated.association.association_type, version);
                }
            }
        }
        let associations =
            working_copy.registry.associations(&common.existing(None)).into_iter().map(
                |association| {
                    let registered = registered.remove(&association.association_type);
                    Associated { association: association.clone(), registered }
                },
            );
        let response = AssociationsResponse {
            associations: if dry_run { Vec::new() } else { associations.collect() },
            resource_name: common.resource_name,
            resource_namespace: common.resource_namespace,
            resource_id: common.resource_id,
            resource_type: super::request::TOPIC.to_owned(),
        };
        Ok((response, if dry_run { Vec::new() } else { working_copy.entries }))
    }

    /// Validates a requested association against the resource's existing association of the same
    /// type.
    fn change<'a>(
        &'a self,
        context: &str,
        request: &AssociationsRequest,
        mut requested: AssociationRequest,
        is_create: bool,
    ) -> Result<Change<'a>, RequestError> {
        let own = request.own_subject(requested.kind());
        let old = self.association_of(request, requested.kind());
        if let Some(name) = &requested.subject {
            let subject = self.resolve(&Subject::parse_within(name, context));
            self.check_writable(Some(&subject))?;
            requested.subject = Some(subject.to_string());
        }
        if old.is_none() && !is_create {
            if requested.schema.is_some() {
                let detail = "cannot be provided when adding an association to an existing topic";
                return Err(invalid("schema", detail));
            }
            requested.decide_lifecycle()?;
        }
        let lifecycle =
            requested.lifecycle.or(old.map(|old| old.lifecycle)).unwrap_or(Lifecycle::Weak);
        let name = match (&requested.subject, old, lifecycle) {
            (Some(name), ..) => name.clone(),
            (None, Some(old), _) => old.subject.clone(),
            (None, None, Lifecycle::Strong) => own.clone(),
            (None, None, Lifecycle::Weak) => {
                return Err(invalid("subject", "must be provided for WEAK associations"));
            }
        };
        if lifecycle == Lifecycle::Weak && name == own {
            let detail = format!("WEAK associations cannot use subject '{own}'");
            return Err(invalid("subject", detail));
        }
        check_frozen(lifecycle, requested.frozen.or(old.map(|old| old.frozen)))?;
        if lifecycle == Lifecycle::Strong && name != own {
            let detail = format!("frozen associations must use subject '{own}'");
            return Err(invalid("subject", detail));
        }
        let subject = Subject::parse(&name);
        let is_same = old.is_some_and(|old| {
            old.subject == name
                && requested.lifecycle.is_none_or(|lifecycle| lifecycle == old.lifecycle)
                && requested.frozen.is_none_or(|frozen| frozen == old.frozen)
        });
        let change = Change { requested, subject, lifecycle, old, is_same };
        match old {
            None => self.check_new(&change, is_create)?,
            Some(old) if is_same => {
                let schema = change.requested.schema.clone().filter(|_| is_create);
                if schema.is_some_and(|schema| self.lookup(&change.subject, schema, false).is_err())
                {
                    return Err(refusals::of_resource_exists(
                        &old.association_type,
                        &old.resource_name,
                    ));
                }
            }
            Some(old) => check_changed(&change, old, is_create)?,
        }
        Ok(change)
    }

    fn association_of(&self, request: &AssociationsRequest, kind: &str) -> Option<&Association> {
        self.associations(&request.existing(Some(kind))).first().copied()
    }

    /// Checks that a strong association is created together with its topic and first schema. Import
    /// mode is exempt, because both then come from elsewhere.
    fn check_new(&self, change: &Change<'_>, is_create: bool) -> Result<(), RequestError> {
        let imports = self.mode_in_scope(Some(&change.subject)) == Mode::Import;
        if change.lifecycle == Lifecycle::Weak || imports {
            return Ok(());
        }
        if !is_create {
            let detail = "cannot be STRONG when creating an association; \
                          STRONG associations must be created with the topic";
            return Err(invalid("lifecycle", detail));
        }
        let Some(schema) = &change.requested.schema else {
            let detail = "schema must be provided when creating a frozen association";
            return Err(invalid("schema", detail));
        };
        let latest = self.version(&change.subject, VersionNumber::Latest, false);
        let has_others = latest.is_ok_and(|(number, _)| {
            number != 1 || self.lookup(&change.subject, schema.clone(), false).is_err()
        });
        if has_others {
            let detail =
                "cannot create a frozen association when schemas already exist in the subject";
            return Err(invalid("frozen", detail));
        }
        Ok(())
    }

    /// Rejects a mix of strong and weak associations on one resource.
    fn check_same_lifecycle(
        &self,
        request: &AssociationsRequest,
        changes: &[Change<'_>],
    ) -> Result<(), RequestError> {
        let mut lifecycles: BTreeMap<&str, Lifecycle> = BTreeMap::new();
        for kind in ["key", "value"] {
            if let Some(old) = self.association_of(request, kind) {
                lifecycles.insert(kind, old.lifecycle);
            }
        }
        lifecycles.extend(changes.iter().map(|change| (change.requested.kind(), change.lifecycle)));
        let mut kinds = lifecycles.values();
        let first = kinds.next();
        if kinds.all(|kind| Some(kind) == first) {
            return Ok(());
        }
        let detail = "all associations for a resource must have the same lifecycle";
        Err(invalid("lifecycle", detail))
    }

    /// Checks the subject's versions, references and other associations.
    fn check_subject(
        &self,
        request: &AssociationsRequest,
        change: &Change<'_>,
    ) -> Result<(), RequestError> {
        let subject = &change.subject;
        let name = subject.to_string();
        if change.requested.schema.is_some() && self.mode_in_scope(Some(subject)) == Mode::Import {
            let detail = format!("cannot be provided while subject '{name}' is in IMPORT mode");
            return Err(invalid("schema", detail));
        }
        if change.requested.schema.is_none() && self.versions(subject, false).is_err() {
            return Err(refusals::no_version(&name));
        }
        let mut others = self.associations_of_subject(subject);
        others.retain(|other| change.old.is_none_or(|old| *other != old));
        match change.lifecycle {
            Lifecycle::Strong if !others.is_empty() => Err(refusals::of_subject_exists(&name)),
            Lifecycle::Weak if others.iter().any(|other| other.lifecycle == Lifecycle::Strong) => {
                Err(refusals::strong_exists(&name))
            }
            Lifecycle::Strong => {
                let refers = |schema: &SchemaRequest| {
                    schema.references.iter().any(|reference| {
                        Subject::parse_within(&reference.subject, &subject.context) == *subject
                    })
                };
                let mut schemas =
                    request.associations.iter().filter_map(|other| other.schema.as_ref());
                if !self.referrers(subject, true).is_empty() || schemas.any(refers) {
                    let message = format!("One or more references exist to the schema {name}.");
                    return Err(RequestError { number: 42206, message });
                }
                Ok(())
            }
            Lifecycle::Weak => Ok(()),
        }
    }
}

/// Validates an update of an existing association.
fn check_changed(
    change: &Change<'_>,
    old: &Association,
    is_create: bool,
) -> Result<(), RequestError> {
    if is_create {
        return Err(refusals::of_resource_exists(&old.association_type, &old.resource_name));
    }
    if change.requested.lifecycle.is_none() && change.requested.schema.is_none() {
        let detail = "at least lifecycle or schema must be provided for update";
        return Err(invalid("lifecycle", detail));
    }
    let name = change.subject.to_string();
    if old.subject != name {
        let detail =
            format!("subject of association cannot be changed from '{}' to '{name}'", old.subject);
        return Err(invalid("subject", detail));
    }
    if change.requested.frozen.is_some_and(|frozen| frozen != old.frozen) {
        return Err(invalid("frozen", "frozen attribute of association cannot be changed"));
    }
    if old.frozen {
        return Err(refusals::frozen(&old.association_type, &old.subject));
    }
    Ok(())
}

impl Change<'_> {
    /// Returns the association with the change applied.
    fn outcome(&self, request: &AssociationsRequest) -> Association {
        if let Some(old) = self.old {
            return Association {
                lifecycle: self.lifecycle,
                frozen: self.requested.frozen.unwrap_or(old.frozen),
                ..old.clone()
            };
        }
        let resource_id = request.resource_id.clone().unwrap_or_default();
        Association {
            subject: self.subject.to_string(),
            guid: guid(&resource_id, self.requested.kind()),
            tenant: TENANT.to_owned(),
            resource_name: request.resource_name.clone(),
            resource_namespace: request.resource_namespace.clone(),
            resource_id,
            resource_type: request.resource_type.clone().unwrap_or_default(),
            association_type: self.requested.kind().to_owned(),
            lifecycle: self.lifecycle,
            frozen: self.lifecycle == Lifecycle::Strong,
        }
    }
}

/// Derives the GUID of an association. A resource has at most one association of each type.
fn guid(resource_id: &str, association_type: &str) -> String {
    let mut digest = Md5::new();
    digest.update(resource_id);
    digest.update([0]);
    digest.update(association_type);
    super::super::content::Guid::from(<[u8; 16]>::from(digest.finalize())).to_string()
}

/// Registers a schema, and returns its subject and version.
fn register(
    working_copy: &mut WorkingCopy,
    subject: &Subject,
    schema: &SchemaRequest,
) -> Result<(Subject, i32), RequestError> {
    let found = working_copy.registry.compatibility(subject, schema.clone(), None)?;
    if !found.is_empty() {
        return Err(refusals::incompatible(&found));
    }
    let subject = subject.clone();
    let schema = schema.clone();
    let request = Request::Register { subject: subject.clone(), schema, id: None, version: None };
    match working_copy.execute(request)? {
        Response::Registered { version, .. } => Ok((subject, version)),
        _ => unreachable!("a registration returns its version"),
    }
}
