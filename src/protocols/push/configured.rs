//! Reads a configured subscription (RFC 8639, 2.5), and decides whether the agent can serve it.

use super::messages::PushEncoding;
use super::options::SubscriptionOptions;
use super::parameters::Parameters;
use super::refusal::{Reason, refusal};
use super::udp_notif::{DATAGRAM_BYTES_MAX, SEGMENT_BYTES_MIN, SEGMENT_BYTES_USUAL, Segmentation};
use core::net::IpAddr;
use quorate_model::base::time::EventTime;
use quorate_model::request::error::RequestError;
use quorate_model::request::events::subscriptions::{Definition, Part};
use quorate_model::state::input::invalid_value;
use quorate_model::state::server::Server;
use quorate_model::yang::json::print::object_text;
use quorate_model::yang::schema::{Schema, UDP_NOTIF};
use quorate_model::yang::tree::Container;

/// The lower half of the ids is for configured subscriptions (RFC 8639, 6).
pub const DYNAMIC_ID_BIT: u32 = 1 << 31;

/// The leafs of features that the agent lacks. The models of a device can enable them.
const UNSUPPORTED: [&str; 5] =
    ["dscp", "weighting", "dependency", "source-interface", "source-vrf"];
const UNSUPPORTED_IN_UDP: [&str; 2] = ["local-address", "local-port"];

/// A subscription that the agent can serve.
pub struct ConfiguredSubscription {
    pub options: SubscriptionOptions,
    /// True if each receiver first gets all stored events.
    pub replays: bool,
    pub receivers: Vec<Receiver>,
}

/// A receiver of a subscription.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Receiver {
    pub name: String,
    pub destination: Destination,
}

/// The transport and address of a receiver.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Destination {
    Udp(UdpDestination),
    Application {
        /// The identity in the leaf `transport`.
        transport: String,
        /// The entry of the receiver, as JSON.
        configuration: String,
    },
}

/// A receiver of UDP-notif.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UdpDestination {
    pub host: String,
    pub port: u16,
    pub source: Option<IpAddr>,
    pub segmentation: Segmentation,
}

impl ConfiguredSubscription {
    /// Reads a subscription of the datastore `root`.
    ///
    /// # Errors
    /// The agent cannot serve it.
    pub fn parse(
        server: &Server,
        root: &Container,
        definition: &Definition,
    ) -> Result<Self, RequestError> {
        let schema = &server.schema;
        let Definition { id, entry, receivers, .. } = definition;
        if *id >= DYNAMIC_ID_BIT {
            let message = format!("the ids from {DYNAMIC_ID_BIT} on are for dynamic subscriptions");
            return Err(invalid_value(message));
        }
        check_unsupported(schema, entry, &UNSUPPORTED)?;

        let input = Parameters::from_part(schema, entry);
        let encodings = [PushEncoding::Json, PushEncoding::Xml];
        if input.text("encoding").is_some_and(|it| encodings.iter().all(|own| own.identity() != it))
        {
            return Err(refusal(Reason::EncodingUnsupported, "use encode-json or encode-xml"));
        }

        // A stop-time in the past is not an error, because such a subscription stays in the configuration.
        let options = SubscriptionOptions::parse(server, root, input, &encodings, EventTime(0))?;
        let parse = |(receiver, instance): &(Part, Option<Part>)| {
            Receiver::parse(schema, entry, receiver, instance.as_ref())
        };
        Ok(Self {
            options,
            replays: entry.leaf(schema, "configured-replay").is_some(),
            receivers: receivers.iter().map(parse).collect::<Result<_, _>>()?,
        })
    }
}

impl Receiver {
    fn parse(
        schema: &Schema,
        subscription: &Part,
        receiver: &Part,
        instance: Option<&Part>,
    ) -> Result<Self, RequestError> {
        let name = receiver.leaf(schema, "name").unwrap_or_default().to_owned();
        let udp = instance.and_then(|instance| instance.container(schema, "udp-notif-receiver"));
        let is_udp = |transport: &str| transport.split_once(':') == Some((UDP_NOTIF, "udp-notif"));

        let destination =
            match (subscription.leaf(schema, "transport").filter(|it| !is_udp(it)), udp) {
                (None, Some(udp)) => {
                    Destination::Udp(UdpDestination::parse(schema, subscription, &udp)?)
                }
                (Some(transport), None) => Destination::Application {
                    transport: transport.to_owned(),
                    configuration: object_text(
                        schema,
                        Some(receiver.node),
                        receiver.content.as_ref(),
                    ),
                },
                (None, None) => {
                    return Err(invalid_value(format!(
                        "the receiver {name} has no address: let its receiver-instance-ref name an \
                     instance with a udp-notif-receiver, or set the transport of an application"
                    )));
                }
                (Some(transport), Some(_)) => {
                    return Err(invalid_value(format!(
                        "the receiver {name} is one for udp-notif, but the transport is {transport}"
                    )));
                }
            };
        Ok(Self { name, destination })
    }
}

impl UdpDestination {
    fn parse(schema: &Schema, subscription: &Part, udp: &Part) -> Result<Self, RequestError> {
        check_unsupported(schema, udp, &UNSUPPORTED_IN_UDP)?;
        let leaf = |name| udp.leaf(schema, name);

        let port = leaf("remote-port").and_then(|port| port.parse().ok()).filter(|port| *port > 0);
        let (Some(host), Some(port)) = (leaf("remote-address"), port) else {
            return Err(invalid_value(
                "its udp-notif-receiver needs a remote-address, and a remote-port other than 0",
            ));
        };

        let is_enabled = leaf("enable-segmentation") != Some("false");
        let usual = if is_enabled { SEGMENT_BYTES_USUAL } else { DATAGRAM_BYTES_MAX };
        let bytes_max =
            leaf("max-segment-size").and_then(|size| size.parse().ok()).unwrap_or(usual);
        if bytes_max < SEGMENT_BYTES_MIN {
            let error = invalid_value(format!("max-segment-size is at least {SEGMENT_BYTES_MIN}"));
            return Err(error.tagged(format!("{UDP_NOTIF}:unsupported-max-segment-size")));
        }

        let source = subscription.leaf(schema, "source-address").and_then(|it| it.parse().ok());
        if let (Some(source), Ok(remote)) = (&source, host.parse::<IpAddr>())
            && IpAddr::is_ipv4(source) != remote.is_ipv4()
        {
            return Err(invalid_value(format!("the source-address {source} cannot reach {host}")));
        }

        Ok(Self {
            host: host.to_owned(),
            port,
            source,
            segmentation: Segmentation { bytes_max: bytes_max.min(DATAGRAM_BYTES_MAX), is_enabled },
        })
    }
}

/// Refuses the leafs that would have no effect.
fn check_unsupported(
    schema: &Schema,
    part: &Part,
    unsupported: &[&str],
) -> Result<(), RequestError> {
    let is_set = |name: &&&str| part.leaf(schema, name).is_some_and(|value| value != "0");
    match unsupported.iter().find(is_set) {
        Some(name) => {
            Err(RequestError::not_supported(format!("{name} is not supported: leave it out")))
        }
        None => Ok(()),
    }
}
