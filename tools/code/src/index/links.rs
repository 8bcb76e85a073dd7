//! The links of documents that resolution does not follow: those to directories, and dead ones.

use std::collections::BTreeSet;
use std::path::Path;

use super::record::LINKS_MAX;
use super::source::SourceFile;
use super::tree::{Changes, Tree};
use crate::languages::Language;
use crate::resolve::{How, OpenLink, Reference, Relation, Resolved, Target};

impl Tree {
    /// The references of a file. A directory in `relates_to` stands for the files below it.
    pub fn resolve(&self, path: &str) -> Resolved {
        let mut resolved = self.project.resolve(path);
        if !self.files.get(path).is_some_and(has_mentions) {
            return resolved;
        }
        for link in self.project.open_links(path) {
            let files = self.files_below(&link).filter(|file| *file != path);
            // One more than fits, so that the document is marked as partial.
            let room = (LINKS_MAX + 1).saturating_sub(resolved.references.len());
            let reference = |file: &String| Reference {
                from: None,
                to: Target {
                    path: file.clone(),
                    symbol: None,
                },
                relation: Relation::Describes,
                how: How::Link,
                confidence: How::Link.confidence(),
                line: link.line,
                column: 0,
            };
            resolved.references.extend(files.take(room).map(reference));
        }
        resolved
    }

    /// The documents whose directories may have gained or lost one of these files.
    pub fn documents_above(&self, paths: &BTreeSet<String>) -> Vec<String> {
        let is_above = |directory: &String| {
            let mut after = paths.range(directory.clone()..);
            after.next().is_some_and(|it| it.starts_with(directory))
        };
        let documents = self.files.iter();
        let documents = documents.filter(|(_, file)| !paths.is_empty() && has_mentions(file));
        let above = documents.map(|(path, _)| path).filter(|path| {
            let links = self.project.open_links(path);
            links.iter().flat_map(directories).any(|it| is_above(&it))
        });
        above.cloned().collect()
    }

    /// Those of the documents that a run looked at.
    pub fn dead_links(&self, root: &Path, changes: &Changes) -> Vec<String> {
        let paths: BTreeSet<&String> = match changes.is_whole {
            true => self.files.keys().filter(|it| is_document(it)).collect(),
            false => changes.parsed.iter().chain(&changes.affected).collect(),
        };
        let mut dead = Vec::new();
        for path in paths
            .into_iter()
            .filter(|it| is_document(it) && self.mount.inner(it).is_some())
        {
            for link in self.project.open_links(path) {
                // A site's generator gives its own meaning to other links, such as `/api.md` or `a.html`.
                let is_path =
                    !link.text.starts_with('/') && Language::of_path(&link.text).is_some();
                let is_checked = link.is_mention || is_path;
                let is_alive = || {
                    link.paths.is_empty() && !link.is_mention
                        || self.files_below(&link).next().is_some()
                        || link
                            .paths
                            .iter()
                            .filter_map(|it| self.mount.inner(it))
                            .any(|it| root.join(it).exists())
                };
                if is_checked && !is_alive() {
                    dead.push(match link.is_mention {
                        true => format!(
                            "{path}: dead link: {:?} in relates_to is no file or directory, and not exactly one symbol",
                            link.text
                        ),
                        false => format!("{path}:{}: dead link to {:?}", link.line, link.text),
                    });
                }
            }
        }
        dead
    }

    /// The source files in the first directory that has any, of those that the link may name.
    fn files_below(&self, link: &OpenLink) -> impl Iterator<Item = &String> {
        let below = move |directory: String| {
            let after = self.files.range(directory.clone()..).map(|(path, _)| path);
            let inside = after.take_while(move |path| path.starts_with(&directory));
            inside.filter(|path| Language::of_path(path).is_some_and(|it| !it.is_manifest()))
        };
        let mut candidates = directories(link).into_iter();
        let directory = candidates.find(|it| below(it.clone()).next().is_some());
        directory.into_iter().flat_map(below)
    }
}

fn has_mentions(file: &SourceFile) -> bool {
    !file.facts.relates_to.is_empty()
}

fn is_document(path: &str) -> bool {
    Language::of_path(path) == Some(Language::Markdown)
}

/// As the beginnings of paths. A link in the text only leads the reader to a directory.
fn directories(link: &OpenLink) -> Vec<String> {
    let paths = link.paths.iter().filter(|_| link.is_mention);
    let prefix = |path: &String| {
        if path.is_empty() {
            String::new()
        } else {
            format!("{path}/")
        }
    };
    paths.map(prefix).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const GUIDE: &str = "\
---
relates_to: [src/auth/, ./parts, gone/, src/auth/a.py:nothing, schema.sql]
---
[code](../src/) [old](../src/old.py) [site](/api.md) [outside](../../b.py)
";

    fn tree() -> Tree {
        let empty = [
            "src/auth/a.py",
            "src/auth/deep/b.rs",
            "src/auth/package.json",
            "src/authors.py",
            "docs/parts/c.md",
        ];
        let files = empty.map(|path| (path, "")).into_iter();
        let parse = |(path, text): (&str, &str)| {
            let file = SourceFile::parse(path, text, String::new());
            (path.to_owned(), file.unwrap())
        };
        Tree::of(files.chain([("docs/guide.md", GUIDE)]).map(parse).collect())
    }

    #[test]
    fn a_directory_stands_for_the_source_files_below_it() {
        let tree = tree();
        let references = tree.resolve("docs/guide.md").references;
        assert_eq!(
            Vec::from_iter(references.iter().map(|it| &it.to.path)),
            ["src/auth/a.py", "src/auth/deep/b.rs", "docs/parts/c.md"]
        );
        let above = |path: &str| tree.documents_above(&[path.to_owned()].into());
        assert_eq!(above("gone/new.py"), ["docs/guide.md"]);
        assert_eq!(above("src/authority.py"), [""; 0]);
    }

    #[test]
    fn a_link_is_dead_if_neither_the_index_nor_the_disk_has_its_target() {
        let root = tempfile::tempdir().unwrap();
        std::fs::write(root.path().join("schema.sql"), "").unwrap();
        let changes = Changes {
            is_whole: true,
            ..Changes::default()
        };
        let dead = tree().dead_links(root.path(), &changes);
        assert_eq!(dead.len(), 3, "{dead:?}");
        assert!(dead[0].contains("\"gone/\"") && dead[1].contains("a.py:nothing"));
        assert_eq!(dead[2], "docs/guide.md:4: dead link to \"../src/old.py\"");
    }
}
