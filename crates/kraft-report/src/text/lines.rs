//! Wrapping and coloring of text output, and the formats of times and counts.

use std::borrow::Cow;
use std::io::{self, IsTerminal};

use kraft_protocol::util::Timestamp;
use kraft_protocol::util::text::is_printable_ascii;
use terminal_size::{Height, Width, terminal_size_of};
use textwrap::{Options, WordSplitter};

use crate::words::texts::sanitize;

/// The indentation below a heading.
pub(super) const INDENT: &str = "  ";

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
pub type TextStyle = anstyle::Style;
/// Most text.
pub const NORMAL: TextStyle = TextStyle::new();
/// A heading.
pub(crate) const BOLD: TextStyle = TextStyle::new().bold();
/// Details that few readers need.
pub(crate) const FAINT: TextStyle = TextStyle::new().dimmed();

/// A line or a paragraph.
#[derive(Debug)]
pub struct TextBlock {
    /// The color and weight.
    pub text_style: TextStyle,
    /// For a paragraph, the text before its first line. `None` for a line that must not be wrapped.
    pub margin: Option<String>,
    /// The sanitized text.
    pub text: String,
    /// The number of columns at which a paragraph wraps in plain text.
    width: Option<usize>,
}

impl TextBlock {
    /// The lines in plain text. Those after the first are indented by the width of the margin.
    fn wrapped(&self, width: Option<usize>) -> Vec<Cow<'_, str>> {
        let Some(margin) = &self.margin else {
            return vec![Cow::from(&self.text)];
        };
        let Some(width) = width else {
            return vec![Cow::from(format!("{margin}{}", self.text))];
        };
        let indent = " ".repeat(width_of(margin));
        // People copy names and addresses, so words are never split.
        let options = Options::new(width)
            .break_words(false)
            .word_splitter(WordSplitter::NoHyphenation)
            .initial_indent(margin)
            .subsequent_indent(&indent);
        textwrap::wrap(&self.text, options)
    }
}

/// Lines that are ready to be printed. All text is sanitized, because a report that was read from JSON may come from
/// anywhere.
#[derive(Debug)]
pub struct Lines {
    style: Style,
    blocks: Vec<TextBlock>,
}

impl Lines {
    /// Creates an empty list of lines.
    pub fn new(style: Style) -> Lines {
        Lines {
            style,
            blocks: Vec::new(),
        }
    }

    /// Whether the lines go to a screen, and not to a pipe, a file or a window of Wireshark.
    pub(super) const fn is_for_terminal(&self) -> bool {
        self.style.height.is_some()
    }

    /// The number of lines.
    pub(crate) fn count(&self) -> usize {
        self.blocks.iter().map(|block| block.wrapped(block.width).len()).sum()
    }

    /// The number of lines on a screen with so many columns.
    pub(crate) fn count_at(&self, width: usize) -> usize {
        self.blocks.iter().map(|block| block.wrapped(Some(width)).len()).sum()
    }

    /// Whether a text fits into one line.
    pub(crate) fn fits(&self, text: &str) -> bool {
        self.style.width.is_none_or(|width| width_of(text) <= width)
    }

    /// Adds a line without wrapping it.
    pub fn line(&mut self, text_style: TextStyle, text: &str) {
        self.push(text_style, None, text);
    }

    /// Adds a wrapped text after `margin`. Further lines are indented by the width of the margin.
    pub fn paragraph(&mut self, text_style: TextStyle, margin: &str, text: &str) {
        self.push(text_style, Some(margin), text);
    }

    fn push(&mut self, text_style: TextStyle, margin: Option<&str>, text: &str) {
        self.blocks.push(TextBlock {
            text_style,
            margin: margin.map(sanitize),
            text: sanitize(text),
            width: self.style.width,
        });
    }

    /// Adds an empty line, unless it would be the first.
    pub(crate) fn blank_line(&mut self) {
        if !self.blocks.is_empty() {
            self.line(NORMAL, "");
        }
    }

    /// Adds all lines of `other`.
    pub(crate) fn append(&mut self, other: Lines) {
        self.blocks.extend(other.blocks);
    }

    /// The lines and paragraphs, for a viewer that wraps them itself.
    pub fn blocks(&self) -> &[TextBlock] {
        &self.blocks
    }

    /// Writes all lines.
    ///
    /// # Errors
    /// Fails if `out` fails.
    pub fn write(&self, out: &mut impl io::Write) -> io::Result<()> {
        for block in &self.blocks {
            let text_style = if self.style.color { block.text_style } else { NORMAL };
            for line in block.wrapped(block.width) {
                writeln!(out, "{text_style}{}{text_style:#}", line.trim_end())?;
            }
        }
        Ok(())
    }
}

/// The number of columns that a text takes.
pub fn width_of(text: &str) -> usize {
    if is_printable_ascii(text) {
        return text.len();
    }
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

/// Appends a full stop, unless the text already ends a sentence.
pub(crate) fn with_full_stop(text: &str) -> String {
    if text.ends_with(['.', '?']) {
        text.to_owned()
    } else {
        format!("{text}.")
    }
}
