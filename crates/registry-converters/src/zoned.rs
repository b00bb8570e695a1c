//! Debezium's `ZonedTimestamp`, the only type in which sinks receive an instant with microseconds.

use ottla_connect_api::data::calendar::DateTime;
use ottla_connect_api::data::instants::ZONED_TIMESTAMP;
use ottla_connect_api::data::{Schema, SchemaType, Value};

pub fn schema() -> Schema {
    Schema::new(SchemaType::String).named(ZONED_TIMESTAMP)
}

/// Converts microseconds since the Unix epoch. The lowest and the highest number are infinite.
pub fn value(instant_us: i64) -> Value {
    Value::String(match instant_us {
        i64::MIN => "-infinity".to_owned(),
        i64::MAX => "infinity".to_owned(),
        _ => {
            let time = DateTime::from_ms(instant_us.div_euclid(1000));
            let seconds = time.ms_of_day / 1000;
            format!(
                "{}T{:02}:{:02}:{:02}.{:06}Z",
                time.local_date_text(),
                seconds / 3600,
                seconds / 60 % 60,
                seconds % 60,
                instant_us.rem_euclid(1_000_000)
            )
        }
    })
}
