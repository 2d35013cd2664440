//! Replaces each word that is not in Kafka's vocabulary with a made-up one.

use std::ops::RangeInclusive;
use std::sync::LazyLock;

use foldhash::{HashMap, HashSet};

use super::random::Random;
use crate::schema::error_codes::ERROR_CODES;
use crate::schema::{APIS, configs};

/// The words that stay, in lower case.
static VOCABULARY: LazyLock<HashSet<String>> = LazyLock::new(|| {
    let listed = include_str!("vocabulary.txt").lines();
    let texts = listed
        .filter(|line| !line.starts_with('#'))
        .chain(configs::BROKER_CONFIGS.lines())
        .chain(APIS.iter().map(|api| api.name))
        .chain(ERROR_CODES.iter().map(|error| error.name));
    texts.flat_map(words_of).map(str::to_ascii_lowercase).collect()
});

/// The words that also stay with a digit or two after them, as in `kafka1` and `v2`. With any word, `admin1` would stay.
const NUMBERED: [&str; 5] = ["kafka", "broker", "controller", "v", "iv"];

/// The number of digits up to which a number stays. Ports and node ids are this short.
pub(super) const MAX_DIGITS: usize = 5;

/// The number of draws after which a made-up word only has to be unused. There are few short words to choose from.
pub(super) const PICKY_DRAWS: u32 = 100;

/// Whether a character is a part of a word. The others are the punctuation of ASCII.
pub(super) fn is_in_word(character: char) -> bool {
    character.is_ascii_alphanumeric() || !character.is_ascii()
}

/// The words of a text.
pub(super) fn words_of(text: &str) -> impl Iterator<Item = &str> {
    text.split(|character| !is_in_word(character))
        .filter(|word| !word.is_empty())
}

/// Whether a word stays in every extract.
pub(super) fn is_harmless_word(word: &str) -> bool {
    let word = word.to_ascii_lowercase();
    let stem = word.trim_end_matches(|character: char| character.is_ascii_digit());
    let digits = word.len() - stem.len();
    (stem.is_empty() && digits <= MAX_DIGITS) || (NUMBERED.contains(&stem) && digits <= 2) || VOCABULARY.contains(&word)
}

/// Whether a word in lower case may be a part of a UUID or a hash. It then stays one, because the analysis recognizes those.
fn is_hexadecimal(word: &str) -> bool {
    word.len() >= 4 && word.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// The made-up words of one extract. Each has digits, capitals and characters beyond ASCII where its original has them, so
/// the words of one shape are only shuffled among themselves, and cannot run out.
#[derive(Default)]
pub(super) struct WordTable {
    random: Random,
    /// The made-up word for each original one. Both are in lower case, because host names ignore case.
    made_up: HashMap<String, String>,
    used: HashSet<String>,
    /// The words of the names that stay. A made-up name must not be mistaken for one of those.
    reserved: HashSet<String>,
}

impl WordTable {
    /// Avoids the words of a name that stays.
    pub(super) fn reserve(&mut self, name: &str) {
        self.reserved.extend(words_of(name).map(str::to_ascii_lowercase));
    }

    /// Appends a word, or its replacement of the same length.
    pub(super) fn write(&mut self, word: &str, out: &mut String) {
        if is_harmless_word(word) {
            return out.push_str(word);
        }
        let key = word.to_ascii_lowercase();
        if !self.made_up.contains_key(&key) {
            let new = self.draw_unused(&key);
            self.used.insert(new.clone());
            self.made_up.insert(key.clone(), new);
        }
        for (old, new) in word.chars().zip(self.made_up[&key].chars()) {
            out.push(if old.is_ascii_uppercase() {
                new.to_ascii_uppercase()
            } else {
                new
            });
        }
    }

    fn draw_unused(&mut self, word: &str) -> String {
        let is_hex = is_hexadecimal(word);
        let mut draws = 0;
        loop {
            draws += 1;
            let is_picky = draws <= PICKY_DRAWS;
            let candidate: String = word
                .chars()
                .filter_map(|old| char::from_u32(self.random.within(alphabet(old, is_hex, is_picky))))
                .collect();
            let has_shape = candidate.len() == word.len() && is_hexadecimal(&candidate) == is_hex;
            let is_free = !self.used.contains(&candidate) && !is_harmless_word(&candidate);
            let is_confusing = candidate == word || self.reserved.contains(&candidate);
            if has_shape && is_free && !(is_picky && is_confusing) {
                return candidate;
            }
        }
    }
}

/// The characters that can replace one. Beyond ASCII, those that are sure to be printable are preferred.
fn alphabet(old: char, is_hex: bool, is_picky: bool) -> RangeInclusive<u32> {
    let (first, last) = match (old.len_utf8(), is_picky) {
        (1, _) if old.is_ascii_digit() => ('0', '9'),
        (1, _) if !is_in_word(old) => (old, old),
        (1, _) if is_hex => ('a', 'f'),
        (1, _) => ('a', 'z'),
        (2, true) => ('\u{430}', '\u{44f}'),
        (2, false) => ('\u{a0}', '\u{7ff}'),
        (3, true) => ('\u{4e00}', '\u{9fa5}'),
        (3, false) => ('\u{800}', '\u{ffff}'),
        (_, true) => ('\u{20000}', '\u{2a6d6}'),
        (_, false) => ('\u{10000}', char::MAX),
    };
    first.into()..=last.into()
}
