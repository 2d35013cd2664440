//! People follow a remedy literally, so one that cannot be undone or that weakens security has to say what it costs.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use kraft_protocol::schema::error_codes::ERROR_CODES;
use kraft_testing::findings::assert_no_failures;

/// The words for a risky step, in lower case, and the warning that must be in the same text.
#[rustfmt::skip]
const RISKS: &[(&[&str], &str)] = &[
    (FORMATTING, "deletes its records"),
    (&["delete the ", "delete its ", "delete it ", "remove the ", "rm -"], "back up"),
    (&["unregister the", "unregister it", "kafka-cluster.sh unregister"], "cannot be undone"),
    (&["kafka-features.sh upgrade", "delete.topic.enable=true", "--unsafe"], "cannot be undone"),
    (&["remove-controller"], "majority of the remaining voters"),
    (&["reset the", "reset its", "--reset-offsets"], "overwrites its position"),
    (&["skip the record"], "never be processed"),
    (&["abort it", "or abort,", "and abort"], "discards its records"),
    (&["unclean.leader.election.enable"], "unclean.leader.election.enable is false"),
    (&["election-type unclean", "lowering it", "lower min.insync", "lower {settings}", "lower replication"], "risks data loss"),
    (&["logappendtime"], "overwrites"),
    (&["to super.users"], "bypasses all ACLs"),
    (&["authorizer.class.name", "allow.everyone"], "denies all"),
    (&["for plaintext", "or plaintext", "sasl_plaintext", "use plain"], "unencrypted"),
    (&["identification.algorithm", "verification", "skipverify", "ssl.client.auth"], "impersonate"),
];

const FORMATTING: &[&str] = &[
    "kafka-storage.sh",
    "format it",
    "format the",
    "format a ",
    "format with",
    "formatted",
    "empty one",
    "empty the",
    "empty a",
    "wipe",
];

/// All string literals in the sources of a folder, each with its file. Unlike the findings of the test cases, these
/// include the branches that no test reaches.
fn literals(folder: &Path) -> Vec<(PathBuf, String)> {
    let mut all = Vec::new();
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            all.extend(literals(&path));
            continue;
        }
        let source = fs::read_to_string(&path).unwrap().replace("\\\"", "'");
        let lines = source
            .lines()
            .map(str::trim_start)
            .filter(|line| !line.starts_with("//"));
        let code: String = lines.map(|line| line.trim_end_matches('\\')).collect();
        assert_eq!(code.matches('"').count() % 2, 0, "{}", path.display());
        all.extend(
            code.split('"')
                .skip(1)
                .step_by(2)
                .map(|text| (path.clone(), text.to_owned())),
        );
    }
    all
}

/// The texts of all checks, and the remedies for error codes.
fn texts() -> Vec<(PathBuf, String)> {
    let mut texts = literals(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src/checks"));
    texts.extend(
        ERROR_CODES
            .iter()
            .map(|error| (error.name.into(), error.remedy.to_owned())),
    );
    texts
}

fn mentions(text: &str, steps: &[&str]) -> bool {
    steps.iter().any(|step| text.to_lowercase().contains(step))
}

#[test]
fn each_risky_step_says_what_it_costs() {
    let mut failures = Vec::new();
    let mut warnings = BTreeSet::new();
    for (place, text) in texts() {
        for (_, warning) in RISKS.iter().filter(|(steps, _)| mentions(&text, steps)) {
            warnings.insert(warning);
            if !text.contains(warning) {
                failures.push(format!("{}: {text:?} must say {warning:?}", place.display()));
            }
        }
    }
    assert_no_failures(failures.into_iter());
    assert!(warnings.len() >= 13, "{warnings:?}");
}

#[test]
fn only_one_file_speaks_of_formatting() {
    let formatting = texts().into_iter().filter(|(_, text)| mentions(text, FORMATTING));
    let files: BTreeSet<_> = formatting
        .map(|(path, _)| path.file_name().unwrap().to_owned())
        .collect();
    assert_eq!(Vec::from_iter(files), ["storage.rs"]);
}
