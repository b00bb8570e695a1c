//! Typed stream-stream joins.

use super::functions::{joiner, joiner_with_key};
use super::options::name_of;
use super::{Data, KStream};
use crate::dsl::{Stream, StreamJoined};
use crate::error::Result;
use crate::functions::Combiner;
use crate::windows::JoinWindows;

/// An untyped stream-stream join method.
type Join = fn(&Stream, &Stream, Combiner, JoinWindows, StreamJoined) -> Result<Stream>;

/// Stream-stream joins. The joiner receives both values, as an `Option` if that side can be
/// missing.
impl<K: Data, V: Data> KStream<K, V> {
    /// Joins records that have the same key and whose timestamps are within the join window.
    pub fn join<T: Data, W: Data>(
        &self,
        other: &KStream<K, T>,
        joiner: impl Fn(V::Ref<'_>, T::Ref<'_>) -> W + Send + Sync + 'static,
        windows: JoinWindows,
    ) -> KStream<K, W> {
        self.join_with(other, joiner, windows, StreamJoined::default())
    }

    /// Like `join`, with options.
    pub fn join_with<T: Data, W: Data>(
        &self,
        other: &KStream<K, T>,
        function: impl Fn(V::Ref<'_>, T::Ref<'_>) -> W + Send + Sync + 'static,
        windows: JoinWindows,
        options: StreamJoined,
    ) -> KStream<K, W> {
        self.join_by(Stream::join, other, joiner::<V, T, W>(function), windows, options)
    }

    /// Like `join`, but the joiner also receives the key.
    pub fn join_with_key<T: Data, W: Data>(
        &self,
        other: &KStream<K, T>,
        function: impl Fn(K::Ref<'_>, V::Ref<'_>, T::Ref<'_>) -> W + Send + Sync + 'static,
        windows: JoinWindows,
    ) -> KStream<K, W> {
        let joiner = joiner_with_key::<K, V, T, W>(function);
        self.join_by(Stream::join, other, joiner, windows, StreamJoined::default())
    }

    /// Like `join`, but also emits unmatched records from this stream.
    pub fn left_join<T: Data, W: Data>(
        &self,
        other: &KStream<K, T>,
        joiner: impl Fn(V::Ref<'_>, Option<T::Ref<'_>>) -> W + Send + Sync + 'static,
        windows: JoinWindows,
    ) -> KStream<K, W> {
        self.left_join_with(other, joiner, windows, StreamJoined::default())
    }

    /// Like `left_join`, with options.
    pub fn left_join_with<T: Data, W: Data>(
        &self,
        other: &KStream<K, T>,
        function: impl Fn(V::Ref<'_>, Option<T::Ref<'_>>) -> W + Send + Sync + 'static,
        windows: JoinWindows,
        options: StreamJoined,
    ) -> KStream<K, W> {
        let joiner = joiner::<V, Option<T>, W>(function);
        self.join_by(Stream::left_join, other, joiner, windows, options)
    }

    /// Like `left_join`, but the joiner also receives the key.
    pub fn left_join_with_key<T: Data, W: Data>(
        &self,
        other: &KStream<K, T>,
        function: impl Fn(K::Ref<'_>, V::Ref<'_>, Option<T::Ref<'_>>) -> W + Send + Sync + 'static,
        windows: JoinWindows,
    ) -> KStream<K, W> {
        let joiner = joiner_with_key::<K, V, Option<T>, W>(function);
        self.join_by(Stream::left_join, other, joiner, windows, StreamJoined::default())
    }

    /// Like `join`, but also emits unmatched records from both streams.
    pub fn outer_join<T: Data, W: Data>(
        &self,
        other: &KStream<K, T>,
        joiner: impl Fn(Option<V::Ref<'_>>, Option<T::Ref<'_>>) -> W + Send + Sync + 'static,
        windows: JoinWindows,
    ) -> KStream<K, W> {
        self.outer_join_with(other, joiner, windows, StreamJoined::default())
    }

    /// Like `outer_join`, with options.
    pub fn outer_join_with<T: Data, W: Data>(
        &self,
        other: &KStream<K, T>,
        function: impl Fn(Option<V::Ref<'_>>, Option<T::Ref<'_>>) -> W + Send + Sync + 'static,
        windows: JoinWindows,
        options: StreamJoined,
    ) -> KStream<K, W> {
        let joiner = joiner::<Option<V>, Option<T>, W>(function);
        self.join_by(Stream::outer_join, other, joiner, windows, options)
    }

    /// Like `outer_join`, but the joiner also receives the key.
    pub fn outer_join_with_key<T: Data, W: Data>(
        &self,
        other: &KStream<K, T>,
        function: impl Fn(K::Ref<'_>, Option<V::Ref<'_>>, Option<T::Ref<'_>>) -> W
        + Send
        + Sync
        + 'static,
        windows: JoinWindows,
    ) -> KStream<K, W> {
        let joiner = joiner_with_key::<K, Option<V>, Option<T>, W>(function);
        self.join_by(Stream::outer_join, other, joiner, windows, StreamJoined::default())
    }

    fn join_by<T: Data, W: Data>(
        &self,
        join: Join,
        other: &KStream<K, T>,
        joiner: Combiner,
        windows: JoinWindows,
        options: StreamJoined,
    ) -> KStream<K, W> {
        KStream::new(self.draft.with(&other.draft, |(stream, other), name| {
            let options = StreamJoined {
                name: name_of(options.name, name),
                key_serde: options.key_serde.or_else(|| stream.key.clone()),
                value_serde: options.value_serde.or_else(|| stream.value.clone()),
                other_value_serde: options.other_value_serde.or_else(|| other.value.clone()),
                ..options
            };
            join(stream, other, joiner, windows, options)
        }))
    }
}
