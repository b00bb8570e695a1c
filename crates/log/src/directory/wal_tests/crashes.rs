//! Crashes the machine at every disk operation, and checks that all acknowledged records survive
//! and no unsent records appear.
use ottla_world::Random;
use ottla_world::memory::SeededRandom;

use super::*;

/// The records sent to each log, and how many were acknowledged.
#[derive(Clone, Debug, Default)]
struct Model {
    sent: [Vec<String>; 2],
    acknowledged: [usize; 2],
}

/// Runs a deterministic workload of appends, commits, flushes and rolls on two logs until the
/// machine stops.
fn run_workload(fixture: &mut TestDirectory, model: &mut Model, random: &SeededRandom) {
    for step in 0..24 {
        for log in 0..fixture.logs.len() {
            for _ in 0..random.below(4) {
                let value = format!("{}-{step}-{}", log, "x".repeat(random.below(600) as usize));
                model.sent[log].push(value.clone());
                let origin = AppendOrigin::Client;
                if fixture.logs[log].append(batch(&value), origin, leader(0)).is_err() {
                    return;
                }
            }
        }
        let commit = fixture.wal.commit();
        if commit.error.is_some() {
            return;
        }
        fixture.apply_commit(&commit);
        let idle = random.below(2) as usize;
        for (number, log) in fixture.logs.iter_mut().enumerate() {
            let needs_flush =
                commit.logs_to_flush.contains(&log.wal_key().expect("the log has a topic ID"));
            if (needs_flush || (random.below(6) == 0 && number == idle)) && log.flush(NOW).is_err()
            {
                return;
            }
            if random.below(9) == 0 && log.roll(NOW).is_err() {
                return;
            }
        }
        for (number, log) in fixture.logs.iter().enumerate() {
            model.acknowledged[number] = log.durable_end() as usize;
        }
    }
}

fn check(fixture: &TestDirectory, model: &Model, what: &str) {
    for (log, sent) in fixture.logs.iter().zip(&model.sent) {
        let number = log.partition().partition as usize;
        let found: Vec<String> = values(log).into_iter().map(|(_, value)| value).collect();
        let acknowledged = model.acknowledged[number];
        assert!(
            found.len() >= acknowledged,
            "{what}, log {number}: found {} of {acknowledged} acknowledged records",
            found.len()
        );
        assert_eq!(found, sent[..found.len()], "{what}, log {number}");
    }
}

/// Returns a disk with two durably created logs.
fn prepared(seed: u64) -> MemoryDisk {
    let disk = new_disk(seed);
    let mut fixture = TestDirectory::open(&disk);
    fixture.create(0);
    fixture.create(1);
    disk
}

fn operations(seed: u64) -> u64 {
    let disk = prepared(seed);
    let mut fixture = TestDirectory::open(&disk);
    let before = disk.operations();
    run_workload(&mut fixture, &mut Model::default(), &SeededRandom::new(seed));
    disk.operations() - before
}

#[test]
fn records_survive_a_stop_in_any_operation() {
    for seed in 0..6 {
        let all = operations(seed);
        assert!(all > 50, "seed {seed}: {all} operations");
        for stop in 0..all {
            let what = format!("seed {seed}, stopped in operation {stop}");
            let disk = prepared(seed);
            let mut fixture = TestDirectory::open(&disk);
            let mut model = Model::default();
            disk.stop_after(stop);
            run_workload(&mut fixture, &mut model, &SeededRandom::new(seed));
            drop(fixture);
            disk.crash();
            check(&TestDirectory::open(&disk), &model, &what);
        }
    }
}

#[test]
fn restoration_survives_a_second_stop() {
    for seed in 0..4 {
        let first_stop = operations(seed) * (seed % 4 + 1) / 5;
        let mut stop = 0;
        loop {
            let what = format!("seed {seed}, stopped again in operation {stop}");
            let disk = prepared(seed);
            let mut fixture = TestDirectory::open(&disk);
            let mut model = Model::default();
            disk.stop_after(first_stop);
            run_workload(&mut fixture, &mut model, &SeededRandom::new(seed));
            drop(fixture);
            disk.crash();
            disk.stop_after(stop);
            let is_complete = reopens(&disk);
            disk.crash();
            check(&TestDirectory::open(&disk), &model, &what);
            if is_complete {
                break;
            }
            stop += 1;
        }
        assert!(stop > 3, "seed {seed}: the machine stopped only {stop} times");
    }
}

/// Opens the directory and its logs, ignoring errors. Returns true if the machine did not stop.
fn reopens(disk: &MemoryDisk) -> bool {
    let shared: Arc<dyn Disk> = Arc::new(disk.clone());
    if let Ok(mut directory) = LogDirectory::open(shared, Path::new("/data"))
        && directory.open_wal(DIRECTORY_ID, SMALL).is_ok()
    {
        let options = LoadOptions { config_for: &|_| config(), threads: 1, now_ms: NOW };
        let _ = directory.load(&options);
    }
    !disk.is_stopped()
}

#[test]
fn log_survives_many_restarts() {
    for seed in 0..40 {
        let random = SeededRandom::new(seed);
        let disk = prepared(seed);
        let mut model = Model::default();
        for restart in 0..5 {
            let mut fixture = TestDirectory::open(&disk);
            check(&fixture, &model, &format!("seed {seed}, life {restart}"));
            for (number, log) in fixture.logs.iter().enumerate() {
                // Forget unacknowledged records that were lost.
                model.sent[number].truncate(log.log_end_offset() as usize);
                model.acknowledged[number] = log.log_end_offset() as usize;
            }
            disk.stop_after(random.below(120));
            run_workload(&mut fixture, &mut model, &random);
            drop(fixture);
            if random.below(3) == 0 { disk.kill() } else { disk.crash() }
        }
        check(&TestDirectory::open(&disk), &model, &format!("seed {seed}, at the end"));
    }
}
