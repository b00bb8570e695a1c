//! Translates a case's steps into calls to the topology builders.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use ottla_streams::dsl::{
    BranchedStream, CogroupedStream, FixedKeyProcessorSupplier, GlobalTable, GroupedStream,
    GroupedTable, Stream, StreamsBuilder, Table, TopicChoice, TopicSelection,
    WindowedCogroupedStream, WindowedStream,
};
use ottla_streams::functions::{
    Action, Combiner, FlatMapper, FlatValueMapper, Initializer, Mapper, PairMapper, Predicate,
};
use ottla_streams::task::{ExtractTopic, TopicNameExtractor};
use ottla_streams::topology::ProcessorSupplier;
use ottla_streams::value::Value;
use ottla_streams::windows::EmitStrategy;
use ottla_streams::{Result, StreamsConfig, Topology};
use serde_json::Value as Json;

use crate::functions::{self, combine, evaluate, scope};
use crate::options::{
    aggregate_store, consumed, grouped, join_windows, joined, materialized, names, produced,
    repartitioned, store_builder, stream_joined, suppressed, text, windows,
};
use crate::script::Script;
use crate::types;

const TOPOLOGY: [&str; 5] = [
    "addSource",
    "addProcessor",
    "addSink",
    "connectProcessorAndStateStores",
    "addReadOnlyStateStore",
];

/// Result of a step.
#[derive(Clone)]
enum StepOutput {
    Nothing,
    Stream(Stream),
    Table(Table),
    GlobalTable(GlobalTable),
    Grouped(GroupedStream),
    GroupedTable(GroupedTable),
    Windowed(WindowedStream),
    Cogrouped(CogroupedStream),
    WindowedCogrouped(WindowedCogroupedStream),
}

pub struct Steps<'a> {
    topics: &'a Json,
    builder: StreamsBuilder,
    results: HashMap<&'a str, StepOutput>,
    topology: Option<Topology>,
    /// The stores that the case names explicitly.
    pub stores: Vec<String>,
    /// Lines written by `peek` and `foreach`.
    pub calls: Arc<Mutex<Vec<String>>>,
}

impl<'a> Steps<'a> {
    pub fn new(topics: &'a Json, config: &StreamsConfig) -> Result<Self> {
        Ok(Self {
            topics,
            builder: StreamsBuilder::new(config.clone())?,
            results: HashMap::new(),
            topology: None,
            stores: Vec::new(),
            calls: Arc::default(),
        })
    }

    pub fn build(&mut self, steps: &'a Json) -> Result<Topology> {
        let mut last = StepOutput::Nothing;
        for step in steps.as_array().expect("a list of steps") {
            let op = text(step, "op").expect("an operation");
            if let Some(name) = step.get("store").and_then(|store| text(store, "name")) {
                self.stores.push(name.to_owned());
            }
            let from = text(step, "from").map_or(last, |from| self.results[from].clone());
            last = if self.topology.is_some() || TOPOLOGY.contains(&op) {
                self.topology_call(step, op)?;
                StepOutput::Nothing
            } else {
                self.step(step, op, from)?
            };
            if let Some(name) = text(step, "as") {
                self.results.insert(name, last.clone());
            }
        }
        self.topology().map(|topology| topology.clone())
    }

    fn topology(&mut self) -> Result<&mut Topology> {
        if self.topology.is_none() {
            self.topology = Some(self.builder.build()?);
        }
        Ok(self.topology.as_mut().expect("the topology was just built"))
    }

