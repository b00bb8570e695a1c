//! Parses `listeners`, `advertised.listeners` and the protocol map, and checks that they are
//! consistent.

use std::cell::LazyCell;
use std::fmt;

use ottla_http_server::StartError;
use ottla_metadata::config::{BrokerSetting, List, ServerConfig, broker};

use super::host::HostNetwork;
use super::loopback::Controllers;
use crate::authentication::SecurityProtocol;
use crate::authentication::protocol::ProtocolMap;
use crate::config::has_role;

/// A listener address in the form `NAME://host:port`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoint {
    /// Listener name, in uppercase.
    pub name: String,
    /// An empty host means all interfaces.
    pub host: String,
    /// Port 0 means any free port.
    pub port: u16,
    /// The listener's security protocol.
    pub protocol: SecurityProtocol,
}

impl fmt::Display for Endpoint {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.contains(':') {
            write!(formatter, "{}://[{}]:{}", self.name, self.host, self.port)
        } else {
            write!(formatter, "{}://{}:{}", self.name, self.host, self.port)
        }
    }
}

/// The endpoints that a node binds and advertises.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Endpoints {
    /// Listeners that serve the broker's APIs.
    pub broker: Vec<Endpoint>,
    /// Listeners that serve the controller's APIs.
    pub controller: Vec<Endpoint>,
    /// Endpoints for clients, one for each broker listener; port 0 stands for the bound port.
    pub advertised: Vec<Endpoint>,
    /// Controller endpoints advertised to other nodes, one per controller listener; port 0 stands
    /// for the bound port.
    pub advertised_controller: Vec<Endpoint>,
    /// Name of the inter-broker listener.
    pub inter_broker: String,
}

impl Endpoints {
    /// Parses and validates the configured endpoints.
    ///
    /// # Errors
    /// An entry is malformed or inconsistent. The hint suggests a fix.
    pub fn from_config(
        config: &ServerConfig,
        network: &dyn HostNetwork,
    ) -> Result<Self, StartError> {
        let protocols = ProtocolMap::new(config)?;
        let all = parse_all(config, broker::LISTENERS, &protocols)?;
        let controller_names: Vec<String> =
            config.list(broker::CONTROLLER_LISTENER_NAMES).iter().map(|name| upper(name)).collect();
        check_unique(&all, "listeners")?;
        let is_controller = |endpoint: &Endpoint| controller_names.contains(&endpoint.name);
        let (controller, broker): (Vec<_>, Vec<_>) = all.into_iter().partition(is_controller);
        let mut advertised_controller = advertised_controller(config, &controller, &protocols)?;
        let controllers = Controllers::from_config(config)?;
        // The lookup can be slow, so it runs at most once and only when needed.
        let listeners = controller.clone();
        let own_name = LazyCell::new(|| controllers.name_to_advertise(&listeners, network));
        fill_in_hostname(&mut advertised_controller, || (*own_name).clone());
        if !has_role(config, "broker") {
            if controller.is_empty() {
                return Err(StartError::config("listeners", "has no listener for the controller")
                    .hint(
                        "add controller.listener.names=CONTROLLER, and CONTROLLER://:9093 here",
                    ));
            }
            controllers.check_advertised(advertised_controller.first(), None, network)?;
            let advertised = Vec::new();
            let inter_broker = String::new();
            return Ok(Self {
                broker,
                controller,
                advertised,
                advertised_controller,
                inter_broker,
            });
        }
        if broker.is_empty() {
            return Err(StartError::config("listeners", "has no listener for the broker")
                .hint("add one, for example PLAINTEXT://:9092"));
        }
        let mut advertised = advertised(config, &broker, &controller_names, &protocols)?;
        fill_in_hostname(&mut advertised, || (*own_name).clone());
        let inter_broker = inter_broker(config, &advertised)?;
        let for_brokers = advertised.iter().find(|endpoint| endpoint.name == inter_broker);
        controllers.check_advertised(advertised_controller.first(), for_brokers, network)?;
        Ok(Self { broker, controller, advertised, advertised_controller, inter_broker })
    }
}

fn advertised(
    config: &ServerConfig,
    broker: &[Endpoint],
    controller_names: &[String],
    protocols: &ProtocolMap,
) -> Result<Vec<Endpoint>, StartError> {
    let key = broker::ADVERTISED_LISTENERS.name();
    let mut configured = parse_all(config, broker::ADVERTISED_LISTENERS, protocols)?;
    configured.retain(|endpoint| !controller_names.contains(&endpoint.name));
    for endpoint in &configured {
        if matches!(endpoint.host.as_str(), "0.0.0.0" | "::") {
            return Err(StartError::config(
                key,
                format!("{endpoint} can't be reached by a client"),
            )
            .hint("specify a host name or address that clients can connect to"));
        }
        if !broker.iter().any(|listener| listener.name == endpoint.name) {
            return Err(StartError::config(key, format!("{} is not in listeners", endpoint.name))
                .hint("advertise only listener names that appear in listeners"));
        }
    }
    if configured.is_empty() {
        configured = broker.to_vec();
    }
    Ok(configured)
}

