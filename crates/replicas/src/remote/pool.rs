//! A concurrency limit that takes the place of one of Kafka's thread pools.

use parking_lot::Mutex;
use tokio::sync::Semaphore;

/// Limits how many futures run concurrently. The rest wait in FIFO order.
#[derive(Debug)]
pub(crate) struct Pool {
    permits: Semaphore,
    sizes: Mutex<Sizes>,
}

#[derive(Debug)]
struct Sizes {
    size: usize,
    /// Excess permits left after shrinking, which are discarded as they are acquired.
    surplus: usize,
}

impl Pool {
    pub fn new(size: usize) -> Self {
        Self { permits: Semaphore::new(size), sizes: Mutex::new(Sizes { size, surplus: 0 }) }
    }

    /// Changes the size without interrupting running work.
    pub fn resize(&self, size: usize) {
        let mut sizes = self.sizes.lock();
        self.permits.add_permits(size.saturating_sub(sizes.size));
        sizes.surplus += sizes.size.saturating_sub(size);
        sizes.surplus -= self.permits.forget_permits(sizes.surplus);
        sizes.size = size;
    }

    /// Runs `work` once a permit is available.
    pub async fn run<T>(&self, work: impl Future<Output = T>) -> T {
        loop {
            let permit = self.permits.acquire().await.expect("the semaphore is never closed");
            if !self.take_surplus() {
                return work.await;
            }
            permit.forget();
        }
    }

    pub fn size(&self) -> usize {
        self.sizes.lock().size
    }

    /// Returns the number of futures that could start immediately.
    pub fn idle(&self) -> usize {
        self.permits.available_permits().saturating_sub(self.sizes.lock().surplus)
    }

    fn take_surplus(&self) -> bool {
        let mut sizes = self.sizes.lock();
        sizes.surplus.checked_sub(1).inspect(|rest| sizes.surplus = *rest).is_some()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::time::{Instant, sleep};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn pool_that_shrinks_while_busy_runs_fewer_at_once() {
        let pool = Pool::new(2);
        let started_at = Instant::now();
        let work = || pool.run(async { sleep(Duration::from_secs(1)).await });
        tokio::join!(work(), work(), work(), work(), async { pool.resize(1) });
        assert_eq!((started_at.elapsed().as_secs(), pool.idle()), (3, 1));
        pool.resize(3);
        tokio::join!(work(), work(), work());
        assert_eq!((started_at.elapsed().as_secs(), pool.idle()), (4, 3));
    }
}
