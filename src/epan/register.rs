//! Registers the plugin with Wireshark, and tells each part when a file is opened or closed.

use std::sync::Once;

use super::fields::{self, registry};
use super::program::{preferences, protocol, topics};
use super::state::{session, start};
use super::wrappers::program::{self, Moment, call_at, is_tshark};
use super::wrappers::{Exception, PacketInfo, Turn, drop_file_state};
use super::{ahead, dissect, transport, ui};

pub(super) fn register_plugin() {
    program::register_plugin(register_protocol, register_handoff);
}

/// The first of two calls from Wireshark.
fn register_protocol(_: &mut Turn) -> Result<(), Exception> {
    protocol::register()?;
    fields::register()?;
    protocol::register_gates()?;
    topics::register();
    preferences::register();
    ui::register();
    Ok(())
}

/// Registers the ports and heuristics that lead to the dissector, when all protocols exist.
fn register_handoff(_: &mut Turn) -> Result<(), Exception> {
    transport::register()?;
    dissect::row::register();
    topics::offer_formats();
    ui::statistics::register_tree();
    call_at(Moment::FileOpened, on_file_opened);
    call_at(Moment::FirstPassDone, on_first_pass_done);
    call_at(Moment::FileClosed, on_file_closed);
    call_at(Moment::Shutdown, on_shutdown);
    Ok(())
}

fn on_file_opened(turn: &mut Turn) {
    // Only the first time, so that what the user collapses stays collapsed.
    static EXPANSION: Once = Once::new();
    if !is_tshark() {
        EXPANSION.call_once(|| registry().expand_content());
    }

    forget_file(turn);
    preferences::apply(turn);
    start::start_analysis(turn);
    ui::options::set_depth(turn);
    // A report needs the time of every frame, and its evidence may be a frame of any protocol.
    if ui::options::may_ask_for_report(turn) && protocol::is_enabled() {
        protocol::enable_postdissector();
    }
    transport::on_file_opened(turn);
    topics::on_file_opened(turn);
    ui::on_file_opened(turn);
}

fn on_first_pass_done(turn: &mut Turn) {
    ahead::stop(turn);
    ui::window::on_first_pass_done(turn);
    ui::toolbar::update(turn);
    ui::marks::on_first_pass_done(turn);
}

fn on_file_closed(turn: &mut Turn) {
    ui::window::on_file_closed(turn);
    ahead::stop(turn);
    session::close(turn, ui::marks::are_kept(turn));
    forget_file(turn);
}

/// Frees what refers to the frames and conversations of a file.
fn forget_file(turn: &Turn) {
    drop_file_state(turn);
    PacketInfo::set_read_ahead_until(0);
}

fn on_shutdown(turn: &mut Turn) {
    ahead::stop(turn);
    ui::window::on_shutdown(turn);
    ui::options::on_shutdown(turn);
    ui::records::on_shutdown();
}
