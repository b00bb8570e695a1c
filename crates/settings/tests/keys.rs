//! Tests value validation against Kafka's error messages.

use ottla_settings::{Effect, Invalid, Key, Kind, Notice, Rule, page, review};

const POLICY: Rule = Rule::ListOf { items: &["compact", "delete"], empty: true };

fn key(kind: Kind, rule: Rule) -> Key {
    Key::new("k", kind, "").rule(rule)
}

#[test]
fn invalid_values_return_kafkas_error_messages() {
    for (kind, rule, value, reason) in [
        (Kind::Int, Rule::Any, "x", "Not a number of type INT"),
        (Kind::Int, Rule::Any, "3000000000", "Not a number of type INT"),
        (Kind::Long, Rule::AtLeast(-1), "-2", "Value must be at least -1"),
        (Kind::Int, Rule::Between(1, 9), "10", "Value must be no more than 9"),
        (Kind::Boolean, Rule::Any, "yes", "Expected value to be either true or false"),
        (Kind::Double, Rule::Between(0, 1), "1.5", "Value must be no more than 1"),
        (Kind::Double, Rule::Fraction(0.5, 1.0), "1.5", "Value must be no more than 1.0"),
        (Kind::Double, Rule::Fraction(0.5, 1.0), "0.25", "Value must be at least 0.5"),
        (Kind::String, Rule::OneOf(&["a", "b"]), "c", "String must be one of: a, b"),
        (
            Kind::String,
            Rule::OneOfAnyCase(&["a", "b"]),
            "c",
            "String must be one of (case insensitive): A, B",
        ),
        (Kind::Class, Rule::OneOf(&["a.B"]), "a.C", "Class a.C could not be found."),
        (Kind::List, POLICY, "nope", "String must be one of: compact, delete"),
    ] {
        let invalid = key(kind, rule).validate(value).expect_err(value);
        let message = format!("Invalid value {value} for configuration k: {reason}");
        assert_eq!(invalid.to_string(), message);
    }
}

#[test]
fn rejected_lists_name_the_wrong_item() {
    for (rule, value, message) in [
        (
            POLICY,
            "delete,nope",
            "Invalid value nope for configuration k: String must be one of: compact, delete",
        ),
        (POLICY, "delete,", "Configuration 'k' values must not be empty."),
        (
            Rule::ThrottledReplicas,
            "0:1,x",
            "Invalid value [0:1, x] for configuration k: k must be the literal '*' or a list of \
             replicas in the following format: [partitionId]:[brokerId],[partitionId]:[brokerId],...",
        ),
    ] {
        let invalid = key(Kind::List, rule).validate(value).expect_err(value);
        assert_eq!(invalid.to_string(), message);
    }
}

#[test]
fn errors_use_java_number_format_and_hide_secrets() {
    for (kind, rule, provided, shown) in [
        (Kind::Double, Rule::Between(0, 1), "2", "2.0"),
        (Kind::Long, Rule::AtLeast(-1), " -02 ", "-2"),
        (Kind::Int, Rule::Any, " x ", " x "),
        (Kind::Int, Rule::Any, "3000000000", "3000000000"),
        (Kind::Password, Rule::OneOf(&["a"]), "xyzzy", "[hidden]"),
    ] {
        let invalid = key(kind, rule).validate(provided).expect_err(provided);
        assert_eq!(invalid.value.as_deref(), Some(shown));
    }
}

#[test]
fn good_values_pass() {
    for (kind, rule, value) in [
        (Kind::Int, Rule::BetweenOr(1, 9, -1), "-1"),
        (Kind::Boolean, Rule::Any, "TRUE"),
        (Kind::List, POLICY, ""),
        (Kind::List, POLICY, "delete,delete"),
        (Kind::List, Rule::ThrottledReplicas, "0:1,1:2"),
        (Kind::List, Rule::ThrottledReplicas, "*"),
        (Kind::Long, Rule::Any, " 7 "),
    ] {
        assert_eq!(key(kind, rule).validate(value), Ok(()), "{value}");
    }
}

