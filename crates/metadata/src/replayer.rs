//! Replays the metadata log, turning batches into deltas.
//!
//! The records in a metadata transaction become visible atomically (KIP-868). They accumulate in a
//! separate delta, which is published when the transaction ends and discarded if it aborts. Loading
//! a snapshot replaces all state.

use ottla_wire::messages::MetadataRecord;

use crate::delta::MetadataDelta;
use crate::image::{ApplyError, MetadataImage, Provenance};

/// The image that a reader has built by replaying the metadata log.
#[derive(Clone, Debug, Default)]
pub struct Replayer {
    image: MetadataImage,
    /// The records in an open metadata transaction.
    open_transaction: Option<MetadataDelta>,
}

impl Replayer {
    /// Starts replaying on top of `image`.
    #[must_use]
    pub fn new(image: MetadataImage) -> Self {
        Self { image, open_transaction: None }
    }

    /// Returns the last committed image.
    #[must_use]
    pub fn image(&self) -> &MetadataImage {
        &self.image
    }

    /// Returns true while a metadata transaction is open.
    #[must_use]
    pub fn is_in_transaction(&self) -> bool {
        self.open_transaction.is_some()
    }

    /// Applies one committed batch, whose last record is identified by `provenance`. Returns the
    /// delta to publish, or `None` if all changes belong to a transaction that is still open.
    ///
    /// # Errors
    /// Returns [`ApplyError`] if a record is inconsistent with the image. Replay cannot continue
    /// after that.
    pub fn apply_batch<'a>(
        &mut self,
        records: impl IntoIterator<Item = &'a MetadataRecord>,
        provenance: Provenance,
    ) -> Result<Option<MetadataDelta>, ApplyError> {
        let mut settled = MetadataDelta::new(self.image.clone());
        for record in records {
            match record {
                MetadataRecord::BeginTransaction(_) => {
                    self.open_transaction = Some(MetadataDelta::new(settled.next().clone()));
                }
                MetadataRecord::EndTransaction(_) => {
                    if let Some(open) = self.open_transaction.take() {
                        settled = MetadataDelta::between(self.image.clone(), open.next().clone());
                    }
                }
                MetadataRecord::AbortTransaction(_) => self.open_transaction = None,
                other => self.open_transaction.as_mut().unwrap_or(&mut settled).apply(other)?,
            }
        }
        self.image = settled.image(provenance);
        let should_publish = self.open_transaction.is_none() || !settled.changes().is_empty();
        Ok(should_publish.then_some(settled))
    }

    /// Sets the kraft.version level, which comes from the log's control records.
    pub fn set_kraft_version(&mut self, level: i16) {
        self.image.kraft_version = level;
    }

    /// Replaces all state with a snapshot, whose last record is identified by `provenance`.
    ///
    /// # Errors
    /// Returns [`ApplyError`] if a record is inconsistent, which means that the snapshot is
    /// corrupt.
    pub fn load_snapshot<'a>(
        &mut self,
        records: impl IntoIterator<Item = &'a MetadataRecord>,
        provenance: Provenance,
    ) -> Result<MetadataDelta, ApplyError> {
        let mut next = MetadataImage::empty();
        for record in records {
            next.apply(record)?;
        }
        next.provenance = provenance;
        let delta = MetadataDelta::between(self.image.clone(), next.clone());
        self.image = next;
        self.open_transaction = None;
        Ok(delta)
    }
}
