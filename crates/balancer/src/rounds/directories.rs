//! Chooses the directories of new replicas.
//!
//! By default, a broker picks the directory with the fewest partitions, which can be its fullest. The
//! balancer overrides that choice only if one of the directories lacks space.

use std::collections::BTreeMap;

use ottla_ids::NodeId;

use crate::cluster::{Cluster, Directory};
use crate::plan::{DirectoryMove, Move};

/// Returns the directories to request for the replicas that `moves` add.
pub(super) fn choose<'m>(
    cluster: &Cluster,
    moves: impl Iterator<Item = &'m Move>,
    disk_max_load: f64,
) -> Vec<DirectoryMove> {
    let mut incoming: BTreeMap<(NodeId, &str), i64> = BTreeMap::new();
    let mut chosen = Vec::new();
    for item in moves {
        let bytes = cluster.size(cluster.partition(&item.partition));
        for id in item.added() {
            // The free bytes after the move, in total and below the limit.
            let space = |directory: &Directory| {
                let reserved = incoming.get(&(id, directory.path.as_str())).copied().unwrap_or(0);
                let free = directory.usable_bytes? - reserved - bytes;
                Some((free, free - ((1.0 - disk_max_load) * directory.total_bytes? as f64) as i64))
            };
            let open = cluster.broker(id).directories.iter().filter(|item| !item.is_cordoned);
            let ranked = open.filter_map(|directory| {
                let (free, room) = space(directory)?;
                Some(((free >= 0, room >= 0), room, directory.path.as_str()))
            });
            let ranked: Vec<_> = ranked.collect();
            let (Some(worst), Some(best)) = (ranked.iter().min(), ranked.iter().max()) else {
                continue;
            };
            // Without a request, the directory is unknown, so assume the worst.
            let path = if worst.0 < best.0 { best.2 } else { worst.2 };
            *incoming.entry((id, path)).or_default() += bytes;
            if worst.0 < best.0 {
                let partition = item.partition.clone();
                chosen.push(DirectoryMove {
                    partition,
                    broker: id,
                    directory: path.to_owned(),
                    bytes,
                });
            }
        }
    }
    chosen
}
