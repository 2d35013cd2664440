//! The steps from a server's address to the first request that it serves, and the words for one that fails.

use kraft_net::{DnsKind, IcmpError};
use kraft_protocol::util::{Endpoint, FrameRef, Name, NameTable};
use kraft_state::{LookupSeries, Occurrences};

use crate::{
    Argument, Component, ConnectionOutcome, Extent, Failure, Finalizer, JoinStep, Rule, Sentence, api_name, rules, say,
};

rules! {
    /// Fires when DNS lookups of an advertised host name fail or go unanswered, or, with undecrypted TLS, a name first
    /// looked up right after a server's response keeps failing to resolve. Kubernetes and Docker can remove a broker's
    /// name while it is down.
    problem UNKNOWN_HOST = "unknown_host", "Broker's host name does not resolve";
    /// Fires when a SYN to a server that is or may be Kafka gets a reset or an ICMP error, or is retransmitted because
    /// nothing responds. This is expected while a server starts or restarts, and may be harmless for a spare address in
    /// `bootstrap.servers`.
    problem CANNOT_CONNECT = "cannot_connect", "Connection attempts fail", outage;
    /// Fires when a client repeats its SYN although the capture shows the server's SYN-ACK, instead of completing the
    /// TCP handshake. A single lost SYN-ACK does this, too, and only delays the connection.
    problem HANDSHAKE_INCOMPLETE = "handshake_incomplete", "Client does not complete the TCP handshake", outage;
    /// Fires when either side ends a TLS handshake with an alert, or closes the connection partway through it, at a
    /// server that is or may be Kafka. A TLS scanner, or a client that exits during the handshake, can also trigger it.
    problem HANDSHAKE_FAILED = "handshake_failed", "TLS handshake fails";
    /// Fires when a client closes a new connection after its ApiVersions request has got UNSUPPORTED_VERSION, and is not
    /// served by that server afterwards. Some clients reconnect in order to retry with an older version, which is normal.
    problem API_VERSIONS_ABANDONED = "api_versions_abandoned", "Client does not get past a rejected ApiVersions request";
    /// Fires when clients on one host repeatedly close new connections to a server during SASL authentication, at a
    /// point where it is their turn to send the next token.
    problem SASL_ABANDONED = "sasl_abandoned", "Client keeps abandoning SASL authentication";
    /// Fires when the server on a connection that is decoded as Kafka sends a TLS record or an HTTP response in place
    /// of a Kafka response.
    problem FOREIGN_RESPONSE = "foreign_response", "Server responds in another protocol";
    /// Fires when a server closes a new connection during SASL authentication, or instead of responding to the TLS
    /// ClientHello, ApiVersions, the first bootstrap or controller request, or other first bytes. With undecrypted TLS,
    /// a prompt close within the first few exchanges counts. A server that is shutting down does this, too.
    problem CLOSED_EARLY = "closed_early", "Server closes new connections during setup or at their first request";
    /// Fires when a client closes a new connection after waiting too long for the server during the TLS handshake,
    /// ApiVersions, SASL authentication, or its first regular request. It also fires when a TLS ClientHello has long
    /// been unanswered at the end of the capture.
    problem NO_FIRST_RESPONSE = "no_first_response", "First request on a connection gets no response", outage;
}

/// A step of a client, or of a broker on its way to a controller. They come in this order, and some may be left out.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Step {
    /// The lookup of the host name at the DNS server `resolver`.
    Resolve {
        resolver: Name,
        result: DnsKind,
    },
    /// The TCP handshake.
    Connect,
    /// The TLS handshake, until the server's first record.
    ClientHello,
    /// The rest of the TLS handshake.
    TlsHandshake,
    /// A part of the TLS handshake for which the server has kept the client waiting.
    LateHandshake,
    ApiVersions,
    /// The ApiVersions request in an older version, which is due after UNSUPPORTED_VERSION (KIP-511).
    ApiVersionsRetry,
    /// SASL authentication, as far as it is up to the server.
    Sasl,
    /// A SASL token that the client has to send.
    SaslToken,
    /// The first regular request, such as Metadata or BrokerRegistration, by its API key.
    Request(i16),
    /// One of the first requests on a connection that cannot be decrypted.
    EncryptedRequest,
    /// One of the first responses on such a connection.
    EncryptedResponse,
    /// First bytes that are no Kafka request, such as a PROXY protocol header.
    OtherData,
}