    fn step(&mut self, step: &'a Json, op: &str, on: StepOutput) -> Result<StepOutput> {
        match on {
            _ if ["stream", "table", "globalTable", "addStateStore", "addGlobalStore"]
                .contains(&op) =>
            {
                self.start(step, op)
            }
            StepOutput::Stream(stream) => self.stream_step(step, op, &stream),
            StepOutput::Table(table) => self.table_step(step, op, &table),
            StepOutput::Grouped(grouped) => grouped_step(self, step, op, &grouped),
            StepOutput::GroupedTable(grouped) => grouped_table_step(step, op, &grouped),
            StepOutput::Windowed(windowed) => windowed_step(step, op, &windowed),
            StepOutput::Cogrouped(cogrouped) => cogrouped_step(self, step, op, &cogrouped),
            StepOutput::WindowedCogrouped(cogrouped) => cogrouped
                .aggregate(
                    initializer(step),
                    merger(step),
                    aggregate_store(step)?,
                    text(step, "name"),
                )
                .map(StepOutput::Table),
            StepOutput::Nothing | StepOutput::GlobalTable(_) => panic!("no such step: {op}"),
        }
    }

    fn start(&mut self, step: &Json, op: &str) -> Result<StepOutput> {
        let builder = &self.builder;
        let consumed = consumed(self.topics, step);
        let topic = text(step, "topic").unwrap_or_default();
        Ok(match op {
            "stream" => {
                let topics = match text(step, "pattern") {
                    Some(pattern) => TopicSelection::Pattern(pattern.to_owned()),
                    None if step.get("topics").is_some() => TopicSelection::Topics(
                        names(step, "topics").into_iter().map(str::to_owned).collect(),
                    ),
                    None => topic.into(),
                };
                StepOutput::Stream(builder.stream(topics, consumed)?)
            }
            "table" => StepOutput::Table(builder.table(topic, consumed, materialized(step)?)?),
            "globalTable" => StepOutput::GlobalTable(builder.global_table(
                topic,
                consumed,
                materialized(step)?,
            )?),
            "addStateStore" => {
                builder.add_state_store(&store_builder(&step["store"])?)?;
                StepOutput::Nothing
            }
            _ => {
                let store = store_builder(&step["store"])?;
                builder.add_global_store(&store, topic, consumed, processor(step))?;
                StepOutput::Nothing
            }
        })
    }

    fn stream_step(&mut self, step: &'a Json, op: &str, stream: &Stream) -> Result<StepOutput> {
        let name = text(step, "name");
        Ok(StepOutput::Stream(match op {
            "filter" => stream.filter(predicate(step), name)?,
            "filterNot" => stream.filter_not(predicate(step), name)?,
            "selectKey" => stream.select_key(mapper(step, "key"), name)?,
            "map" => stream.map(pair(step), name)?,
            "mapValues" => stream.map_values(mapper(step, "value"), name)?,
            "flatMap" => {
                let items = mapper(step, "items");
                let pair = pair(step);
                let mapper: FlatMapper = Arc::new(move |key, value| {
                    let items = list(items(key, value)?)?;
                    items.iter().map(|item| pair(key, Some(item))).collect()
                });
                stream.flat_map(mapper, name)?
            }
            "flatMapValues" => {
                let items = mapper(step, "items");
                let mapper: FlatValueMapper = Arc::new(move |key, value| {
                    Ok(list(items(key, value)?)?.into_iter().map(Some).collect())
                });
                stream.flat_map_values(mapper, name)?
            }
            "peek" => stream.peek(self.log(step), name)?,
            "foreach" => {
                stream.for_each(self.log(step), name)?;
                return Ok(StepOutput::Nothing);
            }
            "merge" => {
                let StepOutput::Stream(other) = self.with(step) else {
                    panic!("merge takes a stream")
                };
                stream.merge(&other, name)?
            }
            "split" => {
                self.split(step, stream.split(name)?)?;
                return Ok(StepOutput::Nothing);
            }
            "repartition" => stream.repartition(repartitioned(step))?,
            "process" => stream.process(processor(step), &names(step, "stores"), name)?,
            "processValues" => {
                stream.process_values(fixed_key_processor(step), &names(step, "stores"), name)?
            }
            "to" => {
                stream.to(topic(step), produced(self.topics, step))?;
                return Ok(StepOutput::Nothing);
            }
            "toTable" => return stream.to_table(materialized(step)?, name).map(StepOutput::Table),
            "groupByKey" => return Ok(StepOutput::Grouped(stream.group_by_key(grouped(step)))),
            "groupBy" => {
                return stream
                    .group_by(mapper(step, "key"), grouped(step))
                    .map(StepOutput::Grouped);
            }
            _ => self.join(step, op, stream)?,
        }))
    }

