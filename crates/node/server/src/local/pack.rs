//! Opens a pack in this process.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use engram_pack::source::{FileSource, HttpSource};
use engram_pack::{CACHE_BYTES_DEFAULT, Pack, Source};
use futures::future::BoxFuture;

use super::access::Access;
use super::node::Node;
use super::{Local, OpenError, WAIT_DEFAULT, client_builder};

/// Opens a file that `engram pack` wrote, by its path or its HTTP(S) URL. The client reads its one space, and is refused
/// every write. Nothing is written to disk, and no port is opened.
///
/// # Errors
/// [`OpenError::Pack`] when it cannot be read, is no pack, or is cut off.
pub async fn open_pack(place: impl AsRef<Path>) -> Result<Local, OpenError> {
    boxed_open(place.as_ref()).await
}

fn boxed_open(place: &Path) -> BoxFuture<'_, Result<Local, OpenError>> {
    Box::pin(open(place))
}

async fn open(place: &Path) -> Result<Local, OpenError> {
    let url = place
        .to_str()
        .filter(|it| it.starts_with("http://") || it.starts_with("https://"));
    let shown = url.map_or_else(|| place.to_owned(), without_secrets);
    let failed = |error: engram_pack::Error| OpenError::Pack {
        place: shown.clone(),
        reason: error.to_string(),
    };
    let source = match url {
        Some(url) => HttpSource::new(url).map(|it| Box::new(it) as Box<dyn Source>),
        None => FileSource::open(place).map(|it| Box::new(it) as _),
    };
    let pack = Pack::open(source.map_err(|it| failed(it.into()))?, CACHE_BYTES_DEFAULT).await;
    let node = Box::pin(Node::of_pack(&shown, Arc::new(pack.map_err(failed)?))).await?;
    let access = Arc::new(Access::new(shown, WAIT_DEFAULT).holding(node));
    let client = client_builder(&access).build().map_err(Box::new)?;
    Ok(Local { client, access })
}

/// A URL may hold a password before its host, and a signature in its query.
fn without_secrets(url: &str) -> PathBuf {
    let (scheme, rest) = url
        .split(['?', '#'])
        .next()
        .and_then(|it| it.split_once("://"))
        .unwrap_or_default();
    let user = rest.split('/').next().and_then(|host| host.rfind('@'));
    format!("{scheme}://{}", &rest[user.map_or(0, |at| at + 1)..]).into()
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_message_names_no_password_or_signature() {
        let shown = super::without_secrets("https://me:p@ss@localhost/a@1.pack?signature=s");
        assert_eq!(shown.to_str(), Some("https://localhost/a@1.pack"));
    }
}
