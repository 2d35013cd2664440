//! The words for the verdict, which the text report, the Diagnosis window and the HTML page share.

use kraft_diagnosis::ComponentKind;
use kraft_diagnosis::checks::{PORT_ASSUMED, UNKNOWN_TLS};
use kraft_protocol::util::TimeDelta;
use kraft_state::Frontend;
use kraft_state::thresholds::MIN_SUSTAINED_TIME;

use crate::data::entry::Entry;
use crate::{NotReadReason, Report, Verdict};

/// Sessions expire after 45 s, and a stalled consumer takes about as long to show.
const MIN_TELLING_DURATION: TimeDelta = TimeDelta::from_secs(60);

/// The verdict of a report in words.
pub(crate) struct Headline {
    /// The first line, without a full stop at its end.
    pub(crate) title: String,
    /// The sentences that qualify the title.
    pub(crate) detail: Option<String>,
    /// Advice that matters less than the entries, and follows them in a text.
    pub(crate) footnote: Option<&'static str>,
}

impl Headline {
    /// The headline of a report. Returns `None` if there are problems: the text then begins with their number.
    pub(crate) fn of(report: &Report, frontend: Frontend) -> Option<Headline> {
        let (title, detail) = match (report.verdict, failure_without_messages(report)) {
            (Verdict::Problems, _) => return None,
            _ if report.has_not_read(&[NotReadReason::AnalysisOff]) => {
                ("No diagnosis: the analysis is turned off", None)
            }
            (_, Some(failure)) => return Some(Headline::of_failure(failure, report, frontend)),
            (Verdict::Ok, None) => ("No problems detected", None),
            (Verdict::Warnings, None) => ("No problems, but there are warnings", None),
            (Verdict::Incomplete, None) if is_all_encrypted(report) => (
                "The traffic is encrypted, so no Kafka message was read",
                Some(advice_on_keys(frontend).to_owned()),
            ),
            (Verdict::Incomplete, None) => ("No problems in the traffic that could be read", None),
            (Verdict::NoKafka, None) if report.capture.frames == 0 => {
                let advice = "Check the interface and the capture filter.";
                ("The capture has no packets", Some(advice.to_owned()))
            }
            (Verdict::NoKafka, None) => {
                let advice = format!("{} {}", advice_on_ports(frontend), what_hides_messages(frontend));
                ("No Kafka messages found", Some(advice))
            }
        };
        // With a warning, only the verbose text lists resolved problems, so the title must not refer to them.
        let title = match report.resolved.iter().filter(|entry| entry.pause).count() {
            _ if report.verdict == Verdict::Warnings => title.to_owned(),
            0 => title.to_owned(),
            1 => format!("{title}. 1 pause is listed as resolved"),
            pauses => format!("{title}. {pauses} pauses are listed as resolved"),
        };
        let title = match short_duration(report) {
            Some(duration) if report.verdict == Verdict::Ok => format!("{title}. The capture covers {duration}"),
            _ => title,
        };
        Some(Headline {
            title,
            detail,
            footnote: None,
        })
    }

    fn of_failure(failure: &Entry, report: &Report, frontend: Frontend) -> Headline {
        let detail = if report.verdict == Verdict::Warnings {
            "No Kafka message was read."
        } else {
            "No Kafka message was read, so this may not concern Kafka."
        };
        // The parts that were not read have their own advice.
        let footnote = if report.not_read.is_empty() {
            Some(advice_on_ports(frontend))
        } else {
            None
        };
        Headline {
            title: failure.title_words().to_owned(),
            detail: Some(detail.to_owned()),
            footnote,
        }
    }
}

/// The duration of the capture in words. Returns `None` if it is long enough for a clean verdict to mean much.
fn short_duration(report: &Report) -> Option<String> {
    let duration = report.capture.end? - report.capture.start?;
    // A clock that steps back hides the duration.
    if !(TimeDelta::ZERO..MIN_TELLING_DURATION).contains(&duration) {
        return None;
    }
    Some(match duration.rounded_millis() {
        0 => "less than 1 ms".to_owned(),
        millis @ 1..1000 => format!("only {millis} ms"),
        millis => format!("only {} s", millis / 1000),
    })
}

/// The first warning, or else the first note on a failed connection or DNS lookup. Returns `None` if a message was read.
fn failure_without_messages(report: &Report) -> Option<&Entry> {
    if report.capture.messages > 0 {
        return None;
    }
    let is_failure = |note: &&Entry| {
        // Beside encrypted traffic, a brief failure is likely a part of a normal start.
        let is_blip = report.verdict == Verdict::Incomplete && note.last_time - note.first_time < MIN_SUSTAINED_TIME;
        let is_about_port = [UNKNOWN_TLS.info.name, PORT_ASSUMED.info.name].contains(&note.symptom.as_str());
        note.component.kind == ComponentKind::Endpoint && !is_about_port && !is_blip
    };
    report.warnings.first().or_else(|| report.notes.iter().find(is_failure))
}

fn is_all_encrypted(report: &Report) -> bool {
    let has_encrypted = report.has_not_read(&[NotReadReason::Encrypted]);
    has_encrypted && report.capture.messages == 0 && report.narrowed_to.is_none()
}

const fn advice_on_keys(frontend: Frontend) -> &'static str {
    match frontend {
        Frontend::CommandLine => {
            "If you have not given its TLS key log yet: kraftshark --keys FILE, or tshark -o tls.keylog_file:FILE."
        }
        Frontend::Gui => {
            "If you have not given its TLS key log yet: Edit > Preferences > Protocols > TLS > (Pre)-Master-Secret log filename."
        }
    }
}

const fn advice_on_ports(frontend: Frontend) -> &'static str {
    match frontend {
        Frontend::CommandLine => {
            "With TLS or an unusual port, name the port: kraftshark --port, or the preference kraft.broker_ports."
        }
        Frontend::Gui => {
            "With TLS or an unusual port, name the port in Edit > Preferences > Protocols > KRaft > Further broker ports."
        }
    }
}

/// The other reasons why no messages are found. The Diagnosis window has no display filter.
const fn what_hides_messages(frontend: Frontend) -> &'static str {
    match frontend {
        Frontend::CommandLine => {
            "A display filter may hide them, too, and so may a short snap length or a capture without the requests."
        }
        Frontend::Gui => "A short snap length may hide them, too, and so may a capture without the requests.",
    }
}