    fn split(&mut self, step: &'a Json, mut split: BranchedStream) -> Result<()> {
        for branch in step["branches"].as_array().into_iter().flatten() {
            let stream = split.branch(predicate(branch), text(branch, "name"))?;
            self.results.insert(text(branch, "as").unwrap_or_default(), StepOutput::Stream(stream));
        }
        if let Some(branch) = step.get("default") {
            let stream = split.default_branch(text(branch, "name"))?;
            self.results.insert(text(branch, "as").unwrap_or_default(), StepOutput::Stream(stream));
        }
        Ok(())
    }

    fn join(&self, step: &Json, op: &str, stream: &Stream) -> Result<Stream> {
        let joiner = joiner(step, true);
        match (self.with(step), op) {
            (StepOutput::GlobalTable(table), "join") => {
                stream.join_global_table(&table, mapper(step, "key"), joiner, text(step, "name"))
            }
            (StepOutput::GlobalTable(table), _) => {
                let name = text(step, "name");
                stream.left_join_global_table(&table, mapper(step, "key"), joiner, name)
            }
            (StepOutput::Table(table), "join") => stream.join_table(&table, joiner, joined(step)),
            (StepOutput::Table(table), _) => stream.left_join_table(&table, joiner, joined(step)),
            (StepOutput::Stream(other), op) => {
                let windows = join_windows(step)?;
                let options = stream_joined(step)?;
                match op {
                    "join" => stream.join(&other, joiner, windows, options),
                    "leftJoin" => stream.left_join(&other, joiner, windows, options),
                    _ => stream.outer_join(&other, joiner, windows, options),
                }
            }
            _ => panic!("no such step: {op}"),
        }
    }

    fn table_step(&mut self, step: &'a Json, op: &str, table: &Table) -> Result<StepOutput> {
        let name = text(step, "name");
        let store = materialized(step)?;
        Ok(StepOutput::Table(match op {
            "filter" => table.filter(predicate(step), store, name)?,
            "filterNot" => table.filter_not(predicate(step), store, name)?,
            "mapValues" => table.map_values(mapper(step, "value"), store, name)?,
            "toStream" if step.get("key").is_some() => {
                return table.to_stream_with_key(mapper(step, "key"), name).map(StepOutput::Stream);
            }
            "toStream" => return table.to_stream(name).map(StepOutput::Stream),
            "suppress" => table.suppress(suppressed(step)?)?,
            "groupBy" => {
                return table.group_by(pair(step), grouped(step)).map(StepOutput::GroupedTable);
            }
            _ => {
                let StepOutput::Table(other) = self.with(step) else {
                    panic!("a table can only be joined with a table")
                };
                let joiner = joiner(step, false);
                match (step.get("foreign_key"), op) {
                    (Some(_), "join") => {
                        let by = (foreign_key(step), joiner);
                        table.join_foreign(&other, by, store, name)?
                    }
                    (Some(_), _) => {
                        let by = (foreign_key(step), joiner);
                        table.left_join_foreign(&other, by, store, name)?
                    }
                    (None, "join") => table.join(&other, joiner, store, name)?,
                    (None, "leftJoin") => table.left_join(&other, joiner, store, name)?,
                    (None, _) => table.outer_join(&other, joiner, store, name)?,
                }
            }
        }))
    }

    fn with(&self, step: &Json) -> StepOutput {
        self.results[text(step, "with").expect("expected a `with` field")].clone()
    }

    fn log(&self, step: &Json) -> Action {
        let calls = self.calls.clone();
        let word = text(step, "log").unwrap_or_default().to_owned();
        Arc::new(move |key, value| {
            let line = format!("{word} {}={}", functions::text(key), functions::text(value));
            calls.lock().expect("lock not poisoned").push(line);
            Ok(())
        })
    }

