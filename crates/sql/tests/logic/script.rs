//! Parses sqllogictest's file format: <https://sqlite.org/sqllogictest/doc/trunk/about.wiki>.
//!
//! The format has these extensions:
//! - An expected result may have one row per line, with spaces between the values.
//! - `statement error TEXT` requires that the error message contains `TEXT`, or has that SQLSTATE.
//! - A line `reported TEXT` before a query requires a processing error that contains `TEXT`.

/// The names that `skipif` and `onlyif` use for Ottla. Only the first also applies to PostgreSQL.
const ENGINES: [&str; 2] = ["postgresql", "ottla"];
const SEPARATOR: &str = "----";

/// A statement or a query that applies to Ottla.
pub struct Record<'a> {
    /// The line number of the word `statement` or `query`.
    pub line: usize,
    pub sql: String,
    pub expectation: Expectation<'a>,
}

pub enum Expectation<'a> {
    Success,
    /// An error whose message contains this string.
    Error(&'a str),
    Rows(ExpectedRows<'a>),
}

pub struct ExpectedRows<'a> {
    /// One of the letters `I`, `R` and `T` for each column.
    pub types: &'a str,
    pub sort: Sort,
    /// All queries with the same label must have the same result.
    pub label: Option<&'a str>,
    /// `None` if only the label determines the result.
    pub lines: Option<Vec<&'a str>>,
    /// A part of the message of a processing error.
    pub reported: Option<&'a str>,
}

#[derive(Clone, Copy)]
pub enum Sort {
    None,
    Rows,
    Values,
}

/// Returns the records that apply to Ottla, up to the first `halt`.
pub fn parse(text: &str) -> Result<Vec<Record<'_>>, String> {
    let mut records = Vec::new();
    let mut lines = text.lines().zip(1..);
    let mut applies = true;
    let mut reported = None;
    while let Some((line, number)) = lines.next() {
        if line.starts_with('#') {
            continue;
        }
        let words: Vec<_> = line.split_whitespace().collect();
        match words[..] {
            [] => {
                applies = true;
                reported = None;
            }
            ["skipif", engine, ..] => applies &= !ENGINES.contains(&engine),
            ["onlyif", engine, ..] => applies &= ENGINES.contains(&engine),
            ["reported", ..] => reported = Some(line["reported".len()..].trim()),
            ["halt"] if applies => break,
            // Each expected result shows whether it is hashed, so the threshold is not needed.
            ["halt"] | ["hash-threshold", _] => applies = true,
            ["statement" | "query", ..] => {
                let body = lines.by_ref().map(|(line, _)| line);
                let body: Vec<_> = body.take_while(|line| !line.is_empty()).collect();
                let mut parts = body.splitn(2, |line| *line == SEPARATOR);
                let sql = parts.next().unwrap_or_default().join("\n");
                let expectation = parse_expectation(line, parts.next(), reported.take())
                    .ok_or_else(|| format!("line {number}: invalid header: {line}"))?;
                if applies {
                    records.push(Record { line: number, sql, expectation });
                }
                applies = true;
            }
            _ => return Err(format!("line {number}: unknown record: {line}")),
        }
    }
    Ok(records)
}

fn parse_expectation<'a>(
    header: &'a str,
    lines: Option<&[&'a str]>,
    reported: Option<&'a str>,
) -> Option<Expectation<'a>> {
    if header.trim_end() == "statement ok" {
        return Some(Expectation::Success);
    }
    if let Some(message) = header.strip_prefix("statement error") {
        return Some(Expectation::Error(message.trim()));
    }
    let mut words = header.strip_prefix("query ")?.split_whitespace();
    let types = words.next().filter(|types| types.chars().all(|letter| "IRT".contains(letter)))?;
    let sort = match words.next() {
        None | Some("nosort") => Sort::None,
        Some("rowsort") => Sort::Rows,
        Some("valuesort") => Sort::Values,
        Some(_) => return None,
    };
    let label = words.next();
    let lines = lines.map(<[_]>::to_vec);
    if label.is_none() && lines.is_none() {
        return None;
    }
    Some(Expectation::Rows(ExpectedRows { types, sort, label, lines, reported }))
}
