//! Lines of text: how they are wrapped and colored, and how they name times and numbers.

use std::io::{self, IsTerminal};

use terminal_size::{Height, Width, terminal_size_of};
use textwrap::{Options, WordSplitter};

use crate::bytes::text::write_text;
use crate::bytes::time::Timestamp;

/// How text is laid out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Style {
    /// The number of columns at which text wraps. Without it, a sentence is one line.
    pub width: Option<usize>,
    /// The number of lines of the screen. What is less important is left out if it would push the answer off the screen.
    pub height: Option<usize>,
    /// Whether to use colors.
    pub color: bool,
}

impl Style {
    /// For a pipe or a file.
    pub const PLAIN: Style = Style {
        width: None,
        height: None,
        color: false,
    };

    /// What suits the standard output. A terminal gets colors, unless `NO_COLOR` is set or it cannot show them.
    pub fn of_stdout() -> Style {
        if !io::stdout().is_terminal() {
            return Style::PLAIN;
        }
        // Serial lines and some containers do not know their size.
        let (Width(width), Height(height)) = terminal_size_of(io::stdout()).unwrap_or((Width(80), Height(24)));
        let color = !anstyle_query::no_color()
            && anstyle_query::windows::enable_ansi_colors().unwrap_or_else(anstyle_query::term_supports_color);
        Style {
            width: Some(width.into()),
            height: Some(height.into()),
            color,
        }
    }
}

/// The looks of a line.
pub(crate) type TextStyle = anstyle::Style;
/// Most text.
pub(crate) const NORMAL: TextStyle = TextStyle::new();
/// A heading.
pub(crate) const BOLD: TextStyle = TextStyle::new().bold();
/// What few readers need.
pub(crate) const FAINT: TextStyle = TextStyle::new().dimmed();

/// Lines that are ready to be printed.
#[derive(Debug)]
pub(crate) struct Lines {
    style: Style,
    all: Vec<String>,
}

impl Lines {
    /// No lines yet.
    pub(crate) fn new(style: Style) -> Lines {
        Lines { style, all: Vec::new() }
    }

    /// How many there are.
    pub(crate) fn count(&self) -> usize {
        self.all.len()
    }

    /// Whether a text fits into one line.
    pub(crate) fn fits(&self, text: &str) -> bool {
        self.style.width.is_none_or(|width| width_of(text) <= width)
    }

    /// Adds a line as it is. All text passes here, so that no control character does: JSON may come from anywhere.
    pub(crate) fn line(&mut self, look: TextStyle, text: &str) {
        let look = if self.style.color { look } else { NORMAL };
        let text = sanitize(text);
        self.all.push(format!("{look}{}{look:#}", text.trim_end()));
    }

    /// Adds a text behind a margin. Further lines begin below the start of the text.
    pub(crate) fn paragraph(&mut self, look: TextStyle, margin: &str, text: &str) {
        let Some(width) = self.style.width else {
            return self.line(look, &format!("{margin}{text}"));
        };
        let indent = " ".repeat(width_of(margin));
        // People copy names and addresses, so these stay whole.
        let options = Options::new(width)
            .break_words(false)
            .word_splitter(WordSplitter::NoHyphenation);
        for line in textwrap::wrap(
            &sanitize(text),
            options.initial_indent(margin).subsequent_indent(&indent),
        ) {
            self.line(look, &line);
        }
    }

    /// Adds an empty line, unless it would be the first.
    pub(crate) fn blank_line(&mut self) {
        self.all.extend((!self.all.is_empty()).then(String::new));
    }

    /// Adds other lines.
    pub(crate) fn append(&mut self, other: Lines) {
        self.all.extend(other.all);
    }

    /// Prints them.
    pub(crate) fn write(&self, out: &mut impl io::Write) -> io::Result<()> {
        self.all.iter().try_for_each(|line| writeln!(out, "{line}"))
    }
}

/// A text without characters that a terminal would execute.
pub(crate) fn sanitize(text: &str) -> String {
    let mut shown = String::new();
    write_text(text.as_bytes(), &mut shown);
    shown
}

/// The number of columns that a text takes.
pub(crate) fn width_of(text: &str) -> usize {
    textwrap::core::display_width(text)
}

/// `1 broker`, `2 brokers`.
pub(crate) fn pluralize(number: u64, one: &str) -> String {
    format!("{number} {one}{}", if number == 1 { "" } else { "s" })
}

/// Tells the time of day, in UTC.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TimeFormat {
    /// Whether it tells the date, too.
    pub(crate) has_date: bool,
}

impl TimeFormat {
    /// `12:04:10`.
    pub(crate) fn seconds(self, time: Timestamp) -> String {
        let (time, (hour, minute, second)) = (time.date_time(), time.date_time().to_hms());
        let date = if self.has_date {
            format!("{} ", time.date())
        } else {
            String::new()
        };
        format!("{date}{hour:02}:{minute:02}:{second:02}")
    }

    /// `12:04:10.500`, as in Kafka's logs.
    pub(crate) fn millis(self, time: Timestamp) -> String {
        format!("{}.{:03}", self.seconds(time), time.date_time().millisecond())
    }

    /// `12:04:10 to 12:05:12`, or one time if they look the same.
    pub(crate) fn range(self, first: Timestamp, last: Timestamp) -> String {
        let [first, last] = [first, last].map(|time| self.seconds(time));
        if first == last {
            first
        } else {
            format!("{first} to {last}")
        }
    }
}
