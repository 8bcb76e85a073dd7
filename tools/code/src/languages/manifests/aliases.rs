//! The aliases of Vite, webpack, Rollup, Jest, Babel, SvelteKit and Nuxt, which share few forms.

use serde_json::Value as Json;

use super::json::{members, strings};
use super::{Config, Mapping};

/// The settings that [`add`] reads, wherever in a configuration they are.
pub(super) const KEYS: [&str; 11] = [
    "alias",
    "aliases",
    "_moduleAliases",
    "entries",
    "moduleNameMapper",
    "rootDir",
    "modules",
    "modulePaths",
    "moduleDirectories",
    "root",
    "files",
];

pub(super) fn add(config: &mut Config, settings: &[(&str, Json)]) {
    let root = settings.iter().find(|(key, _)| *key == "rootDir");
    let root = root.and_then(|(_, value)| value.as_str()).unwrap_or(".");
    let root = format!("./{root}");
    let paths = |value: &Json| {
        Vec::from_iter(
            strings(value)
                .iter()
                .map(|it| it.replace("<rootDir>", &root)),
        )
    };
    for (key, value) in settings {
        match *key {
            "rootDir" => {}
            "files" if value["lib"].is_string() => {
                config.aliases.extend(named("$lib", &paths(&value["lib"])));
            }
            "files" => {}
            // Babel's is a list. That of Vite is no search path.
            "root" if !value.is_array() => {}
            "root" | "modules" | "modulePaths" | "moduleDirectories" => {
                config.roots.extend(paths(value));
            }
            "moduleNameMapper" => {
                let all = members(value).filter_map(|(regex, to)| matching(regex, &paths(to)));
                // A stand-in for tests is not what the code calls.
                let is_mock = |it: &String| it.to_lowercase().contains("mock");
                (config.aliases).extend(all.filter(|it| !it.targets.iter().any(is_mock)));
            }
            _ => {
                for (name, targets) in members(value) {
                    config.aliases.extend(named(name, &paths(targets)));
                }
                for item in value.as_array().into_iter().flatten() {
                    if let Some(name) = item["find"].as_str() {
                        let targets = paths(&item["replacement"]);
                        config.aliases.extend(named(name, &targets));
                    }
                }
            }
        }
    }
}

/// An alias stands for a specifier, and for the beginning of those below it.
pub(super) fn named(name: &str, targets: &[String]) -> Vec<Mapping> {
    let exact = |name: &str| Mapping::new(name, targets.iter().cloned());
    let below = |name: &str| {
        let targets = targets.iter().map(|it| format!("{it}/*"));
        Mapping::new(format!("{name}/*"), targets)
    };
    if name.starts_with('^') {
        Vec::from_iter(matching(name, targets))
    } else if name.contains('*') {
        vec![exact(name)]
    } else if let Some(name) = name.strip_suffix('$').filter(|it| !it.is_empty()) {
        vec![exact(name)]
    } else if let Some(name) = name.strip_suffix('/') {
        vec![below(name)]
    } else {
        vec![exact(name), below(name)]
    }
}

/// The mapping of a regular expression that is a literal with at most one wildcard.
fn matching(regex: &str, targets: &[String]) -> Option<Mapping> {
    let body = regex.trim_start_matches('^');
    let is_anchored = body.ends_with('$') && !body.ends_with("\\$");
    let mut rest = &body[..body.len() - usize::from(is_anchored)];
    let mut pattern = String::new();
    while !rest.is_empty() {
        let mut wildcards = [
            "(.*)", "(.+)", "(.*?)", "(.+?)", "([^/]+)", "(|/.*)", "(/.*)?",
        ]
        .iter();
        if let Some(after) = wildcards.find_map(|it| rest.strip_prefix(it)) {
            pattern.push('*');
            rest = after;
            continue;
        }
        let mut characters = rest.chars();
        pattern.push(match characters.next()? {
            '\\' => characters.next().filter(|it| !it.is_alphanumeric())?,
            '(' | ')' | '[' | '{' | '|' | '*' | '+' | '?' => return None,
            literal => literal,
        });
        rest = characters.as_str();
    }
    let end = match pattern.matches('*').count() {
        0 if !is_anchored => "*",
        0 | 1 => "",
        _ => return None,
    };
    let target = |it: &String| it.replace("$1", "*").replace("\\1", "*") + end;
    Some(Mapping::new(pattern + end, targets.iter().map(target)))
}
