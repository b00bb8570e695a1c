//! Asks cases of both sides and counts.

use super::book::{Case, Mode, Step};
use super::compare::{Difference, differences};
use super::expected::Expected;
use super::side::{Pair, Side};
use anyhow::{Result, bail};
use ottla_wire::ApiKey;
use ottla_wire::codec::Tree;
use std::collections::BTreeMap;
use std::thread;
use std::time::{Duration, Instant};
use tooling::Outcome;

/// Kafka's broker learns of a change a moment after its controller has answered. A request that
/// only reads is asked again until both sides agree, for this long.
const SETTLE: Duration = Duration::from_secs(10);
const SETTLE_PAUSE: Duration = Duration::from_millis(20);
/// Attempts before that time counts: a busy machine may spend it on one.
const SETTLE_ATTEMPTS_MIN: u32 = 50;

/// Longest wait of a step.
const PATIENCE: Duration = Duration::from_secs(5);

/// Longest wait for a coordinator to load, which is never the answer that a case is about.
const LOADING_PATIENCE: Duration = Duration::from_secs(60);

/// COORDINATOR_LOAD_IN_PROGRESS. Any request may meet it, for Kafka names a coordinator before that has loaded.
const LOADING: i16 = 14;
/// The codes of coordinators at work: that one, CONCURRENT_TRANSACTIONS, COORDINATOR_NOT_AVAILABLE and NOT_COORDINATOR.
const AT_WORK: [i16; 4] = [LOADING, 51, 15, 16];

/// Requests that change nothing.
const READING: [ApiKey; 22] = [
    ApiKey::ListOffsets,
    ApiKey::Metadata,
    ApiKey::OffsetFetch,
    ApiKey::FindCoordinator,
    ApiKey::DescribeGroups,
    ApiKey::ListGroups,
    ApiKey::OffsetForLeaderEpoch,
    ApiKey::DescribeConfigs,
    ApiKey::DescribeLogDirs,
    ApiKey::ListPartitionReassignments,
    ApiKey::DescribeCluster,
    ApiKey::DescribeProducers,
    ApiKey::DescribeTransactions,
    ApiKey::ListTransactions,
    ApiKey::ListConfigResources,
    ApiKey::DescribeTopicPartitions,
    ApiKey::ApiVersions,
    ApiKey::DescribeAcls,
    ApiKey::DescribeUserScramCredentials,
    ApiKey::DescribeClientQuotas,
    ApiKey::DescribeDelegationToken,
    // It renews a session, and may find out only now that a member has joined.
    ApiKey::Heartbeat,
];

/// The answers to one step.
struct Exchange {
    kafka: Tree,
    ottla: Tree,
    differences: Vec<Difference>,
}

/// A step whose answers differ without an explanation.
pub struct Disagreement {
    /// Position among the steps of its case.
    step: usize,
    ottla: Tree,
    differences: Vec<Difference>,
}

/// A run over cases.
pub struct Play {
    expected: Vec<Expected>,
    verbose: bool,
    /// Exchanges without an unexplained difference; those with one, and explanations that explain nothing.
    outcome: Outcome,
}

impl Play {
    pub fn new(expected: Vec<Expected>, verbose: bool) -> Play {
        Play { expected, verbose, outcome: Outcome::default() }
    }

    /// Asks every step of a case, also after one that differs. Those that differ are not counted yet.
    pub fn case(&mut self, pair: &mut Pair, case: &Case) -> Result<Vec<Disagreement>> {
        let mut open = Vec::new();
        for (position, exchange) in self.exchanges(pair, case)? {
            let step = &case.steps[position];
            let differences = self.judge(case, step, &exchange.differences);
            if differences.is_empty() {
                self.outcome.passed += 1;
            } else {
                open.push(Disagreement { step: position, ottla: exchange.ottla, differences });
            }
        }
        Ok(open)
    }

