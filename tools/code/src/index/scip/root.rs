//! Finds where the project of a SCIP index lies in the tree. It may have been compiled elsewhere.

use std::collections::{BTreeMap, HashMap};
use std::path::Path;

use super::wire::Index;

/// The documents that are looked for in the tree.
const SAMPLE_MAX: usize = 64;

/// How the path of a document becomes one of the tree. One of the two is empty, and the other is
/// empty or ends in `/`.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Root {
    /// The project is this directory of the tree.
    inside: String,
    /// The tree is this directory of the project.
    around: String,
}

impl Root {
    /// `paths` are those below `directory`. `None` if no document is among them.
    pub fn find(index: &Index, directory: &Path, paths: &[&str]) -> Option<Self> {
        let uri = index.project_root.trim_start_matches("file://");
        let project = percent_encoding::percent_decode_str(uri).decode_utf8_lossy();
        let project = Path::new(&*project);
        let mut by_name = HashMap::<_, Vec<_>>::new();
        for &path in paths {
            by_name
                .entry(path.rsplit('/').next())
                .or_default()
                .push(path);
        }
        let namesakes = |path: &str| by_name.get(&path.rsplit('/').next()).cloned();
        let documents = index.documents.iter().map(|it| it.path.as_str());
        let stated = Self::stated(project, directory).filter(|root| {
            let mut inside = documents.clone().filter_map(|it| root.path(it));
            inside.any(|path| paths.binary_search(&path.as_str()).is_ok())
        });
        if stated.is_some() {
            return stated;
        }
        let mut votes = BTreeMap::<Self, usize>::new();
        for (document, paths) in documents
            .filter_map(|it| Some((it, namesakes(it)?)))
            .take(SAMPLE_MAX)
        {
            for path in paths {
                let head = |long: &str, short: &str| {
                    let head = long.strip_suffix(short)?;
                    (head.is_empty() || head.ends_with('/')).then(|| head.to_owned())
                };
                if let (inside @ Some(_), around) | (inside, around @ Some(_)) =
                    (head(path, document), head(document, path))
                {
                    let [inside, around] = [inside, around].map(Option::unwrap_or_default);
                    *votes.entry(Self { inside, around }).or_default() += 1;
                }
            }
        }
        // Packages of one repository often have the same files, but not the same directory name.
        let rank = |(root, votes): &(Self, usize)| {
            let is_named = project.ends_with(&root.inside) && directory.ends_with(&root.around);
            let length = root.inside.len() + root.around.len();
            (
                *votes,
                is_named,
                if is_named {
                    length
                } else {
                    usize::MAX - length
                },
            )
        };
        votes.into_iter().max_by_key(rank).map(|(root, _)| root)
    }

    fn stated(project: &Path, directory: &Path) -> Option<Self> {
        let project = project
            .canonicalize()
            .ok()
            .filter(|_| project.is_absolute())?;
        let rest = |long: &Path, short: &Path| {
            let parts = long.strip_prefix(short).ok()?.iter();
            Some(String::from_iter(
                parts.map(|it| format!("{}/", it.display())),
            ))
        };
        let (inside, around) = (rest(&project, directory), rest(directory, &project));
        inside.as_ref().or(around.as_ref())?;
        Some(Self {
            inside: inside.unwrap_or_default(),
            around: around.unwrap_or_default(),
        })
    }

    pub fn path(&self, document: &str) -> Option<String> {
        Some(format!(
            "{}{}",
            self.inside,
            document.strip_prefix(&self.around)?
        ))
    }
}
