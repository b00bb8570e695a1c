//! Tests range lookups in a join's window store against a list of all entries.

use std::sync::Arc;

use ottla_sim_support::{SeedGuard, SimRng, seeds};

use super::test_disk::Disk;
use crate::task::Task;
use crate::topology::TaskOptions;
use crate::value::Value;
use crate::windows::JoinWindows;
use crate::{StreamsBuilder, StreamsConfig};

const RETENTION_MS: i64 = 200_000;
/// All times are multiples of this, so that they often fall on the boundary of a range.
const TICK_MS: i64 = 10_000;

/// Starts a join at wall-clock time `now`. Returns the task and the name of its store on `disk`.
fn start(disk: &Disk, now: i64) -> (Task, Arc<str>) {
    let config = StreamsConfig::new([("application.id", "app")]);
    let builder = StreamsBuilder::new(&config);
    let windows =
        JoinWindows::of_time_difference_and_grace(RETENTION_MS / 2, 0_i64).expect("valid");
    let left = builder.stream::<String, i64>("left");
    let right = builder.stream::<String, i64>("right");
    left.join(&right, |left, right| left + right, windows).to("out");
    let topology = builder.build().expect("a topology");
    let mut task = topology.start(&config, &TaskOptions::default()).expect("a task");
    let name = task.stores_on_disk().remove(0);
    task.set_time(now);
    task.keep_on_disk(&name, Box::new(disk.clone()));
    (task, name)
}

#[test]
fn probes_return_all_unexpired_entries() {
    for seed in seeds(50) {
        let _guard = SeedGuard(seed);
        let rng = SimRng::new(seed);
        let disk = Disk::default();
        let (mut task, name) = start(&disk, 0);
        let mut model = Vec::new();
        let mut latest = RETENTION_MS;
        for step in 0..200_i64 {
            let is_restart = step % 70 == 0;
            if is_restart || rng.one_in(10) {
                disk.write(task.take_changes(&name).expect("readable"));
            }
            if is_restart {
                task = start(&disk, step).0;
            }
            let mut context = task.context();
            let mut store = context.window_store(&name).expect("a store");
            let random_key = || Value::new(rng.pick(&["a", "ab", "b", "c"]).to_owned());

            // After a restart, the first write restores the store's observed time.
            let time = if is_restart { latest } else { latest + rng.between(-8, 4) * TICK_MS };
            latest = latest.max(time);
            let key = random_key();
            store.put(&key, Some(&Value::new(step)), time, time).expect("written");
            model.push((key, time, step));
            model.retain(|(_, time, _)| *time > latest - RETENTION_MS);
            model.sort_by_key(|(_, time, _)| *time);

            for _ in 0..5 {
                let key = random_key();
                let from = latest - rng.between(0, 30) * TICK_MS;
                let to = from + rng.between(-1, 30) * TICK_MS;
                let rows = store.fetch_range(&key, from, to).expect("readable");
                let found: Vec<_> =
                    rows.iter().map(|(time, row)| (time, row.value.get::<i64>())).collect();
                let expected: Vec<_> = model
                    .iter()
                    .filter(|(other, time, _)| *other == key && (from..=to).contains(time))
                    .map(|(_, time, value)| (time, Some(value)))
                    .collect();
                assert_eq!(found, expected, "step {step}");
            }
        }
    }
}
