//! The text report in the subset of HTML that Qt's text widgets show. Unlike plain text, a paragraph keeps its indent
//! when the window wraps it, and the rows of a table are not wrapped at all.

use anstyle::{AnsiColor, Color, Effects};
use kraft_report::{Lines, TextBlock, TextStyle, width_of};
use maud::{Html, html};

/// The width of a character in Wireshark's usual font, in pixels. Qt takes no other unit for an indent.
const CHARACTER_WIDTH: usize = 8;

/// Renders each line and paragraph as an element `p`. All text is escaped.
pub(super) fn render(lines: &Lines) -> String {
    html! { @for block in lines.blocks() { (element(block)) } }.into_string()
}

/// Renders a plain text as a paragraph, with an empty line below it.
pub(super) fn paragraph(text: &str) -> String {
    html! { p style="margin:0;white-space:pre-wrap" { (text) br; } }.into_string()
}

fn element(block: &TextBlock) -> Html {
    let font = font_css(block.text_style);
    let Some(margin) = &block.margin else {
        // Qt drops an empty paragraph.
        let text = if block.text.is_empty() {
            " "
        } else {
            block.text.trim_end()
        };
        return html! { p style={ "margin:0;white-space:pre;" (font) } { (text) } };
    };

    // A label such as `Related: ` hangs to the left of the further lines.
    let label = margin.trim_start();
    let left = width_of(margin) * CHARACTER_WIDTH;
    let hanging = width_of(label) * CHARACTER_WIDTH;
    let layout = format!("margin:0 0 0 {left}px;text-indent:-{hanging}px;white-space:pre-wrap;");
    html! { p style={ (layout) (font) } { (label) (block.text) } }
}

/// The CSS for a style of the terminal. epan does not tell whether the theme is light or dark, and no color is easy to
/// read in both. So each color brings its own background, and faint text has the color of the theme.
fn font_css(style: TextStyle) -> String {
    let effects = style.get_effects();
    let weight = if effects.contains(Effects::BOLD) {
        "font-weight:bold;"
    } else {
        ""
    };
    let color = match style.get_fg_color() {
        Some(Color::Ansi(AnsiColor::Red)) => "color:#a50e0e;background-color:#fce8e6;",
        Some(Color::Ansi(AnsiColor::Yellow)) => "color:#6b4400;background-color:#fef3cd;",
        Some(Color::Ansi(AnsiColor::Green)) => "color:#0d652d;background-color:#e6f4ea;",
        _ => "",
    };
    format!("{weight}{color}")
}

#[cfg(test)]
mod tests {
    use kraft_report::{NORMAL, Style};

    use super::*;

    #[test]
    fn a_paragraph_wraps_below_its_first_word_and_a_row_does_not_wrap() {
        let mut lines = Lines::new(Style {
            width: Some(12),
            ..Style::PLAIN
        });
        lines.paragraph(NORMAL, "  Related: ", "one <b> two");
        lines.line(NORMAL, "  a  <b>");
        let paragraph =
            "<p style=\"margin:0 0 0 88px;text-indent:-72px;white-space:pre-wrap;\">Related: one &lt;b&gt; two</p>";
        let row = "<p style=\"margin:0;white-space:pre;\">  a  &lt;b&gt;</p>";
        assert_eq!(render(&lines), format!("{paragraph}{row}"));
    }
}
