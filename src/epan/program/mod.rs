//! The plugin's place in the program: its protocol, its preferences, its tables of topics, and what tshark's options ask for.

pub(super) mod command_line;
pub(super) mod demand;
pub(super) mod option_arguments;
pub(super) mod preferences;
pub(super) mod protocol;
pub(super) mod topics;
