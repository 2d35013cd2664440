//! Replaces each word that is not in a vocabulary with a made-up one.

use std::ops::RangeInclusive;
use std::sync::LazyLock;

use foldhash::{HashMap, HashSet};

use super::random::Random;
use crate::schema::error_codes::ERROR_CODES;
use crate::schema::{APIS, configs};

/// The words that stay in names, in lower case.
static NAME_WORDS: LazyLock<HashSet<&str>> =
    LazyLock::new(|| lines_of(include_str!("name_words.txt")).flat_map(words_of).collect());

/// The further words that stay in other text, in lower case.
static TEXT_WORDS: LazyLock<HashSet<String>> = LazyLock::new(|| {
    let texts = lines_of(include_str!("vocabulary.txt"))
        .chain(configs::BROKER_CONFIGS.lines())
        .chain(configs::OTHER_CONFIGS.lines())
        .chain(APIS.iter().map(|api| api.name))
        .chain(ERROR_CODES.iter().map(|error| error.name));
    texts.flat_map(words_of).map(str::to_ascii_lowercase).collect()
});

fn lines_of(list: &str) -> impl Iterator<Item = &str> {
    list.lines().filter(|line| !line.starts_with('#'))
}

/// Which words stay.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Vocabulary {
    /// Only those that Kafka and its libraries put into names. Any other word of a name would confirm a guess.
    Names,
    /// Also the words of Kafka's configs and error messages.
    Texts,
}

impl Vocabulary {
    /// Whether a word stays.
    pub(super) fn has(self, word: &str) -> bool {
        let word = word.to_ascii_lowercase();
        let stem = word.trim_end_matches(|character: char| character.is_ascii_digit());
        let digits = word.len() - stem.len();
        // With a digit after any word, `admin1` would stay.
        let is_numbered = match stem {
            "" => digits <= MAX_DIGITS,
            "kafka" | "broker" | "controller" => digits <= 2,
            "v" | "iv" => digits <= 2 && self == Vocabulary::Texts,
            _ => false,
        };
        is_numbered || NAME_WORDS.contains(&*word) || (self == Vocabulary::Texts && TEXT_WORDS.contains(&word))
    }
}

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
    pub(super) fn write(&mut self, word: &str, vocabulary: Vocabulary, out: &mut String) {
        if vocabulary.has(word) {
            return out.push_str(word);
        }
        let key = word.to_ascii_lowercase();
        if !self.made_up.contains_key(&key) {
            let new = self.draw_unused(&key, vocabulary);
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

    /// Appends the replacement of a short number that follows a private word, as in `shop-2`. Each word has its own
    /// replacements, because a reader knows which numbers some clients begin with.
    pub(super) fn write_number(&mut self, word: &str, number: &str, out: &mut String) {
        let prefix = format!("{}-", word.to_ascii_lowercase());
        let key = format!("{prefix}{number}");
        let mut draws = 0;
        while !self.made_up.contains_key(&key) {
            draws += 1;
            let digits = number
                .chars()
                .filter_map(|_| char::from_digit(self.random.within(0..=9), 10));
            let digits = String::from_iter(digits);
            if (digits != number || draws > PICKY_DRAWS) && self.used.insert(format!("{prefix}{digits}")) {
                self.made_up.insert(key.clone(), digits);
            }
        }
        out.push_str(&self.made_up[&key]);
    }

    fn draw_unused(&mut self, word: &str, vocabulary: Vocabulary) -> String {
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
            let is_free = !self.used.contains(&candidate) && !vocabulary.has(&candidate);
            let is_confusing =
                candidate == word || self.reserved.contains(&candidate) || Vocabulary::Texts.has(&candidate);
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
