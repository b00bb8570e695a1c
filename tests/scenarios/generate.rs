//! Chooses a scenario from a seed.
//!
//! Each scenario uses a random subset of the steps, of the unusual values and of the disruptions
//! (swarm testing, Groce et al., 2012). One bug then does not hide the others.

use harness::random::Random;

use crate::scenario::{
    Deployment, Disruption, Event, Evolution, Kind, Membership, Output, Scenario, Step,
};

/// The deployments of consecutive seeds. SQL has the most steps, so it appears most often.
const KINDS: [Kind; 8] = [
    Kind::Sql,
    Kind::Streams,
    Kind::Clients,
    Kind::Sql,
    Kind::Connect,
    Kind::Sql,
    Kind::Streams,
    Kind::Sql,
];

/// The number of keys in each partition of `events`.
pub const KEYS: usize = 2;

type StepGenerator = fn(&mut Generator) -> Step;

struct Generator {
    random: Random,
    has_long_groups: bool,
}

pub fn scenario(seed: u64) -> Scenario {
    let mut random = Random::from_seed(seed);
    let has_long_groups = random.one_in(5);
    let mut generator = Generator { random, has_long_groups };
    let kind = KINDS[seed as usize % KINDS.len()];
    // Half of the SQL deployments.
    let has_views = kind == Kind::Sql && seed % 4 == 3;
    let mut deployment = generator.deployment(kind, has_views);
    let history = if generator.random.one_in(2) { generator.events() } else { Vec::new() };

    let mut step_generators = generator.subset(step_generators(&deployment), 4);
    step_generators.push(|generator| Step::Write(generator.events()));
    let restart =
        |is_killed, is_down_during_step| Disruption::Restart { is_killed, is_down_during_step };
    let disruptions = vec![
        restart(false, false),
        restart(false, true),
        restart(true, false),
        restart(true, true),
        Disruption::Move,
    ];
    let disruptions = generator.subset(disruptions, 3);

    let mut steps = Vec::new();
    for _ in 0..4 + generator.random.below(5) {
        let disruption = generator.random.choose(&disruptions);
        let step = generator.random.choose(&step_generators)(&mut generator);
        steps.push((Some(disruption), step));
    }
    if generator.random.one_in(3) {
        deployment.threads = 2;
    }
    Scenario { deployment, history, steps }
}

/// Returns the kinds of step that apply to a deployment.
fn step_generators(deployment: &Deployment) -> Vec<StepGenerator> {
    let mut steps: Vec<StepGenerator> = vec![
        |generator| Step::Write(generator.late_events()),
        |generator| Step::Abort(generator.events()),
        |generator| {
            let is_frozen = generator.random.one_in(2);
            Step::Recreate { is_frozen, events: [generator.events(), generator.events()].concat() }
        },
        |generator| {
            let deleted = generator.events();
            Step::Expire { deleted: deleted.len(), events: [deleted, generator.events()].concat() }
        },
        |generator| {
            let large = |event| Event { group_bytes: 8_000, ..event };
            Step::Throttle(generator.events().into_iter().map(large).collect())
        },
    ];
    let has = |output| deployment.outputs.contains(&output);
    if deployment.outputs.iter().any(|output| output.depends_on_partitions()) {
        steps.push(|generator| Step::Write(generator.late_events()));
    } else {
        steps.push(|_| Step::AddPartition);
    }
    if matches!(deployment.kind, Kind::Streams | Kind::Sql) {
        steps.push(|_| Step::LoseState);
    }
    if matches!(deployment.kind, Kind::Sql | Kind::Connect) {
        steps.push(|generator| if generator.random.one_in(3) { Step::Resume } else { Step::Pause });
    }
    if deployment.kind == Kind::Sql {
        steps.push(|generator| {
            Step::Evolve(generator.random.choose(&[Evolution::WidenAmount, Evolution::AddField]))
        });
    }
    let has_ksqldb_queries = deployment.kind == Kind::Sql && !deployment.has_views;
    if has(Output::Joined) && has_ksqldb_queries {
        steps.push(|_| Step::Redeploy);
    }
    if has(Output::Filtered) {
        steps.push(if has_ksqldb_queries {
            Generator::update_or_replace
        } else {
            Generator::update
        });
    }
    steps
}

