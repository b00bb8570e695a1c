//! Soft and hard deletion of subjects and versions, and deletion of contexts.

use super::error::{ErrorCode, RegistryError};
use super::record::{Record, SchemaValue};
use super::registry::{Registry, Version, VersionNumber};
use super::subject::Subject;

impl Registry {
    /// Soft-deletes all versions of a subject. With `permanent`, hard-deletes a soft-deleted
    /// subject and its settings.
    pub(super) fn delete_subject(
        &self,
        subject: Subject,
        permanent: bool,
    ) -> Result<(Vec<i32>, Vec<Record>), RegistryError> {
        let stored = self.versions(&subject, true)?;
        let is_deleted = stored.values().all(|version| version.deleted);
        if is_deleted && !permanent {
            let message = format!(
                "Subject '{subject}' was soft deleted.Set permanent=true to delete permanently"
            );
            return Err(RegistryError::new(ErrorCode::SubjectSoftDeleted, message));
        }
        self.check_writable(Some(&subject))?;
        let numbers: Vec<i32> = stored
            .iter()
            .filter(|(_, version)| permanent || !version.deleted)
            .map(|(number, _)| *number)
            .collect();
        // References from within the subject do not block this, because all of its versions are
        // deleted.
        let mut referrers = self.referrers(&subject, permanent).into_iter();
        if let Some(referrer) = referrers
            .find(|referrer| referrer.subject != subject && numbers.contains(&referrer.target))
        {
            return Err(RegistryError::referenced(&subject, referrer.target));
        }
        if permanent && !is_deleted {
            let message = format!(
                "Subject '{subject}' was not deleted first before being permanently deleted"
            );
            return Err(RegistryError::new(ErrorCode::SubjectNotSoftDeleted, message));
        }
        if permanent {
            // Delete the newest version first, since later versions may refer to earlier ones.
            let tombstones = numbers.iter().rev().map(|number| tombstone(&subject, *number));
            let mut records: Vec<Record> =
                [self.last_ids()].into_iter().chain(tombstones).collect();
            records.extend(self.without_settings(&subject));
            return Ok((numbers, records));
        }
        let last = numbers.last().copied().unwrap_or_default();
        Ok((numbers, vec![Record::DeleteSubject { subject, version: last }]))
    }

    pub(super) fn delete_version(
        &self,
        subject: Subject,
        number: VersionNumber,
        permanent: bool,
    ) -> Result<(i32, Vec<Record>), RegistryError> {
        let (number, version) = self.version(&subject, number, true)?;
        let shown = format!("Subject '{subject}' Version {number} was");
        if version.deleted && !permanent {
            let message = format!("{shown} soft deleted.Set permanent=true to delete permanently");
            return Err(RegistryError::new(ErrorCode::VersionSoftDeleted, message));
        }
        self.check_writable(Some(&subject))?;
        if !self.referring_ids(&subject, number, permanent).is_empty() {
            return Err(RegistryError::referenced(&subject, number));
        }
        if !permanent {
            let value = Some(deleted(version));
            return Ok((number, vec![Record::Schema { subject, version: number, value }]));
        }
        if !version.deleted {
            let message = format!("{shown} not deleted first before being permanently deleted");
            return Err(RegistryError::new(ErrorCode::VersionNotSoftDeleted, message));
        }
        let mut records = vec![self.last_ids(), tombstone(&subject, number)];
        if self.stored(&subject).is_none_or(|versions| versions.len() == 1) {
            records.extend(self.without_settings(&subject));
        }
        Ok((number, records))
    }

    /// Hard-deletes the soft-deleted versions in a subject, a context or the whole registry.
    pub(super) fn clear_deleted(
        &self,
        subject: Option<&Subject>,
    ) -> Result<Vec<Record>, RegistryError> {
        let is_covered = |found: &Subject| subject.is_none_or(|subject| subject.covers(found));
        let mut records = Vec::new();
        for subject in self.subjects(true).filter(is_covered) {
            if let Some(referrer) = self.referrers(&subject, true).first() {
                return Err(RegistryError::referenced(&subject, referrer.target));
            }
            let versions = self
                .stored(&subject)
                .into_iter()
                .flatten()
                .rev()
                .filter(|(_, version)| version.deleted);
            records.extend(versions.map(|(number, _)| tombstone(&subject, *number)));
        }
        if !records.is_empty() {
            records.insert(0, self.last_ids());
        }
        Ok(records)
    }

    /// Returns tombstones for the subject-level mode and config.
    fn without_settings(&self, subject: &Subject) -> Vec<Record> {
        let subject = Some(subject.clone());
        let mut records = Vec::new();
        if self.modes.contains_key(&subject) {
            records.push(Record::Mode { subject: subject.clone(), value: None });
        }
        if self.configs.contains_key(&subject) {
            records.push(Record::Config { subject, value: None });
        }
        records
    }

    /// Removes the settings of a context, which must have no subjects.
    pub(super) fn delete_context(&self, context: &str) -> Result<Vec<Record>, RegistryError> {
        if self.subjects(true).any(|subject| subject.context == context) {
            let message = format!("The specified context '{context}' is not empty.");
            return Err(RegistryError::new(ErrorCode::ContextNotEmpty, message));
        }
        let within = |subject: &&Option<Subject>| {
            subject.as_ref().is_some_and(|subject| subject.context == context)
        };
        let configs = self
            .configs
            .keys()
            .filter(within)
            .map(|subject| Record::Config { subject: subject.clone(), value: None });
        let modes = self
            .modes
            .keys()
            .filter(within)
            .map(|subject| Record::Mode { subject: subject.clone(), value: None });
        Ok(configs.chain(modes).collect())
    }
}

/// Returns the tombstone for a version.
pub(super) fn tombstone(subject: &Subject, version: i32) -> Record {
    Record::Schema { subject: subject.clone(), version, value: None }
}

fn deleted(version: &Version) -> SchemaValue {
    SchemaValue { id: version.id, content: (*version.content).clone(), deleted: true }
}
