//! Real source files in a scratch directory, and edits of them.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::ensure;
use engram_code::languages::{Language, Symbol, SymbolKind, extract};

/// Larger files are tables and bindings, of which the indexer skips most.
const FILE_BYTES_MAX: u64 = 2 << 20;
/// A twentieth of the files changes.
const CHANGED_ONE_IN: usize = 20;

pub struct Corpus {
    pub root: PathBuf,
    /// Without the manifests.
    pub files: Vec<String>,
}

impl Corpus {
    /// Copies whole packages, in the order of a hash of their names, until there are `count` files.
    pub fn copy(trees: &[PathBuf], count: usize, root: PathBuf) -> anyhow::Result<Self> {
        let packages = if trees.is_empty() {
            default_packages()
        } else {
            trees.to_vec()
        };
        let mut corpus = Self {
            root,
            files: Vec::new(),
        };
        for (number, package) in packages.iter().enumerate() {
            let name = package.file_name().unwrap_or_default().to_string_lossy();
            corpus.copy_directory(package, &format!("{number}-{name}"), count)?;
        }
        let found = corpus.files.len();
        ensure!(
            found == count,
            "found only {found} source files; name more with --tree, or ask for fewer"
        );
        Ok(corpus)
    }

    fn copy_directory(&mut self, from: &Path, to: &str, count: usize) -> anyhow::Result<()> {
        for path in children(from) {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            let (target, metadata) = (format!("{to}/{name}"), path.symlink_metadata()?);
            if self.files.len() == count || name.starts_with('.') || name.ends_with("-packages") {
                continue;
            }
            if metadata.is_dir() {
                self.copy_directory(&path, &target, count)?;
            } else if let Some(language) = Language::of_path(&name)
                .filter(|_| metadata.is_file() && metadata.len() <= FILE_BYTES_MAX)
            {
                fs::create_dir_all(self.root.join(to))?;
                fs::write(self.root.join(&target), fs::read(&path)?)?;
                self.files
                    .extend((!language.is_manifest()).then_some(target));
            }
        }
        Ok(())
    }

    pub fn read(&self, path: &str) -> Option<String> {
        fs::read_to_string(self.root.join(path)).ok()
    }

    /// `count` files that have a function, spread evenly over the corpus, with their texts.
    pub fn sample(&self, count: usize) -> anyhow::Result<Vec<Editable>> {
        let (mut sample, mut next) = (Vec::new(), 0);
        let mut files = self.files.iter().enumerate();
        while sample.len() < count {
            let found = files
                .by_ref()
                .filter(|(at, _)| *at >= next)
                .find_map(|(_, path)| self.editable(path));
            let Some(found) = found else { break };
            sample.push(found);
            next = sample.len() * self.files.len() / (count + 1);
        }
        ensure!(
            sample.len() == count,
            "only {} of {count} files have a function to edit",
            sample.len()
        );
        Ok(sample)
    }

    fn editable(&self, path: &str) -> Option<Editable> {
        let (language, text) = (Language::of_path(path)?, self.read(path)?);
        let is_function = |it: &&Symbol| {
            matches!(it.kind, SymbolKind::Function | SymbolKind::Method)
                && it.end_line > it.start_line + 1
        };
        let facts = extract(path, &text);
        let functions = Vec::from_iter(facts.symbols.iter().filter(is_function));
        let function = (*functions
            .get(functions.len() / 2)
            .filter(|_| !facts.has_syntax_errors && text.is_ascii())?)
        .clone();
        Some(Editable {
            file: self.root.join(path),
            path: path.to_owned(),
            language,
            text,
            function,
        })
    }

    /// Edits 5 % of the files: one function changes, what follows it moves, and a function is added.
    pub fn change_some(&self) -> anyhow::Result<usize> {
        let sample = self.sample(self.files.len().div_ceil(CHANGED_ONE_IN))?;
        for (number, file) in sample.iter().enumerate() {
            file.save(
                &(file.with_edit("edited") + &file.new_function(&format!("added_{number}"))),
            )?;
        }
        Ok(sample.len())
    }
}

/// A file and the function in its middle.
pub struct Editable {
    file: PathBuf,
    pub path: String,
    language: Language,
    pub text: String,
    pub function: Symbol,
}

impl Editable {
    pub fn save(&self, text: &str) -> std::io::Result<()> {
        fs::write(&self.file, text)
    }

    /// The text with a comment before the last line of the function.
    pub fn with_edit(&self, comment: &str) -> String {
        let marker = if self.language == Language::Python {
            "#"
        } else {
            "//"
        };
        let line = format!("{marker} {comment}\n");
        let mut lines = Vec::from_iter(self.text.split_inclusive('\n'));
        lines.insert(self.function.end_line as usize - 1, &line);
        lines.concat()
    }

    /// The text with another name for the function, and nothing else changed.
    pub fn with_rename(&self) -> String {
        let (before, rest) = self.text.split_at(self.function.bytes.start as usize);
        let name = format!(" {}", self.function.name);
        before.to_owned() + &rest.replacen(&name, &format!("{name}_renamed"), 1)
    }

    /// A function that calls this file's.
    pub fn new_function(&self, name: &str) -> String {
        let callee = &self.function.name;
        match self.language {
            Language::Python => format!("\n\ndef {name}():\n    return {callee}()\n"),
            Language::Rust => format!("\nfn {name}() {{\n    {callee}();\n}}\n"),
            Language::Go => format!("\nfunc {name}() {{\n\t{callee}()\n}}\n"),
            _ => format!("\nfunction {name}() {{\n  {callee}();\n}}\n"),
        }
    }
}

/// The standard libraries of Python, then the crates in cargo's registry.
fn default_packages() -> Vec<PathBuf> {
    let library = |python| {
        let output = Command::new(python)
            .args([
                "-c",
                "import sysconfig; print(sysconfig.get_path('stdlib'))",
            ])
            .output()
            .ok()?;
        Path::new(String::from_utf8(output.stdout).ok()?.trim())
            .canonicalize()
            .ok()
    };
    let libraries = BTreeSet::from_iter(
        ["python3", "/usr/bin/python3"]
            .into_iter()
            .filter_map(library),
    );
    let home = std::env::home_dir().unwrap_or_default().join(".cargo");
    let cargo = std::env::var_os("CARGO_HOME").map_or(home, PathBuf::from);
    let mut crates = Vec::from_iter(
        children(&cargo.join("registry/src"))
            .iter()
            .flat_map(|it| children(it)),
    );
    crates.sort_by_cached_key(|path| {
        engram_code::schema::hash_text(&path.file_name().unwrap_or_default().to_string_lossy())
    });
    libraries.into_iter().chain(crates).collect()
}

fn children(directory: &Path) -> BTreeSet<PathBuf> {
    fs::read_dir(directory)
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path())
        .collect()
}
