//! The sections of the page, and the table of contents that links to them.

use maud::{Html, html};

/// A part of the page with a heading.
pub(super) struct PageSection {
    /// The heading.
    pub(super) title: &'static str,
    /// The content below the heading.
    pub(super) body: Html,
}

impl PageSection {
    /// The id for links to the section: `not-read`.
    fn anchor(&self) -> String {
        let words: Vec<&str> = self.title.split([' ', ',']).filter(|word| !word.is_empty()).collect();
        words.join("-").to_lowercase()
    }

    /// The heading and the content.
    pub(super) fn render(&self) -> Html {
        html! {
            section id=(self.anchor()) {
                h2 { (self.title) }
                (self.body)
            }
        }
    }
}

/// One line of the table of contents, with a link to each of `sections`. Empty if there are none.
pub(super) fn links(label: &str, sections: &[PageSection]) -> Html {
    html! {
        @if !sections.is_empty() {
            p {
                b { (label) }
                @for section in sections { " " a href={ "#" (section.anchor()) } { (section.title) } }
            }
        }
    }
}
