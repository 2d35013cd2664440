//! Finds the connection and the time of each message, and the request of each response.

use std::collections::VecDeque;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use foldhash::HashMap;
use kraft_protocol::encode::{EncodeError, MessageJson};
use kraft_protocol::schema::{Api, CONTROLLER_APIS};
use kraft_protocol::util::Direction;
use time::OffsetDateTime;

/// The addresses for lines without any. They are reserved for documentation (RFC 5737).
const CLIENT: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1)), 50_000);
const BROKER: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::new(192, 0, 2, 2)), 9092);
const CONTROLLER: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::new(192, 0, 2, 3)), 9093);

/// The time of a first line without one: the start of 2026.
const START: Duration = Duration::from_secs(1_767_225_600);
/// The time between a line without one and the line before it.
const STEP: Duration = Duration::from_millis(1);
/// The number of requests that are remembered for a connection.
const MAX_PENDING: usize = 10_000;

/// The client and the server of a connection.
pub(super) type Endpoints = [SocketAddr; 2];

/// How a message gets into a capture.
pub(super) struct Route {
    pub(super) endpoints: Endpoints,
    pub(super) direction: Direction,
    /// The time since 1970.
    pub(super) time: Duration,
}

#[derive(Clone, Copy)]
struct Request {
    api: &'static Api,
    version: i16,
    correlation_id: i32,
}

#[derive(Default)]
struct Conversation {
    /// The requests without a response, oldest first.
    pending: VecDeque<Request>,
    next_correlation_id: i32,
}

/// The state of all connections.
#[derive(Default)]
pub(super) struct Conversations {
    all: HashMap<Endpoints, Conversation>,
    /// The connection of the latest request.
    latest: Option<Endpoints>,
    time: Option<Duration>,
}

impl Conversations {
    /// Gives a response what it omits from its request. For a capture, that request has to exist, and to fit.
    pub(super) fn place(&mut self, message: &mut MessageJson, is_capture: bool) -> Result<Route, EncodeError> {
        let endpoints = match message.direction {
            Direction::Request => self.add_request(message, is_capture),
            Direction::Response => self.answer(message, is_capture)?,
        };
        if is_capture && (endpoints[0].is_ipv4() != endpoints[1].is_ipv4() || endpoints[0] == endpoints[1]) {
            return Err(EncodeError::new(
                "needs a source and a destination that differ, and are both IPv4 or both IPv6",
            ));
        }
        Ok(Route {
            endpoints,
            direction: message.direction,
            time: self.advance(message.time)?,
        })
    }

    fn add_request(&mut self, message: &mut MessageJson, is_capture: bool) -> Endpoints {
        let is_for_controller = message
            .api
            .is_some_and(|api| CONTROLLER_APIS.contains(&api.request.key));
        let server = if is_for_controller { CONTROLLER } else { BROKER };
        let endpoints = [message.source.unwrap_or(CLIENT), message.destination.unwrap_or(server)];
        let conversation = self.all.entry(endpoints).or_default();
        // Wireshark's built-in dissector pairs the messages of a connection by their ids alone.
        let default_id = if is_capture {
            conversation.next_correlation_id
        } else {
            0
        };
        let correlation_id = *message.correlation_id.get_or_insert(default_id);
        conversation.next_correlation_id = correlation_id.wrapping_add(1);
        if conversation.pending.len() == MAX_PENDING {
            conversation.pending.pop_front();
        }
        if let Some(api) = message.api
            && !(is_capture && message.is_one_way())
        {
            conversation.pending.push_back(Request {
                api,
                version: message.version.unwrap_or(api.versions().last),
                correlation_id,
            });
        }
        self.latest = Some(endpoints);
        endpoints
    }

    fn answer(&mut self, response: &mut MessageJson, is_capture: bool) -> Result<Endpoints, EncodeError> {
        let defaults = [[CLIENT, BROKER], [CLIENT, CONTROLLER]];
        for [client, server] in self.latest.into_iter().chain(defaults) {
            let endpoints = [
                response.destination.unwrap_or(client),
                response.source.unwrap_or(server),
            ];
            let Some(request) = self.take_request(endpoints, response) else {
                continue;
            };
            let api = *response.api.get_or_insert(request.api);
            let version = *response.version.get_or_insert(request.version);
            response.correlation_id = Some(request.correlation_id);
            if is_capture && version != request.version {
                let text = format!("is {version}, but the request is {} v{}", api.name, request.version);
                return Err(EncodeError::of_key("api_version", text));
            }
            return Ok(endpoints);
        }
        if is_capture {
            return Err(EncodeError::new(
                "is a response, but no request with its addresses, its API and its correlation id is waiting. With Acks 0, the \
                 default, Produce gets no response. Add the request, or drop such lines as in docs/messages.md",
            ));
        }
        Ok(defaults[0])
    }

    /// Removes the oldest request that fits a response. A server responds in order, so those before it will get no response.
    fn take_request(&mut self, endpoints: Endpoints, response: &MessageJson) -> Option<Request> {
        let pending = &mut self.all.get_mut(&endpoints)?.pending;
        let index = pending.iter().position(|request| {
            response.api.is_none_or(|api| api == request.api)
                && response.correlation_id.is_none_or(|id| id == request.correlation_id)
        })?;
        pending.drain(..=index).next_back()
    }

    /// The time of the next message. It never goes back, or TCP would seem to reorder packets.
    fn advance(&mut self, given: Option<OffsetDateTime>) -> Result<Duration, EncodeError> {
        let time = match given {
            Some(time) => {
                let seconds = u32::try_from(time.unix_timestamp());
                let seconds = seconds.map_err(|_| EncodeError::of_key("time", "must be between 1970 and 2105"))?;
                Duration::new(seconds.into(), time.nanosecond()).max(self.time.unwrap_or_default())
            }
            None => self.time.map_or(START, |previous| previous + STEP),
        };
        Ok(*self.time.insert(time))
    }
}
