//! `engram scopes|documents|sessions|messages`.

use clap::Args;
use engram_client::types as v1;
use engram_types::limits::LIST_LIMIT_MAX;
use engram_types::time::shown;
use serde_json::{Map, Value, json};

use super::search::on_one_line;
use crate::context::ClientArgs;
use crate::options::reads::ReadArgs;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::{shorten, table};
use crate::terminal::text::escape;

/// Characters of a title or a preview that a table shows.
const PREVIEW_CHARACTERS: usize = 48;

#[derive(Clone, Debug, Args)]
pub struct PagingArgs {
    /// Maximum number of entries
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u32).range(1..))]
    limit: u32,
    /// List all entries
    #[arg(long, conflicts_with = "limit")]
    all: bool,
    /// Continue behind the listing that printed this token
    #[arg(
        long,
        value_name = "TOKEN",
        default_value = "",
        hide_default_value = true
    )]
    page_token: String,
}

#[derive(Clone, Debug, Args)]
pub struct ContentsArgs {
    /// Name of the space
    space: String,
    /// Only those whose name or id begins with this
    #[arg(
        long,
        value_name = "TEXT",
        default_value = "",
        hide_default_value = true
    )]
    prefix: String,
    #[command(flatten)]
    paging: PagingArgs,
    #[command(flatten)]
    read: ReadArgs,
}

#[derive(Clone, Debug, Args)]
pub struct MessagesArgs {
    /// Name of the space
    space: String,
    /// Name of the session; "" for the messages that named none
    session: String,
    /// Leave out the messages before this position
    #[arg(long, value_name = "POSITION", default_value_t = 0)]
    from: u32,
    #[command(flatten)]
    paging: PagingArgs,
    #[command(flatten)]
    read: ReadArgs,
}

/// The entries of several pages.
pub(super) struct Listed<T> {
    pub entries: Vec<T>,
    pub next_page_token: String,
}

impl PagingArgs {
    /// `page` takes a limit and a token, and returns the entries and the next token.
    pub(super) async fn collect<T>(
        &self,
        mut page: impl AsyncFnMut(u32, String) -> Result<(Vec<T>, String), engram_client::Error>,
    ) -> Result<Listed<T>, Failure> {
        let wanted = match self.all {
            true => usize::MAX,
            false => self.limit as usize,
        };
        let (mut entries, mut token) = (Vec::new(), self.page_token.clone());
        loop {
            let limit = (wanted - entries.len()).min(LIST_LIMIT_MAX) as u32;
            let (found, next_page_token) = page(limit, token).await?;
            entries.extend(found);
            if next_page_token.is_empty() || entries.len() >= wanted {
                return Ok(Listed {
                    entries,
                    next_page_token,
                });
            }
            token = next_page_token;
        }
    }
}

impl<T> Listed<T> {
    pub fn json(&self, what: &str, entry: impl Fn(&T) -> Value) -> Value {
        let token = Some(&self.next_page_token).filter(|token| !token.is_empty());
        json!({ what: Value::from_iter(self.entries.iter().map(entry)), "next_page_token": token })
    }

    fn text(&self, what: &str, entries: String) -> String {
        match self.next_page_token.as_str() {
            _ if self.entries.is_empty() => format!("no {what}"),
            "" => entries,
            token => format!("{entries}\nmore {what} follow; continue with: --page-token {token}"),
        }
    }

    fn table(&self, what: &str, headings: &[&str], row: impl Fn(&T) -> Vec<String>) -> String {
        self.text(what, table(headings, self.entries.iter().map(row)))
    }
}

fn preview(text: &str) -> String {
    shorten(&on_one_line(text), PREVIEW_CHARACTERS)
}

pub(super) async fn scopes(args: &ContentsArgs, client_args: &ClientArgs) -> Result<Exit, Failure> {
    let space = args
        .read
        .past
        .fixed(&client_args.connect()?, &args.space)
        .await?;
    let page = async |limit, page_token| {
        let request = v1::ListScopesRequest {
            prefix: args.prefix.clone(),
            limit,
            page_token,
            consistency: args.read.consistency(),
            ..Default::default()
        };
        let page = space.list_scopes(request).await?;
        Ok((page.scopes, page.next_page_token))
    };
    let listed = args.paging.collect(page).await?;
    let value = listed.json("scopes", |it| json!(it));
    let row = |it: &v1::ScopeSummary| {
        let counts = [it.memories, it.documents, it.messages].map(|it| it.to_string());
        [it.name.clone()].into_iter().chain(counts).collect()
    };
    let headings = ["SCOPE", ">MEMORIES", ">DOCUMENTS", ">MESSAGES"];
    (client_args.output).print(&value, || listed.table("scopes", &headings, row))?;
    Ok(Exit::Ok)
}

