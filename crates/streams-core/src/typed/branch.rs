//! Splits a typed stream into branches.

use std::marker::PhantomData;

use super::draft::Draft;
use super::functions::predicate;
use super::{Data, KStream};
use crate::dsl::{BranchedStream, Stream};

/// A stream being split. Each record goes to the first branch whose predicate matches.
///
/// ```
/// # mod ottla_streams { pub use ottla_streams_core::*; }
/// # use ottla_streams::{KStream, StreamsBuilder, StreamsConfig};
/// # let builder = StreamsBuilder::new(&StreamsConfig::default());
/// let prices: KStream<String, f64> = builder.stream("prices");
/// let mut split = prices.split();
/// let high = split.branch(|_, price| price >= 100.0);
/// let low = split.default_branch();
/// high.to("high");
/// low.to("low");
/// # builder.build().unwrap();
/// ```
pub struct BranchedKStream<K, V> {
    source: Draft<Stream>,
    split: Option<BranchedStream>,
    name: Option<String>,
    types: PhantomData<fn() -> (K, V)>,
}

impl<K: Data, V: Data> KStream<K, V> {
    /// Starts splitting the stream. Records that match no branch are dropped unless there is a
    /// default branch.
    pub fn split(&self) -> BranchedKStream<K, V> {
        let mut split = None;
        let source = self.draft.then(|stream, name| {
            split = Some(stream.split(name)?);
            Ok(stream.clone())
        });
        BranchedKStream { source, split, name: None, types: PhantomData }
    }
}

impl<K: Data, V: Data> BranchedKStream<K, V> {
    /// Names the next branch, like Kafka's `Branched`. The name is appended to the name of the
    /// split.
    pub fn named(&mut self, name: impl Into<String>) -> &mut Self {
        self.name = Some(name.into());
        self
    }

    /// Adds a branch for records that match `condition` and no earlier branch.
    pub fn branch(
        &mut self,
        condition: impl Fn(K::Ref<'_>, V::Ref<'_>) -> bool + Send + Sync + 'static,
    ) -> KStream<K, V> {
        let name = self.name.take();
        let Some(split) = &mut self.split else { return KStream::new(self.source.clone()) };
        KStream::new(
            self.source.then(|_, _| split.branch(predicate::<K, V>(condition), name.as_deref())),
        )
    }

    /// Adds a branch for records that match no other branch.
    pub fn default_branch(&mut self) -> KStream<K, V> {
        let name = self.name.take();
        let Some(split) = &mut self.split else { return KStream::new(self.source.clone()) };
        KStream::new(self.source.then(|_, _| split.default_branch(name.as_deref())))
    }
}
