//! The Diagnosis window. It is a text window that cannot scroll on command, and in which a line cannot be clicked. So the
//! selected problem is on top, and buttons lead to its packets.

use std::env;
use std::path::Path;

use kraft_report::not_read::describe_rows;
use kraft_report::{DIAGNOSIS_TAP, Tap, TapId};
use tempfile::TempDir;

use super::diagnosis::{Evidence, View, WindowContent};
use super::{marks, page, rich_text, tables};
use crate::epan::fields::INTERNAL_ERROR;
use crate::epan::state::session::{frame_of, with_plugin};
use crate::epan::wrappers::gui::{self, CaptureFile, ReadState};
use crate::epan::wrappers::program::warn;
use crate::epan::wrappers::taps::{self, Listener, Subscription};
use crate::epan::wrappers::{Global, PacketInfo, TextWindow, Turn, catch_panic};

const READING: &str = "Reading the capture ... If you have stopped that, choose Kafka > Diagnosis again.";
const NO_CAPTURE: &str = "Open a capture, or start one. The report will appear here.";

const TAP: TapId = TapId::whole(DIAGNOSIS_TAP);

/// There is at most one window, and this outlasts it.
#[derive(Default)]
struct WindowState {
    content: WindowContent,
    subscriptions: Vec<Subscription>,
    /// The current text. Setting it again would scroll to the top.
    shown: Option<String>,
    /// Whether the window shows HTML.
    is_rich: bool,
    /// The last display filter of *Show packets*.
    filter: Option<String>,
    /// Whether Wireshark has a file or a live capture.
    has_capture: bool,
    pass: TappedPass,
    /// The last frame that the report covers.
    reported_frame: u32,
    /// The folder of the last page that was opened in a browser.
    page_folder: Option<TempDir>,
}

/// What the window has seen of the current pass over the frames.
#[derive(Default)]
struct TappedPass {
    /// The last frame.
    frame: u32,
    /// Whether new frames of a live capture have come between those of a retap.
    is_disordered: bool,
    /// Whether the window was opened while Wireshark was reading, and waits for the next pass.
    has_missed_start: bool,
}

static STATE: Global<WindowState> = Global::new();

// --- The text ---

/// Says that the report does not cover the whole capture. "No problems detected" may not be true of the rest.
fn coverage_line(reported_frame: u32, frame_count: u32, state: ReadState) -> Option<String> {
    if reported_frame < frame_count && state != ReadState::Reading {
        return Some(format!("ONLY FRAMES 1 TO {reported_frame} OF {frame_count} WERE READ."));
    }
    (state != ReadState::Done).then(|| {
        format!("So far, up to frame {reported_frame}. New problems appear by themselves; Refresh updates the rest.")
    })
}

/// A paragraph and an empty line.
fn paragraph(text: &str, is_rich: bool) -> String {
    if is_rich {
        rich_text::paragraph(text)
    } else {
        format!("{text}\n\n")
    }
}

/// The report as plain text or as HTML; `None` if there is none.
fn report_text(turn: &Turn, is_rich: bool) -> Option<String> {
    let state = STATE.get(turn);
    let view = state.content.view()?;
    let coverage =
        CaptureFile::get(turn).and_then(|file| coverage_line(state.reported_frame, file.frame_count(), file.state()));
    let report = if is_rich {
        view.rich_text.unwrap_or_else(|| paragraph(&view.text, true))
    } else {
        view.text
    };
    Some(coverage.map(|line| paragraph(&line, is_rich)).unwrap_or_default() + &report)
}

fn set_text(turn: &Turn, text: String) {
    let shown = &mut STATE.get(turn).shown;
    if let Some(window) = TextWindow::get(turn)
        && shown.as_ref() != Some(&text)
    {
        window.set_text(shown.insert(text));
    }
}

