//! Turns filter names into the titles that Wireshark shows.

use crate::naming;

/// The title that Wireshark shows for a filter: `Broker ID` for `broker_id`, `Throttle Time (ms)` for
/// `throttle_time_ms`.
pub(super) fn title(filter: &str) -> String {
    let last_part = match filter.strip_suffix("_entry") {
        Some(name) if naming::RESERVED.contains(&name) => name,
        _ => filter.rsplit('.').next().unwrap_or(filter),
    };
    let words: Vec<String> = last_part
        .split('_')
        .filter(|word| !word.is_empty())
        .map(title_word)
        .collect();
    words.join(" ")
}

fn title_word(word: &str) -> String {
    match word {
        "id" => "ID".to_owned(),
        "ids" => "IDs".to_owned(),
        "ms" => "(ms)".to_owned(),
        "zk" | "api" | "isr" | "elr" | "acl" | "hmac" | "crc" | "2pc" => word.to_uppercase(),
        "acls" => "ACLs".to_owned(),
        "kraft" => "KRaft".to_owned(),
        word => capitalize(word),
    }
}

/// Converts `broker` to `Broker`.
pub(super) fn capitalize(word: &str) -> String {
    word[..1].to_uppercase() + &word[1..]
}

/// Converts `Aborted Transactions` to `aborted transactions`. Abbreviations stay as they are.
pub(super) fn lowercase_words(title: &str) -> String {
    let is_abbreviation = |word: &str| word.chars().skip(1).any(char::is_uppercase);
    let words: Vec<String> = title
        .split(' ')
        .map(|word| {
            if is_abbreviation(word) {
                word.to_owned()
            } else {
                word.to_lowercase()
            }
        })
        .collect();
    words.join(" ")
}
