//! Deserializes Kafka Streams' windowed keys, which consist of the key followed by the window's
//! timestamps.

use std::io::Write as _;

use ottla_tool_options::connect::Properties;

use super::FormatError;
use super::deserializer::{Deserializer, PACKAGE};

const CLASSES: &str = "org.apache.kafka.streams.kstream.";

/// The settings for the inner key's class, newest name first. Each accepts a serde or a
/// deserializer.
const INNER: [&str; 3] = [
    "windowed.inner.deserializer.class",
    "windowed.inner.class.serde",
    "default.windowed.key.serde.inner",
];

/// A deserializer for windowed keys.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Windowed {
    inner: Box<Deserializer>,
    window: Window,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Window {
    /// Only the window start is serialized.
    Time { size_ms: i64 },
    /// The window end is serialized first, then the start.
    Session,
}

impl Windowed {
    /// Creates the deserializer for `class` from the settings under `prefix`. Returns `None` if the
    /// class is not a windowed deserializer.
    pub(super) fn from_class_name(
        class: &str,
        prefix: &str,
        properties: &Properties,
    ) -> Option<Result<Self, String>> {
        let setting = |name: &str| properties.get(&format!("{prefix}.{name}"));
        let window = match class.strip_prefix(CLASSES)? {
            "TimeWindowedDeserializer" => {
                // Without a size, the window end is unknown. Kafka 1 printed the maximum value in
                // that case; newer tools fail.
                let size = setting("window.size.ms").map_or(Ok(i64::MAX), |size| {
                    size.parse().map_err(|_| {
                        format!("java.lang.NumberFormatException: For input string: \"{size}\"")
                    })
                });
                size.map(|size_ms| Window::Time { size_ms })
            }
            "SessionWindowedDeserializer" => Ok(Window::Session),
            _ => return None,
        };
        let inner = INNER.iter().find_map(|name| Some((*name, setting(name)?)));
        let inner = match inner {
            Some((name, class)) => inner_deserializer(class).ok_or_else(|| {
                format!(
                    "org.apache.kafka.common.config.ConfigException: Invalid value {class} for configuration {name}: \
                     Serde class {class} could not be found."
                )
            }),
            None => Err("java.lang.IllegalArgumentException: Inner class deserializer should be set either via  \
                         constructor or via the windowed.inner.deserializer.class config"
                .to_owned()),
        };
        Some(window.and_then(|window| Ok(Self { inner: Box::new(inner?), window })))
    }

    /// Appends `[key@start/end]`.
    pub(super) fn write(&self, bytes: &[u8], out: &mut Vec<u8>) -> Result<(), FormatError> {
        let times = if self.window == Window::Session { 16 } else { 8 };
        let Some(length) = bytes.len().checked_sub(times) else {
            let missing = times - bytes.len();
            return Err(FormatError(format!("java.lang.NegativeArraySizeException: -{missing}")));
        };
        let (key, times) = bytes.split_at(length);
        let time = |index: usize| {
            let bytes = times[index..index + 8].try_into().expect("eight bytes");
            i64::from_be_bytes(bytes)
        };
        let (start, end) = match self.window {
            Window::Time { size_ms } => (time(0), time(0).saturating_add(size_ms)),
            Window::Session => (time(8), time(0)),
        };
        out.push(b'[');
        self.inner.write(key, out)?;
        // Writing to memory cannot fail.
        let _ = write!(out, "@{start}/{end}]");
        Ok(())
    }
}

/// Returns the deserializer for a class such as `…Serdes$StringSerde` or `…StringDeserializer`.
fn inner_deserializer(class: &str) -> Option<Deserializer> {
    let serde = class.strip_prefix(PACKAGE)?.strip_prefix("Serdes$");
    match serde.and_then(|serde| serde.strip_suffix("Serde")) {
        Some(name) => Deserializer::plain(&format!("{PACKAGE}{name}Deserializer")),
        None => Deserializer::plain(class),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Serializes the key `linux`, followed by these timestamps.
    fn key(times: &[i64]) -> Vec<u8> {
        let times = times.iter().flat_map(|time| time.to_be_bytes());
        b"linux".iter().copied().chain(times).collect()
    }

    #[test]
    fn windowed_keys_are_formatted_like_kafka_streams() {
        let start = 1_500_000_000_000;
        let session = key(&[start + 9_000, start]);
        let string = "Serdes$StringSerde";
        let text = "StringDeserializer";
        // Window class, inner setting, inner class, window size, bytes, expected output.
        let cases = [
            (
                "Time",
                INNER[0],
                string,
                "60000",
                key(&[start]),
                "[linux@1500000000000/1500000060000]",
            ),
            (
                "Time",
                INNER[1],
                string,
                "60000",
                key(&[start]),
                "[linux@1500000000000/1500000060000]",
            ),
            (
                "Time",
                INNER[2],
                text,
                "",
                key(&[start]),
                "[linux@1500000000000/9223372036854775807]",
            ),
            ("Session", INNER[0], text, "", session, "[linux@1500000000000/1500000009000]"),
            ("Time", INNER[0], string, "", vec![1, 2], "java.lang.NegativeArraySizeException: -6"),
        ];
        for (class, name, inner, size, bytes, expected) in cases {
            let mut properties = Properties::new();
            properties.insert(format!("key.deserializer.{name}"), format!("{PACKAGE}{inner}"));
            if !size.is_empty() {
                let size_name = "key.deserializer.window.size.ms".to_owned();
                properties.insert(size_name, size.to_owned());
            }
            let class = format!("{CLASSES}{class}WindowedDeserializer");
            let created = Windowed::from_class_name(&class, "key.deserializer", &properties);
            let mut out = Vec::new();
            let written = created
                .expect("a known class")
                .expect("the settings are complete")
                .write(&bytes, &mut out);
            let formatted = written
                .map(|()| String::from_utf8_lossy(&out).into_owned())
                .unwrap_or_else(|FormatError(error)| error);
            assert_eq!(formatted, expected, "{class} {name}");
        }
    }

    #[test]
    fn windowed_keys_need_a_class_for_the_key() {
        let class = format!("{CLASSES}TimeWindowedDeserializer");
        let mut properties = Properties::new();
        let created = |properties: &Properties| Windowed::from_class_name(&class, "p", properties);
        assert!(
            matches!(created(&properties), Some(Err(_))),
            "expected an error when no inner class is configured"
        );
        properties.insert(format!("p.{}", INNER[0]), "x.Y".to_owned());
        let error = created(&properties).expect("a known name").expect_err("no such class");
        assert!(error.ends_with("Serde class x.Y could not be found."), "{error}");
    }
}
