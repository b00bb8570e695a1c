//! Tests of the `REGEXP_` functions. The expected results are those of `String.replaceAll` in
//! Java 17.

use crate::datum::Datum;
use crate::functions::{CallResult, FunctionContext, FunctionRegistry};
use crate::types::SqlType;

fn replace_all(text: &str, pattern: &str, replacement: &str) -> CallResult {
    let functions = FunctionRegistry::new(&FunctionContext::default());
    let kinds = vec![Some(SqlType::String); 3];
    let resolved = functions
        .resolve("REGEXP_REPLACE", &kinds, crate::rules::Rules::Ksqldb)
        .expect("a function");
    (resolved.body)(&[text, pattern, replacement].map(Datum::string))
}

#[test]
fn patterns_match_as_in_java() {
    for (text, pattern, expected) in [
        ("café", r"\w+", "_é"),
        ("café", r"\W", "caf_"),
        ("café", r"(?U)\w+", "_"),
        ("\u{663}4", r"\d", "\u{663}_"),
        ("\u{663}4", r"\D", "_4"),
        ("a \u{a0}\u{b}", r"\s", "a_\u{a0}_"),
        ("a \u{a0}", r"\S", "_ _"),
        ("a-é.", r"[\w.]", "_-é_"),
        ("a-é.", r"[^\w.]", "a__."),
        ("a-b", r"[\w-]", "___"),
        ("a-b.", r"[\w-.]", "____"),
        ("a1", r"[\w&&\D]", "_1"),
        (r"a\w", r"\\w", "a_"),
        (r"a.b\w", r"\Q.b\w\E", "a_"),
        ("a.b", r"a\Q.", "_b"),
        ("abc", r"\w{1,255}", "_"),
    ] {
        assert_eq!(replace_all(text, pattern, "_"), Ok(Datum::string(expected)), "{pattern}");
    }
}

#[test]
fn replacements_expand_as_in_java() {
    for (pattern, replacement, expected) in [
        ("a", r"\$", "$bc"),
        ("(a)", r"\$1", "$1bc"),
        ("a", r"\\", r"\bc"),
        ("(a)", "$1x", "axbc"),
        ("(a)", "$12", "a2bc"),
        ("(?<x>b)", "[${x}]", "a[b]c"),
        ("(x)?a", "[$1]", "[]bc"),
        ("x", "$", "abc"),
    ] {
        let replaced = replace_all("abc", pattern, replacement);
        assert_eq!(replaced, Ok(Datum::string(expected)), "{replacement}");
    }
    let ten_groups = "(a)(b)(c)(d)(e)(f)(g)(h)(i)(j)";
    assert_eq!(replace_all("abcdefghij", ten_groups, "$10"), Ok(Datum::string("j")));
}

#[test]
fn invalid_replacements_fail() {
    for replacement in ["$", "$2", "\\", "${y}", "${x"] {
        assert!(replace_all("abc", "(?<x>a)", replacement).is_err(), "{replacement}");
    }
}