impl Step {
    /// The step of joining to which this belongs, if the client is a node.
    const fn of_node(self) -> Option<JoinStep> {
        match self {
            Step::Resolve { .. } => Some(JoinStep::Resolving),
            Step::Connect | Step::ApiVersions | Step::ApiVersionsRetry => Some(JoinStep::Connecting),
            Step::ClientHello | Step::TlsHandshake | Step::LateHandshake => Some(JoinStep::Tls),
            Step::Sasl | Step::SaslToken => Some(JoinStep::Sasl),
            Step::Request(key) => JoinStep::of_api(key),
            Step::EncryptedRequest | Step::EncryptedResponse | Step::OtherData => None,
        }
    }

    /// The point at which a connection ends in this step, such as `during SASL authentication`.
    pub(super) fn when(self) -> Sentence {
        match self {
            Step::Resolve { .. } | Step::Connect => say!("before it was established"),
            Step::ClientHello => say!("before any response to the TLS ClientHello"),
            Step::TlsHandshake => say!("during the TLS handshake"),
            Step::LateHandshake => say!("after waiting for the server in the TLS handshake"),
            Step::ApiVersions => say!("before any response to ApiVersions"),
            Step::ApiVersionsRetry => say!("after UNSUPPORTED_VERSION in the ApiVersions response"),
            Step::Sasl => say!("during SASL authentication"),
            Step::SaslToken => say!("instead of sending its next SASL token"),
            Step::Request(key) => say!("before any response to {api}", api = api_name(key)),
            Step::OtherData => say!("before any response"),
            Step::EncryptedRequest => say!("on one of its first encrypted requests"),
            Step::EncryptedResponse => say!("after its first encrypted responses"),
        }
    }
}

/// How a step ends without success.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum Ending {
    ByServer,
    ByClient,
    /// The client is left waiting.
    Unanswered,
    /// An ICMP error says that the SYN was not delivered.
    Unreachable(IcmpError),
    /// The server responds, but not in Kafka's protocol.
    OtherProtocol,
}

impl Ending {
    /// The ending by one of the two sides.
    pub(super) const fn by(is_client: bool) -> Ending {
        if is_client { Ending::ByClient } else { Ending::ByServer }
    }
}

/// How far an attempt to reach a server has got.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct FailedStep {
    pub(super) step: Step,
    pub(super) ending: Ending,
}

/// Rewords the episodes whose connections have failed in different ways. The count covers all
/// outcomes, so a text that names only one would be wrong.
pub(super) fn at_end(out: &mut Finalizer) {
    out.restate(&[&CANNOT_CONNECT], |episode, _| match episode.component {
        Component::Endpoint { client_host, server } if episode.has_mixed_failures => {
            let text = say!(
                "{host} failed to connect to {server} ({often}): it got an error (RST or ICMP) or no response",
                host = Argument::Party(client_host),
                server,
                often = Extent::HowOften
            );
            episode.failure.words_with(text)
        }
        _ => None,
    });
}

impl FailedStep {
    pub(super) const fn new(step: Step, ending: Ending) -> FailedStep {
        FailedStep { step, ending }
    }

    /// The step of DNS lookups that fail.
    pub(super) fn of_lookups(lookups: &LookupSeries, names: &NameTable) -> FailedStep {
        let resolver = names.host(lookups.resolver);
        let result = lookups.kind;
        let ending = if result == DnsKind::Query {
            Ending::Unanswered
        } else {
            Ending::ByServer
        };
        FailedStep::new(Step::Resolve { resolver, result }, ending)
    }

