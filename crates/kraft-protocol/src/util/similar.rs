//! Suggests names after a typo.

/// The maximum number of names that an error suggests.
const MAX_SUGGESTIONS: usize = 5;

/// The names that contain `wanted` or that a few typos turn into it, the most similar first.
pub fn similar_names<'a>(wanted: &str, known: &'a [impl AsRef<str>]) -> Vec<&'a str> {
    /// The share of the characters that have to be right.
    const MIN_SIMILARITY: f64 = 0.6;

    let wanted = wanted.to_lowercase();
    let mut candidates = Vec::new();
    for name in known.iter().map(AsRef::as_ref) {
        let lower_case = name.to_lowercase();
        let similarity = strsim::normalized_damerau_levenshtein(&wanted, &lower_case);
        if similarity >= MIN_SIMILARITY || lower_case.contains(&wanted) {
            candidates.push((similarity, name));
        }
    }
    candidates.sort_by(|one, other| other.0.total_cmp(&one.0).then(one.1.cmp(other.1)));
    candidates.dedup();
    candidates
        .into_iter()
        .take(MAX_SUGGESTIONS)
        .map(|(_, name)| name)
        .collect()
}
