//! Where `LOAD CSV` may read: the directories and URL prefixes that the operator lists.
//!
//! What must hold: no link, `..` or redirect leads outside them, and no error tells what exists outside them.

use std::fs::File;
use std::io::{self, Read};
use std::path::{Component, Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use engram_api::base::failure::QueryFailure;
use engram_cypher::{Error, ErrorKind};
use engram_encoding::streams::Reader;
use engram_encoding::text::{Encoding, encoding_named};
use percent_encoding::percent_decode_str;
use reqwest::header::CONTENT_TYPE;
use reqwest::redirect::Policy;
use reqwest::{Response, Url};

use super::link::Link;

const CSV_REDIRECTS_MAX: usize = 10;
const SUPPLY: &str =
    "give the file to `engram query --csv FILE`, or start the node with --load-csv-from";

#[derive(Clone, Debug, Default)]
pub struct CsvSources {
    /// Without links.
    directories: Vec<PathBuf>,
    prefixes: Arc<[Url]>,
}

/// A file's bytes, and the encoding that its server declares.
pub type Opened = (Reader<'static>, Option<&'static Encoding>);

pub(super) fn unreadable(message: impl Into<String>) -> Error {
    Error::new(ErrorKind::Argument, "ExternalResourceFailed", message)
}

fn is_web(url: &Url) -> bool {
    matches!(url.scheme(), "http" | "https")
}

/// The path that a `file:` URL names, or a plain path.
pub(super) fn path_in(url: &str) -> Option<String> {
    let path = match url.split_once(':') {
        Some((scheme, path)) if scheme.eq_ignore_ascii_case("file") => path,
        Some((_, rest)) if rest.starts_with("//") => return None,
        _ => url,
    };
    Some(
        percent_decode_str(path.trim_start_matches('/'))
            .decode_utf8_lossy()
            .into_owned(),
    )
}

fn is_listed(prefixes: &[Url], url: &Url) -> bool {
    // A server may decode these and then resolve them.
    let decoded = percent_decode_str(url.path()).decode_utf8_lossy();
    let escapes = decoded.split(['/', '\\', ';']).any(|it| it == "..");
    let covers = |prefix: &Url| {
        let rest = url.path().strip_prefix(prefix.path().trim_end_matches('/'));
        prefix.origin() == url.origin()
            && rest.is_some_and(|it| it.is_empty() || it.starts_with('/'))
    };
    !escapes && prefixes.iter().any(covers)
}

impl CsvSources {
    /// # Errors
    /// Names an entry that is neither a directory nor an `http(s)` URL.
    pub fn new(entries: &[String]) -> Result<Self, String> {
        let (mut directories, mut prefixes) = (Vec::new(), Vec::new());
        for entry in entries {
            let directory = Path::new(entry)
                .canonicalize()
                .ok()
                .filter(|it| it.is_dir());
            match (Url::parse(entry).ok().filter(is_web), directory) {
                (Some(url), _) if url.query().is_none() && url.password().is_none() => {
                    prefixes.push(url)
                }
                (Some(_), _) => {
                    return Err(
                        "--load-csv-from takes a URL without a password and a query".to_owned()
                    );
                }
                (None, Some(directory)) => directories.push(directory),
                (None, None) => {
                    return Err(format!(
                        "--load-csv-from {entry} is neither a directory nor an http(s) URL"
                    ));
                }
            }
        }
        Ok(Self {
            directories,
            prefixes: prefixes.into(),
        })
    }

    pub fn is_empty(&self) -> bool {
        self.directories.is_empty() && self.prefixes.is_empty()
    }

    pub fn open(&self, url: &str, link: &Link) -> Result<Opened, Error> {
        match (path_in(url), Url::parse(url)) {
            (Some(path), _) => Ok((self.open_file(&path)?, None)),
            (None, Ok(url)) if is_web(&url) && is_listed(&self.prefixes, &url) => {
                self.download(url, link)
            }
            _ => Err(unreadable(format!(
                "LOAD CSV may not read from this URL; {SUPPLY} PREFIX"
            ))),
        }
    }

    /// `path` is relative to one of the directories, or to the root.
    fn open_file(&self, path: &str) -> Result<Reader<'static>, Error> {
        let candidates = self.directories.iter().map(|it| it.join(path));
        let resolved = candidates
            .chain([Path::new("/").join(path)])
            .filter_map(|it| it.canonicalize().ok());
        let mut inside = resolved.filter(|it| {
            self.directories
                .iter()
                .any(|directory| it.starts_with(directory))
        });
        // Resolving `..` would show which directories exist outside.
        let climbs = Path::new(path)
            .components()
            .any(|it| it == Component::ParentDir);
        let Some(found) = inside.find(|it| !climbs && it.is_file()) else {
            return Err(unreadable(format!(
                "Couldn't load the external resource {path:?}: it is in no directory that LOAD CSV may read; {SUPPLY} DIR"
            )));
        };
        match File::open(found) {
            Ok(file) => Ok(Box::new(file)),
            Err(error) => Err(unreadable(format!(
                "Couldn't load the external resource {path:?}: {error}"
            ))),
        }
    }

    fn download(&self, url: Url, link: &Link) -> Result<Opened, Error> {
        let policy = || {
            let prefixes = Arc::clone(&self.prefixes);
            Policy::custom(move |attempt| {
                match attempt.previous().len() <= CSV_REDIRECTS_MAX
                    && is_listed(&prefixes, attempt.url())
                {
                    true => attempt.follow(),
                    false => attempt.stop(),
                }
            })
        };
        let failed =
            |cause: String| unreadable(format!("Couldn't load the external resource: {cause}"));
        let client = engram_http::client(&url, |it| it.redirect(policy())).map_err(failed)?;
        let response = within_deadline(link, async move { client.get(url).send().await })?;
        let response = response.map_err(|it| failed(engram_http::describe(it)))?;
        match response.status() {
            status if status.is_success() => {
                let declared = charset_of(&response);
                let download = Download {
                    link: link.clone(),
                    response: Some(response),
                    chunk: Bytes::new(),
                };
                Ok((Box::new(download), declared))
            }
            status if status.is_redirection() => Err(failed(
                "it redirects too often, or to a URL that --load-csv-from does not list".to_owned(),
            )),
            status => Err(failed(format!("the server answered {status}"))),
        }
    }
}

