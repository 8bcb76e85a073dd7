//! `pyproject.toml`, `setup.py`, and the INI files of setuptools and pytest.

use std::sync::LazyLock;

use regex::Regex;
use toml::{Table, Value};

use super::{Config, Mapping};

/// Settings below `tool` that name directories on the search path.
const ROOTS: [&str; 13] = [
    "setuptools.packages.find.where",
    "pytest.ini_options.pythonpath",
    "pytest.pythonpath",
    "poetry.packages.from",
    "hatch.build.sources",
    "hatch.build.targets.wheel.sources",
    "pdm.build.package-dir",
    "maturin.python-source",
    "uv.build-backend.module-root",
    "pyright.extraPaths",
    "basedpyright.extraPaths",
    "ty.environment.root",
    "mypy.mypy_path",
];
/// Settings below `tool` that name the directories of packages.
const PACKAGES: [&str; 4] = [
    "hatch.build.packages",
    "hatch.build.targets.wheel.packages",
    "scikit-build.wheel.packages",
    "poetry.packages.include",
];
/// The tables of entry points, or of groups of them.
const ENTRY_POINTS: [&str; 5] = [
    "project.scripts",
    "project.gui-scripts",
    "project.entry-points",
    "tool.poetry.scripts",
    "tool.poetry.plugins",
];

pub(super) fn project(text: &str, entry_points: &mut Vec<String>) -> Option<Config> {
    let file = Value::Table(text.parse::<Table>().ok()?);
    let tool = |key: &str| strings(&file, &format!("tool.{key}"));
    let mut names = strings(&file, "project.name").into_iter();
    let mut config = Config {
        name: names.next().or_else(|| tool("poetry.name").pop()),
        roots: ROOTS.into_iter().flat_map(tool).collect(),
        ..Config::default()
    };
    let packages = PACKAGES.into_iter().flat_map(tool);
    let parent = |path: String| Some(path.trim_end_matches('/').rsplit_once('/')?.0.to_owned());
    config.roots.extend(packages.filter_map(parent));
    let table = |key: &str| key.split('.').try_fold(&file, |table, key| table.get(key));
    entry_points.extend(ENTRY_POINTS.into_iter().filter_map(table).flat_map(leaves));
    let directories = table("tool.setuptools.package-dir");
    for (package, directory) in directories.and_then(Value::as_table).into_iter().flatten() {
        add_package_dir(&mut config, package, directory.as_str().unwrap_or_default());
    }
    Some(config)
}

/// The strings in a table, at any depth.
fn leaves(value: &Value) -> Vec<String> {
    match value {
        Value::String(text) => vec![text.clone()],
        // Poetry's long form also has a `type`.
        Value::Table(table) if table.contains_key("reference") && table.contains_key("type") => {
            leaves(&table["reference"])
        }
        Value::Table(table) => table.values().flat_map(leaves).collect(),
        _ => Vec::new(),
    }
}

/// The strings at a dotted key, through any arrays. Of a table, its keys.
fn strings(value: &Value, key: &str) -> Vec<String> {
    let (first, rest) = key.split_once('.').unwrap_or((key, ""));
    match value {
        Value::Array(items) => items.iter().flat_map(|it| strings(it, key)).collect(),
        Value::String(text) if key.is_empty() => vec![text.clone()],
        Value::Table(table) if key.is_empty() => table.keys().cloned().collect(),
        Value::Table(table) => table.get(first).map_or(Vec::new(), |it| strings(it, rest)),
        _ => Vec::new(),
    }
}

pub(super) fn ini(text: &str, entry_points: &mut Vec<String>) -> Config {
    let (mut config, mut section, mut key) = (Config::default(), "", "");
    for line in text.lines() {
        let mut value = line.trim();
        if value.is_empty() || value.starts_with(['#', ';']) {
            continue;
        }
        // An indented line continues the value above it.
        if !line.starts_with(char::is_whitespace) {
            if let Some((name, _)) = value.strip_prefix('[').and_then(|it| it.split_once(']')) {
                (section, key) = (name, "");
                continue;
            }
            (key, value) = value.split_once(['=', ':']).unwrap_or_default();
        }
        let words = value.split([' ', '\t', ',']).filter(|it| !it.is_empty());
        match (section, key.trim()) {
            ("metadata", "name") => config.name = Some(value.trim().to_owned()),
            ("options.entry_points" | "entry_points", _) => {
                entry_points.extend(value.split_once('=').map(|(_, it)| it.trim().to_owned()));
            }
            ("options", "package_dir") => {
                for (package, directory) in value.split(',').filter_map(|it| it.split_once('=')) {
                    add_package_dir(&mut config, package.trim(), directory.trim());
                }
            }
            ("options.packages.find", "where")
            | ("pytest" | "tool:pytest", "pythonpath" | "python_paths") => {
                config.roots.extend(words.map(str::to_owned));
            }
            _ => {}
        }
    }
    config
}

/// A literal `package_dir` in a call of `setup`.
pub(in crate::languages) fn of_setup_script(text: &str) -> Option<Config> {
    static PATTERNS: LazyLock<[Regex; 2]> = LazyLock::new(|| {
        [
            r#"package_dir["']?\s*[=:]\s*\{([^{}]*)\}"#,
            r#"["']([^"']*)["']\s*:\s*["']([^"']*)["']"#,
        ]
        .map(|it| Regex::new(it).expect("the pattern is valid"))
    });
    let start = text.find("package_dir")?;
    let [dictionary, pair] = &*PATTERNS;
    let mut config = Config::default();
    for found in pair.captures_iter(&dictionary.captures_at(text, start)?[1]) {
        add_package_dir(&mut config, &found[1], &found[2]);
    }
    Some(config)
}

fn add_package_dir(config: &mut Config, package: &str, directory: &str) {
    let directory = directory.trim_end_matches('/');
    let parent = directory.strip_suffix(&package.replace('.', "/"));
    match parent.filter(|it| package.is_empty() || it.is_empty() || it.ends_with('/')) {
        Some(root) => config.roots.push(root.to_owned()),
        None => {
            // Only a top-level package can be followed under another name.
            let (top, rest) = package.split_once('.').unwrap_or((package, ""));
            let target = rest.is_empty().then(|| directory.to_owned());
            config.aliases.push(Mapping::new(top, target));
        }
    }
}
