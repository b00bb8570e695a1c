//! Lets many callers share the requests for a value that must be current.

use std::time::Duration;

use tokio::sync::Mutex;
use tokio::time::Instant;

/// The minimum time between the starts of two requests.
const INTERVAL: Duration = Duration::from_millis(20);

/// Runs one request at a time, at a limited rate. A caller only gets the result of a request that
/// started after its call, so the result is as current as that of a separate request.
#[derive(Default)]
pub(crate) struct SharedQuery<T> {
    /// The start of the last request, and its result if it succeeded.
    last: Mutex<Option<(Instant, Option<T>)>>,
}

impl<T: Clone> SharedQuery<T> {
    /// Returns the result of `request`, or of another caller's request.
    pub(crate) async fn run<E>(&self, request: impl Future<Output = Result<T, E>>) -> Result<T, E> {
        let called_at = Instant::now();
        let mut last = self.last.lock().await;
        match &*last {
            Some((started_at, Some(value))) if *started_at > called_at => return Ok(value.clone()),
            Some((started_at, _)) => tokio::time::sleep_until(*started_at + INTERVAL).await,
            None => {}
        }
        let (_, result) = last.insert((Instant::now(), None));
        Ok(result.insert(request.await?).clone())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU32, Ordering};

    use tokio::task::JoinSet;

    use super::*;

    #[tokio::test]
    async fn callers_share_requests_but_never_get_an_older_result() {
        let query = Arc::new(SharedQuery::default());
        let requests = Arc::new(AtomicU32::new(0));
        let mut callers = JoinSet::new();
        for _ in 0..200 {
            let query = Arc::clone(&query);
            let requests = Arc::clone(&requests);
            callers.spawn(async move {
                let before = requests.load(Ordering::SeqCst);
                let request = async {
                    let number = requests.fetch_add(1, Ordering::SeqCst) + 1;
                    tokio::task::yield_now().await;
                    Ok::<_, ()>(number)
                };
                assert!(query.run(request).await.unwrap() > before);
            });
        }
        callers.join_all().await;
        assert!(requests.load(Ordering::SeqCst) < 10);
    }
}