pub(super) async fn documents(
    args: &ContentsArgs,
    client_args: &ClientArgs,
) -> Result<Exit, Failure> {
    let space = args
        .read
        .past
        .fixed(&client_args.connect()?, &args.space)
        .await?;
    let mut total = 0;
    let page = async |limit, page_token| {
        let request = v1::ListDocumentsRequest {
            prefix: args.prefix.clone(),
            limit,
            page_token,
            consistency: args.read.consistency(),
            ..Default::default()
        };
        let page = space.list_documents(request).await?;
        total = page.total;
        Ok((page.documents, page.next_page_token))
    };
    let listed = args.paging.collect(page).await?;
    let mut value = listed.json("documents", |it| json!(it));
    value["total"] = total.into();
    let row = |it: &v1::DocumentSummary| {
        let chunks = match it.chunks {
            0 => "incomplete".to_owned(),
            chunks => chunks.to_string(),
        };
        let title = if it.title.is_empty() {
            &it.preview
        } else {
            &it.title
        };
        vec![
            it.id.clone(),
            chunks,
            shown(it.updated_millis),
            preview(title),
        ]
    };
    client_args.output.print(&value, || {
        let text = listed.table("documents", &["ID", ">CHUNKS", "UPDATED", "TITLE"], row);
        match total {
            0 => text,
            _ => format!("{text}\ndocuments in all: {total}"),
        }
    })?;
    Ok(Exit::Ok)
}

pub(super) async fn sessions(
    args: &ContentsArgs,
    client_args: &ClientArgs,
) -> Result<Exit, Failure> {
    let space = args
        .read
        .past
        .fixed(&client_args.connect()?, &args.space)
        .await?;
    let page = async |limit, page_token| {
        let request = v1::ListSessionsRequest {
            prefix: args.prefix.clone(),
            limit,
            page_token,
            consistency: args.read.consistency(),
            ..Default::default()
        };
        let page = space.list_sessions(request).await?;
        Ok((page.sessions, page.next_page_token))
    };
    let listed = args.paging.collect(page).await?;
    let value = listed.json("sessions", |it| json!(it));
    let has_scopes = listed.entries.iter().any(|it| !it.scope.is_empty());
    let headings = ["SCOPE", "SESSION", ">MESSAGES", "FIRST", "LAST", "BEGINS"];
    let skipped = usize::from(!has_scopes);
    let row = |it: &v1::SessionSummary| {
        let name = if it.name.is_empty() { "\"\"" } else { &it.name };
        let cells = [
            it.scope.clone(),
            name.to_owned(),
            it.messages.to_string(),
            shown(it.first_millis),
            shown(it.last_millis),
            preview(&it.preview),
        ];
        cells.into_iter().skip(skipped).collect()
    };
    let text = || listed.table("sessions", &headings[skipped..], row);
    client_args.output.print(&value, text)?;
    Ok(Exit::Ok)
}

pub(super) async fn messages(
    args: &MessagesArgs,
    client_args: &ClientArgs,
) -> Result<Exit, Failure> {
    let space = args
        .read
        .past
        .fixed(&client_args.connect()?, &args.space)
        .await?;
    let page = async |limit, page_token| {
        let request = v1::ReadSessionRequest {
            session: args.session.clone(),
            from_position: args.from,
            limit,
            page_token,
            consistency: args.read.consistency(),
            ..Default::default()
        };
        let page = space.read_session(request).await?;
        Ok((page.messages, page.next_page_token))
    };
    let listed = args.paging.collect(page).await?;
    let value = listed.json("messages", message_json);
    client_args.output.print(&value, || {
        let texts = Vec::from_iter(listed.entries.iter().map(message_text));
        listed.text("messages", texts.join("\n\n"))
    })?;
    if listed.entries.is_empty() && args.from == 0 && args.paging.page_token.is_empty() {
        let hint = "there is no such session; `engram sessions` lists them, and one in a scope needs --scope";
        client_args.output.warn(hint);
    }
    Ok(Exit::Ok)
}

fn message_json(message: &v1::ChatMessage) -> Value {
    let properties = message.properties.iter();
    json!({
        "id": message.id,
        "session": message.session,
        "position": message.position,
        "time_millis": message.time_millis,
        "speaker": message.speaker,
        "role": message.role,
        "text": message.text,
        "labels": message.labels,
        "properties": Map::from_iter(properties.map(|(key, it)| (key.clone(), it.to_json()))),
    })
}

/// The text is indented, so that no line of it passes for the head of another message.
fn message_text(message: &v1::ChatMessage) -> String {
    let who = match (message.speaker.as_str(), message.role.as_str()) {
        (name, "") | ("", name) => name.to_owned(),
        (speaker, role) if speaker.eq_ignore_ascii_case(role) => speaker.to_owned(),
        (speaker, role) => format!("{speaker} ({role})"),
    };
    let notes = [who, message.time_millis.map(shown).unwrap_or_default()];
    let notes = Vec::from_iter(notes.into_iter().filter(|it| !it.is_empty())).join(", ");
    let head = format!("{}. {notes}  [{}]", message.position, message.id);
    let lines = message.text.lines().map(|line| format!("\n    {line}"));
    escape(&head).into_owned() + &String::from_iter(lines)
}