/// Shows the report, below a `status` that says what a button has done.
fn show_report(turn: &Turn, status: Option<&str>) {
    let WindowState {
        is_rich, has_capture, ..
    } = *STATE.get(turn);
    let placeholder = || paragraph(if has_capture { READING } else { NO_CAPTURE }, is_rich);
    let report = report_text(turn, is_rich).unwrap_or_else(placeholder);
    let status = status.map(|line| paragraph(line, is_rich));
    set_text(turn, status.unwrap_or_default() + &report);
}

// --- Frames ---

/// Forgets the frames that the window has seen.
fn reset(turn: &Turn) {
    STATE.get(turn).pass = TappedPass::default();
    with_plugin(turn, |plugin| plugin.taps.close(TAP));
}

/// Shows a new report if there are new frames. Unless it `is_forced`, the report is only replaced if its verdict, problems or
/// warnings have changed.
fn update(turn: &Turn, is_forced: bool) {
    let mut state = STATE.get(turn);
    let frame = state.pass.frame;
    if state.pass.has_missed_start || frame <= state.reported_frame {
        return;
    }
    let report = with_plugin(turn, |plugin| {
        if let Some(entry) = describe_rows(plugin.analysis.state()) {
            return Some(Err(entry.to_string()));
        }
        // The report would be wrong if the window has seen fewer frames than the analysis. After Stop, the report says so.
        let stopped_at = plugin.analysis.state().capture.coverage.stopped_at;
        if frame < stopped_at.unwrap_or_else(|| plugin.frames.last_shown()) {
            return None;
        }
        let Some(tap) = plugin.taps.get_mut(TAP) else {
            return Some(Ok(Tap::new(DIAGNOSIS_TAP).report(&plugin.analysis, None)));
        };
        tap.set_unfiltered(!plugin.frames.has_drops());
        Some(Ok(tap.report(&plugin.analysis, Some(&mut plugin.evidence))))
    });
    // After a panic, the window says so, instead of showing an outdated report.
    match report.unwrap_or_else(|| Some(Err(INTERNAL_ERROR.summary.to_owned()))) {
        Some(Ok(report)) if is_forced || state.content.is_outdated_by(&report) => state.content.replace(report),
        Some(Err(message)) => state.content.report = Some(Err(message)),
        _ => return,
    }
    state.reported_frame = frame;
    drop(state);
    show_report(turn, None);
}

/// Listens to the frames with Kafka.
struct KafkaFrames;

impl Listener for KafkaFrames {
    fn on_packet(&self, turn: &mut Turn, packet: PacketInfo) -> bool {
        let frame = frame_of(turn, packet);
        with_plugin(turn, |plugin| plugin.taps.on_filter_match(TAP, frame, &plugin.analysis));
        false
    }
}

/// Any frame may change the report, because time passes in which requests get no response.
struct AllFrames;

impl Listener for AllFrames {
    fn on_reset(&self, turn: &mut Turn) {
        reset(turn);
    }

    fn on_packet(&self, turn: &mut Turn, packet: PacketInfo) -> bool {
        let pass = &mut STATE.get(turn).pass;
        pass.is_disordered |= packet.number() < pass.frame;
        pass.frame = packet.number();
        true
    }

    /// A new text scrolls to the top, so numbers that merely grow must not replace what somebody is reading.
    fn on_draw(&self, turn: &mut Turn) {
        update(turn, !marks::is_reading(turn));
    }
}

pub(super) fn on_file_opened(turn: &Turn) {
    STATE.get(turn).has_capture = true;
    if TextWindow::get(turn).is_some() {
        reset(turn);
        show_report(turn, None);
    }
}

pub(crate) fn on_first_pass_done(turn: &Turn) {
    if TextWindow::get(turn).is_some() {
        update(turn, true);
        show_report(turn, None);
    }
}

/// The report on a file must not stay when the file is closed. Wireshark also closes a file before it redissects it.
pub(crate) fn on_file_closed(turn: &Turn) {
    let mut state = STATE.get(turn);
    (state.has_capture, state.reported_frame) = (false, 0);
    state.content.clear();
    drop(state);
    show_report(turn, None);
}

/// Deletes the last page.
pub(crate) fn on_shutdown(turn: &Turn) {
    STATE.take(turn);
}

