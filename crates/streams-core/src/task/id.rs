//! Task IDs.

use std::fmt;
use std::str::FromStr;

use crate::error::{Error, Result};

/// Identifies a task by subtopology and input partition, written as `0_1`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TaskId {
    /// Index of the subtopology.
    pub subtopology: i32,
    /// The partition that the task reads from each source topic.
    pub partition: i32,
}

impl TaskId {
    /// Creates a task ID.
    pub fn new(subtopology: i32, partition: i32) -> Self {
        Self { subtopology, partition }
    }
}

impl fmt::Display for TaskId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}_{}", self.subtopology, self.partition)
    }
}

impl FromStr for TaskId {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        let numbers = text.split_once('_').and_then(|(subtopology, partition)| {
            Some(Self::new(subtopology.parse().ok()?, partition.parse().ok()?))
        });
        numbers.ok_or_else(|| Error::argument(format!("{text} is not a valid task ID")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn task_ids_are_read_as_they_are_written() {
        let id = TaskId::new(2, 11);
        assert_eq!(id.to_string().parse::<TaskId>().ok(), Some(id));
        assert!("2-11".parse::<TaskId>().is_err());
    }
}
