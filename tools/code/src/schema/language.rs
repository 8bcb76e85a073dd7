//! The kinds of file that the code graph reads.

use serde::{Deserialize, Serialize};

use crate::schema::named::named;

named! {
    /// A language, or a kind of manifest that resolution reads.
    #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
    #[non_exhaustive]
    pub enum Language {
        Rust = "rust",
        Python = "python",
        TypeScript = "typescript",
        Tsx = "tsx",
        /// JavaScript, with or without JSX.
        JavaScript = "javascript",
        Go = "go",
        Markdown = "markdown",
        CargoManifest = "cargo-manifest",
        GoModule = "go-module",
        PackageJson = "package-json",
        /// `tsconfig.json` or `jsconfig.json`.
        TsConfig = "tsconfig",
        Vue = "vue",
        Svelte = "svelte",
        GoWorkspace = "go-workspace",
        PyProject = "pyproject",
        /// `setup.cfg`, `pytest.ini` or `tox.ini`.
        PythonIni = "python-ini",
        /// Any other JSON file. It may be a configuration, or one that another extends.
        Json = "json",
    }
}

impl Language {
    /// The language of a path whose components are separated by `/`.
    pub fn of_path(path: &str) -> Option<Self> {
        let name = path.rsplit('/').next()?;
        Some(match name {
            "Cargo.toml" => Self::CargoManifest,
            "go.mod" => Self::GoModule,
            "package.json" => Self::PackageJson,
            "tsconfig.json" | "jsconfig.json" => Self::TsConfig,
            "go.work" => Self::GoWorkspace,
            "pyproject.toml" => Self::PyProject,
            "setup.cfg" | "pytest.ini" | "tox.ini" => Self::PythonIni,
            _ => match name.rsplit_once('.')?.1 {
                "rs" => Self::Rust,
                "py" | "pyi" | "pyw" => Self::Python,
                "ts" | "mts" | "cts" => Self::TypeScript,
                "tsx" => Self::Tsx,
                "js" | "jsx" | "mjs" | "cjs" => Self::JavaScript,
                "go" => Self::Go,
                "md" | "markdown" => Self::Markdown,
                "vue" => Self::Vue,
                "svelte" => Self::Svelte,
                "json" | "jsonc" | "babelrc" => Self::Json,
                _ => return None,
            },
        })
    }

    /// Whether the file only configures resolution. A manifest has no symbols, and is the target of no
    /// reference. Its only references are entry points.
    pub fn is_manifest(self) -> bool {
        matches!(
            self,
            Self::CargoManifest
                | Self::GoModule
                | Self::PackageJson
                | Self::TsConfig
                | Self::GoWorkspace
                | Self::PyProject
                | Self::PythonIni
                | Self::Json
        )
    }

    /// Neither a document nor a manifest.
    pub(crate) fn is_code(self) -> bool {
        self != Self::Markdown && !self.is_manifest()
    }

    pub(crate) fn is_script(self) -> bool {
        matches!(self, Self::TypeScript | Self::Tsx | Self::JavaScript) || self.is_component()
    }

    /// Whether a file is one component, with scripts inside its markup.
    pub(crate) fn is_component(self) -> bool {
        matches!(self, Self::Vue | Self::Svelte)
    }
}
