//! The behavior that every object storage backend must have.

use std::sync::Arc;

use bytes::Bytes;
use ottla_object_store::{ObjectStore, PART_BYTES_MIN, StoreError, Upload, list_all};

/// Checks an empty store, with a listing of `count` objects.
pub async fn check(store: Arc<dyn ObjectStore>, count: usize) {
    single_objects(&*store).await;
    competing_writes(&store).await;
    listings(&*store, count).await;
    uploads(store).await;
}

async fn single_objects(store: &dyn ObjectStore) {
    let key = "a=1/t+0 ä%20.json";
    assert_eq!(store.get(key).await, Err(StoreError::NotFound { url: store.url(key) }));
    store.put_if_absent(key, "first".into()).await.expect("written");
    let again = store.put_if_absent(key, "second".into()).await;
    assert_eq!(again, Err(StoreError::AlreadyExists { url: store.url(key) }));
    assert_eq!(store.get_range(key, 1..99).await, Ok("irst".into()));
    let beyond = store.get_range(key, 5..9).await;
    assert!(matches!(beyond, Err(StoreError::Rejected { .. })), "{beyond:?}");
    store.put(key, "replaced".into()).await.expect("written");
    assert_eq!(store.size(key).await, Ok(8));
    assert_eq!(store.list("a=1/t+", None).await.expect("listed")[0].key, key);
    assert_eq!(store.list(key, None).await.expect("listed")[0].key, key);
    for _ in 0..2 {
        store.delete(key).await.expect("deleted");
    }
    assert_eq!(store.size(key).await, Err(StoreError::NotFound { url: store.url(key) }));
    for wrong in ["", "/a", "a//b", "../a", "a\n"] {
        let written = store.put(wrong, Bytes::new()).await;
        assert!(matches!(written, Err(StoreError::Rejected { .. })), "{wrong:?}: {written:?}");
    }
}

async fn competing_writes(store: &Arc<dyn ObjectStore>) {
    let writers = [b"0", b"1", b"2", b"3"].map(|bytes| {
        let store = Arc::clone(store);
        let bytes = Bytes::from_static(bytes);
        tokio::spawn(
            async move { store.put_if_absent("race", bytes.clone()).await.map(|()| bytes) },
        )
    });
    let mut winners = Vec::new();
    for writer in writers {
        winners.extend(writer.await.expect("no panic").ok());
    }
    assert_eq!(winners, [store.get("race").await.expect("one write succeeds")]);
}

async fn listings(store: &dyn ObjectStore, count: usize) {
    let mut keys = vec!["t-1/0/a".to_owned(), "t.1".to_owned()];
    keys.extend((0..count).map(|index| format!("t/0/{index:05}")));
    for key in keys.iter().map(String::as_str).chain(["s", "u/t"]) {
        store.put(key, Bytes::new()).await.expect("written");
    }
    let listed = list_all(store, "t").await.expect("listed");
    assert_eq!(listed.into_iter().map(|object| object.key).collect::<Vec<_>>(), keys);
    assert_eq!(store.list("t", Some(&keys[2])).await.expect("listed")[0].key, keys[3]);
    assert_eq!(store.list("none/", None).await, Ok(Vec::new()));
}

async fn uploads(store: Arc<dyn ObjectStore>) {
    let key = "large/t+0";
    let content = b"0123456".repeat(PART_BYTES_MIN / 6);
    let begin = async || {
        let mut upload = Upload::new(Arc::clone(&store), key.to_owned(), PART_BYTES_MIN);
        upload.write(&content).await.expect("a part");
        assert_eq!(store.list("large/", None).await, Ok(Vec::new()));
        upload
    };
    let mut aborted = begin().await;
    store.abort_uploads(key).await.expect("aborted");
    // Azure has no request that aborts an upload.
    if !store.url(key).starts_with("abfss://") {
        aborted.finish().await.expect_err("no such upload");
    }
    begin().await.finish().await.expect("complete");
    store.abort_uploads(key).await.expect("nothing to abort");
    assert!(store.get(key).await.expect("an object") == content);
}
