//! Share partitions that are reloaded after their workers or their broker have stopped.

use std::fs;
use std::time::{Duration, Instant};

use ottla_client::AcknowledgeType;

use super::TOPIC;
use super::single::{EARLIEST, Queue, accept, commit, take};
use crate::harness::wait::{WAIT_TIMEOUT, retry_async};

const LOCK: Duration = Duration::from_secs(10);

#[tokio::test(flavor = "multi_thread")]
async fn partition_without_a_delivery_keeps_its_start_while_workers_restart() {
    let queue = Queue::start(2);
    let mut member = queue.member().await;
    // The group starts at the latest offsets, and only a delivery shows that it has started.
    let probes = retry_async(WAIT_TIMEOUT, async || {
        queue.send(0, "probe").await;
        let records = member.poll(Duration::from_millis(200)).await.expect("the poll succeeds");
        if records.is_empty() { Err("no record was delivered") } else { Ok(records) }
    })
    .await;
    commit(&mut member, &probes, AcknowledgeType::Accept).await;
    member.close(WAIT_TIMEOUT).await.expect("close succeeds");
    let queue = queue.crash(|_| {});
    queue.send(1, "job").await;
    let mut member = queue.member().await;
    loop {
        let records = member.poll(WAIT_TIMEOUT).await.expect("the poll succeeds");
        assert!(!records.is_empty(), "the job was skipped");
        if records.iter().any(|record| record.partition == 1) {
            break;
        }
        commit(&mut member, &records, AcknowledgeType::Accept).await;
    }
}

/// The log loses two of three finished jobs, and then gets new ones before a worker starts.
async fn new_jobs_are_delivered_after_a_truncation(mut queue: Queue, new_jobs: &[&str]) {
    queue.configure(EARLIEST);
    let old_jobs = ["kept", "lost", "lost too"];
    for job in old_jobs {
        queue.send(0, job).await;
    }
    let mut member = queue.member().await;
    accept(&mut member, &old_jobs).await;
    member.close(WAIT_TIMEOUT).await.expect("close succeeds");
    queue = queue.crash(|setup| {
        let segment = setup.data.join(format!("{TOPIC}-0/{:020}.log", 0));
        let bytes = fs::read(&segment).expect("a segment");
        // The length of the first batch follows its base offset.
        let length = u32::from_be_bytes(bytes[8..12].try_into().expect("four bytes"));
        fs::write(&segment, &bytes[..12 + length as usize]).expect("a writable segment");
        // The write-ahead log would restore the jobs.
        for entry in fs::read_dir(&setup.data).expect("a log directory").flatten() {
            if entry.file_name().to_string_lossy().starts_with("ottla-journal-") {
                fs::remove_file(entry.path()).expect("a removable file");
            }
        }
    });
    for job in new_jobs {
        queue.send(0, job).await;
    }
    let mut member = queue.member().await;
    accept(&mut member, new_jobs).await;
    queue.node.wait_for_output("the group continues at offset 1");
    // The next load does not rewind the group again.
    member.close(WAIT_TIMEOUT).await.expect("close succeeds");
    queue.send(0, "later").await;
    accept(&mut queue.member().await, &["later"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn group_that_is_ahead_of_its_log_is_set_back() {
    new_jobs_are_delivered_after_a_truncation(Queue::start(1), &["a"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn group_is_set_back_even_if_the_truncated_log_has_grown_past_it() {
    new_jobs_are_delivered_after_a_truncation(Queue::start(1), &["a", "b", "c"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn group_is_set_back_by_the_leader_epoch_of_its_state() {
    let queue = Queue::start(1).crash(|_| {});
    new_jobs_are_delivered_after_a_truncation(queue, &["a", "b", "c"]).await;
}

/// A worker loses its session while it holds the first job for a key.
async fn ordered_job_stays_locked(interrupt: impl FnOnce(Queue) -> Queue) {
    let queue = Queue::start(1);
    let lock_ms = LOCK.as_millis();
    queue.configure(&format!(
        "{EARLIEST},share.ordering=key,share.record.lock.duration.ms={lock_ms}"
    ));
    queue.send(0, "first").await;
    queue.send(0, "second").await;
    let mut busy = queue.member().await;
    let before_lock = Instant::now();
    take(&mut busy, &["first"]).await;
    busy.cluster().close().await;
    let queue = interrupt(queue);
    let mut other = queue.member().await;
    accept(&mut other, &["first"]).await;
    assert!(before_lock.elapsed() >= LOCK, "two workers have the job at the same time");
    accept(&mut other, &["second"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn ordered_job_stays_locked_when_its_worker_is_disconnected() {
    ordered_job_stays_locked(|queue| queue).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn ordered_job_stays_locked_when_its_broker_restarts() {
    ordered_job_stays_locked(|queue| queue.crash(|_| {})).await;
}
