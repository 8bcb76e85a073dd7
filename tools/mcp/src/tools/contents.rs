//! The tools that show what is stored: `list` and `read_session`.

use std::sync::Arc;

use engram_client::{SpaceClient, types};
use engram_types::text::Excerpts;
use engram_types::time::shown;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{About, Context, Effect, Reply, Tool, json_bytes};
use crate::error::Error;

pub(super) fn tools() -> Vec<Tool> {
    vec![
        Tool::new(&LIST, list),
        Tool::new(&READ_SESSION, read_session),
    ]
}

const LIST: About = About {
    name: "list",
    title: "List what is stored",
    effect: Effect::Reads,
    description: "List the stored conversations (sessions), documents or scopes, by name and with their \
        sizes. Use it to see what memory holds; use search to find something in it.",
};

#[derive(Clone, Copy, Default, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
enum Kind {
    #[default]
    Sessions,
    Documents,
    Scopes,
}

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct List {
    /// What to list. A scope holds the memories of one user or project.
    #[serde(default)]
    kind: Kind,
    /// Only those whose name or id begins with this.
    #[serde(default)]
    prefix: String,
    /// Only what is in this scope.
    #[serde(default)]
    scope: String,
    /// Most entries in this page.
    #[serde(default = "default_entries")]
    #[schemars(range(min = 1, max = 100))]
    limit: u32,
    /// The nextCursor of the previous page. Leave it out for the first page.
    #[serde(default)]
    cursor: String,
    /// Another space to use instead of the server's own.
    #[serde(default)]
    space: String,
}

fn default_entries() -> u32 {
    50
}

#[derive(Default, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct Listed {
    #[serde(skip_serializing_if = "Option::is_none")]
    sessions: Option<Vec<Session>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    documents: Option<Vec<Document>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    scopes: Option<Vec<Scope>>,
    /// The documents on all pages.
    #[serde(skip_serializing_if = "Option::is_none")]
    total: Option<u64>,
    /// Present if there is more: pass it as cursor.
    #[serde(skip_serializing_if = "Option::is_none")]
    next_cursor: Option<String>,
}

#[derive(Serialize, JsonSchema)]
struct Session {
    /// The name to pass to read_session.
    session: String,
    /// The scope to pass with it.
    #[serde(skip_serializing_if = "String::is_empty")]
    scope: String,
    messages: u64,
    /// When its first and its last message were said.
    first: String,
    last: String,
    /// The beginning of its first message.
    preview: String,
}

#[derive(Serialize, JsonSchema)]
struct Document {
    /// The id to pass to related or forget.
    id: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    title: String,
    /// 0 if it is not stored completely.
    chunks: u64,
    /// The time of the last change.
    updated: String,
    /// The beginning of its text.
    preview: String,
}

#[derive(Serialize, JsonSchema)]
struct Scope {
    scope: String,
    memories: u64,
    documents: u64,
    messages: u64,
}

impl Reply for Listed {}

async fn space_of(context: &Context, name: &str, scope: &str) -> Result<SpaceClient, Error> {
    let space = context.space(name).await?;
    match context.client.scope() {
        _ if scope.is_empty() => Ok(space),
        Some(own) if own == scope => Ok(space),
        Some(_) => Err(Error::Invalid(
            "this server works in one fixed scope; leave out the argument scope".to_owned(),
        )),
        None => Ok(space.scope(scope)),
    }
}

/// A page that the node has answered.
trait Page: Serialize {
    fn entries(&self) -> usize;
}

/// Asks for fewer entries until the page is small enough, because only the node can make the cursor.
async fn fitting<P: Page, F: Future<Output = Result<P, engram_client::Error>>>(
    mut limit: u32,
    page_bytes: usize,
    ask: impl Fn(u32) -> F,
) -> Result<P, Error> {
    loop {
        let page = Box::pin(ask(limit)).await?;
        let (entries, bytes) = (page.entries(), json_bytes(&page));
        if bytes <= page_bytes || entries <= 1 {
            return Ok(page);
        }
        limit = (entries * page_bytes / bytes).max(1) as u32;
    }
}

fn cursor_of(token: String) -> Option<String> {
    Some(token).filter(|it| !it.is_empty())
}

impl Page for Listed {
    fn entries(&self) -> usize {
        self.sessions.as_ref().map_or(0, Vec::len)
            + self.documents.as_ref().map_or(0, Vec::len)
            + self.scopes.as_ref().map_or(0, Vec::len)
    }
}

async fn list(context: Arc<Context>, given: List) -> Result<Listed, Error> {
    let space = space_of(&context, &given.space, &given.scope).await?;
    let ask = |limit| list_page(&space, &given, limit);
    fitting(given.limit, context.options.page_bytes, ask).await
}

