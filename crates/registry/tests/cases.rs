//! Runs the cases in the directory named by `REGISTRY_CASES`, relative to the project root. Each
//! case is a pair of schemas with the differences and verdict that Confluent Schema Registry
//! reports. The directory is not part of the repository, and no cases run without it.

use std::io::Write as _;
use std::path::{Path, PathBuf};

use ottla_registry::compatibility::change::{Differences, Policy};
use ottla_registry::compatibility::{json, protobuf, reserved};
use ottla_registry::schema::{Dependency, ParsedSchema, SchemaType};
use serde_json::Value;

const DEFAULT: &str = "../shared/registry-cases";

fn cases_directory() -> PathBuf {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    root.join(std::env::var("REGISTRY_CASES").unwrap_or_else(|_| DEFAULT.to_owned()))
}

#[test]
fn differences_and_verdicts_are_those_of_confluent() {
    let directory = cases_directory();
    let Ok(files) = std::fs::read_dir(&directory) else {
        // Unlike `eprintln!`, this is not captured, so `cargo test` shows it too.
        writeln!(
            std::io::stderr(),
            "skipped: Confluent's cases are not in {}",
            directory.display()
        )
        .unwrap();
        return;
    };
    let mut files: Vec<PathBuf> = files.map(|file| file.unwrap().path()).collect();
    files.sort();
    let mut passed = 0;
    let mut failed = 0;
    for file in
        files.iter().filter(|file| file.extension().is_some_and(|extension| extension == "json"))
    {
        let name = file.file_name().unwrap().to_string_lossy().into_owned();
        let cases: Vec<Value> =
            serde_json::from_str(&std::fs::read_to_string(file).unwrap()).unwrap();
        for (index, case) in cases.iter().enumerate() {
            if ["original_schema", "update_schema"]
                .iter()
                .any(|schema| text_of(&case[schema], &directory).is_none())
            {
                println!(
                    "{name} {index}: {}: not judged, its schemas are in files that are not here",
                    case["description"]
                );
                continue;
            }
            match check_case(case, &directory) {
                Ok(()) => passed += 1,
                Err(reason) => {
                    failed += 1;
                    println!("{name} {index}: {}: {reason}", case["description"]);
                }
            }
        }
    }
    println!("cases: {passed} passed, {failed} failed");
    assert_eq!(failed, 0, "see the output");
}

fn check_case(case: &Value, directory: &Path) -> Result<(), String> {
    for (policy, field) in [(Policy::Strict, "compatible"), (Policy::Lenient, "compatible_lenient")]
    {
        let Some(expected) = case[field].as_bool() else { continue };
        let found = differences(case, directory, policy)?;
        if found.are_compatible(policy) != expected {
            return Err(format!("{field} is not {expected}: {}", texts(&found).join(", ")));
        }
        if policy == Policy::Strict {
            let mut expected: Vec<String> = case["changes"]
                .as_array()
                .expect("cases list their changes")
                .iter()
                .map(|change| change.as_str().expect("cases list their changes").to_owned())
                .collect();
            let mut found = texts(&found);
            expected.sort();
            found.sort();
            if found != expected {
                return Err(format!(
                    "expected [{}], found [{}]",
                    expected.join(", "),
                    found.join(", ")
                ));
            }
        }
    }
    Ok(())
}

fn texts(found: &Differences) -> Vec<String> {
    found.iter().map(ToString::to_string).collect()
}

fn differences(case: &Value, directory: &Path, policy: Policy) -> Result<Differences, String> {
    let is_protobuf = case["original_schema"].is_string();
    let schema_type = if is_protobuf { SchemaType::Protobuf } else { SchemaType::Json };
    let parse = |version: &str| {
        let text = text_of(&case[format!("{version}_schema")], directory).expect("checked earlier");
        let dependencies = dependencies_of(&case[format!("{version}_dependencies")]);
        ParsedSchema::parse(schema_type, &text, &dependencies, false)
            .map_err(|error| error.to_string())
    };
    let original = parse("original")?;
    let update = parse("update")?;
    for (version, schema) in [("original", &original), ("update", &update)] {
        if let ParsedSchema::Protobuf(schema) = schema {
            let dependencies = dependencies_of(&case[format!("{version}_dependencies")]);
            let descriptor = schema.descriptor_text();
            let converted = ParsedSchema::parse(schema_type, &descriptor, &dependencies, false);
            let converted = converted.map_err(|error| error.to_string())?.normalized_text();
            // A descriptor may list other imports.
            let declarations = |text: &str| -> Vec<String> {
                let lines = text.lines().filter(|line| !line.is_empty());
                lines.filter(|line| !line.starts_with("import ")).map(str::to_owned).collect()
            };
            if declarations(&converted) != declarations(&schema.normalized_text()) {
                return Err(format!("the descriptor of the {version} schema is {converted}"));
            }
        }
    }
    let reserved = |version: &str| {
        let list = &case[format!("{version}_metadata")]["properties"]["confluent:reserved"];
        list.as_str().unwrap_or_default().to_owned()
    };
    let mut found = reserved::differences(&reserved("original"), &reserved("update"), &update);
    found.extend(&match (&original, &update) {
        (ParsedSchema::Json(original), ParsedSchema::Json(update)) => {
            json::differences(original, update, policy)
        }
        (ParsedSchema::Protobuf(original), ParsedSchema::Protobuf(update)) => {
            protobuf::differences(original, update)
        }
        _ => unreachable!("both schemas have the case's schema type"),
    });
    Ok(found)
}

/// Returns a case's inline schema, or the contents of the file that it names, if that file exists.
fn text_of(schema: &Value, directory: &Path) -> Option<String> {
    match schema.as_str() {
        None => Some(schema.to_string()),
        Some(file) if file.ends_with(".proto") => {
            std::fs::read_to_string(directory.join(file)).ok()
        }
        Some(text) => Some(text.to_owned()),
    }
}

/// Returns a case's dependencies, skipping well-known files, which have no text.
fn dependencies_of(list: &Value) -> Vec<Dependency> {
    let texts = list.as_array().into_iter().flatten().filter_map(|one| {
        Some(Dependency {
            name: one["name"].as_str()?.to_owned(),
            schema: one["dependency"].as_str()?.to_owned(),
        })
    });
    texts.collect()
}
