//! Prepares the server's space without making the start wait for a model.
//!
//! A new space has only a keyword index, and gets its embedder by a change of model while the tools
//! are already in use. Until that change is accepted, a marker memory names the embedder, so that a
//! later start can tell this space from one that is meant to have none.

use std::time::Duration;

use engram_client::{Client, ErrorKind, types};

use crate::error::Error;
use crate::server::Options;

const MARKER_ID: &str = "mcp:embedder";
const MARKER_PROPERTY: &str = "embedder";
/// Long enough to download a model.
const MODEL_WAIT: Duration = Duration::from_secs(30 * 60);

/// What the space still lacks.
pub(crate) struct Setup {
    space: String,
    /// Empty: none.
    embedder: String,
    keywords: bool,
}

impl Setup {
    pub async fn begin(client: &Client, name: &str, options: &Options) -> Result<Self, Error> {
        // A node takes a while to deny that a space exists, and none to list those it knows.
        let mut spaces = client.list_spaces().await?.into_iter();
        let space = match spaces.find(|space| space.name == name) {
            Some(space) => space,
            None if options.read_only => describe(client, name).await?,
            None => {
                let embedder = options
                    .embedder
                    .as_deref()
                    .unwrap_or(engram_client::DEFAULT_EMBEDDER);
                create(client, name, embedder).await?
            }
        };
        let embedder = match (&options.embedder, space.embedder.as_str()) {
            (Some(wanted), "") => wanted.clone(),
            (None, "") => marked_embedder(client, name).await?,
            (Some(wanted), actual) if !engram_client::is_embedder(wanted, actual) => {
                return Err(Error::Invalid(format!(
                    "space {name} exists, and its embedder is {actual}; leave out --embedder, or \
                     change it with engram space reembed"
                )));
            }
            _ => String::new(),
        };
        Ok(Self {
            space: name.to_owned(),
            embedder,
            keywords: !space.keywords,
        })
    }

    /// Starts the jobs that the database then runs by itself.
    pub async fn finish(&self, client: &Client, warn: fn(&str)) {
        let (client, name) = (&client.without_scope(), &self.space);
        if self.keywords
            && let Err(error) = client.space(name).index_keywords().await
        {
            let error = Error::from(error);
            warn(&format!(
                "space {name} has no keyword index, which remember, search and context need: {error}"
            ));
        }
        if !self.embedder.is_empty()
            && let Err(error) = self.add_embedder(client).await
        {
            warn(&format!(
                "space {name} is searched by keywords and links until a later start can load its \
                 embedder: {error}"
            ));
        }
    }

    async fn add_embedder(&self, client: &Client) -> Result<(), Error> {
        let request = types::ReembedRequest {
            embedder: self.embedder.clone(),
            ..Default::default()
        };
        let patient = client.with_deadline(MODEL_WAIT).space(&self.space);
        patient.reembed(request).await?;
        // A marker that stays is harmless: it is not read once the space has an embedder.
        drop(client.space(&self.space).forget(MARKER_ID).await);
        Ok(())
    }
}

async fn describe(client: &Client, name: &str) -> Result<types::Space, Error> {
    Ok(client.describe_space(name).await?.space.unwrap_or_default())
}

async fn create(client: &Client, name: &str, embedder: &str) -> Result<types::Space, Error> {
    let request = types::CreateSpaceRequest {
        name: name.to_owned(),
        keywords: true,
        if_not_exists: true,
        ..Default::default()
    };
    let space = match client.create_space(request).await {
        // It may exist after all: the list can be behind, and another process can be faster.
        Err(error)
            if matches!(
                error.kind,
                ErrorKind::AlreadyExists | ErrorKind::PermissionDenied
            ) =>
        {
            return describe(client, name).await.map_err(|_| error.into());
        }
        created => created?,
    };
    if !embedder.is_empty() {
        let mut marker = types::Memory {
            id: MARKER_ID.to_owned(),
            ..Default::default()
        };
        marker.set_property(MARKER_PROPERTY, embedder);
        client.without_scope().space(name).remember(marker).await?;
    }
    Ok(space)
}

async fn marked_embedder(client: &Client, name: &str) -> Result<String, Error> {
    let marker = match client.without_scope().space(name).get(MARKER_ID).await {
        // A key for one scope could not add the embedder either.
        Err(error) if error.kind == ErrorKind::PermissionDenied && client.scope().is_some() => None,
        marker => marker?,
    };
    let properties = marker.unwrap_or_default().json_properties();
    let embedder = properties.get(MARKER_PROPERTY).and_then(|it| it.as_str());
    Ok(embedder.unwrap_or_default().to_owned())
}
