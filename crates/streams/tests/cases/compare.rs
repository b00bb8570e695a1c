//! Compares a case's results with the results recorded from Kafka Streams.

use serde_json::{Value as Json, json};

/// Returns the first difference between two results, if any.
pub fn difference(kafka: &Json, ours: &Json) -> Option<String> {
    differ("", &comparable(kafka), &comparable(ours))
}

/// Removes error messages, which differ between Java and Rust.
fn comparable(recorded: &Json) -> Json {
    let mut recorded = recorded.clone();
    if let Some(causes) = recorded["error"]["causes"].as_array() {
        let classes: Json = causes.iter().map(|cause| cause["class"].clone()).collect();
        recorded["error"] = json!({"at": recorded["error"]["at"], "classes": classes});
    }
    if let Some(fields) = recorded.as_object_mut() {
        fields.retain(|_, value| !value.is_null());
    }
    recorded
}

fn differ(path: &str, kafka: &Json, ours: &Json) -> Option<String> {
    match (kafka, ours) {
        (Json::Object(left), Json::Object(right)) => {
            // Compare the error first, since it explains any missing results.
            let names = ["error"]
                .into_iter()
                .map(str::to_owned)
                .chain(left.keys().cloned())
                .chain(right.keys().cloned());
            let part = |name: String| {
                let left = left.get(&name);
                let right = right.get(&name);
                differ(
                    &format!("{path}/{name}"),
                    left.unwrap_or(&Json::Null),
                    right.unwrap_or(&Json::Null),
                )
            };
            names.into_iter().find_map(part)
        }
        (Json::Array(left), Json::Array(right)) => {
            let part = |index: usize| {
                let left = left.get(index);
                let right = right.get(index);
                let path = format!("{path}/{index}");
                differ(&path, left.unwrap_or(&Json::Null), right.unwrap_or(&Json::Null))
            };
            (0..left.len().max(right.len())).find_map(part)
        }
        _ if kafka == ours => None,
        _ => Some(format!("{path}: Kafka {}, here {}", short(kafka), short(ours))),
    }
}

fn short(node: &Json) -> String {
    let text = node.to_string();
    if text.chars().count() > 240 {
        return text.chars().take(240).chain("...".chars()).collect();
    }
    text
}
