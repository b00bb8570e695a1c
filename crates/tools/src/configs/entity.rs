//! Entity types and names from the command line, validated as in the Apache tool.

use std::net::ToSocketAddrs as _;

use ottla_client::admin::{ConfigResourceKind, ConfigSource};
use ottla_tool_options::options::{EarlyExit, Options};

/// Options that select both a type and an entity.
const NAMED: [(&str, EntityType); 8] = [
    ("topic", EntityType::Topics),
    ("client", EntityType::Clients),
    ("user", EntityType::Users),
    ("broker", EntityType::Brokers),
    ("broker-logger", EntityType::BrokerLoggers),
    ("ip", EntityType::Ips),
    ("client-metrics", EntityType::ClientMetrics),
    ("group", EntityType::Groups),
];

/// Options that select a type's default entity.
const DEFAULTS: [(&str, EntityType); 4] = [
    ("client-defaults", EntityType::Clients),
    ("user-defaults", EntityType::Users),
    ("broker-defaults", EntityType::Brokers),
    ("ip-defaults", EntityType::Ips),
];

/// An entity type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EntityType {
    Topics,
    Clients,
    Users,
    Brokers,
    Ips,
    ClientMetrics,
    Groups,
    BrokerLoggers,
}

impl EntityType {
    const ALL: [Self; 8] = [
        Self::Topics,
        Self::Clients,
        Self::Users,
        Self::Brokers,
        Self::Ips,
        Self::ClientMetrics,
        Self::Groups,
        Self::BrokerLoggers,
    ];

    /// Returns the name used with `--entity-type`.
    pub(super) const fn name(self) -> &'static str {
        match self {
            Self::Topics => "topics",
            Self::Clients => "clients",
            Self::Users => "users",
            Self::Brokers => "brokers",
            Self::Ips => "ips",
            Self::ClientMetrics => "client-metrics",
            Self::Groups => "groups",
            Self::BrokerLoggers => "broker-loggers",
        }
    }

    /// Returns the singular form of the name by dropping its last letter.
    pub(super) fn singular(self) -> &'static str {
        let name = self.name();
        &name[..name.len() - 1]
    }

    /// Returns the config resource type and the config source of its overrides, or `None` for quota
    /// entities.
    pub(super) const fn resource(self) -> Option<(ConfigResourceKind, Option<ConfigSource>)> {
        Some(match self {
            Self::Topics => (ConfigResourceKind::Topic, Some(ConfigSource::DynamicTopic)),
            Self::Brokers => (ConfigResourceKind::Broker, Some(ConfigSource::DynamicBroker)),
            Self::ClientMetrics => {
                (ConfigResourceKind::ClientMetrics, Some(ConfigSource::ClientMetrics))
            }
            Self::Groups => (ConfigResourceKind::Group, Some(ConfigSource::Group)),
            Self::BrokerLoggers => (ConfigResourceKind::BrokerLogger, None),
            Self::Users | Self::Clients | Self::Ips => return None,
        })
    }

    /// Returns true if the type has a default entity.
    const fn has_defaults(self) -> bool {
        matches!(self, Self::Users | Self::Clients | Self::Brokers | Self::Ips)
    }
}

/// The entities selected on the command line. An empty name means the type's default entity.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Entities {
    pub(super) kinds: Vec<EntityType>,
    pub(super) names: Vec<String>,
}

impl Entities {
    /// Reads and validates the entities.
    pub(super) fn from_options(options: &Options<'_>) -> Result<Self, EarlyExit> {
        if options.has("alter") == options.has("describe") {
            let message = "Command must include exactly one action: --describe, --alter";
            return Err(options.usage(message));
        }
        options.forbid_with("describe", &["alter", "add-config", "delete-config"])?;
        let servers = options.has("bootstrap-server");
        let controllers = options.has("bootstrap-controller");
        let types = types(options)?;
        let duplicates = find_duplicates(&types);
        if !duplicates.is_empty() {
            let message = format!("Duplicate entity type(s) specified: {}", duplicates.join(","));
            return Err(EarlyExit::error(message));
        }
        if !servers && !controllers {
            return Err(EarlyExit::error(
                "Either --bootstrap-server or --bootstrap-controller must be specified.",
            ));
        }
        let kinds =
            types.iter().map(|name| kind(name)).collect::<Result<Vec<EntityType>, EarlyExit>>()?;
        let both = [EntityType::Users, EntityType::Clients];
        match kinds.as_slice() {
            [] => return Err(EarlyExit::error("At least one entity type must be specified")),
            [_] => {}
            [first, second] if both.contains(first) && both.contains(second) => {}
            _ => {
                return Err(EarlyExit::error(
                    "Only 'users' and 'clients' entity types may be specified together",
                ));
            }
        }
        let by_type =
            ["entity-name", "entity-type", "entity-default"].iter().any(|name| options.has(name));
        let by_flag = NAMED.iter().chain(&DEFAULTS).any(|(name, _)| options.has(name));
        if by_type && by_flag {
            return Err(EarlyExit::error(
                "--entity-{type,name,default} should not be used in conjunction with specific entity flags",
            ));
        }
        if servers && controllers {
            return Err(EarlyExit::error(
                "Only one of --bootstrap-server or --bootstrap-controller can be specified",
            ));
        }
        let entities = Self { kinds, names: names(options)? };
        entities.check_names(options)?;
        if options.has("alter") {
            entities.check_alter(options)?;
        }
        Ok(entities)
    }

