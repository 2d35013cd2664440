//! Rules for BrokerRegistration.

mod duplicates;
mod features;
pub mod forwarding;
pub mod heartbeat;
pub mod limits;
mod listeners;
pub mod metadata_log;
pub mod migration;
mod processes;
mod request;
mod response;
pub mod twins;

use crate::findings::case::Rules;
use crate::schema::messages::{BROKER_REGISTRATION_REQUEST, BROKER_REGISTRATION_RESPONSE};
pub use request::subject as asks;
pub use response::not_controller;

/// Rules for the listeners in the request.
pub static LISTENERS: Rules =
    Rules::of(&BROKER_REGISTRATION_REQUEST).only_if(listeners::may_be_wrong).checks(listeners::CHECKS);

/// Rules for the features in the request.
pub static FEATURES: Rules =
    Rules::of(&BROKER_REGISTRATION_REQUEST).only_if(features::may_be_wrong).checks(features::CHECKS);

/// Rules for a broker id that another process has had.
pub static PROCESSES: Rules = Rules::of(&BROKER_REGISTRATION_REQUEST)
    .subject(request::subject)
    .only_if(processes::are_several)
    .checks(processes::CHECKS);

/// The other rules for the request.
pub static ASKED: Rules =
    Rules::of(&BROKER_REGISTRATION_REQUEST).subject(request::subject).checks(request::CHECKS).learn(request::learn);

/// Rules for the response to a registration that was refused.
pub static REFUSED: Rules = Rules::of(&BROKER_REGISTRATION_RESPONSE)
    .subject(response::subject)
    .only_if(response::is_refused)
    .checks(response::REFUSALS);

/// Rules for all responses.
pub static ANSWERED: Rules =
    Rules::of(&BROKER_REGISTRATION_RESPONSE).subject(response::subject).checks(response::CHECKS).learn(response::learn);
