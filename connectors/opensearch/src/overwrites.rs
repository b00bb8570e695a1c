//! Repeats the operations that lost to a document's higher version. Performs no I/O.
//!
//! A version is an offset, and offsets of different partitions are not comparable. A key moves to
//! another partition if the topic gains partitions, or if its serialized form changes. The server
//! does not know a document's partition, so a moved key looks like a redelivery. Both are therefore
//! written again, at the version that the document already has. After a redelivery, the key's later
//! records follow and restore the document.
//!
//! Versions still stop a request that the server runs after the task has given up on it, because
//! nobody repeats its operations.

use std::collections::BTreeMap;

use crate::operation::{Operation, Versioning};
use crate::origins::generation_of;
use crate::response::OperationOutcome;

/// Returns what to send again for each operation of a request. The later operations on an
/// overwritten document are repeated too, to preserve their order.
pub fn plan(operations: &[&Operation], outcomes: &[OperationOutcome]) -> Vec<Option<Operation>> {
    let results = || operations.iter().zip(outcomes);
    // For each document, its first conflict and the highest version that it can have now.
    let mut documents = BTreeMap::new();
    for (index, (operation, outcome)) in results().enumerate() {
        let document = (&operation.target, &operation.id);
        let stored = match (operation.versioning, outcome) {
            (Versioning::Offset(own), OperationOutcome::Conflict { stored: Some(stored), .. })
                if generation_of(own) == generation_of(*stored) =>
            {
                documents.entry(document).or_insert((index, *stored));
                *stored
            }
            (Versioning::Offset(own), OperationOutcome::Written) => own,
            _ => 0,
        };
        if let Some((_, version)) = documents.get_mut(&document) {
            *version = stored.max(*version) + i64::from(operation.versioning == Versioning::Update);
        }
    }
    let repeated = results().enumerate().map(|(index, (operation, outcome))| {
        let (first, version) = documents.get_mut(&(&operation.target, &operation.id))?;
        let is_final = match outcome {
            OperationOutcome::Written => false,
            OperationOutcome::Conflict { stored, .. } => stored.is_none(),
            _ => true,
        };
        if index < *first || is_final {
            return None;
        }
        *version += i64::from(operation.versioning == Versioning::Update);
        Some(operation.replacing(*version))
    });
    repeated.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn operation(id: &str, versioning: Versioning) -> Operation {
        Operation { target: "t".to_owned(), id: Some(id.to_owned()), versioning, lines: id.into() }
    }

    #[test]
    fn a_conflict_repeats_the_later_operations_on_its_document() {
        use OperationOutcome::Written;
        use Versioning::{Offset, Update};
        let conflict =
            |stored| OperationOutcome::Conflict { reason: String::new(), stored: Some(stored) };
        let (operations, outcomes): (Vec<_>, Vec<_>) = [
            (operation("a", Offset(1)), conflict(4)),
            (operation("b", Offset(2)), Written),
            (operation("a", Update), Written),
            (operation("recreated", Offset(4)), conflict(1 << 48)),
            (operation("a", Offset(9)), Written),
        ]
        .into_iter()
        .unzip();
        let planned = plan(&Vec::from_iter(&operations), &outcomes);
        let planned = Vec::from_iter(planned.iter().map(|again| Some(again.as_ref()?.versioning)));
        assert_eq!(planned, [Some(Offset(9)), None, Some(Update), None, Some(Offset(10))]);
    }
}