/// Returns each controller endpoint from `advertised.listeners`, falling back to `listeners`.
fn advertised_controller(
    config: &ServerConfig,
    controller: &[Endpoint],
    protocols: &ProtocolMap,
) -> Result<Vec<Endpoint>, StartError> {
    let configured = parse_all(config, broker::ADVERTISED_LISTENERS, protocols)?;
    let advertised = |listener: &Endpoint| {
        let named = configured.iter().find(|endpoint| endpoint.name == listener.name);
        named.unwrap_or(listener).clone()
    };
    Ok(controller.iter().map(advertised).collect())
}

/// Fills in this machine's hostname for endpoints without a host, as Kafka does.
fn fill_in_hostname(endpoints: &mut [Endpoint], own_name: impl Fn() -> String) {
    for endpoint in endpoints {
        if matches!(endpoint.host.as_str(), "" | "0.0.0.0" | "::") {
            endpoint.host = own_name();
        }
    }
}

/// Returns the name of the inter-broker listener, which is either configured explicitly or named
/// after the security protocol. It must be advertised so that other brokers can find it.
fn inter_broker(config: &ServerConfig, advertised: &[Endpoint]) -> Result<String, StartError> {
    let by_name = broker::INTER_BROKER_LISTENER_NAME;
    let by_protocol = broker::SECURITY_INTER_BROKER_PROTOCOL;
    let named = config.text(by_name).map(upper);
    let protocol =
        config.text(by_protocol).filter(|_| config.is_configured(by_protocol)).map(upper);
    let is_known = |name: &str| advertised.iter().any(|endpoint| endpoint.name == name);
    match (named, protocol) {
        (Some(_), Some(_)) => {
            let detail = format!("Only one of {by_name} and {by_protocol} should be set.");
            Err(StartError::config(by_name.name(), detail).hint(format!("remove {by_protocol}")))
        }
        (Some(name), None) if is_known(&name) => Ok(name),
        (Some(name), None) => {
            Err(StartError::config(by_name.name(), format!("{name} is not in listeners"))
                .hint("specify one of the broker's listeners"))
        }
        (None, Some(protocol)) if is_known(&protocol) => Ok(protocol),
        (None, Some(protocol)) => {
            let detail = format!("there is no listener with the name {protocol}");
            Err(StartError::config(by_protocol.name(), detail)
                .hint(format!("set {by_name} to the listener that other brokers use instead")))
        }
        (None, None) if is_known("PLAINTEXT") => Ok("PLAINTEXT".to_owned()),
        (None, None) => Ok(advertised[0].name.clone()),
    }
}

fn check_unique(endpoints: &[Endpoint], key: &str) -> Result<(), StartError> {
    for (at, endpoint) in endpoints.iter().enumerate() {
        let earlier = &endpoints[..at];
        if earlier.iter().any(|other| other.name == endpoint.name) {
            return Err(StartError::config(key, format!("{} is listed twice", endpoint.name))
                .hint("each listener needs a unique name"));
        }
        let same_port = |other: &&Endpoint| other.port == endpoint.port && endpoint.port != 0;
        if let Some(other) = earlier.iter().find(same_port)
            && other.host == endpoint.host
        {
            let detail = format!("{other} and {endpoint} share a port");
            return Err(StartError::config(key, detail).hint("give each listener its own port"));
        }
    }
    Ok(())
}

fn parse_all(
    config: &ServerConfig,
    setting: BrokerSetting<List>,
    protocols: &ProtocolMap,
) -> Result<Vec<Endpoint>, StartError> {
    let parsed = config.list(setting).into_iter().map(|entry| {
        let (name, host, port) = parse(&entry).ok_or_else(|| {
            StartError::config(setting.name(), format!("{entry} is not an endpoint"))
                .hint("use NAME://host:port, for example PLAINTEXT://localhost:9092")
        })?;
        let protocol = protocols.protocol_for(&name)?;
        Ok(Endpoint { name, host, port, protocol })
    });
    parsed.collect()
}

/// Parses `NAME://host:port`; the host may be empty or a bracketed IPv6 address.
fn parse(entry: &str) -> Option<(String, String, u16)> {
    let (name, address) = entry.trim().split_once("://")?;
    let (host, port) = address.rsplit_once(':')?;
    let host = host.strip_prefix('[').and_then(|host| host.strip_suffix(']')).unwrap_or(host);
    let valid_name =
        !name.is_empty() && name.chars().all(|c| c.is_ascii_alphanumeric() || "_-.".contains(c));
    let port: u16 = port.parse().ok()?;
    valid_name.then(|| (upper(name), host.to_owned(), port))
}