    /// A series of such attempts that the state has counted. It stays apart from the episodes of single ones.
    pub(super) fn failures(self, host: Name, server: Endpoint, seen: Occurrences) -> Failure {
        let mut failure = self.failure(host, server, seen.last).since(seen.first);
        failure.attempts = seen.count;
        failure.separate_for(seen.first.frame)
    }

    /// One such attempt of a client on `host`. Each step has its own episode, so that the count in its words is true.
    pub(super) fn failure(self, host: Name, server: Endpoint, at: FrameRef) -> Failure {
        let (symptom, outcome) = self.symptom_and_outcome();
        let mut failure = Failure::new(symptom, at)
            .saying(self.observation(Argument::Party(host), server), self.remedy())
            .outcome(outcome);
        failure.step = self.step.of_node();
        // A host that restarts is silent, and then refuses connections. That is one outage.
        if self.step == Step::Connect {
            failure
        } else {
            failure.separate_for(self)
        }
    }

    fn symptom_and_outcome(self) -> (&'static Rule, ConnectionOutcome) {
        match (self.step, self.ending) {
            (_, Ending::OtherProtocol) => (&FOREIGN_RESPONSE, ConnectionOutcome::Rejected),
            (_, Ending::Unreachable(error)) => (&CANNOT_CONNECT, ConnectionOutcome::Unreachable(error)),
            (Step::Resolve { .. }, _) => (&UNKNOWN_HOST, ConnectionOutcome::NotResolved),
            (Step::Connect, Ending::ByServer) => (&CANNOT_CONNECT, ConnectionOutcome::Refused),
            (Step::Connect, Ending::Unanswered) => (&CANNOT_CONNECT, ConnectionOutcome::NoResponse),
            (Step::Connect, Ending::ByClient) => (&HANDSHAKE_INCOMPLETE, ConnectionOutcome::Incomplete),
            (Step::TlsHandshake, _) => (&HANDSHAKE_FAILED, ConnectionOutcome::TlsFailed),
            (Step::ApiVersionsRetry, Ending::ByClient) => (&API_VERSIONS_ABANDONED, ConnectionOutcome::Rejected),
            (Step::SaslToken, _) => (&SASL_ABANDONED, ConnectionOutcome::Closed),
            (_, Ending::ByServer) => (&CLOSED_EARLY, ConnectionOutcome::Closed),
            (_, Ending::ByClient | Ending::Unanswered) => (&NO_FIRST_RESPONSE, ConnectionOutcome::NoResponse),
        }
    }

    fn observation(self, host: Argument, server: Endpoint) -> Sentence {
        let often = Extent::HowOften;
        let when = self.step.when();
        match (self.step, self.ending) {
            (_, Ending::OtherProtocol) => say!(
                "{server} responded to {host} in another protocol {often}",
                server,
                host,
                often
            ),
            (_, Ending::Unreachable(error)) => describe_icmp_error(host, server, error),
            (Step::Resolve { resolver, result }, _) => describe_lookup(host, server.host, resolver, result),
            (Step::Connect, Ending::ByServer) => {
                say!(
                    "{server} refused a connection from {host} ({often})",
                    server,
                    host,
                    often
                )
            }
            (Step::Connect, Ending::Unanswered) => say!(
                "{host} cannot connect to {server}: it retried an unanswered SYN {often}",
                host,
                server,
                often
            ),
            (Step::Connect, Ending::ByClient) => say!(
                "{host} repeated its SYN to {server} after the SYN-ACK {often}, without completing the connection",
                host,
                server,
                often
            ),
            (Step::TlsHandshake, ending) => say!(
                "The TLS handshake between {host} and {server} failed {often}: the {side} ended it",
                host,
                server,
                often,
                side = if ending == Ending::ByClient { "client" } else { "server" }
            ),
            (_, Ending::ByServer) => say!(
                "{server} closed a new connection from {host} {when} ({often})",
                server,
                host,
                when,
                often
            ),
            (_, Ending::ByClient) => say!(
                "{host} gave up on a new connection to {server} {when} ({often})",
                host,
                server,
                when,
                often
            ),
            (_, Ending::Unanswered) => say!(
                "A new connection from {host} to {server} is stuck {when}",
                host,
                server,
                when
            ),
        }
    }