    /// Lists the entity types for an error message.
    fn format_types(&self) -> String {
        let names: Vec<&str> = self.kinds.iter().map(|kind| kind.name()).collect();
        names.join(",")
    }

    fn has_name(&self) -> bool {
        self.names.iter().any(|name| !name.is_empty())
    }

    fn check_names(&self, options: &Options<'_>) -> Result<(), EarlyExit> {
        let first = self.kinds[0];
        if matches!(first, EntityType::Brokers | EntityType::BrokerLoggers) {
            let mut named = self.names.iter().filter(|name| !name.is_empty());
            if let Some(invalid) = named.find(|name| name.parse::<i32>().is_err()) {
                return Err(EarlyExit::error(format!(
                    "The entity name for {} must be a valid integer broker id, but it is: {invalid}",
                    first.name()
                )));
            }
        }
        if first == EntityType::Ips
            && let Some(invalid) =
                self.names.iter().find(|name| !name.is_empty() && !resolves(name))
        {
            return Err(EarlyExit::error(format!(
                "The entity name for ips must be a valid IP or resolvable host, but it is: {invalid}"
            )));
        }
        if options.has("alter") {
            return Ok(());
        }
        if options.has("entity-default") && !self.kinds.iter().any(|kind| kind.has_defaults()) {
            return Err(EarlyExit::error(format!(
                "--entity-default must not be specified with --describe of {}",
                self.format_types()
            )));
        }
        if first == EntityType::BrokerLoggers && !self.has_name() {
            return Err(EarlyExit::error(format!(
                "An entity name must be specified with --describe of {}",
                self.format_types()
            )));
        }
        Ok(())
    }

    fn check_alter(&self, options: &Options<'_>) -> Result<(), EarlyExit> {
        if self.kinds.iter().any(|kind| kind.has_defaults()) {
            if self.names.is_empty() {
                return Err(EarlyExit::error(
                    "An entity-name or default entity must be specified with --alter of users, clients, \
                     brokers or ips",
                ));
            }
        } else if !self.has_name() {
            return Err(EarlyExit::error(format!(
                "An entity name must be specified with --alter of {}",
                self.format_types()
            )));
        }
        let added = options.has("add-config");
        let file = options.has("add-config-file");
        if added && file {
            return Err(EarlyExit::error(
                "Only one of --add-config or --add-config-file must be specified",
            ));
        }
        if !added && !file && !options.has("delete-config") {
            return Err(EarlyExit::error(
                "At least one of --add-config, --add-config-file, or --delete-config must be specified \
                 with --alter",
            ));
        }
        if self.kinds.len() != self.names.len() {
            return Err(EarlyExit::error("An entity name must be specified for every entity type"));
        }
        Ok(())
    }
}

/// Returns true for an IP address or a resolvable host name.
fn resolves(host: &str) -> bool {
    (host, 0).to_socket_addrs().is_ok_and(|mut addresses| addresses.next().is_some())
}

fn types(options: &Options<'_>) -> Result<Vec<String>, EarlyExit> {
    let mut types = options.values("entity-type").to_vec();
    let flags = NAMED.iter().chain(&DEFAULTS);
    types.extend(
        flags.filter(|(name, _)| options.has(name)).map(|(_, kind)| kind.name().to_owned()),
    );
    Ok(types)
}

fn names(options: &Options<'_>) -> Result<Vec<String>, EarlyExit> {
    let specified = options.in_order(&["entity-name", "entity-default"]);
    let mut names: Vec<String> =
        specified.into_iter().map(|(_, name)| name.unwrap_or_default().to_owned()).collect();
    for (name, _) in NAMED.iter().filter(|(name, _)| options.has(name)) {
        names.extend(options.value(name)?.map(str::to_owned));
    }
    names.extend(DEFAULTS.iter().filter(|(name, _)| options.has(name)).map(|_| String::new()));
    Ok(names)
}

fn find_duplicates(types: &[String]) -> Vec<&str> {
    let mut duplicates: Vec<&str> = Vec::new();
    for (index, name) in types.iter().enumerate() {
        if types[..index].contains(name) && !duplicates.contains(&name.as_str()) {
            duplicates.push(name);
        }
    }
    duplicates
}

fn kind(name: &str) -> Result<EntityType, EarlyExit> {
    EntityType::ALL.into_iter().find(|kind| kind.name() == name).ok_or_else(|| {
        // Match Kafka's order, which comes from a Java hash table.
        let mut known: Vec<&str> = EntityType::ALL.iter().map(|kind| kind.name()).collect();
        known.rotate_right(1);
        EarlyExit::error(format!(
            "Invalid entity type {name}, the entity type must be one of {} with a --bootstrap-server or \
             --bootstrap-controller argument",
            known.join(", ")
        ))
    })
}
