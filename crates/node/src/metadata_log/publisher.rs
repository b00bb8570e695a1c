//! Applies committed records to the metadata image and publishes the image to the broker.

use std::sync::Arc;

use ottla_metadata::{ApplyError, MetadataDelta, MetadataImage, Provenance, Replayer};
pub use ottla_node_network::Publish;
use ottla_wire::messages::MetadataRecord;

/// The committed image, and its subscriber.
pub struct Publisher {
    replayer: Replayer,
    publish: Option<Publish>,
}

impl std::fmt::Debug for Publisher {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let provenance = &self.image().provenance;
        formatter.debug_struct("Publisher").field("provenance", provenance).finish_non_exhaustive()
    }
}

impl Publisher {
    /// Creates a publisher that starts from `image` and has no subscriber.
    #[must_use]
    pub fn new(image: MetadataImage) -> Self {
        Self { replayer: Replayer::new(image), publish: None }
    }

    /// Returns the committed image.
    #[must_use]
    pub fn image(&self) -> &MetadataImage {
        self.replayer.image()
    }

    /// Returns true while a metadata transaction is open. Its records are not in the image yet.
    #[must_use]
    pub fn is_in_transaction(&self) -> bool {
        self.replayer.is_in_transaction()
    }

    /// Applies one committed batch and publishes the image, unless a metadata transaction is open.
    ///
    /// # Errors
    /// A record cannot be applied, so replay cannot continue.
    pub fn commit<'a>(
        &mut self,
        records: impl IntoIterator<Item = &'a MetadataRecord>,
        provenance: Provenance,
    ) -> Result<(), ApplyError> {
        let delta = self.replayer.apply_batch(records, provenance)?;
        if let (Some(delta), Some(publish)) = (delta, &mut self.publish) {
            publish(&Arc::new(self.replayer.image().clone()), &delta);
        }
        Ok(())
    }

    /// Replaces the image with the contents of a snapshot and publishes the delta.
    ///
    /// # Errors
    /// A record cannot be applied, which means that the snapshot is corrupt.
    pub fn load<'a>(
        &mut self,
        records: impl IntoIterator<Item = &'a MetadataRecord>,
        provenance: Provenance,
    ) -> Result<(), ApplyError> {
        let delta = self.replayer.load_snapshot(records, provenance)?;
        if let Some(publish) = &mut self.publish {
            publish(&Arc::new(self.replayer.image().clone()), &delta);
        }
        Ok(())
    }

    /// Sets `kraft.version`, which comes from control records. It is published with the next batch.
    pub fn set_kraft_version(&mut self, level: i16) {
        self.replayer.set_kraft_version(level);
    }

    /// Publishes the whole image, then every change.
    pub fn subscribe(&mut self, publish: Publish) {
        self.resume(MetadataImage::empty(), Some(publish));
    }

    /// Resumes publishing to a subscriber whose last image was `known`.
    pub fn resume(&mut self, known: MetadataImage, publish: Option<Publish>) {
        self.publish = publish;
        if let Some(publish) = &mut self.publish {
            let image = Arc::new(self.replayer.image().clone());
            publish(&image, &MetadataDelta::between(known, (*image).clone()));
        }
    }

    /// Returns the image and the subscriber.
    #[must_use]
    pub fn into_parts(self) -> (MetadataImage, Option<Publish>) {
        (self.replayer.image().clone(), self.publish)
    }
}
