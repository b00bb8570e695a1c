//! JSON serialization of keys and values.

use std::marker::PhantomData;
use std::sync::Arc;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::Data;
use super::data::{content, take_content};
use crate::error::{Error, Result};
use crate::serde::{Serde, SerdeRef};
use crate::value::Value;

/// A key or value serialized as JSON. User functions receive `&T` and return `Json<T>`.
///
/// ```
/// # mod ottla_streams { pub use ottla_streams_core::*; }
/// use ottla_streams::{Json, KStream, StreamsBuilder, StreamsConfig};
/// use serde::{Deserialize, Serialize};
///
/// #[derive(Clone, PartialEq, Serialize, Deserialize)]
/// struct Order {
///     customer: String,
///     price: u32,
/// }
///
/// let builder = StreamsBuilder::new(&StreamsConfig::new([("application.id", "discounts")]));
/// let orders: KStream<String, Json<Order>> = builder.stream("orders");
/// orders
///     .filter(|_, order| order.price > 100)
///     .map_values(|order| Json(Order { price: order.price - 10, ..order.clone() }))
///     .to("discounted");
/// # builder.build().unwrap();
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Json<T>(pub T);

struct JsonSerde<T>(PhantomData<fn() -> T>);

/// Types that can be serialized to and from JSON.
trait Content: Serialize + DeserializeOwned + Clone + PartialEq + Send + Sync + 'static {}

impl<T: Serialize + DeserializeOwned + Clone + PartialEq + Send + Sync + 'static> Content for T {}

impl<T: Content> Serde for JsonSerde<T> {
    fn serialize(&self, _topic: &str, value: &Value) -> Result<Bytes> {
        let Json(content) = value.cast::<Json<T>>()?;
        serde_json::to_vec(content)
            .map(Bytes::from)
            .map_err(|error| Error::serialization(format!("cannot write JSON: {error}")))
    }

    fn deserialize(&self, _topic: &str, bytes: &Bytes) -> Result<Value> {
        serde_json::from_slice(bytes)
            .map(|content: T| Value::new(Json(content)))
            .map_err(|error| Error::serialization(format!("cannot read JSON: {error}")))
    }
}

impl<T> Data for Json<T>
where
    T: Serialize + DeserializeOwned + Clone + PartialEq + Send + Sync + 'static,
{
    type Ref<'a> = &'a T;

    type NonNull = Self;

    fn serde() -> SerdeRef {
        Arc::new(JsonSerde(PhantomData::<fn() -> T>))
    }

    fn view(value: Option<&Value>) -> Result<&T> {
        content::<Self>(value).map(|json| &json.0)
    }

    fn own(view: &T) -> Self {
        Self(view.clone())
    }

    fn into_value(self) -> Option<Value> {
        Some(Value::new(self))
    }

    fn from_value(value: Option<Value>) -> Result<Self> {
        take_content(value)
    }
}
