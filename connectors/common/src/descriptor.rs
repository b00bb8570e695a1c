//! The identity that a built-in connector reports.

/// Implements `class`, `task_class` and `version` in an `impl Connector` block. The version is
/// [`VERSION`](crate::VERSION).
#[macro_export]
macro_rules! descriptor {
    (class = $class:literal, task_class = $task_class:literal $(,)?) => {
        fn class(&self) -> &'static str {
            $class
        }

        fn task_class(&self) -> &'static str {
            $task_class
        }

        fn version(&self) -> &'static str {
            $crate::VERSION
        }
    };
}
