//! The TCP segments and DNS messages in packets, also inside tunnels and fragments.

mod fragments;
pub(crate) mod layers;
pub(crate) mod link;
pub(crate) mod lookahead;
pub(crate) mod outline;
