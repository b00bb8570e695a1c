use std::future::pending;
use std::thread;

use tokio::sync::oneshot;

use super::*;

const HOUR: Duration = Duration::from_secs(3600);

#[test]
fn a_worker_has_a_named_thread_and_timers_without_a_runtime() {
    let worker = Worker::spawn("example", async {
        let inner = timeout(Duration::from_millis(1), pending::<()>());
        assert_eq!(timeout(HOUR, inner).await, Some(None));
        thread::current().name().map(str::to_owned)
    });
    assert_eq!(worker.unwrap().join(), Some(Some("example".to_owned())));
}

#[test]
fn a_worker_that_panics_has_no_result() {
    let worker = Worker::<()>::spawn("example", async { panic!("expected") });
    assert_eq!(worker.unwrap().join(), None);
}

#[test]
fn a_nested_wait_keeps_the_outer_timer() {
    block_on(async {
        let nested = async {
            block_on(timeout(Duration::from_millis(1), pending::<()>()));
            pending::<()>().await;
        };
        tokio::select! {
            biased;
            elapsed = timeout(Duration::from_millis(20), pending::<()>()) => assert!(elapsed.is_none()),
            () = nested => unreachable!(),
        }
    });
}

#[tokio::test(start_paused = true)]
async fn a_simulated_worker_runs_on_the_same_thread_after_the_chosen_delays() {
    let _simulation = simulation::enter(|| Some(HOUR));
    let start = now();
    let worker = Worker::spawn("example", async {
        yield_point().await;
        thread::current().id()
    });
    assert_eq!(worker.unwrap().finished().await, Some(thread::current().id()));
    assert_eq!(now() - start, 2 * HOUR);
}

#[tokio::test(start_paused = true)]
async fn a_simulated_worker_continues_after_a_blocking_wait() {
    let _simulation = simulation::enter(|| Some(HOUR));
    let (send_reference, reference) = oneshot::channel();
    let (send_progress, progress) = oneshot::channel();
    let worker = Worker::spawn("example", async {
        send_reference.send(WorkerRef::current()).unwrap();
        yield_point().await;
        send_progress.send(1).unwrap();
        yield_point().await;
        2
    })
    .unwrap();
    assert_eq!(reference.await.unwrap().wait_for(progress), Some(Ok(1)));
    assert!(!worker.is_finished());
    assert_eq!(timeout(10 * HOUR, worker.finished()).await, Some(Some(2)));
}

#[tokio::test(start_paused = true)]
#[should_panic(expected = "a blocking wait for the worker example does not end")]
async fn a_simulation_reports_a_blocking_wait_that_cannot_end() {
    let _simulation = simulation::enter(|| None);
    Worker::spawn("example", pending::<()>()).unwrap().join();
}