fn upper(name: &str) -> String {
    name.trim().to_ascii_uppercase()
}

#[cfg(test)]
mod tests {
    use ottla_connection::Tcp;
    use ottla_metadata::config::properties;

    use super::*;

    fn endpoints(file: &str) -> Result<Endpoints, StartError> {
        let (config, _) = ServerConfig::new(properties::parse(file)).expect("valid values");
        Endpoints::from_config(&config, &Tcp)
    }

    #[test]
    fn listeners_are_split_into_broker_and_controller() {
        let read = endpoints(
            "listeners=PLAINTEXT://127.0.0.1:9092,EXTERNAL://:9094,CONTROLLER://[::1]:9093\n\
             controller.listener.names=CONTROLLER\n\
             advertised.listeners=PLAINTEXT://localhost:9092,EXTERNAL://broker.test:19094\n\
             listener.security.protocol.map=PLAINTEXT:PLAINTEXT,external:PLAINTEXT\n",
        )
        .expect("valid");
        let shown = |all: &[Endpoint]| all.iter().map(ToString::to_string).collect::<Vec<_>>();
        assert_eq!(shown(&read.broker), ["PLAINTEXT://127.0.0.1:9092", "EXTERNAL://:9094"]);
        assert_eq!(shown(&read.controller), ["CONTROLLER://[::1]:9093"]);
        assert_eq!(
            shown(&read.advertised),
            ["PLAINTEXT://localhost:9092", "EXTERNAL://broker.test:19094"]
        );
        assert_eq!(read.inter_broker, "PLAINTEXT");
    }

    #[test]
    fn listeners_have_protocols_and_one_is_for_brokers() {
        let listeners = "listeners=SASL_SSL://h:1,PLAINTEXT://h:2,A://h:3\n\
                         listener.security.protocol.map=A:SSL,SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT\n";
        for (more, inter_broker) in [
            ("", "PLAINTEXT"),
            ("inter.broker.listener.name=a", "A"),
            ("security.inter.broker.protocol=SASL_SSL", "SASL_SSL"),
        ] {
            let read = endpoints(&format!("{listeners}{more}")).expect(more);
            assert_eq!(read.inter_broker, inter_broker);
            let protocols: Vec<_> = read.broker.iter().map(|each| each.protocol.code()).collect();
            assert_eq!(protocols, [3, 0, 1]);
        }
        assert_eq!(endpoints("listeners=SSL://h:1").expect("valid").inter_broker, "SSL");
    }

    #[test]
    fn endpoints_without_a_host_advertise_the_canonical_name() {
        for file in [
            "listeners=PLAINTEXT://:9092",
            "listeners=PLAINTEXT://h:1\nadvertised.listeners=PLAINTEXT://:9092",
        ] {
            let advertised = endpoints(file).expect("valid").advertised;
            let expected = format!("PLAINTEXT://{}:9092", Tcp.host_name());
            assert_eq!(advertised[0].to_string(), expected, "{file}");
        }
    }

    #[test]
    fn contradictory_listeners_are_rejected_with_a_hint() {
        let cases = [
            ("listeners=localhost:9092", "is not an endpoint"),
            ("listeners=PLAINTEXT://h:70000", "is not an endpoint"),
            ("listeners=A://h:1", "No security protocol defined for listener A"),
            (
                "inter.broker.listener.name=PLAINTEXT\nsecurity.inter.broker.protocol=PLAINTEXT",
                "Only one of inter.broker.listener.name and security.inter.broker.protocol",
            ),
            ("security.inter.broker.protocol=SSL", "no listener with the name SSL"),
            ("listeners=PLAINTEXT://h:1,PLAINTEXT://h:2", "is listed twice"),
            (
                "listeners=PLAINTEXT://h:1,B://h:1\nlistener.security.protocol.map=B:PLAINTEXT,PLAINTEXT:PLAINTEXT",
                "share a port",
            ),
            (
                "listeners=PLAINTEXT://h:1\nadvertised.listeners=PLAINTEXT://0.0.0.0:1",
                "can't be reached",
            ),
            ("listeners=PLAINTEXT://h:1\nadvertised.listeners=SSL://a:1", "is not in listeners"),
            ("inter.broker.listener.name=X", "is not in listeners"),
            ("listeners=C://h:1\ncontroller.listener.names=C", "has no listener for the broker"),
        ];
        for (file, detail) in cases {
            let error = endpoints(file).expect_err(file);
            assert!(error.to_string().contains(detail), "{file}: {error}");
            assert!(error.hint.is_some(), "{file}");
        }
    }
}