    /// Where to look, if no cause is known.
    pub(super) const fn remedy(self) -> &'static str {
        match (self.step, self.ending) {
            (_, Ending::OtherProtocol) => "Check the address, and compare `security.protocol` with the listener",
            (_, Ending::Unreachable(IcmpError::PortUnreachable | IcmpError::Prohibited)) => {
                "Check the firewall of the host that sends the ICMP error. In Kubernetes, also check that the Service has \
                 a ready pod"
            }
            (_, Ending::Unreachable(_)) => {
                "Check that the host is running and still has this address, and check the route to it"
            }
            (Step::Resolve { .. }, Ending::Unanswered) => {
                "Check that this DNS server is running, and that firewalls and network policies allow port 53"
            }
            (Step::Resolve { .. }, _) => "Check the spelling of the name, and its DNS record",
            (Step::Connect, Ending::ByServer) => {
                "Check that the server is running, and that it listens on this address"
            }
            (Step::Connect, Ending::Unanswered) => {
                "Check that the server is running, and check firewalls, NATs and routes in both directions"
            }
            (Step::Connect, Ending::ByClient) => {
                "The SYN-ACK does not arrive, or comes from a different address than the client connected to. Check the return route and any NAT"
            }
            (Step::TlsHandshake, Ending::ByClient) => {
                "See the client log. Check its truststore, and the names and dates in the certificate"
            }
            (Step::TlsHandshake, _) => "See the logs of the server and of any proxy in between",
            (Step::LateHandshake, _) => "Check the server's load and its log, and the network in between",
            (Step::ClientHello, _) => "Check that this listener uses TLS, and see the server log",
            (Step::ApiVersions, Ending::ByServer) => "Find out which program listens there, and see its log",
            (Step::Sasl, Ending::ByServer) => "See the server log",
            (Step::ApiVersionsRetry, Ending::ByClient) => {
                "The client has to retry with an older version of ApiVersions. See its log, and its Kafka version setting"
            }
            (Step::SaslToken, _) => "See the client log",
            (Step::Sasl, _) => {
                "Check the server's load, and the service that verifies credentials (LDAP, OAuth, Kerberos)"
            }
            (Step::EncryptedRequest | Step::EncryptedResponse, _) => {
                "See the server log, and compare the SASL settings with the listener"
            }
            _ => "See the server log",
        }
    }
}

/// Whether a failure is that of a ClientHello without a response, however it has ended.
pub(super) fn is_at_client_hello(failure: &Failure) -> bool {
    let endings = [Ending::ByServer, Ending::ByClient, Ending::Unanswered];
    endings
        .into_iter()
        .any(|ending| failure.is_for(FailedStep::new(Step::ClientHello, ending)))
}

fn describe_lookup(host: Argument, name: Name, resolver: Name, result: DnsKind) -> Sentence {
    let reason = match result {
        DnsKind::Query => "has no response in the capture",
        DnsKind::NxDomain => "says that the name does not exist",
        DnsKind::NoAddress => "has no address for it",
        _ => "responds with an error",
    };
    say!(
        "{host} failed to resolve {name} ({often}): the DNS server {resolver} {reason}",
        host,
        name,
        often = Extent::HowOften,
        resolver,
        reason
    )
}

fn describe_icmp_error(host: Argument, server: Endpoint, error: IcmpError) -> Sentence {
    say!(
        "{host} cannot connect to {server} ({often}): ICMP reports {error}",
        host,
        server,
        often = Extent::HowOften,
        error = error.name()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_with_an_unknown_api_key_leaves_no_gap_in_the_sentence() {
        let mut text = String::new();
        Step::Request(999).when().write(&NameTable::default(), &mut text);
        assert_eq!(text, "before any response to unknown API");
    }
}
