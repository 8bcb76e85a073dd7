//! From the paths on the command line to files and pipes.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use engram_import_export::Error;
use engram_import_export::formats::decode::Charset;
use engram_import_export::formats::stream::is_stdin;
use engram_platform::files::with_slashes;
use ignore::{DirEntry, WalkBuilder};

use super::input::{Format, Input, Problem, open, place, unreadable};
use super::notes::is_obsidian_data;
use super::summary::Summary;
use crate::options::Options;

/// Bytes of the absolute path of a file that `add` reads, since that may become its id.
const PATH_BYTES_MAX: usize = 480;

/// A file or a directory that was named.
pub(super) struct Root {
    /// Its absolute path without links.
    pub origin: String,
    pub is_directory: bool,
    /// All of the directory, and every rule that excludes files, could be read.
    pub is_whole: bool,
}

impl Root {
    pub fn has(&self, origin: &str) -> bool {
        Path::new(origin).starts_with(&self.origin)
    }
}

#[derive(Default)]
pub(super) struct Found {
    pub roots: Vec<Root>,
    pub inputs: Vec<Input>,
    /// The position in `inputs` of each origin, or of each pipe's name.
    pub positions: BTreeMap<String, usize>,
    /// The absolute paths of the directories that were entered.
    pub directories: BTreeSet<PathBuf>,
    /// The origins of the files that are neither read nor removed.
    set_aside: BTreeSet<String>,
    /// The origins of the changed and the missing files, if all others are known to be stored as they are.
    pub touched: Option<BTreeSet<String>>,
    /// The origins of the roots that have files outside a limited walk.
    pub occupied: BTreeSet<String>,
}

impl Found {
    pub fn has(&self, origin: &str) -> bool {
        self.positions.contains_key(origin) || self.set_aside.contains(origin)
    }

    pub fn has_any_beneath(&self, root: &Root) -> bool {
        let mut origins = self.positions.keys().chain(&self.set_aside);
        self.occupied.contains(&root.origin) || origins.any(|it| root.has(it))
    }

    /// Takes files out of `inputs`, which must have no pipe.
    pub fn set_aside(&mut self, is_unchanged: impl Fn(&str) -> bool) {
        let unchanged = self.inputs.extract_if(.., |it| is_unchanged(&it.origin));
        self.set_aside.extend(unchanged.map(|input| input.origin));
        let origins = self.inputs.iter().map(|input| input.origin.clone());
        self.positions = origins.zip(0..).collect();
    }
}

pub(super) struct Finder<'a> {
    working_directory: PathBuf,
    /// The directory of `--local`.
    database: Option<PathBuf>,
    format: Option<Format>,
    charset: Charset,
    summary: &'a mut Summary,
    only: Option<Arc<BTreeSet<PathBuf>>>,
    found: Found,
}

impl<'a> Finder<'a> {
    pub fn new(options: &Options, summary: &'a mut Summary) -> io::Result<Self> {
        Ok(Self {
            working_directory: Path::new(".").canonicalize()?,
            database: options
                .database
                .as_deref()
                .map(Path::canonicalize)
                .transpose()?,
            format: options.format,
            charset: options.charset,
            summary,
            only: None,
            found: Found::default(),
        })
    }

    /// Of the directories, it then finds only these absolute paths and what is beneath them.
    pub fn only(self, paths: Option<Arc<BTreeSet<PathBuf>>>) -> Self {
        Self {
            only: paths,
            ..self
        }
    }

    pub fn find(mut self, paths: &[PathBuf]) -> Result<Found, Error> {
        for path in paths {
            let named = self.named(path);
            named.map_err(|problem| unreadable(path, &problem))?;
        }
        Ok(self.found)
    }

    fn named(&mut self, path: &Path) -> Result<(), Problem> {
        let is_directory = !is_stdin(path) && path.metadata()?.is_dir();
        if is_stdin(path) || path == Path::new("/dev/stdin") || !(is_directory || path.is_file()) {
            let pipe = Some(open(path)?);
            self.push(Input {
                pipe,
                ..self.input(path)
            });
            return Ok(());
        }
        let absolute = path.canonicalize()?;
        if self
            .database
            .as_ref()
            .is_some_and(|it| absolute.starts_with(it))
        {
            return Err(Problem::new(None, "it is in the directory of --local"));
        }
        let (origin, id) = (text_of(&absolute)?, self.id_of(path, &absolute));
        let is_whole = if is_directory {
            absolute.read_dir()?;
            self.walk(path, (&absolute, &origin), &id)
        } else {
            let (origin, id) = (origin.clone(), text_of(&id)?);
            self.push(Input {
                origin,
                id,
                ..self.input(path)
            });
            true
        };
        self.found.roots.push(Root {
            origin,
            is_directory,
            is_whole,
        });
        Ok(())
    }

