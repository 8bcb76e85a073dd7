//! The files that say where an imported name leads.
//!
//! All kinds are read into one [`Config`]. Which files it applies to follows from the file's name,
//! and is for resolution to decide.

mod aliases;
mod cargo;
mod entry_points;
mod go;
mod json;
mod python;
mod script;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

pub(super) use self::python::of_setup_script;
pub(super) use self::script::of_script;
use super::{FileFacts, Language};

/// Paths start at the directory of the file.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Config {
    /// Of the package or module.
    pub name: Option<String>,
    /// The name by which Rust code knows the package.
    pub crate_name: Option<String>,
    /// The main file of the package, best guess first.
    pub entries: Vec<String>,
    /// From `.` and `./path` to files.
    pub exports: Vec<Mapping>,
    /// Names that stand for a path or for another package: import maps, aliases of bundlers,
    /// `package_dir`, `[patch]` and `replace`.
    pub aliases: Vec<Mapping>,
    /// A file with more aliases.
    pub import_map: Option<String>,
    /// The directories in which top-level names are looked for.
    pub roots: Vec<String>,
    /// The directories of a workspace's packages, as globs.
    pub members: Vec<String>,
    /// By the name under which they are imported.
    pub dependencies: BTreeMap<String, Dependency>,
    /// Those that the members of a Cargo workspace can inherit.
    pub shared_dependencies: BTreeMap<String, Dependency>,
    pub compiler: Option<Compiler>,
}

/// A rule for specifiers. A `*` in the pattern takes the place of each `*` in the targets.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Mapping {
    pub pattern: String,
    /// Best first. Empty if they are computed.
    pub targets: Vec<String>,
    /// The targets for `require`, if they are others.
    pub required: Vec<String>,
    /// The directory of the importers that it applies to. Empty: all.
    pub scope: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Dependency {
    /// Its own name.
    pub package: String,
    pub source: Source,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) enum Source {
    /// A registry, or a git repository.
    Remote,
    Workspace,
    Path(String),
}

/// What one `tsconfig.json` says. What it leaves out is inherited.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Compiler {
    pub extends: Vec<String>,
    pub references: Vec<String>,
    pub paths: Option<Vec<Mapping>>,
    pub base_url: Option<Vec<String>>,
    pub root_dirs: Option<Vec<String>>,
    pub root_dir: Option<Vec<String>>,
    pub out_dir: Option<Vec<String>>,
    pub declaration_dir: Option<Vec<String>>,
    pub files: Option<Vec<String>>,
    pub include: Option<Vec<String>>,
    pub exclude: Option<Vec<String>>,
}

impl Mapping {
    fn new(pattern: impl Into<String>, targets: impl IntoIterator<Item = String>) -> Self {
        Self {
            pattern: pattern.into(),
            targets: targets.into_iter().collect(),
            ..Self::default()
        }
    }
}

pub(super) fn extract(language: Language, text: &str) -> FileFacts {
    let text = text.trim_start_matches('\u{feff}');
    let mut targets = Vec::new();
    // Each reader returns `None` for a syntax error.
    let config = match language {
        Language::CargoManifest => cargo::read(text),
        Language::GoModule => Some(go::read(text)).filter(|it| it.name.is_some()),
        Language::GoWorkspace => Some(go::read(text)),
        Language::PyProject => python::project(text, &mut targets),
        Language::PythonIni => Some(python::ini(text, &mut targets)),
        Language::Json if !json::may_configure(text) => return FileFacts::default(),
        _ => json::read(text),
    };
    // Other JSON may be a template, or test data that is broken on purpose.
    let matters = language != Language::Json || text.contains("\"compilerOptions\"");
    let uses = (!targets.is_empty()).then(|| entry_points::uses(text, &targets));
    FileFacts {
        has_syntax_errors: config.is_none() && matters,
        config: config.map(Box::new),
        ..uses.unwrap_or_default()
    }
}
