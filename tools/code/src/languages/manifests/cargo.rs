//! `Cargo.toml`.

use toml::{Table, Value};

use super::{Config, Dependency, Mapping, Source};

const DEPENDENCY_TABLES: [&str; 5] = [
    "dependencies",
    "dev-dependencies",
    "dev_dependencies",
    "build-dependencies",
    "build_dependencies",
];

pub(super) fn read(text: &str) -> Option<Config> {
    let manifest: Table = text.parse().ok()?;
    let string = |table: &str, key: &str| manifest.get(table)?.get(key)?.as_str();
    let mut config = Config {
        name: string("package", "name").map(str::to_owned),
        crate_name: (string("lib", "name").or(string("package", "name"))).map(identifier),
        entries: vec![string("lib", "path").unwrap_or("src/lib.rs").to_owned()],
        members: Vec::from_iter(string("package", "workspace").map(str::to_owned)),
        ..Config::default()
    };
    let targets = entries(manifest.get("target")).filter_map(|(_, it)| it.as_table());
    for table in targets.chain([&manifest]) {
        for key in DEPENDENCY_TABLES.into_iter().rev() {
            config.dependencies.extend(dependencies(table.get(key)));
        }
    }
    let shared = manifest.get("workspace");
    let shared = shared.and_then(|it| it.get("dependencies"));
    config.shared_dependencies.extend(dependencies(shared));
    for (_, registry) in entries(manifest.get("patch")) {
        for (_, Dependency { package, source }) in dependencies(Some(registry)) {
            if let Source::Path(path) = source {
                config.aliases.push(Mapping::new(package, [path]));
            }
        }
    }
    Some(config)
}

fn identifier(name: &str) -> String {
    name.replace('-', "_")
}

fn entries(table: Option<&Value>) -> impl Iterator<Item = (&String, &Value)> {
    table.and_then(Value::as_table).into_iter().flatten()
}

fn dependencies(table: Option<&Value>) -> impl Iterator<Item = (String, Dependency)> {
    entries(table).map(|(name, details)| {
        let string = |key: &str| details.get(key)?.as_str();
        let source = match string("path") {
            Some(path) => Source::Path(path.to_owned()),
            None if details.get("workspace").is_some() => Source::Workspace,
            None => Source::Remote,
        };
        let package = string("package").unwrap_or(name).to_owned();
        (identifier(name), Dependency { package, source })
    })
}