fn charset_of(response: &Response) -> Option<&'static Encoding> {
    let kind = response
        .headers()
        .get(CONTENT_TYPE)?
        .to_str()
        .ok()?
        .to_ascii_lowercase();
    let name = kind
        .split(';')
        .find_map(|it| it.trim().strip_prefix("charset="))?;
    encoding_named(name.trim_matches('"')).ok()
}

fn within_deadline<T: Send + 'static>(
    link: &Link,
    work: impl Future<Output = T> + Send + 'static,
) -> Result<T, Error> {
    link.wait(|link| async move {
        Ok(link
            .while_running(work)
            .await?
            .ok_or(QueryFailure::Timeout)?)
    })
}

struct Download {
    link: Link,
    /// `None` after its end.
    response: Option<Response>,
    chunk: Bytes,
}

impl Read for Download {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.chunk.is_empty()
            && let Some(mut response) = self.response.take()
        {
            let next = within_deadline(
                &self.link,
                async move { (response.chunk().await, response) },
            );
            let (chunk, response) = next.map_err(io::Error::other)?;
            if let Some(chunk) = chunk.map_err(|it| io::Error::other(engram_http::describe(it)))? {
                (self.chunk, self.response) = (chunk, Some(response));
            }
        }
        let taken = self.chunk.split_to(buffer.len().min(self.chunk.len()));
        buffer[..taken.len()].copy_from_slice(&taken);
        Ok(taken.len())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_covers_whole_segments_of_one_origin() {
        let prefixes = [Url::parse("https://data.example/open").unwrap()];
        let listed = |url| is_listed(&prefixes, &Url::parse(url).unwrap());
        assert!(listed("https://DATA.example:443/open/a%20b.csv?v=1"));
        for url in [
            "https://data.example/opened/a.csv",
            "https://data.example/open/../a.csv",
            "https://data.example/open/%2e%2e/a.csv",
            "https://data.example/open/..%2Fa.csv",
            "https://data.example/open/..;/a.csv",
            "https://data.example.other.example/open/a.csv",
            "https://data.example@other.example/open/a.csv",
            "https://data.example:8443/open/a.csv",
            "http://data.example/open/a.csv",
        ] {
            assert!(!listed(url), "{url}");
        }
    }
}
