//! `package.json`, `tsconfig.json`, `deno.json`, and any JSON file that they may name.

use serde_json::Value as Json;

use super::{Compiler, Config, Dependency, Mapping, Source, aliases};

/// JSON without one of these keys is data.
const KEYS: [&str; 10] = [
    "\"compilerOptions\"",
    "\"extends\"",
    "\"references\"",
    "\"imports\"",
    "\"importMap\"",
    "\"exports\"",
    "\"scopes\"",
    "\"moduleNameMapper\"",
    "\"modulePaths\"",
    "module-resolver\"",
];
const DEPENDENCY_TABLES: [&str; 4] = [
    "peerDependencies",
    "optionalDependencies",
    "devDependencies",
    "dependencies",
];
/// The aliases that a framework defines: its package, the alias, and its directories.
const FRAMEWORKS: [(&str, &str, &[&str]); 6] = [
    ("@vue/cli-service", "@", &["./src"]),
    ("nuxt", "@", &["./app", "./src", "."]),
    ("nuxt", "~", &["./app", "./src", "."]),
    ("nuxt", "@@", &["."]),
    ("nuxt", "~~", &["."]),
    ("nuxt", "#shared", &["./shared"]),
];

pub(super) fn may_configure(text: &str) -> bool {
    KEYS.iter().any(|key| text.contains(key))
}

pub(super) fn read(text: &str) -> Option<Config> {
    let json = strict_json(text);
    // TypeScript takes a file without a value for `{}`.
    let file: Json = serde_json::from_slice(if json.is_empty() { b"{}" } else { &json }).ok()?;
    let workspace = [&file["workspaces"], &file["workspace"]].into_iter();
    let mut config = Config {
        name: file["name"].as_str().map(str::to_owned),
        entries: (["source", "module", "main", "browser", "types", "typings"].iter())
            .flat_map(|key| strings(&file[key]))
            .collect(),
        exports: exports(&file["exports"]),
        aliases: mappings(&file["imports"]).collect(),
        import_map: file["importMap"].as_str().map(str::to_owned),
        members: (workspace.flat_map(|it| [it, &it["packages"], &it["members"]]))
            .flat_map(strings)
            .collect(),
        compiler: Some(compiler(&file)),
        ..Config::default()
    };
    for (scope, imports) in members(&file["scopes"]) {
        config.aliases.extend(mappings(imports).map(|it| Mapping {
            scope: scope.clone(),
            ..it
        }));
    }
    for (name, version) in DEPENDENCY_TABLES.iter().flat_map(|key| members(&file[key])) {
        let dependency = dependency(name, version.as_str().unwrap_or_default());
        config.dependencies.insert(name.clone(), dependency);
    }
    let mut settings = Vec::new();
    tool_settings(&file, &mut settings);
    aliases::add(&mut config, &settings);
    for (package, alias, directories) in FRAMEWORKS {
        if config.dependencies.contains_key(package) {
            let directories = Vec::from_iter(directories.iter().map(|it| (*it).to_owned()));
            config.aliases.extend(aliases::named(alias, &directories));
        }
    }
    Some(config)
}

/// A string, or those of an array.
pub(super) fn strings(value: &Json) -> Vec<String> {
    let items = value
        .as_array()
        .map_or(std::slice::from_ref(value), |it| it);
    let strings = items.iter().filter_map(Json::as_str);
    strings.map(str::to_owned).collect()
}

pub(super) fn members(object: &Json) -> impl Iterator<Item = (&String, &Json)> {
    object.as_object().into_iter().flatten()
}

/// The settings of Jest, Babel and others, at the top or in their own sections.
fn tool_settings<'j>(value: &'j Json, found: &mut Vec<(&'j str, Json)>) {
    for item in value.as_array().into_iter().flatten() {
        tool_settings(item, found);
    }
    for (key, value) in members(value) {
        match key.as_str() {
            "jest" | "babel" | "plugins" | "projects" | "env" | "test" => {
                tool_settings(value, found);
            }
            key if aliases::KEYS.contains(&key) => found.push((key, value.clone())),
            _ => {}
        }
    }
}

