//! Reads any objects of a bucket, with the settings that backups use.

use std::io::{self, Write};
use std::sync::Arc;

use engram_seams::Seams;
use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _};
use object_store::path::Path;
use object_store::{Error, ObjectStore, ObjectStoreExt as _};

use super::aws::{self, RegionHint};
use super::bucket::BucketPlace;

/// The object that `s3://BUCKET/KEY` names, or those below it.
pub struct Objects {
    store: Arc<dyn ObjectStore>,
    prefix: Path,
    /// Where the credentials come from.
    credentials: String,
    own: Option<Object>,
}

#[derive(Clone, Debug)]
pub struct Object {
    /// The key without the prefix.
    pub name: String,
    pub bytes: u64,
    key: Path,
}

impl Objects {
    /// Connects, and follows the bucket to its region. An address that ends in `/` is a prefix.
    ///
    /// # Errors
    /// [`io::ErrorKind::InvalidInput`] for the address and the settings; others for the store.
    pub async fn open(address: &str, seams: &Seams) -> io::Result<Self> {
        let invalid = |why: String| io::Error::new(io::ErrorKind::InvalidInput, why);
        let place = BucketPlace::parse(address);
        let place = place.ok_or_else(|| invalid("expected s3://BUCKET/KEY".to_owned()))?;
        let mut settings = aws::settings().map_err(|it| invalid(it.to_string()))?;
        let (hint, mut may_move) = (RegionHint::default(), true);
        loop {
            let store = aws::connect(&place.bucket, &settings, &hint, seams);
            let mut objects = Self {
                store: store.map_err(|it| invalid(it.to_string()))?,
                prefix: place.prefix.clone(),
                credentials: settings.source.clone(),
                own: None,
            };
            let probed = objects.probe(address.ends_with('/')).await;
            let region = hint.lock().take().filter(|_| probed.is_err() && may_move);
            if !region.is_some_and(|region| settings.switch_region(region)) {
                return probed.map(|()| objects);
            }
            may_move = false;
        }
    }

    async fn probe(&mut self, is_prefix: bool) -> io::Result<()> {
        if is_prefix || self.prefix.is_root() {
            return self.list().try_next().await.map(drop);
        }
        self.own = match self.store.head(&self.prefix).await {
            Ok(found) => Some(self.object(found.location, found.size)),
            Err(Error::NotFound { .. }) => None,
            Err(error) => return Err(self.error(&error)),
        };
        Ok(())
    }

    /// The object that has the address itself.
    pub fn own(&self) -> Option<&Object> {
        self.own.as_ref()
    }

    /// The objects below the address.
    pub fn list(&self) -> BoxStream<'_, io::Result<Object>> {
        let listed = self.store.list(Some(&self.prefix));
        let listed = listed.map_ok(|it| self.object(it.location, it.size));
        listed.map_err(|error| self.error(&error)).boxed()
    }

    /// Copies an object, and never more than its [`Object::bytes`].
    ///
    /// # Errors
    /// When it cannot be read or written, or has another size by now.
    pub async fn copy(&self, object: &Object, to: &mut (impl Write + Send)) -> io::Result<()> {
        let changed = || io::Error::other("an object changed while it was read");
        let found = self.store.get(&object.key).await;
        let (mut parts, mut rest) = (
            found.map_err(|it| self.error(&it))?.into_stream(),
            object.bytes,
        );
        while let Some(part) = parts.try_next().await.map_err(|it| self.error(&it))? {
            rest = rest.checked_sub(part.len() as u64).ok_or_else(changed)?;
            to.write_all(&part)?;
        }
        if rest == 0 { Ok(()) } else { Err(changed()) }
    }

    fn object(&self, key: Path, bytes: u64) -> Object {
        let name = key
            .as_ref()
            .strip_prefix(self.prefix.as_ref())
            .unwrap_or_default();
        Object {
            name: name.trim_start_matches('/').to_owned(),
            bytes,
            key,
        }
    }

    fn error(&self, error: &Error) -> io::Error {
        io::Error::other(format!("{error} (credentials: {})", self.credentials))
    }
}