    fn topology_call(&mut self, step: &Json, op: &str) -> Result<()> {
        let name = text(step, "name").unwrap_or_default();
        let parents = names(step, "parents");
        let topics = self.topics;
        let topology = self.topology()?;
        match op {
            "addSource" => {
                let source = text(step, "topic").unwrap_or_default();
                topology.add_source(name, source, consumed(topics, step))?;
            }
            "addProcessor" => {
                topology.add_processor(name, processor(step), &parents)?;
            }
            "addSink" => {
                topology.add_sink(name, topic(step), produced(topics, step), &parents)?;
            }
            "addStateStore" => {
                let store = store_builder(&step["store"])?;
                topology.add_state_store(&store, &names(step, "processors"))?;
            }
            "connectProcessorAndStateStores" => {
                let processor = text(step, "processor").unwrap_or_default();
                topology.connect_processor_and_state_stores(processor, &names(step, "stores"))?;
            }
            _ => {
                let store = store_builder(&step["store"])?;
                let nodes = (name, text(step, "processor_name").unwrap_or_default());
                let source = text(step, "topic").unwrap_or_default();
                let consumed = consumed(topics, step);
                topology.add_read_only_state_store(
                    &store,
                    nodes,
                    source,
                    consumed,
                    processor(step),
                )?;
            }
        }
        Ok(())
    }
}

fn grouped_step(
    steps: &Steps<'_>,
    step: &Json,
    op: &str,
    grouped: &GroupedStream,
) -> Result<StepOutput> {
    let name = text(step, "name");
    Ok(StepOutput::Table(match op {
        "windowedBy" => return Ok(StepOutput::Windowed(grouped.windowed_by(windows(step)?))),
        "cogroup" => return Ok(StepOutput::Cogrouped(grouped.cogroup(aggregator(step, "adder")))),
        "count" => grouped.count(materialized(step)?, name)?,
        "reduce" => grouped.reduce(joiner_of(step, "adder"), aggregate_store(step)?, name)?,
        "aggregate" => {
            let adder = aggregator(step, "adder");
            grouped.aggregate(initializer(step), adder, aggregate_store(step)?, name)?
        }
        _ => panic!("no such step on {} results: {op}", steps.results.len()),
    }))
}

fn cogrouped_step(
    steps: &Steps<'_>,
    step: &Json,
    op: &str,
    cogrouped: &CogroupedStream,
) -> Result<StepOutput> {
    Ok(match op {
        "cogroup" => {
            let StepOutput::Grouped(other) = steps.with(step) else {
                panic!("cogroup takes grouped streams")
            };
            StepOutput::Cogrouped(cogrouped.cogroup(&other, aggregator(step, "adder")))
        }
        "windowedBy" => StepOutput::WindowedCogrouped(cogrouped.windowed_by(windows(step)?)),
        _ => {
            let store = aggregate_store(step)?;
            let name = text(step, "name");
            StepOutput::Table(cogrouped.aggregate(initializer(step), store, name)?)
        }
    })
}

fn grouped_table_step(step: &Json, op: &str, grouped: &GroupedTable) -> Result<StepOutput> {
    let name = text(step, "name");
    let table = match op {
        "count" => grouped.count(materialized(step)?, name),
        "reduce" => grouped.reduce(
            joiner_of(step, "adder"),
            joiner_of(step, "subtractor"),
            aggregate_store(step)?,
            name,
        ),
        _ => grouped.aggregate(
            initializer(step),
            (aggregator(step, "adder"), aggregator(step, "subtractor")),
            aggregate_store(step)?,
            name,
        ),
    };
    table.map(StepOutput::Table)
}

