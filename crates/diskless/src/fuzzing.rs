//! Entry points for fuzz targets. Each wraps its input in a valid frame, since it would otherwise
//! fail the checksum.

use bytes::Bytes;

use crate::format::frame;
use crate::journal::object::{self, ObjectIndex};
use crate::snapshot::{MANIFEST_MAGIC, Manifest};

/// Reads the body of a snapshot's manifest. Returns true if it is valid.
pub fn manifest(body: &[u8]) -> bool {
    let Ok(manifest) = Manifest::decode(&frame(MANIFEST_MAGIC, body).into()) else { return false };
    manifest.lineage();
    assert_eq!(Manifest::decode(&manifest.encode()).as_ref(), Ok(&manifest));
    true
}

/// Reads the body of a journal object's index. Returns true if it is valid.
pub fn journal_index(body: &[u8]) -> bool {
    let Ok(index) = ObjectIndex::decode(&frame(object::MAGIC, body).into()) else { return false };
    assert_eq!(ObjectIndex::decode(&Bytes::from(index.encode())).as_ref(), Ok(&index));
    true
}
