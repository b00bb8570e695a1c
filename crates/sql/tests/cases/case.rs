//! Loads test cases from their JSON files.

use std::path::Path;

use ottla_sql::json::Json;

/// A test case with one combination of format and settings.
#[derive(Clone)]
pub struct Case {
    /// Directory, file, name, format and setting.
    pub id: String,
    /// The case's JSON definition.
    pub json: Json,
    /// Statements with the format substituted.
    pub statements: Vec<String>,
    /// Session settings.
    pub properties: Vec<(String, String)>,
}

/// Strips comments from the text.
fn without_comments(text: &str) -> String {
    let mut clean = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(position) = rest.find(['"', '/']) {
        clean.push_str(&rest[..position]);
        rest = &rest[position..];
        let length = if rest.starts_with("//") {
            rest.find('\n').unwrap_or(rest.len())
        } else if rest.starts_with("/*") {
            rest.find("*/").map_or(rest.len(), |end| end + 2)
        } else if rest.starts_with('"') {
            let length = string_length(rest);
            clean.push_str(&rest[..length]);
            length
        } else {
            clean.push('/');
            1
        };
        rest = &rest[length..];
    }
    clean + rest
}

fn string_length(text: &str) -> usize {
    let mut is_escaped = false;
    for (position, byte) in text.bytes().enumerate().skip(1) {
        match byte {
            _ if is_escaped => is_escaped = false,
            b'\\' => is_escaped = true,
            b'"' => return position + 1,
            _ => {}
        }
    }
    text.len()
}

/// Converts a setting's value to a string.
fn text(value: &Json) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}

/// Reads all cases in a directory, in file order.
pub fn read_all(directory: &Path) -> Vec<Case> {
    let mut files: Vec<_> = std::fs::read_dir(directory)
        .expect("the case directory")
        .flatten()
        .map(|entry| entry.path())
        .collect();
    files.retain(|path| path.extension().is_some_and(|extension| extension == "json"));
    files.sort();
    let mut cases = Vec::new();
    for file in files {
        let kind = directory.file_name().expect("a name").display();
        let stem = format!("{kind}/{}", file.file_stem().expect("a name").display());
        let content = std::fs::read_to_string(&file).expect("a readable case file");
        let document = Json::parse_exact(without_comments(&content)).expect("JSON");
        for case in document.get("tests").expect("tests").elements() {
            if case.get("enabled") != Some(&Json::Boolean(false)) {
                expand(&stem, case, &mut cases);
            }
        }
    }
    cases
}

/// Adds a case once for each of its formats and settings.
fn expand(file: &str, case: &Json, cases: &mut Vec<Case>) {
    let choices = |name: &str| -> Vec<Option<String>> {
        let choices = case.get(name).map_or(&[][..], Json::elements);
        if choices.is_empty() {
            vec![None]
        } else {
            choices.iter().map(|choice| Some(text(choice))).collect()
        }
    };
    for format in choices("format") {
        for config in choices("config") {
            let mut id = format!("{file} - {}", case.get("name").map(text).unwrap_or_default());
            if let Some(format) = &format {
                id += &format!(" - {format}");
            }
            let mut properties = Vec::new();
            for (name, value) in case.get("properties").map_or(&[][..], Json::members) {
                let mut value = text(value);
                if value.eq_ignore_ascii_case("{CONFIG}") {
                    value = config.clone().unwrap_or_default();
                    id += &format!(" - {name}={value}");
                }
                properties.push((name.clone(), value));
            }
            let substitute = |statement: &Json| {
                text(statement).replace("{FORMAT}", format.as_deref().unwrap_or_default())
            };
            let statements: Vec<_> = case
                .get("statements")
                .map_or(&[][..], Json::elements)
                .iter()
                .map(substitute)
                .collect();
            cases.push(Case { id, json: case.clone(), statements, properties });
        }
    }
}

/// Returns ksqlDB's own values for the settings whose defaults differ in Ottla.
pub fn ksqldb_defaults() -> impl Iterator<Item = (String, String)> {
    let defaults = [
        ("processing.guarantee", "at_least_once"),
        ("isolation.level", "read_uncommitted"),
        (ottla_sql::plan::REPARTITION_SOURCES, "false"),
        (ottla_sql::plan::VALIDATE_UNUSED_COLUMNS, "true"),
    ];
    defaults.into_iter().map(|(name, value)| (name.to_owned(), value.to_owned()))
}