fn windowed_step(step: &Json, op: &str, windowed: &WindowedStream) -> Result<StepOutput> {
    let name = text(step, "name");
    let table = match op {
        "emitStrategy" => {
            let emit = match text(step, "strategy") {
                Some("onWindowClose") => EmitStrategy::OnWindowClose,
                _ => EmitStrategy::OnWindowUpdate,
            };
            return windowed.emit_strategy(emit).map(StepOutput::Windowed);
        }
        "count" => windowed.count(materialized(step)?, name),
        "reduce" => windowed.reduce(joiner_of(step, "adder"), aggregate_store(step)?, name),
        _ => {
            let adder = aggregator(step, "adder");
            let store = aggregate_store(step)?;
            windowed.aggregate(initializer(step), adder, merger(step), store, name)
        }
    };
    table.map(StepOutput::Table)
}

// Functions defined by the case.

fn expression(step: &Json, field: &str) -> String {
    text(step, field).unwrap_or_else(|| panic!("{step} has no {field}")).to_owned()
}

fn predicate(step: &Json) -> Predicate {
    let expression = expression(step, "when");
    Arc::new(move |key, value| functions::test(&expression, &scope(key, value)))
}

fn mapper(step: &Json, field: &str) -> Mapper {
    let expression = expression(step, field);
    Arc::new(move |key, value| evaluate(&expression, &scope(key, value)))
}

/// Returns the foreign-key extractor. The expression receives the row's key only if it starts with
/// `key`.
fn foreign_key(step: &Json) -> Mapper {
    let mapper = mapper(step, "foreign_key");
    let gets_key = step["foreign_key"].to_string().starts_with("\"key");
    Arc::new(move |key, value| mapper(key.filter(|_| gets_key), value))
}

fn pair(step: &Json) -> PairMapper {
    let part = |field: &str| step.get(field).map(|_| mapper(step, field));
    let new_key = part("key");
    let new_value = part("value");
    Arc::new(move |key, value| {
        Ok((
            new_key.as_ref().map_or_else(|| Ok(key.cloned()), |mapper| mapper(key, value))?,
            new_value.as_ref().map_or_else(|| Ok(value.cloned()), |mapper| mapper(key, value))?,
        ))
    })
}

fn list(items: Option<Value>) -> Result<Vec<Value>> {
    items.map_or_else(|| Ok(Vec::new()), |items| items.cast::<Vec<Value>>().cloned())
}

/// Returns a combiner that takes its two values in the order given.
fn joiner_of(step: &Json, field: &str) -> Combiner {
    let name = expression(step, field);
    Arc::new(move |_, a, b| combine(&name, None, a, b))
}

fn joiner(step: &Json, gets_key: bool) -> Combiner {
    let name = expression(step, "joiner");
    Arc::new(move |key, left, right| combine(&name, key.filter(|_| gets_key), left, right))
}

fn aggregator(step: &Json, field: &str) -> Combiner {
    let name = expression(step, field);
    Arc::new(move |key, value, aggregate| combine(&name, key, aggregate, value))
}

fn merger(step: &Json) -> Option<Combiner> {
    let name = text(step, "merger")?.to_owned();
    Some(Arc::new(move |key, left, right| combine(&name, key, left, right)))
}

fn initializer(step: &Json) -> Initializer {
    let initial = types::literal(step.get("initial"));
    Arc::new(move || Ok(initial.clone()))
}

fn processor(step: &Json) -> ProcessorSupplier {
    let script = step["processor"].clone();
    Arc::new(move || Box::new(Script::new(&script)))
}

fn fixed_key_processor(step: &Json) -> FixedKeyProcessorSupplier {
    let script = step["processor"].clone();
    Arc::new(move || Box::new(Script::new(&script)))
}

fn topic(step: &Json) -> TopicChoice {
    let Some(expression) = text(step, "topic_by").map(str::to_owned) else {
        return text(step, "topic").unwrap_or_default().into();
    };
    let extract: ExtractTopic = Arc::new(move |key, value, _| {
        Ok(functions::text(evaluate(&expression, &scope(key, value))?.as_ref()))
    });
    TopicNameExtractor { name: "TopicBy".to_owned(), extract }.into()
}