    /// The path from the working directory if it leads only downwards, perhaps through a link.
    fn id_of(&self, path: &Path, absolute: &Path) -> PathBuf {
        let parts = path.components().filter(|part| *part != Component::CurDir);
        let descends = parts
            .clone()
            .all(|part| matches!(part, Component::Normal(_)));
        match absolute.strip_prefix(&self.working_directory) {
            Ok(relative) => relative.to_owned(),
            Err(_) if descends => parts.collect(),
            Err(_) => absolute.to_owned(),
        }
    }

    fn input(&self, path: &Path) -> Input {
        Input {
            path: path.to_owned(),
            format: self.format.or(Format::of_extension(path)),
            charset: self.charset,
            ..Input::default()
        }
    }

    /// A file that is reached twice is read once. If it was also named, it counts as named.
    fn push(&mut self, input: Input) {
        let key = if input.pipe.is_some() {
            place(&input.path, None)
        } else {
            input.origin.clone()
        };
        let Found {
            inputs, positions, ..
        } = &mut self.found;
        match *positions.entry(key).or_insert(inputs.len()) {
            new if new == inputs.len() => inputs.push(input),
            known if input.directory.is_none() => inputs[known] = input,
            _ => {}
        }
    }

    /// Returns whether everything could be listed.
    fn walk(&mut self, path: &Path, (absolute, origin): (&Path, &str), id: &Path) -> bool {
        let mut is_whole = true;
        for entry in self.walker(absolute) {
            let entry = match entry {
                Ok(entry) => entry,
                Err(error) => {
                    is_whole = false;
                    self.summary.skip(path, &Problem::new(None, error));
                    continue;
                }
            };
            is_whole &= entry.error().is_none();
            if entry.file_type().is_some_and(|kind| kind.is_dir()) {
                self.found.directories.insert(entry.into_path());
                continue;
            }
            let inner = entry.path().strip_prefix(absolute).unwrap_or(entry.path());
            let path = path.join(inner);
            match self.found_file(&entry, &path, &id.join(inner)) {
                Ok(input) => self.push(Input {
                    directory: Some(origin.to_owned()),
                    stored_directory: Some(origin.to_owned()),
                    ..input
                }),
                Err(problem) => self.summary.skip(&path, &problem),
            }
        }
        is_whole
    }

    fn walker(&self, directory: &Path) -> ignore::Walk {
        let (database, only) = (self.database.clone(), self.only.clone());
        // Inside a repository, the rules of the directories above it do not apply.
        let in_repository = directory.ancestors().any(|it| it.join(".git").exists());
        WalkBuilder::new(directory)
            .require_git(in_repository)
            .git_global(false)
            .sort_by_file_name(Ord::cmp)
            .filter_entry(move |entry| {
                let path = entry.path();
                Some(path) != database.as_deref()
                    && !is_obsidian_data(path)
                    && (only.as_ref()).is_none_or(|it| is_within(path, it) || leads_to(path, it))
            })
            .build()
    }

    fn found_file(&self, entry: &DirEntry, path: &Path, id: &Path) -> Result<Input, Problem> {
        if entry.path_is_symlink() {
            return Err(Problem::new(
                None,
                "it is a symbolic link; name it to add it",
            ));
        }
        if !entry.file_type().is_some_and(|kind| kind.is_file()) {
            return Err(Problem::new(None, "it is not a regular file"));
        }
        let name = entry.file_name().to_string_lossy();
        if name.ends_with('~') || (name.starts_with('#') && name.ends_with('#')) {
            return Err(Problem::new(
                None,
                "it is an editor's backup; name it to add it",
            ));
        }
        let input = self.input(path);
        Ok(Input {
            origin: text_of(entry.path())?,
            id: text_of(id)?,
            format: input.format.or(Some(Format::Text)),
            ..input
        })
    }
}

/// Whether the path is one of these, or beneath one.
pub(super) fn is_within(path: &Path, paths: &BTreeSet<PathBuf>) -> bool {
    path.ancestors().any(|it| paths.contains(it))
}

fn leads_to(directory: &Path, paths: &BTreeSet<PathBuf>) -> bool {
    let next = paths.range(directory.to_owned()..).next();
    next.is_some_and(|it| it.starts_with(directory))
}

fn text_of(path: &Path) -> Result<String, Problem> {
    match path.to_str() {
        Some(text) if text.len() <= PATH_BYTES_MAX => Ok(with_slashes(path).into_owned()),
        Some(_) => Err(Problem::new(
            None,
            format!("its path is longer than {PATH_BYTES_MAX} bytes"),
        )),
        None => Err(Problem::new(None, "its path is not valid UTF-8; rename it")),
    }
}