// --- Buttons ---

fn view(turn: &Turn) -> View {
    STATE.get(turn).content.view().unwrap_or_default()
}

/// Whether a read filter has given the frames other numbers than the report has.
fn is_renumbered(turn: &Turn) -> bool {
    with_plugin(turn, |plugin| plugin.frames.has_drops()) == Some(true)
}

fn apply_filter(turn: &mut Turn, evidence: &Evidence) {
    STATE.get(turn).filter = Some(evidence.filter.clone());
    show_report(turn, None);
    gui::apply_filter(turn, &evidence.filter);
    gui::go_to_frame(turn, evidence.frame);
}

/// Selects another entry, and goes to its packets. A display filter that *Show packets* has set is replaced with that of the new
/// entry. One that the user has typed is kept.
fn select_entry(turn: &mut Turn, step: isize) {
    STATE.get(turn).content.move_selection(step);
    let view = view(turn);
    show_report(
        turn,
        (view.entries <= 1).then_some("There are no other problems or notes."),
    );
    let (Some(file), Some(evidence), false) = (CaptureFile::get(turn), view.evidence, is_renumbered(turn)) else {
        return;
    };
    let has_own_filter = STATE.get(turn).filter == Some(file.display_filter());
    if view.entries > 1 && has_own_filter {
        apply_filter(turn, &evidence);
    } else if file.hides(evidence.frame) {
        // Asked to go there, Wireshark would select another frame, or stay where it is.
        show_report(
            turn,
            Some("The display filter hides the first frame of this entry. Click Show packets."),
        );
    } else {
        gui::go_to_frame(turn, evidence.frame);
    }
}

fn show_packets(turn: &mut Turn) {
    let refusal = match view(turn).evidence {
        _ if is_renumbered(turn) => {
            "A read filter has renumbered the frames. To show the packets, open the file without it."
        }
        Some(evidence) => return apply_filter(turn, &evidence),
        None => "The report has no entries, so there are no packets to show.",
    };
    show_report(turn, Some(refusal));
}

fn toggle_mask(turn: &mut Turn) {
    STATE.get(turn).content.is_masked ^= true;
    show_report(turn, None);
}

fn copy(turn: &mut Turn) {
    let Some(report) = report_text(turn, false) else {
        return show_report(turn, Some("There is no report to copy."));
    };
    gui::copy_to_clipboard(&report);
    show_report(turn, Some("Copied to the clipboard."));
}

/// Saves the report as HTML in a new file, or returns the message that says why it cannot.
fn save_page(turn: &Turn, path: &str) -> Result<(), String> {
    let capture = CaptureFile::get(turn)
        .filter(|file| !file.is_temporary())
        .map(CaptureFile::path);
    let capture = capture.as_deref().filter(|path| !path.is_empty()).map(Path::new);
    catch_panic(|| STATE.get(turn).content.save(path, capture)).ok_or(INTERNAL_ERROR.summary)?
}

fn ask_for_path(turn: &mut Turn) {
    let path = page::unused_path(&env::home_dir().unwrap_or_default());
    let suggestion = path.to_string_lossy();
    gui::ask(turn, c"Save the report as HTML", c"File", &suggestion, save_as);
}

fn save_as(turn: &mut Turn, path: &str) {
    let status = match save_page(turn, path) {
        Ok(()) if STATE.get(turn).content.is_masked => format!("Saved {path}, with masked names."),
        Ok(()) => format!("Saved {path}. It has the real names: to replace them, click Mask first."),
        Err(message) => message,
    };
    match TextWindow::get(turn) {
        Some(_) => show_report(turn, Some(&status)),
        None => warn(turn, &status),
    }
}

// --- The entries of the menu ---

