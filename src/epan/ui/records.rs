//! *Kafka > Records*: writes the records of the open capture to a temporary file, and starts another Wireshark with it.
//!
//! Either program may end first, so each deletes the file when the second one ends.

use std::fs::{self, File};
use std::io::{self, BufWriter};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, thread};

use kraft_export::{RecordExport, RecordFilter, RecordFormat, RecordOptions};
use kraft_report::{NotRead, not_read};
use tempfile::TempDir;

use super::{page, tables};
use crate::epan::fields::INTERNAL_ERROR;
use crate::epan::program::preferences::{self, preferences};
use crate::epan::state::plugin::Plugin;
use crate::epan::state::record_printer::{Destination, RecordPrinter};
use crate::epan::state::session::{frame_of, with_plugin};
use crate::epan::wrappers::gui::{self, CaptureFile};
use crate::epan::wrappers::program::{is_tshark, profile_name, warn};
use crate::epan::wrappers::taps::{self, Listener};
use crate::epan::wrappers::{Global, PacketInfo, Turn};

/// The environment variable that tells the second program which file to delete.
const FILE_VARIABLE: &str = "KRAFT_RECORDS_FILE";
/// The name of that file is the title of the window. The name of the capture follows, as far as a file system has room.
const NAME_PREFIX: &str = "Records of ";
const MAX_SOURCE_LEN: usize = 200;

/// The last frame of the current retap, as Wireshark numbers it.
static TAPPED_FRAME: Global<u32> = Global::new();

struct KafkaFrames;

impl Listener for KafkaFrames {
    fn on_packet(&self, turn: &mut Turn, packet: PacketInfo) -> bool {
        // The new frames of a live capture come between those of a retap.
        if packet.is_visited() {
            *TAPPED_FRAME.get(turn) = packet.number();
            let frame = frame_of(turn, packet);
            with_plugin(turn, |plugin| plugin.exports.on_filter_match(frame, &plugin.analysis));
        }
        false
    }
}

pub(super) fn open(turn: &mut Turn) {
    match try_open(turn) {
        Ok(not_read) if not_read.is_empty() => {}
        Ok(not_read) => {
            let entries = Vec::from_iter(not_read.iter().map(ToString::to_string));
            warn(
                turn,
                &format!("The list of records is incomplete. {}", entries.join(" ")),
            );
        }
        Err(message) => warn(turn, &message),
    }
}

/// Returns what may hide records, or else the message that says why no window opens.
fn try_open(turn: &mut Turn) -> Result<Vec<NotRead>, String> {
    let source = check_capture(turn)?;
    let folder = page::private_folder().map_err(|message| format!("{message}. Use kraftshark records -w instead."))?;
    let path = folder
        .path()
        .join([NAME_PREFIX, &source[..source.floor_char_boundary(MAX_SOURCE_LEN)]].concat());
    let not_read = write_file(turn, &path, source)?;
    start_wireshark(folder, &path)
        .map_err(|error| format!("No second Wireshark can be started: {error}. Use kraftshark records -w instead."))?;
    Ok(not_read)
}

/// Returns the name of the capture, if its records can be listed now.
fn check_capture(turn: &Turn) -> Result<String, String> {
    let file = CaptureFile::get(turn).filter(|file| file.frame_count() > 0);
    let file = file.ok_or("Open a capture, or start one.")?;
    if file.is_read_at_once() {
        return Err("Wireshark is still reading. Choose Kafka > Records again when it is done.".to_owned());
    }
    if !preferences::analyzes() {
        return Err(not_read::describe_analysis_off("no records can be listed").to_string());
    }
    if with_plugin(turn, |plugin| not_read::describe_rows(plugin.analysis.state()))
        .flatten()
        .is_some()
    {
        return Err("This window has a row for each record already.".to_owned());
    }
    if file.is_temporary() {
        return Ok("a live capture".to_owned());
    }
    let path = PathBuf::from(file.path());
    Ok(path.file_name().unwrap_or_default().display().to_string())
}

fn write_file(turn: &mut Turn, path: &Path, source: String) -> Result<Vec<NotRead>, String> {
    let describe = |error: io::Error| format!("The records cannot be written to {}: {error}.", path.display());
    let last_shown = tables::last_counted_frame(turn);
    with_plugin(turn, |plugin| start_export(plugin, path, source))
        .ok_or(INTERNAL_ERROR.summary)?
        .map_err(describe)?;

    TAPPED_FRAME.take(turn);
    let subscription = taps::listen(turn, tables::TAP.get().name, KafkaFrames, None).expect("the tap is registered");
    gui::retap(turn);
    subscription.cancel();

    let is_complete = *TAPPED_FRAME.get(turn) >= last_shown;
    let result = with_plugin(turn, |plugin| {
        let printer = plugin.exports.records.take()?;
        if !is_complete {
            return None;
        }
        let of_capture = not_read::without_report(&plugin.analysis, Vec::new());
        Some(printer.finish(of_capture, plugin.analysis.state()))
    });
    result
        .ok_or(INTERNAL_ERROR.summary)?
        .ok_or("The reading was stopped, so the records are not shown.")?
        .map_err(describe)
}

fn start_export(plugin: &mut Plugin, path: &Path, source: String) -> io::Result<()> {
    let options = RecordOptions {
        format: RecordFormat::Rows(source.into()),
        includes_metadata_log: true,
        ..RecordOptions::default()
    };
    let destination = Destination::Window {
        file: BufWriter::new(File::create_new(path)?),
        last_frame: plugin.analysis.state().capture.coverage.frames,
    };
    let export = RecordExport::new(RecordFilter::default(), &options)?;
    plugin.exports.records = Some(RecordPrinter::new(export, destination));
    Ok(())
}

fn start_wireshark(folder: TempDir, path: &Path) -> io::Result<()> {
    let mut command = Command::new(env::current_exe()?);
    // With any other profile, Wireshark would start with that one the next time.
    if let Some(profile) = profile_name() {
        command.args(["-C", &profile]);
    }
    if let Some(schemas) = preferences().schemas.get() {
        command.args(["-o", &format!("kraft.schemas:{schemas}")]);
    }
    command.arg("-r").arg(path).env(FILE_VARIABLE, path);
    let mut child = command.stdin(Stdio::null()).spawn()?;
    thread::Builder::new().spawn(move || {
        let _ = child.wait();
        drop(folder);
    })?;
    Ok(())
}

/// In the second program: deletes the file and its folder, but nothing else that the variable may lead to.
pub(crate) fn on_shutdown() {
    if let Some(path) = env::var_os(FILE_VARIABLE).map(PathBuf::from)
        && path
            .file_name()
            .is_some_and(|name| name.to_string_lossy().starts_with(NAME_PREFIX))
        && !is_tshark()
        && fs::remove_file(&path).is_ok()
        && let Some(folder) = path.parent()
    {
        let _ = fs::remove_dir(folder);
    }
}
