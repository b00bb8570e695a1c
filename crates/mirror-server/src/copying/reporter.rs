//! Sends the leaders' reports to the controller, in batches.

use std::sync::Arc;
use std::time::Duration;

use ottla_mirror::command::{Change, Report};

use super::partition::{PartitionCopy, Step};
use crate::link::Link;

/// Maximum number of reports in one command.
const REPORTS_MAX: usize = 500;

/// Backoff after the controller could not be reached.
const RETRY_BACKOFF: Duration = Duration::from_millis(500);

pub(super) async fn run(link: Arc<Link>) {
    let mut changed = link.copies.subscribe();
    loop {
        let (copies, reports) = pending(&link);
        if reports.is_empty() {
            let _ = changed.changed().await;
        } else if let Err(error) = link.change(Change::Report(reports)).await {
            for copy in copies {
                copy.progress.lock().error = Some(error.clone().into());
            }
            tokio::time::sleep(RETRY_BACKOFF).await;
        } else {
            for copy in copies {
                copy.progress.lock().step = Step::Idle;
            }
        }
    }
}

fn pending(link: &Link) -> (Vec<Arc<PartitionCopy>>, Vec<Report>) {
    let table = link.copies.all();
    let reporting = table.iter().filter_map(|(id, copy)| {
        let progress = copy.progress.lock();
        let Step::Reporting(event, notice) = progress.step.clone() else { return None };
        let report = Report {
            topic_id: id.topic_id,
            partition: id.partition,
            leader_epoch: copy.leader_epoch.0,
            event,
            notice,
            stop: progress.stop.clone(),
        };
        Some((Arc::clone(copy), report))
    });
    reporting.take(REPORTS_MAX).unzip()
}
