//! Reads the transforms in a connector's configuration, so that the connector can predict what the
//! worker does with its records. Performs no I/O.

use ottla_connect_api::ConnectError;
use ottla_connect_api::config::Properties;
use ottla_connect_api::record::ConnectRecord;
use ottla_connect_api::transform::{self, Found, Predicate, PredicatePlugin, TransformPlugin};

/// A connector's transforms, in the order in which they are applied.
pub struct Transforms {
    pub(crate) steps: Vec<Step>,
}

/// A transform and the condition under which it applies.
pub(crate) struct Step {
    pub plugin: &'static TransformPlugin,
    pub settings: Properties,
    pub predicate: Option<Predicate>,
    pub is_negated: bool,
}

impl Transforms {
    /// Reads `transforms`.
    ///
    /// # Errors
    /// Fails if the settings of a predicate are invalid.
    pub fn new(config: &Properties) -> Result<Transforms, ConnectError> {
        let aliases = config.get("transforms").into_iter().flat_map(|list| list.split(','));
        let steps = aliases.filter_map(|alias| Step::new(config, alias.trim()).transpose());
        Ok(Transforms { steps: steps.collect::<Result<_, _>>()? })
    }

    /// Returns true if the transforms drop a sample record. Each call creates them again.
    pub fn drops(&self, mut record: ConnectRecord) -> bool {
        for Step { plugin, settings, predicate, is_negated } in &self.steps {
            if predicate.as_ref().is_some_and(|predicate| predicate.test(&record) == *is_negated) {
                continue;
            }
            match plugin.create(settings).and_then(|transform| transform.apply(record)) {
                Ok(Some(transformed)) => record = transformed,
                Ok(None) => return true,
                Err(_) => return false,
            }
        }
        false
    }
}

impl Step {
    /// Returns `None` if the transform's class is unknown.
    fn new(config: &Properties, alias: &str) -> Result<Option<Step>, ConnectError> {
        let (class, settings) = plugin_settings(config, &format!("transforms.{alias}."));
        let Found::Transform(plugin) = transform::find(&class) else { return Ok(None) };
        let predicate = settings.get("predicate").and_then(|alias| {
            let (class, settings) = plugin_settings(config, &format!("predicates.{alias}."));
            Some(PredicatePlugin::find(&class)?.create(&settings))
        });
        let is_negated =
            settings.get("negate").is_some_and(|text| text.eq_ignore_ascii_case("true"));
        Ok(Some(Step { plugin, settings, predicate: predicate.transpose()?, is_negated }))
    }
}

/// Returns the class and settings of a transform or predicate.
fn plugin_settings(config: &Properties, prefix: &str) -> (String, Properties) {
    let mut settings: Properties = config
        .iter()
        .filter_map(|(name, value)| Some((name.strip_prefix(prefix)?.to_owned(), value.clone())))
        .collect();
    (settings.remove("type").unwrap_or_default(), settings)
}
