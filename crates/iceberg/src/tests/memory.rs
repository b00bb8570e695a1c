//! Tests the writers' shared memory limit.

use super::fixture::Fixture;
use crate::{MemoryPool, Mode, WriteMode};

#[test]
fn writers_that_share_a_pool_stay_within_it_and_lose_no_row() {
    const LIMIT: usize = 1 << 20;
    let pool = MemoryPool::new(LIMIT);
    let open = |index: usize| {
        let write_mode = if index < 4 { WriteMode::Append } else { WriteMode::Upsert };
        let mut fixture = Fixture::new(Mode::Raw, write_mode);
        fixture.options.row_memory = pool.clone();
        fixture.restart();
        fixture
    };
    let mut fixtures: Vec<_> = (0..8).map(open).collect();
    let value = vec![b'x'; 10_000];
    for number in 0..60 {
        for fixture in &mut fixtures {
            fixture.send(Some(&number.to_string()), Some(&value));
            assert!(pool.used_bytes() <= LIMIT, "{} bytes", pool.used_bytes());
        }
    }
    assert!(pool.used_bytes() > 0);
    for fixture in &mut fixtures {
        fixture.commit();
        assert_eq!(fixture.rows().len(), 60);
        assert!(fixture.live().len() > 1, "some rows should have been flushed early");
    }
    assert_eq!(pool.used_bytes(), 0);
}

#[test]
fn commit_is_due_when_the_changed_keys_exceed_the_pool() {
    let mut fixture = Fixture::new(Mode::Raw, WriteMode::Upsert);
    fixture.options.row_memory = MemoryPool::new(64 << 10);
    fixture.restart();
    for number in 0..1000 {
        fixture.send(Some(&number.to_string()), None);
    }
    assert!(fixture.writer.is_full());
    fixture.commit();
    assert!(!fixture.writer.is_full());
}
