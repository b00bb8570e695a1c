//! Formats errors for `ottla` subcommands: one line with the reason, plus a hint if there is a next
//! step.
//!
//! The tools word their errors as the Apache tools do, because scripts depend on the wording. This
//! module strips the Java-specific parts, so that each error is written only once for both modes.
//! It performs no I/O.

use std::fmt::Write as _;

/// Prefixes that say only that something failed.
const PREAMBLES: [&str; 12] = [
    "error:",
    "ERROR:",
    "Error:",
    "Error occurred:",
    "Caused by:",
    "requirement failed:",
    "Error while executing ACL command:",
    "Executing consumer group command failed due to",
    "Executing share group command failed due to",
    "Executing streams group command failed due to",
    "Failed to create new KafkaAdminClient:",
    "* ",
];

/// The prefix of a line that only repeats the command line.
const REPEATED_COMMAND: &str = "Error while executing config command";

/// Phrases used by Java and the Apache tools, with their replacements.
const PHRASES: [(&str, &str); 10] = [
    ("\terror: ", ": "),
    ("java.lang.ClassNotFoundException: ", "unknown class "),
    ("java.lang.NegativeArraySizeException: -", "bytes missing from a windowed key: "),
    ("No enum constant org.apache.kafka.", "unknown value "),
    ("For input string: ", "not a number: "),
    (". Enable debug logging for additional detail.", ""),
    (" does not exist as expected", " does not exist"),
    ("This server does not host this topic-partition.", "The topic or partition does not exist."),
    (", but you asked for only one", ""),
    ("`kafka-cluster.sh ", "`ottla cluster "),
];

/// Packages of the exception classes that the Apache tools print.
const PACKAGES: [&str; 5] = ["java.", "javax.", "joptsimple.", "org.apache.", "com.fasterxml."];

/// Lowercase phrases that a reason must contain, and the hint to show. The first matching row wins.
const HINTS: [(&[&str], &str); 10] = [
    (
        &["could not connect"],
        "check that a broker is running there, or specify another with --bootstrap-server",
    ),
    (
        &["ssl handshake"],
        "check security.protocol and ssl.truststore.location in the --command-config file",
    ),
    (
        &["authentication failed"],
        "check sasl.mechanism and sasl.jaas.config in the --command-config file",
    ),
    (&["authorization failed"], "`ottla acls --list` shows the permissions"),
    (&["not authorized"], "`ottla acls --list` shows the permissions"),
    (&["no longer part of the cluster"], "`ottla status` shows the state of the brokers"),
    (&["connection to", "was closed"], "a listener with TLS or SASL needs --command-config FILE"),
    (&["group", "not found"], "`ottla groups --list` lists the groups"),
    (&["topic", "does not exist"], "`ottla topics --list` lists the topics"),
    (&["group", "does not exist"], "`ottla groups --list` lists the groups"),
];

/// Returns an `error: REASON` line and an optional `hint: …` line, each ending in a newline. Text
/// that already has this form is left unchanged.
pub(crate) fn error(text: &str) -> String {
    if text.starts_with("error: ") {
        return format!("{}\n", text.trim_end());
    }
    let reason = reason(text);
    let mut error = format!("error: {reason}\n");
    if let Some(hint) = text.lines().find_map(explicit_hint).or_else(|| hint(&reason)) {
        // Writing to a string cannot fail.
        let _ = writeln!(error, "  hint: {hint}");
    }
    error
}

/// Returns the reason as one line, without class names, preambles or repeated causes.
pub(crate) fn reason(text: &str) -> String {
    let mut reason = String::new();
    let is_reason =
        |line: &&str| explicit_hint(line).is_none() && !line.starts_with(REPEATED_COMMAND);
    for line in text.lines().filter(is_reason).map(plain) {
        if reason.contains(&line) {
            continue;
        }
        if !reason.is_empty() {
            reason.push_str(if reason.ends_with([':', '.']) { " " } else { "; " });
        }
        reason.push_str(&line);
    }
    if reason.is_empty() {
        // The exception has no message, so fall back to its class name.
        reason.push_str(text.trim().rsplit('.').next().unwrap_or_default());
    }
    reason
}

fn explicit_hint(line: &str) -> Option<&str> {
    line.trim_start().strip_prefix("hint: ")
}

fn hint(reason: &str) -> Option<&'static str> {
    let reason = reason.to_lowercase();
    let fitting = HINTS.iter().find(|(words, _)| words.iter().all(|word| reason.contains(word)));
    fitting.map(|(_, hint)| *hint)
}

fn plain(line: &str) -> String {
    let line = PHRASES.iter().fold(line.to_owned(), |line, (java, own)| line.replace(java, own));
    let words: Vec<&str> = line.split(' ').filter(|word| !is_exception(word)).collect();
    let line = words.join(" ");
    let mut rest = line.trim();
    while let Some(remainder) = PREAMBLES.iter().find_map(|preamble| rest.strip_prefix(preamble)) {
        rest = remainder.trim_start();
    }
    rest.to_owned()
}

fn is_exception(word: &str) -> bool {
    let class = word.trim_end_matches(':');
    PACKAGES.iter().any(|package| class.starts_with(package))
        && (class.ends_with("Exception") || class.ends_with("Error"))
}

#[cfg(test)]
mod tests {
    use super::error;

    #[test]
    fn java_errors_are_reduced_to_reason_and_hint() {
        for (apache, own) in [
            (
                "java.lang.IllegalArgumentException: Topic 'a' does not exist as expected\n",
                "error: Topic 'a' does not exist\n  hint: `ottla topics --list` lists the topics\n",
            ),
            (
                "Error while executing config command with args '--alter'\n\
                 java.util.concurrent.ExecutionException: org.apache.kafka.InvalidException: Bad.\n\
                 Caused by: org.apache.kafka.InvalidException: Bad.\n",
                "error: Bad.\n",
            ),
            (
                "\nError: Executing share group command failed due to error: none\n  hint: start one\n",
                "error: none\n  hint: start one\n",
            ),
            ("Failed for:\na-0: x\nb-0: y\n", "error: Failed for: a-0: x; b-0: y\n"),
            (
                "java.lang.ClassNotFoundException: org.apache.A",
                "error: unknown class org.apache.A\n",
            ),
            ("org.apache.kafka.common.errors.TimeoutException", "error: TimeoutException\n"),
            ("error: invalid\n  one\n  two\n", "error: invalid\n  one\n  two\n"),
        ] {
            assert_eq!(error(apache), own);
        }
    }
}
