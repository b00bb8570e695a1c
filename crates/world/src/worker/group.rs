//! Ends all workers of one node, in a process that runs several nodes.

use std::cell::RefCell;
use std::sync::Arc;

use tokio::sync::watch;

thread_local! {
    static CURRENT: RefCell<Option<WorkerGroup>> = const { RefCell::new(None) };
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum State {
    #[default]
    Running,
    /// The node is being killed, but its workers still run.
    Killed,
    /// The workers are dropped as soon as they wait.
    Cancelled,
}

/// The threads of one node. A worker belongs to the group of the thread that spawns it.
#[derive(Clone, Debug, Default)]
pub struct WorkerGroup(Arc<watch::Sender<State>>);

impl WorkerGroup {
    /// Adds the current thread to this group for the rest of its lifetime.
    pub fn adopt_thread(&self) {
        CURRENT.set(Some(self.clone()));
    }

    /// Marks the group as killed, which silences its threads. The workers keep running, so that the
    /// caller can first cut the node off from the network and the disk.
    pub fn mark_killed(&self) {
        self.0.send_replace(State::Killed);
    }

    /// Drops each worker of the group as soon as it waits.
    pub fn cancel_workers(&self) {
        self.0.send_replace(State::Cancelled);
    }

    /// Returns true if the current thread belongs to a killed group. Such a thread can fail in any
    /// way, because its disk and its runtime are gone.
    #[must_use]
    pub fn is_thread_killed() -> bool {
        Self::current().is_some_and(|group| *group.0.borrow() != State::Running)
    }

    pub(super) fn current() -> Option<Self> {
        // The variable is inaccessible while the thread exits.
        CURRENT.try_with(|current| current.borrow().clone()).ok().flatten()
    }
}

/// Waits for `future`. Returns `None` if the workers of the current thread's group are cancelled first.
pub(super) async fn unless_cancelled<F: Future>(future: F) -> Option<F::Output> {
    let Some(group) = WorkerGroup::current() else { return Some(future.await) };
    let mut state = group.0.subscribe();
    tokio::select! {
        biased;
        _ = state.wait_for(|state| *state == State::Cancelled) => None,
        output = future => Some(output),
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::oneshot;

    use super::*;
    use crate::Worker;

    #[test]
    fn killing_a_group_drops_its_workers_and_no_others() {
        let group = WorkerGroup::default();
        let (finish, finished) = oneshot::channel::<()>();
        let outsider = Worker::spawn("outsider", finished).unwrap();
        let spawn_members = || {
            group.adopt_thread();
            let spawn_child = async { Worker::spawn("child", std::future::pending::<()>()) };
            Worker::spawn("parent", spawn_child).unwrap().join().unwrap().unwrap()
        };
        let child = std::thread::scope(|scope| scope.spawn(spawn_members).join().unwrap());

        group.mark_killed();
        assert!(!child.is_finished());
        group.cancel_workers();

        assert_eq!(child.join(), None);
        finish.send(()).unwrap();
        assert_eq!(outsider.join(), Some(Ok(())));
    }
}
