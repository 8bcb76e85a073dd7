//! Checks out one revision of a git repository that a URL names.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use engram_seams::Seams;
use tokio::process::Command;

use super::{ENTRIES_MAX, FETCHED_BYTES_MAX, FetchError};
use crate::git::{self, SUBMODULE_MODE};

/// Git's other transports run programs.
const SCHEMES: [&str; 5] = ["https", "http", "ssh", "git", "file"];
const REVISION_BYTES_MAX: usize = 255;
/// How often the size of a download is checked.
const SIZE_CHECK: Duration = Duration::from_millis(500);

/// `SCHEME://…`, or `USER@HOST:PATH` as for scp.
pub(super) fn is_url(text: &str) -> bool {
    let host = text.split_once(':').map_or("", |(host, _)| host);
    text.contains("://") || host.contains('@') && !host.contains('/')
}

pub(super) fn shown(url: &str) -> String {
    match url.split_once("://") {
        Some((scheme, rest)) if scheme.starts_with("http") || scheme == "ssh" => {
            let credentials = rest.split('/').next().and_then(|it| it.rfind('@'));
            let rest = &rest[credentials.map_or(0, |at| at + 1)..];
            format!("{scheme}://{}", rest.split('?').next().unwrap_or(rest))
        }
        _ => url.to_owned(),
    }
}

fn check(url: &str, revision: &str) -> Result<(), FetchError> {
    let (scheme, rest) = url.split_once("://").unwrap_or(("ssh", url));
    let host = rest.split('/').next().unwrap_or_default();
    let is_option = host.split('@').any(|it| it.starts_with('-'));
    if !SCHEMES.contains(&scheme) || is_option || url.contains(char::is_control) {
        let schemes = SCHEMES.join("://, ");
        return Err(FetchError::Invalid(format!(
            "a git URL is USER@HOST:PATH or begins with one of {schemes}://"
        )));
    }
    // These would make it an option, or a rule that maps or excludes references.
    let is_special = |it: char| it.is_control() || it.is_whitespace() || ":*".contains(it);
    if revision.starts_with(['-', '+', '^'])
        || revision.contains(is_special)
        || !(1..=REVISION_BYTES_MAX).contains(&revision.len())
    {
        return Err(FetchError::Invalid(format!(
            "{revision:?} is not a branch, a tag or a commit"
        )));
    }
    Ok(())
}

struct Git<'a> {
    url: &'a str,
    directory: &'a Path,
    seams: &'a Seams,
}

/// Returns the name of the revision, and warnings.
pub(super) async fn check_out(
    url: &str,
    revision: Option<&str>,
    directory: &Path,
    seams: &Seams,
) -> Result<(String, Vec<String>), FetchError> {
    let revision = revision.unwrap_or("HEAD");
    check(url, revision)?;
    let git = Git {
        url,
        directory,
        seams,
    };
    git.run(&["init", "--quiet", "--template="]).await?;
    let own = format!("refs/heads/{}", revision.trim_start_matches("refs/heads/"));
    let heads = git
        .run(&["ls-remote", "--symref", "--", url, "HEAD", &own])
        .await?;
    let default = heads
        .lines()
        .find_map(|it| it.strip_prefix("ref: ")?.strip_suffix("\tHEAD"));
    let branch = match revision {
        "HEAD" => default,
        _ => heads
            .lines()
            .filter_map(|it| it.split('\t').nth(1))
            .find(|it| *it == own),
    };
    let branch = branch.filter(|it| it.starts_with("refs/heads/"));
    let commit = git.fetch(branch.unwrap_or(revision)).await?;
    let warnings = git.inspect(&commit).await?;
    git.run(&["checkout", "--quiet", "--detach", &commit, "--"])
        .await?;
    // The indexer then finds the branch and the default branch as in a clone.
    if let Some(branch) = branch {
        git.run(&["update-ref", branch, &commit]).await?;
        git.run(&["symbolic-ref", "HEAD", branch]).await?;
    }
    if let Some(default) = default.and_then(|it| it.strip_prefix("refs/heads/")) {
        let target = format!("refs/remotes/origin/{default}");
        git.run(&["symbolic-ref", "refs/remotes/origin/HEAD", &target])
            .await?;
    }
    Ok((revision.to_owned(), warnings))
}

