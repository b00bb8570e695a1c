//! Group and member epochs.

use std::fmt;

/// A group epoch, assignment epoch or member epoch. They share one type because an assignment takes
/// its epoch from the group, and a member takes its epoch from the assignment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct GroupEpoch(pub(crate) i32);

impl GroupEpoch {
    /// A new group's epoch.
    pub(crate) const INITIAL: Self = Self(1);
    /// An epoch that is unset, or whose record has been deleted.
    pub(crate) const NONE: Self = Self(-1);
    /// The epoch that a member sends to join the group.
    pub(crate) const JOIN: Self = Self(0);
    /// The epoch that a member sends to leave the group.
    pub(crate) const LEAVE: Self = Self(-1);
    /// The epoch that a static member sends to leave temporarily.
    pub(crate) const LEAVE_STATIC: Self = Self(-2);

    pub(crate) fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }

    /// Returns false for the negative sentinel values.
    pub(crate) fn is_valid(self) -> bool {
        self.0 >= 0
    }
}

impl fmt::Display for GroupEpoch {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(formatter)
    }
}
