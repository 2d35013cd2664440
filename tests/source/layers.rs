//! Tests that the imports in `src` go one way.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// The folders, in the order of `lib.rs`: each imports only those before it.
fn layers() -> Vec<&'static str> {
    let (_, order) = include_str!("../../src/lib.rs")
        .split_once("modules to its left:")
        .expect("it names the layers");
    let (order, _) = order.split_once('.').expect("the sentence ends");
    order.split('`').skip(1).step_by(2).collect()
}

#[test]
fn a_folder_imports_only_those_below_it() {
    let layers = layers();
    assert_eq!(
        layers.len(),
        fs::read_dir(src()).expect("it is there").count() - 1,
        "all but lib.rs"
    );
    for (place, layer) in layers.iter().enumerate() {
        for file in files(&src().join(layer)) {
            let above: Vec<_> = paths(&file)
                .into_iter()
                .filter(|path| layers[place + 1..].contains(&&*path[0]))
                .collect();
            assert!(above.is_empty(), "{} imports {above:?}", file.display());
        }
    }
}

/// The decoder calls itself, because messages contain records and records contain messages. What follows it has no such reason.
#[test]
fn no_files_import_each_other_in_a_circle() {
    let all = layers()
        .into_iter()
        .skip_while(|layer| *layer != "net")
        .filter(|layer| !["epan", "bin"].contains(layer));
    // A folder's `mod.rs` lists its files, and they use its types.
    let all: Vec<PathBuf> = all
        .flat_map(|layer| files(&src().join(layer)))
        .filter(|it| !it.ends_with("mod.rs"))
        .collect();
    let imports = |file| {
        paths(file)
            .into_iter()
            .filter_map(|path| all.iter().find(|it| path.starts_with(&module(it))))
    };
    let mut left: BTreeMap<&PathBuf, BTreeSet<&PathBuf>> = all
        .iter()
        .map(|file| (file, imports(file).filter(|other| *other != file).collect()))
        .collect();
    assert!(
        left.values().map(BTreeSet::len).sum::<usize>() > 300,
        "the imports are found"
    );
    while let Some(free) = left
        .iter()
        .find(|(_, uses)| uses.iter().all(|it| !left.contains_key(it)))
        .map(|(it, _)| *it)
    {
        left.remove(free);
    }
    assert!(
        left.is_empty(),
        "these are in a circle, or import one: {:#?}",
        left.keys()
    );
}

fn src() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("src")
}

fn files(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder)
        .expect("it is there")
        .map(|entry| entry.expect("it can be read").path());
    let all = entries.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] });
    all.filter(|path| path.extension().is_some_and(|it| it == "rs"))
        .collect()
}

/// The path of a file's module in the crate.
fn module(file: &Path) -> Vec<String> {
    let parts = file.strip_prefix(src()).expect("it is in src").with_extension("");
    parts
        .iter()
        .map(|part| part.to_string_lossy().into_owned())
        .filter(|part| part != "mod")
        .collect()
}

/// The paths in the crate that a file names, apart from its comments and tests.
fn paths(file: &Path) -> Vec<Vec<String>> {
    let text = fs::read_to_string(file).expect("it can be read");
    let lines = text
        .lines()
        .take_while(|line| *line != "mod tests {")
        .filter(|line| !line.trim_start().starts_with("//"));
    let code = lines.collect::<String>();
    let mut parent = module(file);
    parent.pop();
    let mut all = Vec::new();
    for (start, base) in [("crate::", Vec::new()), ("super::", parent)] {
        for rest in code.split(start).skip(1) {
            let (path, rest) = rest.split_at(
                rest.find(|c: char| !c.is_alphanumeric() && !"_:".contains(c))
                    .unwrap_or(0),
            );
            // `a::{b, c}` may name the files `b` and `c`.
            let ends = rest
                .strip_prefix('{')
                .and_then(|list| list.split('}').next())
                .unwrap_or("")
                .split(',');
            let whole = |end: &str| format!("{path}{}", end.trim()).split("::").map(str::to_owned).collect();
            all.extend(ends.map(|end| [base.clone(), whole(end)].concat()));
        }
    }
    all
}