pub(super) fn open(turn: &mut Turn) {
    let Some(window) = TextWindow::open(turn, c"Diagnosis", on_closed) else {
        return;
    };
    // Qt shows a text that begins with a tag as HTML, but epan does not promise it.
    window.set_text("<p>x</p>");
    let is_rich = window.text() == "x";
    window.add_button(c"Previous problem", |turn| select_entry(turn, -1));
    window.add_button(c"Next problem", |turn| select_entry(turn, 1));
    window.add_button(c"Show packets", show_packets);
    window.add_button(c"Refresh", |turn| update(turn, true));
    window.add_button(c"Mask", toggle_mask);
    window.add_button(c"Copy", copy);
    window.add_button(c"Save HTML...", ask_for_path);

    let mut state = STATE.get(turn);
    (state.is_rich, state.reported_frame) = (is_rich, 0);
    let subscriptions = [
        taps::listen(turn, tables::TAP.get().name, KafkaFrames, None),
        taps::listen(turn, c"frame", AllFrames, None),
    ];
    state.subscriptions = subscriptions
        .map(|result| result.expect("the tap is registered"))
        .into();
    let has_capture = state.has_capture;
    drop(state);
    set_text(turn, if has_capture { READING } else { NO_CAPTURE }.to_owned());
    if has_capture {
        read_frames(turn);
    }
}

fn on_closed(turn: &mut Turn) {
    for subscription in std::mem::take(&mut STATE.get(turn).subscriptions) {
        subscription.cancel();
    }
    reset(turn);
    STATE.get(turn).shown = None;
}

/// Wireshark refuses to retap while it is busy, and mixes the new frames of a live capture into a retap. In these cases, this
/// requests a redissection, which Wireshark runs when it is done, and in order. That is only the last resort: in a first pass, a
/// display filter sees nothing of later frames, such as `kraft.response_in`.
fn read_frames(turn: &mut Turn) {
    gui::retap(turn);
    if TextWindow::get(turn).is_none() {
        return;
    }
    let TappedPass {
        frame, is_disordered, ..
    } = STATE.get(turn).pass;
    let has_missed_start = frame == 0 || is_disordered;
    STATE.get(turn).pass.has_missed_start = has_missed_start;
    if has_missed_start {
        gui::redissect(turn);
    } else {
        update(turn, true);
    }
}

/// The page is the report of the window, which also shows where it is, or why there is none.
pub(super) fn open_report_in_browser(turn: &mut Turn) {
    open(turn);
    if TextWindow::get(turn).is_none() || !STATE.get(turn).has_capture {
        return;
    }
    let (Ok(status) | Err(status)) = open_page(turn);
    show_report(turn, Some(&status));
}

/// Saves the page, and asks for a browser. Returns what the window then says.
fn open_page(turn: &mut Turn) -> Result<String, String> {
    if STATE.get(turn).reported_frame == 0 {
        return Err("There is no report yet. Choose Kafka > Report in browser again when it appears.".to_owned());
    }
    let folder = page::private_folder().map_err(|message| format!("{message}. Click Save HTML instead."))?;
    let path = page::unused_path(folder.path()).to_string_lossy().into_owned();
    STATE.get(turn).page_folder = Some(folder);
    save_page(turn, &path)?;
    gui::open_in_browser(turn, &path);
    Ok(format!(
        "If no browser opens, open {path} yourself. That file is temporary: to keep the page, click Save HTML."
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_report_says_if_it_does_not_cover_the_whole_capture() {
        assert_eq!(coverage_line(9, 9, ReadState::Done), None);
        assert_eq!(
            coverage_line(5, 9, ReadState::Done).unwrap(),
            "ONLY FRAMES 1 TO 5 OF 9 WERE READ."
        );
        assert_eq!(
            coverage_line(5, 9, ReadState::Other).unwrap(),
            "ONLY FRAMES 1 TO 5 OF 9 WERE READ."
        );
        assert!(
            coverage_line(5, 9, ReadState::Reading)
                .unwrap()
                .starts_with("So far, up to frame 5.")
        );
    }

    #[test]
    fn a_status_stays_text() {
        assert_eq!(
            paragraph("<b>", true),
            "<p style=\"margin:0;white-space:pre-wrap\">&lt;b&gt;<br></p>"
        );
    }
}
