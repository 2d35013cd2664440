//! Wrapping and coloring of text output, and the formats of times and counts.

use std::io::{self, IsTerminal};

use terminal_size::{Height, Width, terminal_size_of};
use textwrap::{Options, WordSplitter};

use crate::bytes::text::write_text;
use crate::bytes::time::Timestamp;

/// How text is laid out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Style {
    /// The number of columns at which text wraps. With `None`, each paragraph is one line.
    pub width: Option<usize>,
    /// The number of lines on the screen. If the text pushes the verdict off the screen, it ends with the verdict, too. With
    /// `None`, there is no screen.
    pub height: Option<usize>,
    /// Whether to use colors.
    pub color: bool,
}

impl Style {
    /// The style for a pipe or a file: no wrapping and no colors.
    pub const PLAIN: Style = Style {
        width: None,
        height: None,
        color: false,
    };

    /// The style that suits standard output. A terminal gets colors, unless `NO_COLOR` is set or it cannot show them.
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

/// The color and weight of a line.
pub(crate) type TextStyle = anstyle::Style;
/// Most text.
pub(crate) const NORMAL: TextStyle = TextStyle::new();
/// A heading.
pub(crate) const BOLD: TextStyle = TextStyle::new().bold();
/// Details that few readers need.
pub(crate) const FAINT: TextStyle = TextStyle::new().dimmed();

/// Lines that are ready to be printed.
#[derive(Debug)]
pub(crate) struct Lines {
    style: Style,
    lines: Vec<String>,
}

impl Lines {
    /// Creates an empty list of lines.
    pub(crate) fn new(style: Style) -> Lines {
        Lines {
            style,
            lines: Vec::new(),
        }
    }

    /// The number of lines.
    pub(crate) fn count(&self) -> usize {
        self.lines.len()
    }

    /// Whether a text fits into one line.
    pub(crate) fn fits(&self, text: &str) -> bool {
        self.style.width.is_none_or(|width| width_of(text) <= width)
    }

    /// Adds a line without wrapping it. All text passes through here and is sanitized, because a report that was read
    /// from JSON may come from anywhere.
    pub(crate) fn line(&mut self, text_style: TextStyle, text: &str) {
        let text_style = if self.style.color { text_style } else { NORMAL };
        let text = sanitize(text);
        self.lines
            .push(format!("{text_style}{}{text_style:#}", text.trim_end()));
    }

    /// Adds a wrapped text after `margin`. Further lines are indented by the width of the margin.
    pub(crate) fn paragraph(&mut self, text_style: TextStyle, margin: &str, text: &str) {
        let Some(width) = self.style.width else {
            self.line(text_style, &format!("{margin}{text}"));
            return;
        };
        let indent = " ".repeat(width_of(margin));
        // People copy names and addresses, so words are never split.
        let options = Options::new(width)
            .break_words(false)
            .word_splitter(WordSplitter::NoHyphenation)
            .initial_indent(margin)
            .subsequent_indent(&indent);
        for line in textwrap::wrap(&sanitize(text), options) {
            self.line(text_style, &line);
        }
    }

    /// Adds an empty line, unless it would be the first.
    pub(crate) fn blank_line(&mut self) {
        if !self.lines.is_empty() {
            self.lines.push(String::new());
        }
    }

    /// Adds all lines of `other`.
    pub(crate) fn append(&mut self, other: Lines) {
        self.lines.extend(other.lines);
    }

    /// Writes all lines.
    ///
    /// # Errors
    /// Fails if `out` fails.
    pub(crate) fn write(&self, out: &mut impl io::Write) -> io::Result<()> {
        for line in &self.lines {
            writeln!(out, "{line}")?;
        }
        Ok(())
    }
}

/// Escapes the characters that a terminal would interpret.
pub(crate) fn sanitize(text: &str) -> String {
    let mut sanitized = String::new();
    write_text(text.as_bytes(), &mut sanitized);
    sanitized
}

/// The number of columns that a text takes.
pub(crate) fn width_of(text: &str) -> usize {
    textwrap::core::display_width(text)
}

/// A count with its noun: `1 broker`, `2 brokers`.
pub(crate) fn pluralize(count: u64, singular: &str) -> String {
    let suffix = if count == 1 { "" } else { "s" };
    format!("{count} {singular}{suffix}")
}

/// Formats the time of day, in UTC.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TimeFormat {
    /// Whether to include the date.
    pub(crate) has_date: bool,
}

impl TimeFormat {
    /// Formats a time as `12:04:10`.
    pub(crate) fn seconds(self, time: Timestamp) -> String {
        let time = time.date_time();
        let (hour, minute, second) = time.to_hms();
        let date = if self.has_date {
            format!("{} ", time.date())
        } else {
            String::new()
        };
        format!("{date}{hour:02}:{minute:02}:{second:02}")
    }

    /// Formats a time as `12:04:10.500`, like Kafka's logs.
    pub(crate) fn millis(self, time: Timestamp) -> String {
        format!("{}.{:03}", self.seconds(time), time.date_time().millisecond())
    }

    /// Formats `12:04:10 to 12:05:12`, or a single time if both are in the same second.
    pub(crate) fn range(self, first: Timestamp, last: Timestamp) -> String {
        let first = self.seconds(first);
        let last = self.seconds(last);
        if first == last {
            first
        } else {
            format!("{first} to {last}")
        }
    }
}
