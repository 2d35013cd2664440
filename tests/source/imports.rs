//! Finds out which module of a crate uses which, also through the re-exports of `lib.rs` and `mod.rs`.

use std::collections::BTreeMap;
use std::path::Path;

use super::files::{rust_files, without_tests};

/// A path in a crate, without `crate::`: `["facts", "sasl"]`.
pub(super) type ModulePath = Vec<String>;

/// One module's use of an item that another module defines.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Import {
    pub(super) user: ModulePath,
    pub(super) provider: ModulePath,
    /// The name of the item, or an empty string if the module itself is imported.
    pub(super) item: String,
}

/// The paths in one file, as they are written.
#[derive(Default)]
struct Module {
    /// The names that its `use` declarations bring into scope.
    bindings: BTreeMap<String, Vec<String>>,
    /// The paths that it uses. A re-export only passes a name on, so it is not among them.
    paths: Vec<Vec<String>>,
}

/// The imports between the files in the folder `src` of a crate, without those of tests.
pub(super) fn imports_of_crate(src: &Path) -> Vec<Import> {
    let mut files = Vec::new();
    for file in rust_files(src) {
        let relative = file.strip_prefix(src).expect("the file is in the folder");
        files.push((relative.to_string_lossy().into_owned(), without_tests(&file)));
    }
    imports_of_files(&files)
}

/// The imports between files, of which each is given as its path in `src` and its text.
pub(super) fn imports_of_files(files: &[(impl AsRef<str>, impl AsRef<str>)]) -> Vec<Import> {
    let mut modules = BTreeMap::new();
    for (file, text) in files {
        modules.insert(module_of(file.as_ref()), parse(&tokens_of(text.as_ref())));
    }
    let mut imports = Vec::new();
    for (user, module) in &modules {
        for path in &module.paths {
            let Some((provider, item)) = resolve(&modules, user, path) else {
                continue;
            };
            // The name of a folder says nothing yet: the paths that begin with it do.
            let is_folder = || {
                modules
                    .keys()
                    .any(|other| other.starts_with(&provider) && *other != provider)
            };
            if provider != *user && !(item.is_empty() && is_folder()) {
                let user = user.clone();
                imports.push(Import { user, provider, item });
            }
        }
    }
    imports.sort();
    imports.dedup();
    imports
}

fn module_of(file: &str) -> ModulePath {
    let parts = file.trim_end_matches(".rs").split('/');
    let parts = parts.filter(|part| !["mod", "lib"].contains(part));
    parts.map(str::to_owned).collect()
}

/// Follows a path from a module to the module that defines the item. Returns `None` if the path leads out of the crate.
fn resolve(
    modules: &BTreeMap<ModulePath, Module>,
    start: &ModulePath,
    path: &[String],
) -> Option<(ModulePath, String)> {
    let mut module = start.clone();
    for (index, name) in path.iter().enumerate() {
        let child = [module.as_slice(), std::slice::from_ref(name)].concat();
        let binding = modules.get(&module)?.bindings.get(name);
        // A function may have the name of its module, as in `pub use decode::decode`.
        let is_its_function = index + 1 == path.len() && binding.is_some_and(|target| target[0] == *name);
        match name.as_str() {
            "crate" => module.clear(),
            "super" => module.truncate(module.len().saturating_sub(1)),
            "self" => {}
            _ if modules.contains_key(&child) && is_its_function => return Some((child, name.clone())),
            _ if modules.contains_key(&child) => module = child,
            _ => match binding {
                // `use name::name` without a child of that name refers to another crate.
                Some(target) if target[0] == *name => return None,
                Some(target) => return resolve(modules, &module, &[target, &path[index + 1..]].concat()),
                None if index == 0 => return None,
                None => return Some((module, name.clone())),
            },
        }
    }
    Some((module, String::new()))
}

