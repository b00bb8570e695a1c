use super::*;
use crate::config::broker::find;

const STRICT: [(&str, &str); 4] = [
    (OTTLA_TOPIC_NAME_PATTERN.name(), r"[a-z]{2,4}\.[a-z]+"),
    (OTTLA_TOPIC_PARTITIONS_MAX.name(), "4"),
    (OTTLA_TOPIC_PROTECTED.name(), r"prod\..*, _.*"),
    (OTTLA_TOPIC_REPLICATION_FACTOR_MIN.name(), "2"),
];

fn values(pairs: &[(&str, &str)]) -> Values {
    pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

/// Returns the settings that reject a topic with five partitions and one replica, or its deletion.
fn broken_rules(rules: &TopicRules, topic: &str) -> Vec<&'static str> {
    let results = [
        (OTTLA_TOPIC_NAME_PATTERN.name(), rules.check_name(topic)),
        (OTTLA_TOPIC_PARTITIONS_MAX.name(), rules.check_partitions(topic, 5)),
        (OTTLA_TOPIC_PROTECTED.name(), rules.check_deletion(topic)),
        (OTTLA_TOPIC_REPLICATION_FACTOR_MIN.name(), rules.check_replication_factor(topic, 1)),
    ];
    let broken = results.into_iter().filter_map(|(name, result)| {
        let message = result.err()?.to_string();
        assert!(message.contains(name) && message.contains(topic), "{message}");
        Some(name)
    });
    broken.collect()
}

#[test]
fn patterns_match_whole_names_and_limits_are_inclusive() {
    let rules = TopicRules::new(None, &values(&STRICT));
    let is_allowed = |name| rules.check_name(name).is_ok();
    assert_eq!(["ab.c", "ab.c1", "1ab.c"].map(is_allowed), [true, false, false]);
    let is_deletable = |name| rules.check_deletion(name).is_ok();
    assert_eq!(["prod.a", "_a", "preprod.a"].map(is_deletable), [false, false, true]);
    assert_eq!([4, 5].map(|count| rules.check_partitions("t", count).is_ok()), [true, false]);
    let is_enough = |factor| rules.check_replication_factor("t", factor).is_ok();
    assert_eq!([1, 2].map(is_enough), [false, true]);
}

#[test]
fn only_exact_names_are_exempt() {
    let rules = TopicRules::new(None, &values(&STRICT));
    for topic in INTERNAL_TOPICS {
        assert_eq!(broken_rules(&rules, topic), [""; 0], "{topic}");
    }
    let without_name = [
        OTTLA_TOPIC_PARTITIONS_MAX.name(),
        OTTLA_TOPIC_PROTECTED.name(),
        OTTLA_TOPIC_REPLICATION_FACTOR_MIN.name(),
    ];
    assert_eq!(broken_rules(&rules, "_schemas"), without_name);
    for topic in ["__mine", "_schemas2", "_ottla-audit-log2"] {
        assert_eq!(broken_rules(&rules, topic).len(), 4, "{topic}");
    }
}

#[test]
fn dynamic_defaults_turn_off_the_rules_in_the_file() {
    let default_of = |name| find(name).and_then(|entry| entry.key.default).expect("a default");
    let defaults = values(&STRICT.map(|(name, _)| (name, default_of(name))));
    let rules = TopicRules::new(Some(&defaults), &values(&STRICT));
    assert_eq!(broken_rules(&rules, "_a"), [""; 0]);
}

#[test]
fn invalid_stored_values_reject_the_operations_that_they_cover() {
    for (name, _) in STRICT {
        let rules = TopicRules::new(Some(&values(&[(name, "(")])), &Values::new());
        assert_eq!(broken_rules(&rules, "t"), [name]);
        assert_eq!(broken_rules(&rules, "__consumer_offsets"), [""; 0]);
    }
}

#[test]
fn state_topics_of_services_are_protected_until_that_is_turned_off() {
    let name = OTTLA_TOPIC_SERVICES_PROTECTED.name();
    let own_list = values(&[(OTTLA_TOPIC_PROTECTED.name(), "orders")]);
    let lifted = TopicRules::new(Some(&values(&[(name, "false")])), &own_list);
    for file in [&Values::new(), &own_list] {
        let rules = TopicRules::new(None, file);
        for topic in SERVICE_TOPICS.into_iter().chain(["_confluent-ksql-shop_command_topic"]) {
            let message = rules.check_deletion(topic).expect_err(topic).to_string();
            assert!(message.contains(&format!("{name}=false")), "{message}");
            assert_eq!(lifted.check_deletion(topic), Ok(()));
        }
        for topic in ["_schemas2", "my_command_topic", "_confluent-ksql-shop_query_A_0-changelog"] {
            assert_eq!(rules.check_deletion(topic), Ok(()));
        }
    }
}
