//! Replaces the SASL users that never authenticate. Such a name may be a password in the wrong place, so unlike other
//! text, it keeps neither its punctuation nor its harmless words.

use std::collections::BTreeSet;

use foldhash::{HashMap, HashSet};

use super::random::Random;
use super::words::{PICKY_DRAWS, Vocabulary, is_in_word};

/// The users of one extract.
#[derive(Default)]
pub(super) struct UserTable {
    random: Random,
    /// The users that authenticate somewhere in the capture.
    pub(super) authenticated: HashSet<String>,
    /// The replacement of each other user so far.
    pub(super) made_up: HashMap<String, String>,
    used: HashSet<String>,
    /// The lengths of the keys of `made_up`.
    lengths: BTreeSet<usize>,
}

impl UserTable {
    /// Returns as many letters as the user has bytes. White space at its end stays, because it can be the mistake.
    pub(super) fn replace(&mut self, user: &str) -> &str {
        if !self.made_up.contains_key(user) {
            let length = user.trim_ascii_end().len();
            let new = self.draw_unused(length) + &user[length..];
            self.made_up.insert(user.to_owned(), new);
            self.lengths.insert(user.len());
        }
        &self.made_up[user]
    }

    /// The replacement of the user that a text quotes at an offset. A single harmless word is no quotation: the gap
    /// in "Invalid username or password" would give the user away.
    pub(super) fn quoted_at(&self, text: &str, at: usize) -> Option<&str> {
        if text[..at].ends_with(is_in_word) {
            return None;
        }
        self.lengths.iter().rev().find_map(|length| {
            let (user, rest) = text[at..].split_at_checked(*length)?;
            let new = self.made_up.get(user)?;
            (!rest.starts_with(is_in_word) && !Vocabulary::Texts.has(user)).then_some(new.as_str())
        })
    }

    /// There are more names of one or two bytes than there are letters, so the shortest may have to share a replacement.
    fn draw_unused(&mut self, length: usize) -> String {
        let mut letters = String::new();
        for _ in 0..PICKY_DRAWS {
            let draw = |_| char::from(self.random.within(b'a'.into()..=b'z'.into()) as u8);
            letters = (0..length).map(draw).collect();
            if !Vocabulary::Texts.has(&letters) && self.used.insert(letters.clone()) {
                break;
            }
        }
        letters
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_quoted_user_is_replaced_unless_it_is_one_of_kafkas_words() {
        let mut users = UserTable::default();
        let new = users.replace("admin-secret 24!").to_owned();
        users.replace("password");
        assert_eq!(
            users.quoted_at("User 'admin-secret 24!' is unknown", 6),
            Some(new.as_str())
        );
        assert_eq!(users.quoted_at("Invalid password", 8), None);
    }

    #[test]
    fn only_white_space_at_the_end_stays() {
        let mut users = UserTable::default();
        let new = users.replace("Ä-b 1\n");
        let (letters, end) = new.split_at(6);
        assert!(
            letters.bytes().all(|byte| byte.is_ascii_lowercase()) && end == "\n",
            "{new}"
        );
    }
}