    /// Asks a case again, and settles the steps to which Kafka now answers as Ottla did the first time: on a busy machine
    /// Kafka differs from itself. Ottla gets no second try.
    pub fn ask_kafka_again(
        &mut self,
        pair: &mut Pair,
        case: &Case,
        open: &mut Vec<Disagreement>,
    ) -> Result<()> {
        let again = self.exchanges(pair, case)?;
        open.retain(|first| {
            let step = &case.steps[first.step];
            let is_settled =
                again.get(&first.step).is_some_and(|second| {
                    let found = differences(step.api, &second.kafka, &first.ottla);
                    self.judge(case, step, &found).is_empty()
                }) && first.differences.iter().all(|found| found.path != mistake_on("ottla"));
            if is_settled {
                println!("Kafka differs from itself in {}", place(case, step));
                self.outcome.passed += 1;
            }
            !is_settled
        });
        Ok(())
    }

    /// Prints steps that differ, and counts them.
    pub fn fail(&mut self, case: &Case, open: &[Disagreement]) {
        for Disagreement { step, differences, .. } in open {
            self.outcome.failed += 1;
            println!("DIFF {}", place(case, &case.steps[*step]));
            differences.iter().for_each(|difference| println!("     {difference}"));
        }
    }

    /// The answers to a case, by the position of their step.
    fn exchanges(&self, pair: &mut Pair, case: &Case) -> Result<BTreeMap<usize, Exchange>> {
        for side in [&mut pair.kafka, &mut pair.ottla] {
            side.symbols.forget();
        }
        let mut exchanges = BTreeMap::new();
        for (position, step) in case.steps.iter().enumerate() {
            let Some(exchange) = self.step(pair, case, step)? else { continue };
            if self.verbose {
                println!("asked {}", place(case, step));
            }
            exchanges.insert(position, exchange);
        }
        for (name, side) in [("kafka", &pair.kafka), ("ottla", &pair.ottla)] {
            if !side.alive() {
                bail!("{name} ended in case {}:\n{}", case.name, side.log());
            }
        }
        Ok(exchanges)
    }

    /// Counts explanations that explained nothing, if every case was asked.
    pub fn close(mut self, everything: bool) -> Outcome {
        for expected in self.expected.iter().filter(|expected| everything && !expected.used) {
            println!("UNUSED {expected}: nothing differs like this any more");
            self.outcome.failed += 1;
        }
        self.outcome
    }

    /// The answers to one step; `None` when it was not asked or not answered yet.
    fn step(&self, pair: &mut Pair, case: &Case, step: &Step) -> Result<Option<Exchange>> {
        if step.mode == Mode::Restart {
            pair.restart()?;
            return Ok(None);
        }
        let listed = |side: &super::side::Side| {
            side.versions
                .get(&step.api.number())
                .is_some_and(|versions| versions.contains(&step.version))
        };
        let both = listed(&pair.kafka) && listed(&pair.ottla);
        if !(step.any_version || both) {
            return Ok(None);
        }
        let deadline = Instant::now() + SETTLE;
        let mut attempts = 0;
        loop {
            attempts += 1;
            let symbols = (pair.kafka.symbols.clone(), pair.ottla.symbols.clone());
            let Some(found) = self.once(pair, step)? else { return Ok(None) };
            let may_settle = step.mode == Mode::Ask && READING.contains(&step.api);
            let settled = !may_settle
                || (Instant::now() > deadline && attempts >= SETTLE_ATTEMPTS_MIN)
                || self.unexplained(case, step, &found.differences).next().is_none();
            if settled {
                return Ok(Some(found));
            }
            (pair.kafka.symbols, pair.ottla.symbols) = symbols;
            thread::sleep(SETTLE_PAUSE);
        }
    }

