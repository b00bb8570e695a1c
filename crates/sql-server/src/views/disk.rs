//! Pauses this server's views before their state fills its disk.

use std::sync::Arc;
use std::time::Duration;

use ottla_world::{Disk as _, RealDisk};

use super::RunningView;
use crate::keys;
use crate::server::Server;

/// The setting for the free space below which views with state pause.
pub(crate) const DISK_FREE_MIN: &str = "ottla.sql.view.disk.free.min.bytes";
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The default limit is this fraction of the disk, but at most [`DEFAULT_BYTES_MAX`].
const DEFAULT_DIVISOR: u64 = 20;
const DEFAULT_BYTES_MAX: u64 = 1 << 30;

/// Pauses the views with state while their disk is nearly full. Runs until it is aborted.
pub(crate) async fn guard_disk(server: Arc<Server>) {
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let metastore = server.metastore();
        let names = metastore.engine.catalog.sources.keys();
        let mut views: Vec<_> = names.filter_map(|name| RunningView::find(&server, name)).collect();
        views.retain(|view| view.query.has_statistics());
        // Requests cannot set `state.dir`, so all views have the same one.
        let Some(directory) =
            views.first().map(|view| crate::persistent::state_root(&view.query.query.config))
        else {
            continue;
        };
        // The directory exists once a view has started.
        let Ok(space) = RealDisk.space(&directory) else { continue };
        let default = (space.total_bytes / DEFAULT_DIVISOR).min(DEFAULT_BYTES_MAX);
        let limit = keys::number(&metastore.engine.settings, DISK_FREE_MIN).unwrap_or(default);
        for view in views {
            // Some space must be freed before a view continues, or it would stop again at once.
            let is_short = view.query.disk_shortage().is_some();
            let needed = if is_short { limit.saturating_add(limit / 2) } else { limit };
            if (space.free_bytes < needed) != is_short {
                view.query.set_disk_shortage((!is_short).then(|| {
                    format!(
                        "The disk of {} has less than {limit} free bytes ({DISK_FREE_MIN}). The \
                         view continues by itself when space has been freed.",
                        directory.display()
                    )
                }));
            }
        }
    }
}
