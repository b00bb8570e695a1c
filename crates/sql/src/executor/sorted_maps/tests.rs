use std::collections::BTreeMap;

use ottla_sim_support::{SeedGuard, SimRng, seeds};

use super::*;
use crate::executor::operators::table_testing::{Cost, MeteredContext};

const GROUP: &[u8] = b"g";

/// Returns a map that is stored but not cached.
fn stored_map(len: u32, value: &[u8]) -> (SortedMaps, MeteredContext) {
    let mut state = MeteredContext::default();
    let mut maps = SortedMaps::new(7);
    for key in 0..len {
        maps.put(&mut state, GROUP, &key.to_be_bytes(), Some(value)).unwrap();
    }
    maps.save(&mut state).unwrap();
    maps.evict();
    state.cost = Cost::default();
    (maps, state)
}

#[test]
fn random_operations_match_a_btree() {
    for seed in seeds(30) {
        let _guard = SeedGuard(seed);
        let rng = SimRng::new(seed);
        let state = &mut MeteredContext::default();
        let mut maps = SortedMaps::new(7);
        let mut models = [BTreeMap::<Bytes, Bytes>::new(), BTreeMap::new()];
        let value_len_max = rng.pick(&[3, 500, 6000]);
        for step in 0..3000 {
            let group = [rng.below(2) as u8];
            let model = &mut models[usize::from(group[0])];
            let mut key: Bytes = (0..rng.below(5)).map(|_| rng.pick(&[0, 1, 2, 255])).collect();
            let is_growing = step % 1500 < 900;
            if rng.one_in(4) == is_growing {
                let from = if rng.one_in(2) { Bytes::new() } else { key.clone() };
                key = model.range(from..).next().map_or(key, |(key, _)| key.clone());
                maps.put(state, &group, &key, None).unwrap();
                model.remove(&key);
            } else if rng.one_in(5) {
                assert_eq!(maps.get(state, &group, &key).unwrap().as_ref(), model.get(&key));
                let limit = rng.pick(&[0, 1, 20, usize::MAX]);
                let expected: Vec<_> =
                    model.clone().split_off(&key).into_iter().take(limit).collect();
                assert_eq!(maps.range(state, &group, &key, limit).unwrap(), expected);
            } else {
                let value = vec![step as u8; rng.below(value_len_max) as usize];
                maps.put(state, &group, &key, Some(&value)).unwrap();
                model.insert(key, value.into());
            }
            if rng.one_in(30) {
                maps.save(state).unwrap();
                match rng.below(3) {
                    0 => maps.evict(),
                    1 => maps = SortedMaps::new(7),
                    _ => {}
                }
                maps.scan_budget = rng.pick(&[0, 1000, SCAN_BUDGET_BYTES]);
            }
        }
        for (group, model) in (0..).zip(&models) {
            for (key, value) in model {
                assert_eq!(maps.first(state, &[group], &[]).unwrap(), Some((&key[..], &value[..])));
                maps.put(state, &[group], key, None).unwrap();
            }
        }
        maps.save(state).unwrap();
        assert!(state.inner.state.is_empty());
    }
}

#[test]
fn small_map_costs_one_read_and_one_write() {
    let (mut maps, mut state) = stored_map(10, b"value");
    maps.put(&mut state, GROUP, b"new", Some(b"value")).unwrap();
    assert_eq!(maps.range(&mut state, GROUP, &[], 100).unwrap().len(), 11);
    maps.save(&mut state).unwrap();
    assert_eq!((state.cost.gets, state.cost.scans, state.cost.puts), (1, 0, 1));
}

#[test]
fn queue_does_not_scan_its_deleted_entries() {
    let (mut maps, mut state) = stored_map(3000, b"");
    for number in 0..3000_u32 {
        let key = number.to_be_bytes();
        assert_eq!(maps.first(&mut state, GROUP, &[]).unwrap().unwrap().0, key);
        maps.put(&mut state, GROUP, &key, None).unwrap();
        if number % 7 == 0 {
            maps.save(&mut state).unwrap();
            maps.evict();
        }
    }
    assert_eq!(state.cost.skipped, 0);
    assert!(state.cost.scans < 200, "{:?}", state.cost);
}

#[test]
fn repeated_reads_in_the_middle_stop_scanning() {
    let (mut maps, mut state) = stored_map(500, b"");
    for _ in 0..1000 {
        assert!(maps.first(&mut state, GROUP, &400_u32.to_be_bytes()).unwrap().is_some());
    }
    assert!(state.cost.scans < 50, "{:?}", state.cost);
}

#[test]
fn reading_a_large_map_needs_bounded_memory() {
    let (mut maps, mut state) = stored_map(5000, &[0; 2000]);
    let mut cursor = Cursor::default();
    cursor.seek(&[]);
    let mut count = 0;
    while let Some(page) = cursor.next_page(&mut maps, &mut state, GROUP).unwrap() {
        assert!(page.as_bytes().len() <= PAGE_BYTES);
        count += page.len();
    }
    assert_eq!(count, 5000);
    assert!(maps.memory_bytes() < SCAN_BUDGET_BYTES + PAGE_BYTES);
}

#[test]
fn deleted_and_absent_entries_do_not_accumulate_without_a_save() {
    let state = &mut MeteredContext::default();
    let mut maps = SortedMaps::new(7);
    for number in 100..10_000_u32 {
        let [new, old, absent] = [number, number - 50, 1 << 20 | number].map(u32::to_be_bytes);
        for (key, value) in [(new, Some(&b"value"[..])), (old, None)] {
            maps.put(state, GROUP, &key, value).unwrap();
            maps.put(state, &key, b"key", value).unwrap();
        }
        assert_eq!(maps.get(state, &absent, b"key").unwrap(), None);
    }
    assert!(maps.memory_bytes() < 20_000, "{}", maps.memory_bytes());
}

#[test]
fn malformed_head_is_an_error() {
    let state = &mut MeteredContext::default();
    state.put(b"\x07g", Some(&[0, 0, 0, 0, 9])).unwrap();
    assert!(SortedMaps::new(7).get(state, GROUP, b"key").is_err());
}