fn parse(tokens: &[&str]) -> Module {
    let mut module = Module::default();
    let mut rest = tokens;
    let mut previous = "";
    while let Some((&token, after)) = rest.split_first() {
        if token == "use" && after.first() != Some(&"<") {
            let is_reexport = ["pub", ")"].contains(&previous);
            rest = after;
            for (name, path) in use_tree(&mut rest, Vec::new()) {
                if !is_reexport {
                    module.paths.push(path.clone());
                }
                module.bindings.insert(name, path);
            }
        } else if is_word(token) && ![".", "::", "mod", "fn"].contains(&previous) {
            let path = take_path(&mut rest);
            // A single word in lower case is a variable or a field, unless it is called.
            let is_call = matches!(rest.first(), Some(&"(" | &"!"));
            if path.len() > 1 || token.starts_with(char::is_uppercase) || (is_call && token != "pub") {
                module.paths.push(path);
            }
        } else {
            rest = after;
        }
        previous = token;
    }
    module
}

/// Takes a tree such as `a::{b, c::{self, D as E}}` from the tokens, and returns each name that it binds with its path.
fn use_tree(tokens: &mut &[&str], prefix: Vec<String>) -> Vec<(String, Vec<String>)> {
    let mut path = prefix;
    path.extend(take_path(tokens));
    if path.len() > 1 && path.last().is_some_and(|last| last == "self") {
        path.pop();
    }
    match *tokens {
        ["::", "{", rest @ ..] => {
            *tokens = rest;
            let mut bindings = Vec::new();
            while tokens[0] != "}" {
                bindings.extend(use_tree(tokens, path.clone()));
                *tokens = tokens.strip_prefix(&[","]).unwrap_or(tokens);
            }
            *tokens = &tokens[1..];
            bindings
        }
        ["::", "*", rest @ ..] => {
            *tokens = rest;
            path.push("*".to_owned());
            vec![(String::new(), path)]
        }
        ["as", name, rest @ ..] => {
            *tokens = rest;
            vec![((*name).to_owned(), path)]
        }
        _ => vec![(path[path.len() - 1].clone(), path)],
    }
}

/// Takes `a::b::C` from the tokens, which begin with a word.
fn take_path(tokens: &mut &[&str]) -> Vec<String> {
    let mut path = vec![tokens[0].to_owned()];
    *tokens = &tokens[1..];
    while let ["::", word, rest @ ..] = *tokens {
        if !is_word(word) {
            break;
        }
        path.push((*word).to_owned());
        *tokens = rest;
    }
    path
}

fn is_word(token: &str) -> bool {
    token.starts_with(is_in_word)
}

fn is_in_word(character: char) -> bool {
    character.is_alphanumeric() || character == '_'
}

/// Splits code into words, `::` and single characters. Comments and strings are left out.
fn tokens_of(code: &str) -> Vec<&str> {
    let mut tokens = Vec::new();
    let mut rest = code.trim_start();
    while let Some(first) = rest.chars().next() {
        if let Some(length) = comment_or_string_length(rest) {
            rest = rest[length..].trim_start();
            continue;
        }
        let length = if is_in_word(first) {
            rest.find(|character| !is_in_word(character)).unwrap_or(rest.len())
        } else if rest.starts_with("::") {
            2
        } else {
            first.len_utf8()
        };
        tokens.push(&rest[..length]);
        rest = rest[length..].trim_start();
    }
    tokens
}

fn comment_or_string_length(code: &str) -> Option<usize> {
    const DELIMITERS: [(&str, &str); 6] = [
        ("//", "\n"),
        ("r#\"", "\"#"),
        ("br#\"", "\"#"),
        ("r\"", "\""),
        ("'\"", "'"),
        ("'\\\"", "'"),
    ];
    for (start, end) in DELIMITERS {
        if let Some(rest) = code.strip_prefix(start) {
            return Some(rest.find(end).map_or(code.len(), |at| start.len() + at + end.len()));
        }
    }
    let mut characters = code.strip_prefix('"')?.char_indices();
    while let Some((at, character)) = characters.next() {
        match character {
            '"' => return Some(at + 2),
            '\\' => drop(characters.next()),
            _ => {}
        }
    }
    panic!("a string has no end: {code:.60}");
}