#[test]
fn values_have_a_canonical_form() {
    for (kind, rule, provided, expected) in [
        (Kind::Boolean, Rule::Any, " FALSE ", "false"),
        (Kind::Int, Rule::Any, "3  ", "3"),
        (Kind::Long, Rule::Any, "+0700", "700"),
        (Kind::Short, Rule::Any, "-01", "-1"),
        (Kind::Double, Rule::Any, ".5", "0.5"),
        (Kind::Double, Rule::Any, "0.7f", "0.7"),
        (Kind::Double, Rule::Any, "1d", "1.0"),
        (Kind::String, Rule::Any, " a b ", "a b"),
        (Kind::Password, Rule::Any, " a b ", " a b "),
        (Kind::List, POLICY, "compact , delete,compact", "compact,delete"),
        (Kind::List, POLICY, "", ""),
        (Kind::List, Rule::ThrottledReplicas, "0:1 , 0:1", "0:1,0:1"),
        (Kind::Int, Rule::Any, " x ", "x"),
    ] {
        assert_eq!(key(kind, rule).canonical(provided), expected, "{provided:?}");
    }
}

static KEYS: [Key; 4] = [
    Key::new("known", Kind::Int, "A number.").or("7").rule(Rule::AtLeast(1)),
    Key::new("idle.class", Kind::Class, "A class.")
        .idle(&["Same"])
        .effect(Effect::None("there is one")),
    Key::new("mask", Kind::String, "A mask.").or("").effect(Effect::Refused("nothing is masked")),
    Key::new("limit", Kind::Long, "A | bound.").or("9223372036854775807"),
];

#[test]
fn reviews_name_what_is_unknown_idle_or_rejected() {
    let provided = |pairs: &[(&str, &str)]| {
        let pairs = pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
        review(&pairs.collect(), KEYS.iter())
    };
    let notices = provided(&[("knwon", "1"), ("idle.class", "a.Other"), ("mask", " ")]);
    assert_eq!(
        notices,
        Ok(vec![
            Notice::NoEffect { key: "idle.class".to_owned(), reason: "there is one" },
            Notice::Unknown { key: "knwon".to_owned(), nearest: Some("known") },
        ])
    );
    assert_eq!(provided(&[("idle.class", "a.b.Same"), ("known", "1")]), Ok(Vec::new()));
    let rejected = provided(&[("known", "0"), ("mask", "x")]).expect_err("two values are invalid");
    let rejected: Vec<String> = rejected.iter().map(Invalid::to_string).collect();
    assert_eq!(
        rejected,
        [
            "Invalid value 0 for configuration known: Value must be at least 1",
            "Invalid value x for configuration mask: nothing is masked",
        ]
    );
}

#[test]
fn removed_settings_are_rejected_with_their_upgrade_step() {
    let values = [("ottla.sql.standard".to_owned(), "true".to_owned())].into();
    let errors = review(&values, KEYS.iter()).expect_err("the setting was removed");
    assert_eq!(
        errors.iter().map(Invalid::to_string).collect::<Vec<_>>(),
        ["Configuration ottla.sql.standard was removed in Ottla 0.5.0. Remove the setting. The \
          request property ottla.sql.language=postgresql selects PostgreSQL's language on \
          ksqlDB's HTTP endpoints."]
    );
}

#[test]
fn tables_show_defaults_values_and_effects() {
    assert_eq!(
        page::rows(&KEYS[1..]),
        "| Setting | Default | Values | Description |\n|---|---|---|---|\n\
         | `idle.class` | – | class | A class. **No effect**: there is one. |\n\
         | `mask` | (empty) | string | A mask. **Rejected**: nothing is masked. |\n\
         | `limit` | `9223372036854775807` (no limit) | long | A \\| bound. |\n"
    );
    let more = page::rows_with("change", [(&KEYS[0], "no".to_owned())]);
    assert!(more.ends_with("| `known` | `7` | int, at least 1 | no | A number. |\n"), "{more}");
}
