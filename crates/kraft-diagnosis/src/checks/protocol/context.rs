//! The input of the protocol checks, and the words that they share.

use kraft_protocol::schema;
use kraft_protocol::schema::ApiVersion;
use kraft_protocol::util::{Direction, Endpoint};
use kraft_state::facts::ClientKey;
use kraft_state::{Connection, State};

use crate::checks::words::{a_client, the_client};
use crate::{Sentence, say};

/// The parties and the header of a PDU that is checked.
#[derive(Clone, Copy, Debug)]
pub struct CheckedPdu<'a> {
    /// Whether the PDU is a request or a response.
    pub direction: Direction,
    /// The API key and version. `None` if the PDU ends before them, or if it is a response without a request.
    pub api: Option<ApiVersion>,
    /// The sender of the request.
    pub client: ClientKey,
    /// The sender of the response.
    pub server: Endpoint,
    /// The connection. For a response, the request is no longer in flight.
    pub connection: &'a Connection,
    /// The state before the PDU.
    pub state: &'a State,
}

impl CheckedPdu<'_> {
    /// The API version, or -1 if it is unknown.
    pub(super) fn version(&self) -> i16 {
        self.api.map_or(-1, |api| api.version)
    }

    /// `Produce v7`, or `API key 768`.
    pub(super) fn api_words(&self) -> Sentence {
        let Some(ApiVersion { key, version }) = self.api else {
            return say!("Kafka");
        };
        match schema::api(key) {
            Some(api) => say!("{api} v{version}", api = api.name, version),
            None => say!("API key {key}", key),
        }
    }

    /// `Client shop sent Produce v7`, or `10.0.0.1:9092 sent client shop a Fetch v11 response`.
    pub(super) fn sent(&self) -> Sentence {
        let message = self.api_words();
        match self.direction {
            Direction::Request => say!("{who} sent {message}", who = the_client(self.client), message),
            Direction::Response => say!(
                "{server} sent {client} a {message} response",
                server = self.server,
                client = a_client(self.client),
                message
            ),
        }
    }
}
