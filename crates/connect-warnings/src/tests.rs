use std::pin::pin;
use std::task::{Context, Waker};

use super::*;

/// Runs `reports` as part of a task, and returns the task's messages with their counts.
fn after(warnings: &Warnings, reports: impl FnOnce()) -> Vec<String> {
    CURRENT.sync_scope(warnings.clone(), reports);
    let list = warnings.list();
    list.iter().map(|warning| format!("{} x{}", warning.message, warning.count)).collect()
}

fn has_changed(warnings: &Warnings) -> bool {
    pin!(warnings.changed()).poll(&mut Context::from_waker(Waker::noop())).is_ready()
}

#[test]
fn reports_are_counted_and_only_skips_outlast_their_resolution() {
    let warnings = Warnings::new("task");
    let listed = after(&warnings, || {
        for attempt in 1..=2 {
            warn("table", "no key");
            skipped("table", "bad value");
            retrying("table", format_args!("attempt {attempt}"));
        }
        resolve("other table");
    });
    assert_eq!(listed, ["attempt 2 x2", "bad value x2", "no key x1"]);
    assert_eq!(after(&warnings, || resolve("table")), ["bad value x2"]);
}

#[test]
fn only_changes_wake_the_worker() {
    let warnings = Warnings::new("task");
    for report in [|| warn("table", "no key"), || resolve("table")] {
        for is_first in [true, false] {
            after(&warnings, report);
            assert_eq!(has_changed(&warnings), is_first);
        }
    }
}

#[test]
fn subjects_beyond_the_limit_share_a_warning_until_all_are_resolved() {
    let warnings = Warnings::new("task");
    let subjects = || (0..SUBJECTS_MAX + 5).map(|number| number.to_string());
    let listed = after(&warnings, || subjects().for_each(|subject| retrying(&subject, "down")));
    assert_eq!((listed.len(), &*listed[0]), (SUBJECTS_MAX + 1, "down x5"));
    assert!(after(&warnings, || subjects().for_each(|subject| resolve(&subject))).is_empty());
}

#[tokio::test]
async fn a_spawned_future_reports_to_its_task_only_if_it_inherits() {
    let warnings = Warnings::new("task");
    let task = async {
        tokio::spawn(async { warn("a", "detached") }).await.unwrap();
        tokio::spawn(inherit(async { warn("b", "inherited") })).await.unwrap();
    };
    warnings.scope(task).await;
    assert_eq!(after(&warnings, || ()), ["inherited x1"]);
}