    fn once(&self, pair: &mut Pair, step: &Step) -> Result<Option<Exchange>> {
        let Pair { kafka, ottla } = pair;
        let mut trees = [Tree::Null, Tree::Null];
        for side in [&mut *kafka, &mut *ottla] {
            if side.send(step)?.is_none() {
                return Ok(None);
            }
        }
        if step.mode == Mode::Begin {
            return Ok(None);
        }
        let mut mistakes = Vec::new();
        for (index, (name, side)) in [("kafka", kafka), ("ottla", ottla)].into_iter().enumerate() {
            let tree = at_last(side, step)?;
            let learned = side.learn(step, &tree);
            let missing =
                side.known.take_missing().into_iter().map(|name| format!("unknown {name}"));
            let wrong = missing.chain(learned.err()).filter(|_| !step.may_learn_nothing);
            mistakes.extend(wrong.map(|reason| Difference {
                path: mistake_on(name),
                kafka: reason,
                ottla: String::new(),
            }));
            trees[index] = side.symbols.apply(&side.known, &tree);
        }
        let [kafka, ottla] = trees;
        if self.verbose {
            println!("     {}", super::compare::shown("", &kafka));
        }
        mistakes.extend(differences(step.api, &kafka, &ottla));
        Ok(Some(Exchange { kafka, ottla, differences: mistakes }))
    }

    fn unexplained<'d>(
        &'d self,
        case: &'d Case,
        step: &'d Step,
        found: &'d [Difference],
    ) -> impl Iterator<Item = &'d Difference> {
        found.iter().filter(move |difference| {
            !self.expected.iter().any(|expected| expected.explains(case, step, difference))
        })
    }

    /// The differences that nothing explains; marks the explanations that did.
    fn judge(&mut self, case: &Case, step: &Step, found: &[Difference]) -> Vec<Difference> {
        let mut unexplained = Vec::new();
        for difference in found {
            let explanation =
                self.expected.iter_mut().find(|expected| expected.explains(case, step, difference));
            match explanation {
                Some(expected) => {
                    expected.used = true;
                    if self.verbose {
                        println!("     expected: {difference}");
                    }
                }
                None => unexplained.push(difference.clone()),
            }
        }
        unexplained
    }
}

fn place(case: &Case, step: &Step) -> String {
    format!("{} / {} ({} v{})", case.name, step.name, step.api, step.version)
}

/// Path of a difference that says that a side has not told what its case needs.
fn mistake_on(side: &str) -> String {
    format!("the case on {side}")
}

/// A side's answer; when the step waits for something, the one that has it.
fn at_last(side: &mut Side, step: &Step) -> Result<Tree> {
    let begun = Instant::now();
    loop {
        let tree = side.receive(step)?.into_tree();
        let patience = if has_code(&tree, &[LOADING]) { LOADING_PATIENCE } else { PATIENCE };
        if begun.elapsed() > patience || !is_early(step, &tree) {
            return Ok(tree);
        }
        thread::sleep(SETTLE_PAUSE);
        side.send(step)?;
    }
}

/// Whether an answer comes before what the step waits for.
fn is_early(step: &Step, tree: &Tree) -> bool {
    let leaves = tree.leaves();
    let awaited: &[i16] = match (step.patient, step.mode) {
        (true, _) => &AT_WORK,
        (false, Mode::Ask) => &[LOADING],
        (false, _) => &[],
    };
    let missing = step.until.as_ref().is_some_and(|(path, text)| {
        !leaves.iter().any(|(place, value)| place == path && reads(value, text))
    });
    missing || has_code(tree, awaited)
}

fn has_code(tree: &Tree, codes: &[i16]) -> bool {
    tree.leaves().iter().any(|(path, value)| {
        path.ends_with("errorCode") && codes.iter().any(|code| **value == Tree::from(*code))
    })
}

/// Whether a value is the one that a case names by its text.
fn reads(value: &Tree, text: &str) -> bool {
    match value {
        Tree::Bool(value) => value.to_string() == text,
        Tree::Integer(number) => number.to_string() == text,
        Tree::Text(value) => value == text,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::reads;
    use ottla_wire::codec::Tree;

    #[test]
    fn a_case_names_numbers_and_booleans_by_their_text() {
        assert!(reads(&Tree::Integer(2), "2") && !reads(&Tree::Integer(12), "2"));
        assert!(reads(&Tree::Bool(true), "true") && !reads(&Tree::Bool(false), "true"));
        assert!(reads(&Tree::from(&"Empty".to_owned()), "Empty"));
        assert!(!reads(&Tree::Null, "null"));
    }
}