fn compiler(file: &Json) -> Compiler {
    let options = &file["compilerOptions"];
    // Configurations that were written on Windows have backslashes.
    let paths =
        |value: &Json| Vec::from_iter(strings(value).iter().map(|it| it.replace('\\', "/")));
    // `null` resets an inherited option.
    let option = |object: &Json, key: &str| object.get(key).map(paths);
    let references = file["references"].as_array().into_iter().flatten();
    let mapping = |(pattern, targets): (&String, &Json)| Mapping::new(pattern, paths(targets));
    Compiler {
        extends: paths(&file["extends"]),
        references: references.flat_map(|it| paths(&it["path"])).collect(),
        paths: (options.get("paths")).map(|it| members(it).map(mapping).collect()),
        base_url: option(options, "baseUrl"),
        root_dirs: option(options, "rootDirs"),
        root_dir: option(options, "rootDir"),
        out_dir: option(options, "outDir"),
        declaration_dir: option(options, "declarationDir"),
        files: option(file, "files"),
        include: option(file, "include"),
        exclude: option(file, "exclude"),
    }
}

fn exports(value: &Json) -> Vec<Mapping> {
    match value {
        Json::Null => Vec::new(),
        _ if members(value).any(|(key, _)| key.starts_with('.')) => mappings(value).collect(),
        _ => vec![mapping(".", value)],
    }
}

fn mappings(object: &Json) -> impl Iterator<Item = Mapping> {
    members(object).map(|(pattern, value)| mapping(pattern, value))
}

fn mapping(pattern: &str, value: &Json) -> Mapping {
    // A pattern that ends in `/` is a prefix.
    let end = if pattern.ends_with('/') { "*" } else { "" };
    let [targets, required] = ["import", "require"].map(|condition| {
        let targets = targets(value, condition).into_iter();
        Vec::from_iter(targets.map(|target| format!("{target}{end}")))
    });
    Mapping {
        pattern: format!("{pattern}{end}"),
        required: if required == targets {
            Vec::new()
        } else {
            required
        },
        targets,
        scope: String::new(),
    }
}

/// The targets under all conditions. Which hold is not known, so those that name sources come
/// first, then those of Node, and declarations last.
fn targets<'j>(value: &'j Json, own: &str) -> Vec<&'j str> {
    let rank = |condition: &str| match condition {
        _ if condition.contains("source") || condition == "development" => 0,
        _ if condition == own => 1,
        "node" => 2,
        "default" => 3,
        _ if condition.starts_with("types") => 5,
        _ => 4,
    };
    match value {
        Json::String(target) => vec![target],
        Json::Array(items) => items.iter().flat_map(|it| targets(it, own)).collect(),
        _ => {
            let mut conditions = Vec::from_iter(members(value));
            conditions.sort_by_key(|(condition, _)| rank(condition));
            let values = conditions.into_iter().map(|(_, value)| value);
            values.flat_map(|it| targets(it, own)).collect()
        }
    }
}

fn dependency(name: &str, version: &str) -> Dependency {
    let (protocol, rest) = version.split_once(':').unwrap_or(("", version));
    let source = match protocol {
        "file" | "link" | "portal" => Source::Path(rest.to_owned()),
        "" | "workspace" if rest.starts_with('.') => Source::Path(rest.to_owned()),
        "workspace" => Source::Workspace,
        _ => Source::Remote,
    };
    // `npm:other@1` and `workspace:other@*` rename a package.
    let other = rest.rsplit_once('@').map(|(other, _)| other);
    let other = other.filter(|it| matches!(protocol, "npm" | "workspace") && !it.is_empty());
    Dependency {
        package: other.unwrap_or(name).to_owned(),
        source,
    }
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
