//! The kinds of file that the code graph reads.

use serde::{Deserialize, Serialize};

/// A language, or a kind of manifest that resolution reads.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Language {
    Rust,
    Python,
    TypeScript,
    Tsx,
    /// JavaScript, with or without JSX.
    JavaScript,
    Go,
    Markdown,
    CargoManifest,
    GoModule,
    PackageJson,
    /// `tsconfig.json` or `jsconfig.json`.
    TsConfig,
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
            _ => match name.rsplit_once('.')?.1 {
                "rs" => Self::Rust,
                "py" | "pyi" => Self::Python,
                "ts" | "mts" | "cts" => Self::TypeScript,
                "tsx" => Self::Tsx,
                "js" | "jsx" | "mjs" | "cjs" => Self::JavaScript,
                "go" => Self::Go,
                "md" | "markdown" => Self::Markdown,
                _ => return None,
            },
        })
    }

    /// A stable name in lower case.
    pub fn name(self) -> &'static str {
        match self {
            Self::Rust => "rust",
            Self::Python => "python",
            Self::TypeScript => "typescript",
            Self::Tsx => "tsx",
            Self::JavaScript => "javascript",
            Self::Go => "go",
            Self::Markdown => "markdown",
            Self::CargoManifest => "cargo-manifest",
            Self::GoModule => "go-module",
            Self::PackageJson => "package-json",
            Self::TsConfig => "tsconfig",
        }
    }

    /// Whether the file only configures resolution. A manifest has no symbols, and is neither the
    /// source nor the target of a reference.
    pub fn is_manifest(self) -> bool {
        matches!(
            self,
            Self::CargoManifest | Self::GoModule | Self::PackageJson | Self::TsConfig
        )
    }
}