impl Git<'_> {
    /// Returns the commit.
    async fn fetch(&self, revision: &str) -> Result<String, FetchError> {
        let mut name = "FETCH_HEAD";
        match self
            .run(&[
                "fetch",
                "--quiet",
                "--no-tags",
                "--depth=1",
                "--",
                self.url,
                revision,
            ])
            .await
        {
            // A server knows neither a short hash nor `main~2`, and may not make shallow clones.
            Err(FetchError::Git(_)) => {
                let all = ["+refs/heads/*:refs/heads/*", "+refs/tags/*:refs/tags/*"];
                self.run(&[
                    "fetch",
                    "--quiet",
                    "--update-head-ok",
                    "--",
                    self.url,
                    all[0],
                    all[1],
                ])
                .await?;
                name = revision;
            }
            fetched => drop(fetched?),
        }
        let commit = format!("{name}^{{commit}}");
        match self
            .run(&[
                "rev-parse",
                "--quiet",
                "--verify",
                "--end-of-options",
                &commit,
            ])
            .await
        {
            Ok(commit) => Ok(commit.trim().to_owned()),
            Err(_) => Err(FetchError::Invalid(format!(
                "it has no branch, tag or commit {revision:?}"
            ))),
        }
    }

    /// Checks the size of a commit's files before they are written. Returns warnings.
    async fn inspect(&self, commit: &str) -> Result<Vec<String>, FetchError> {
        use tokio::io::{AsyncBufReadExt as _, BufReader};

        let mut command = self.command(&["ls-tree", "-r", "-l", commit]);
        let mut child = command.stderr(Stdio::null()).spawn()?;
        let output = child
            .stdout
            .take()
            .ok_or_else(|| FetchError::Git("it has no output".to_owned()))?;
        let mut lines = BufReader::new(output).split(b'\n');
        let (mut entries, mut bytes, mut submodules) = (0, 0_u64, 0);
        while let Some(line) = lines.next_segment().await? {
            let line = String::from_utf8_lossy(&line);
            let size = line
                .split_whitespace()
                .nth(3)
                .and_then(|it| it.parse().ok());
            (entries, bytes) = (entries + 1, bytes.saturating_add(size.unwrap_or(0)));
            submodules += usize::from(line.starts_with(SUBMODULE_MODE));
            if entries > ENTRIES_MAX {
                return Err(FetchError::TooManyFiles);
            } else if bytes > FETCHED_BYTES_MAX {
                return Err(FetchError::TooLarge);
            }
        }
        let warning =
            "its submodules were not fetched; to include them, index a clone that has them";
        Ok(Vec::from_iter((submodules > 0).then(|| warning.to_owned())))
    }

    /// The user's credentials and URL rules apply, but no hook, and no download of large files.
    fn command(&self, args: &[&str]) -> Command {
        let settings = [
            "core.hooksPath=/dev/null",
            "fetch.unpackLimit=1",
            "fetch.recurseSubmodules=false",
            "submodule.recurse=false",
            "maintenance.auto=false",
            "http.lowSpeedLimit=1",
            "http.lowSpeedTime=120",
        ];
        let mut command = Command::from(git::command(self.directory, &settings, args));
        command.env("GIT_ALLOW_PROTOCOL", SCHEMES.join(":"));
        command.env("GIT_LFS_SKIP_SMUDGE", "1");
        command.kill_on_drop(true).stdout(Stdio::piped());
        command
    }

    async fn run(&self, args: &[&str]) -> Result<String, FetchError> {
        let child = self.command(args).stderr(Stdio::piped()).spawn();
        let child =
            child.map_err(|error| FetchError::Git(format!("it cannot be started: {error}")))?;
        let mut ended = std::pin::pin!(child.wait_with_output());
        let output = loop {
            match self.seams.timeout(SIZE_CHECK, &mut ended).await {
                Ok(output) => break output?,
                Err(_) if self.downloaded() > FETCHED_BYTES_MAX => {
                    return Err(FetchError::TooLarge);
                }
                Err(_) => {}
            }
        };
        if output.status.success() {
            return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
        }
        let message = String::from_utf8_lossy(&output.stderr).replace(self.url, &shown(self.url));
        let line = message.lines().next().unwrap_or_default();
        Err(FetchError::Git(line.replace(char::is_control, " ")))
    }

    fn downloaded(&self) -> u64 {
        let packs = std::fs::read_dir(self.directory.join(".git/objects/pack"));
        let sizes = packs
            .into_iter()
            .flatten()
            .filter_map(|it| it.ok()?.metadata().ok());
        sizes.map(|it| it.len()).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn neither_a_url_nor_a_revision_becomes_an_option() {
        for url in [
            "https://example.com/a.git",
            "git@example.com:a/b",
            "file:///a b",
        ] {
            assert!(is_url(url) && check(url, "release/1.0").is_ok(), "{url}");
        }
        for url in [
            "-x://a",
            "ext::x://a",
            "ssh://-x/a",
            "ssh://a@-x/a",
            "-x@example.com:a",
        ] {
            assert!(check(url, "main").is_err(), "{url}");
        }
        for revision in ["--all", "+main", "main:other", "refs/*", "a b", ""] {
            assert!(check("file:///a", revision).is_err(), "{revision}");
        }
        assert!(!is_url("./a@b:c") && !is_url("a:b"));
        assert_eq!(
            shown("https://me:secret@example.com/a?token=b"),
            "https://example.com/a"
        );
    }
}