impl Generator {
    fn deployment(&mut self, kind: Kind, has_views: bool) -> Deployment {
        // A view always reads its topics from the beginning, and exactly once.
        let is_exactly_once = self.random.one_in(2) || has_views;
        let has_queries = matches!(kind, Kind::Streams | Kind::Sql);
        let outputs = match kind {
            Kind::Clients => vec![Output::Copied],
            Kind::Connect => vec![Output::Copied, Output::Lines],
            // Which rows are late for a view's window depends on timing across partitions.
            Kind::Sql if has_views => self.subset(
                vec![Output::Copied, Output::Regrouped, Output::Joined, Output::Filtered],
                4,
            ),
            Kind::Streams | Kind::Sql => {
                let mut outputs = vec![
                    Output::Copied,
                    Output::Regrouped,
                    Output::Windowed,
                    Output::Joined,
                    Output::Filtered,
                ];
                // A repeated record can join a session that did not exist when it first arrived.
                if is_exactly_once {
                    outputs.push(Output::Sessions);
                }
                if kind == Kind::Streams {
                    outputs.push(Output::Closed);
                }
                self.subset(outputs, 3)
            }
        };
        let memberships = [Membership::Classic, Membership::Static, Membership::BrokerAssigned];
        let membership = match kind {
            Kind::Clients | Kind::Streams => self.random.choose(&memberships),
            Kind::Sql | Kind::Connect => Membership::Classic,
        };
        Deployment {
            kind,
            outputs,
            brokers: self.random.choose(&[1, 1, 3, 4]),
            partitions: 1 + self.random.below(3),
            threads: 1,
            is_exactly_once,
            starts_at_latest: has_queries && self.random.one_in(2) && !has_views,
            has_views,
            membership,
        }
    }

    /// Returns between one and `count_max` of the items.
    fn subset<T>(&mut self, items: Vec<T>, count_max: usize) -> Vec<T> {
        let mut items = self.random.shuffled(items);
        items.truncate(1 + self.random.below(count_max));
        items
    }

    fn events(&mut self) -> Vec<Event> {
        (0..1 + self.random.below(6)).map(|_| self.event()).collect()
    }

    fn late_events(&mut self) -> Vec<Event> {
        let mut events = self.events();
        for event in &mut events {
            event.seconds = -self.random.choose(&[5, 30, 90, 300, 900]);
        }
        events
    }

    fn event(&mut self) -> Event {
        let is_long = self.has_long_groups && self.random.one_in(10);
        let high_bits = if self.random.one_in(4) { 1 << 32 } else { 0 };
        Event {
            partition: self.random.below(6),
            key: self.random.below(KEYS),
            group: self.random.below(3),
            group_bytes: if is_long { 70_000 } else { 1 },
            amount: high_bits + self.random.below(100) as i64,
            seconds: self.random.choose(&[0, 1, 7, 20, 45, 200]),
        }
    }

    fn update(&mut self) -> Step {
        let mut rows = Vec::new();
        for _ in 0..2 + self.random.below(5) {
            let amount = (!self.random.one_in(4)).then(|| self.random.below(100) as i64);
            rows.push((self.random.below(4), amount));
        }
        Step::Update(rows)
    }

    fn update_or_replace(&mut self) -> Step {
        if self.random.one_in(3) {
            Step::Replace(self.random.below(100) as i64)
        } else {
            self.update()
        }
    }
}

#[test]
fn a_seed_always_gives_the_same_scenario() {
    assert_eq!(scenario(5), scenario(5));
    assert_ne!(scenario(5), scenario(13));
}
