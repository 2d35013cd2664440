//! The words for the symptoms of a client and its requests.

use super::{Description, how_often, last_for, seconds, words};
use crate::diagnosis::status::Judgment;
use crate::diagnosis::symptom::Symptom;
use crate::facts::client::ClientKey;
use crate::findings::sentence::{Argument, say};
use crate::rules::words::the_client;
use crate::schema::error_codes::ErrorCode;

/// Describes errors, throttling and late responses. Returns `None` for other symptoms.
pub(super) fn of_client(client: ClientKey, api: &'static str, judgment: &Judgment) -> Option<Description> {
    let often = how_often(judgment);
    Some(match judgment.failure.symptom {
        Symptom::Rejected { code, target }
        | Symptom::Retried { code, target }
        | Symptom::IrreversibleError { code, target } => {
            let about = target.map(|target| say!(" for {target}", target));
            let text = say!(
                "{who} got {error} in the {api} response{about} {often}",
                who = the_client(client),
                error = Argument::Error(code),
                api,
                about,
                often
            );
            words(text, ErrorCode::from_code(code).unwrap_or(&ErrorCode::UNKNOWN).remedy)
        }
        Symptom::Throttled { pause } => words(
            say!(
                "{api} responses throttled {client} {often}, {last_for} {pause}",
                api,
                client,
                often,
                last_for = last_for(judgment),
                pause = Argument::Time(pause)
            ),
            "Check its quotas (kafka-configs.sh)",
        ),
        Symptom::SlowResponses { server, latency } => words(
            say!(
                "{client} waited long for the {api} response of {server} {often}, {last_for} {latency}",
                last_for = last_for(judgment),
                server,
                api,
                client,
                often,
                latency = Argument::Time(latency)
            ),
            "The latency breakdown (--table latency) shows whether the network or the broker takes the time",
        ),
        _ => return None,
    })
}

/// Describes a request without a response. Returns `None` for other symptoms.
pub(super) fn of_pending_request(client: ClientKey, api: &'static str, judgment: &Judgment) -> Option<Description> {
    let Symptom::NoResponse {
        server,
        is_retransmitted,
    } = judgment.failure.symptom
    else {
        return None;
    };
    let text = say!(
        "{server} has not responded to a {api} request of client {client} for {seconds} s",
        server,
        api,
        client,
        seconds = seconds(judgment.length)
    );
    let remedy = if is_retransmitted {
        "TCP retransmits it without getting an ACK: check the host, and firewalls in between"
    } else {
        "Unless it waits for its followers (acks=all), it may hang: check its load, its disks and its log"
    };
    Some(words(text, remedy))
}

/// Describes a connection that is closed while a request is pending. Returns `None` for other symptoms.
pub(super) fn of_closed_connection(client: ClientKey, api: &'static str, judgment: &Judgment) -> Option<Description> {
    let often = how_often(judgment);
    Some(match judgment.failure.symptom {
        Symptom::Disconnected { server } => words(
            say!(
                "{server} closed the connection at a {api} request of {client} {often}",
                server,
                api,
                client,
                often
            ),
            "See the server log, and that of any proxy in between",
        ),
        Symptom::Abandoned { server } => words(
            say!(
                "{who} closed its connection to {server} before the {api} response was due, {often}",
                who = the_client(client),
                server,
                api,
                often
            ),
            "Check `request.timeout.ms`",
        ),
        _ => return None,
    })
}

/// Describes a client that finds no broker. Returns `None` for other symptoms.
pub(super) fn of_search(client: ClientKey, judgment: &Judgment) -> Option<Description> {
    Some(match judgment.failure.symptom {
        Symptom::NeverConnects { address } => words(
            say!(
                "{who} keeps asking where the brokers are, but has not connected to {address}",
                who = the_client(client),
                address
            ),
            "Check that it can resolve this name, and advertised.listeners of the brokers",
        ),
        Symptom::AtController { server } => words(
            say!(
                "{server} is a controller, not a broker, so {client} gets no metadata there",
                server,
                client
            ),
            "Name the port of a broker in `bootstrap.servers`",
        ),
        _ => return None,
    })
}
