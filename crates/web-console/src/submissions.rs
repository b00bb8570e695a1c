//! Remembers the submitted forms, so that a double click or a reload does not repeat a change.
//!
//! Each rendered form has a random ID. A submission is a repeat if its ID and all of its fields have
//! been seen before. A restart needs no memory, because it invalidates the CSRF tokens.

use std::collections::{HashSet, VecDeque};

use parking_lot::Mutex;
use sha2::{Digest as _, Sha256};

use crate::request_context::PageRequest;

/// The field with a form's ID.
pub(crate) const FORM_INSTANCE: &str = "instance";

/// Maximum number of remembered submissions. At the limit, the oldest is forgotten.
const SUBMISSIONS_MAX: usize = 100_000;

type Digest = [u8; 32];

/// The most recent submissions of all browsers.
#[derive(Default)]
pub(crate) struct Submissions(Mutex<Recent>);

#[derive(Default)]
struct Recent {
    digests: HashSet<Digest>,
    oldest_first: VecDeque<Digest>,
}

impl Submissions {
    /// Records a submission, and returns false if it is a repeat. A request without a form's ID does
    /// not come from a page, and is never a repeat.
    pub(crate) fn insert(&self, request: &PageRequest) -> bool {
        if request.text(FORM_INSTANCE).is_empty() {
            return true;
        }
        let mut hasher = Sha256::new();
        for text in request.form.iter().flat_map(|(name, value)| [name, value]) {
            hasher.update(text.len().to_le_bytes());
            hasher.update(text);
        }
        let digest: Digest = hasher.finalize().into();
        let mut recent = self.0.lock();
        if !recent.digests.insert(digest) {
            return false;
        }
        recent.oldest_first.push_back(digest);
        if recent.oldest_first.len() > SUBMISSIONS_MAX
            && let Some(oldest) = recent.oldest_first.pop_front()
        {
            recent.digests.remove(&oldest);
        }
        true
    }
}
