//! The manifests that say where an imported name leads.

use serde_json::Value as Json;
use toml::{Table, Value as Toml};

use super::FileFacts;
use super::builder::{Builder, UNKNOWN};
use super::ir::{Expr, Locator, Name, Owner, Space};

/// `read` returns `None` for a syntax error.
pub(super) fn extract(text: &str, read: fn(&mut Builder, &str) -> Option<()>) -> FileFacts {
    let mut b = Builder::new(text);
    b.facts.has_syntax_errors = read(&mut b, text.trim_start_matches('\u{feff}')).is_none();
    b.finish()
}

/// The crates that a package can name are types; those of the workspace's table are values.
pub(super) fn cargo(b: &mut Builder, text: &str) -> Option<()> {
    let manifest: Table = text.parse().ok()?;
    let string = |table: &str, key: &str| manifest.get(table)?.get(key)?.as_str();
    if let Some(name) = string("lib", "name").or(string("package", "name")) {
        let library = b.locate(Locator::File, string("lib", "path").unwrap_or("src/lib.rs"));
        b.entry(Owner::Module, Name::MAIN, library);
        b.entry(Owner::Module, crate_name(name).to(Space::Type), library);
    }
    let targets = manifest
        .get("target")
        .and_then(Toml::as_table)
        .into_iter()
        .flat_map(Table::values);
    for table in targets.filter_map(Toml::as_table).chain([&manifest]) {
        for key in ["dependencies", "dev-dependencies", "build-dependencies"] {
            dependencies(b, table.get(key), Space::Type);
        }
    }
    dependencies(
        b,
        manifest
            .get("workspace")
            .and_then(|table| table.get("dependencies")),
        Space::Value,
    );
    Some(())
}

fn crate_name(name: &str) -> Name {
    Name::of(&name.replace('-', "_"))
}

fn dependencies(b: &mut Builder, table: Option<&Toml>, space: Space) {
    for (name, source) in table.and_then(Toml::as_table).into_iter().flatten() {
        let value = match source.get("path").and_then(Toml::as_str) {
            Some(path) => b.locate(Locator::CargoPath, path),
            None if source.get("workspace").is_some() => {
                b.locate(Locator::CargoWorkspace, &name.replace('-', "_"))
            }
            None => b.add(Expr::External),
        };
        b.entry(Owner::Module, crate_name(name).to(space), value);
    }
}

pub(super) fn go_module(b: &mut Builder, text: &str) -> Option<()> {
    let path = text.lines().find_map(|line| {
        let mut words = line.split_whitespace();
        words
            .next()
            .filter(|&word| word == "module")
            .and(words.next())
    })?;
    b.entry(Owner::Manifests, Name::of(path.trim_matches('"')), UNKNOWN);
    Some(())
}

pub(super) fn package(b: &mut Builder, text: &str) -> Option<()> {
    let manifest: Json = serde_json::from_str(text).ok()?;
    if let Some(name) = manifest["name"].as_str() {
        b.entry(Owner::Manifests, Name::of(name), UNKNOWN);
    }
    let exports = manifest["exports"].get(".").unwrap_or(&manifest["exports"]);
    let candidates = [
        &manifest["source"],
        exports,
        &exports["import"],
        &exports["default"],
        &manifest["module"],
        &manifest["main"],
        &manifest["types"],
    ];
    for path in candidates.into_iter().filter_map(Json::as_str) {
        let path = b.text(path);
        b.entry(Owner::Module, Name::MAIN, path);
    }
    Some(())
}

pub(super) fn tsconfig(b: &mut Builder, text: &str) -> Option<()> {
    let config: Json = serde_json::from_slice(&strict_json(text)).ok()?;
    let options = &config["compilerOptions"];
    for (name, value) in [
        (Name::BASES, &config["extends"]),
        (Name::BASE_URL, &options["baseUrl"]),
    ] {
        if let Some(path) = value.as_str() {
            let path = b.text(path);
            b.entry(Owner::Module, name, path);
        }
    }
    for (pattern, targets) in options["paths"].as_object().into_iter().flatten() {
        for target in targets
            .as_array()
            .into_iter()
            .flatten()
            .filter_map(Json::as_str)
        {
            let mapping = b.text(&format!("{pattern}\n{target}"));
            b.entry(Owner::Module, Name::PATHS, mapping);
        }
    }
    Some(())
}

/// Removes the comments and trailing commas that a `tsconfig.json` may have.
fn strict_json(text: &str) -> Vec<u8> {
    let mut json = Vec::with_capacity(text.len());
    let mut rest = text.as_bytes();
    let after = |bytes: &[u8], end: &[u8]| {
        memchr::memmem::find(bytes, end).map_or(bytes.len(), |at| at + end.len())
    };
    while let Some(&byte) = rest.first() {
        let length = match rest {
            [b'/', b'/', ..] => after(rest, b"\n"),
            [b'/', b'*', ..] => after(rest, b"*/"),
            [b'"', ..] => {
                let mut end = 1;
                while end < rest.len() && rest[end] != b'"' {
                    end += if rest[end] == b'\\' { 2 } else { 1 };
                }
                let length = rest.len().min(end + 1);
                json.extend_from_slice(&rest[..length]);
                length
            }
            _ if byte.is_ascii_whitespace() => 1,
            _ => {
                if matches!(byte, b'}' | b']') {
                    json.pop_if(|last| *last == b',');
                }
                json.push(byte);
                1
            }
        };
        rest = &rest[length..];
    }
    json
}