async fn list_page(
    space: &SpaceClient,
    given: &List,
    limit: u32,
) -> Result<Listed, engram_client::Error> {
    macro_rules! request {
        ($type:ident) => {
            types::$type {
                prefix: given.prefix.clone(),
                page_token: given.cursor.clone(),
                limit,
                ..Default::default()
            }
        };
    }
    let mut listed = Listed::default();
    let token = match given.kind {
        Kind::Sessions => {
            let page = space.list_sessions(request!(ListSessionsRequest)).await?;
            listed.sessions = Some(Vec::from_iter(page.sessions.into_iter().map(|it| {
                Session {
                    session: it.name,
                    scope: it.scope,
                    messages: it.messages,
                    first: shown(it.first_millis),
                    last: shown(it.last_millis),
                    preview: it.preview,
                }
            })));
            page.next_page_token
        }
        Kind::Documents => {
            let page = space.list_documents(request!(ListDocumentsRequest)).await?;
            listed.total = Some(page.total);
            listed.documents = Some(Vec::from_iter(page.documents.into_iter().map(|it| {
                Document {
                    id: it.id,
                    title: it.title,
                    chunks: it.chunks,
                    updated: shown(it.updated_millis),
                    preview: it.preview,
                }
            })));
            page.next_page_token
        }
        Kind::Scopes => {
            let page = space.list_scopes(request!(ListScopesRequest)).await?;
            listed.scopes = Some(Vec::from_iter(page.scopes.into_iter().map(|it| Scope {
                scope: it.name,
                memories: it.memories,
                documents: it.documents,
                messages: it.messages,
            })));
            page.next_page_token
        }
    };
    listed.next_cursor = cursor_of(token);
    Ok(listed)
}

const READ_SESSION: About = About {
    name: "read_session",
    title: "Read a conversation",
    effect: Effect::Reads,
    description: "Read the messages of a stored conversation in the order spoken. Take the session from \
        list or from a hit of search. To read around a hit, start a little before its position.",
};

#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct ReadSession {
    /// The name of the session.
    session: String,
    /// The scope of the session, if it has one.
    #[serde(default)]
    scope: String,
    /// Leaves out the messages before this position.
    #[serde(default)]
    from: u32,
    /// Most messages in this page.
    #[serde(default = "default_entries")]
    #[schemars(range(min = 1, max = 100))]
    limit: u32,
    /// The nextCursor of the previous page. Leave it out for the first page.
    #[serde(default)]
    cursor: String,
    /// Another space to use instead of the server's own.
    #[serde(default)]
    space: String,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct Transcript {
    messages: Vec<Message>,
    /// Present if there is more: pass it as cursor.
    #[serde(skip_serializing_if = "Option::is_none")]
    next_cursor: Option<String>,
}

#[derive(Serialize, JsonSchema)]
struct Message {
    id: String,
    position: u32,
    /// When it was said.
    time: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    speaker: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    role: String,
    text: String,
    /// The message is too large, so this is only its beginning.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    truncated: bool,
}

impl Message {
    /// Its text takes at most half of a page.
    fn new(message: types::ChatMessage, page_bytes: usize) -> Self {
        let room = page_bytes / 2;
        let fits = |text: &str| json_bytes(&text) <= room;
        let truncated = !fits(&message.text);
        Self {
            text: match truncated {
                true => Excerpts::new(&message.text, "").fitting(room, fits),
                false => message.text,
            },
            truncated,
            id: message.id,
            position: message.position,
            time: message.time_millis.map(shown).unwrap_or_default(),
            speaker: message.speaker,
            role: message.role,
        }
    }
}

impl Reply for Transcript {}

impl Page for Transcript {
    fn entries(&self) -> usize {
        self.messages.len()
    }
}

async fn read_session(context: Arc<Context>, given: ReadSession) -> Result<Transcript, Error> {
    let space = &space_of(&context, &given.space, &given.scope).await?;
    let page_bytes = context.options.page_bytes;
    let ask = |limit| {
        let request = types::ReadSessionRequest {
            session: given.session.clone(),
            from_position: given.from,
            page_token: given.cursor.clone(),
            limit,
            ..Default::default()
        };
        async move {
            let page = space.read_session(request).await?;
            let messages = page.messages.into_iter();
            Ok(Transcript {
                messages: messages.map(|it| Message::new(it, page_bytes)).collect(),
                next_cursor: cursor_of(page.next_page_token),
            })
        }
    };
    let page = fitting(given.limit, page_bytes, ask).await?;
    if page.messages.is_empty() && given.from == 0 && given.cursor.is_empty() {
        let why = "there is no such session; use list to find its name and its scope";
        return Err(Error::Invalid(why.to_owned()));
    }
    Ok(page)
}
