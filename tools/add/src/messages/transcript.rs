//! JSON that is no known export: messages, lists of them, or requests with the key `messages`.
//!
//! Each list or request is a session.

use std::collections::{HashMap, HashSet};

use engram_client::types as v1;
use engram_encoding::json::without_place;
use engram_import_export::Error;
use engram_import_export::formats::lines::LineCounter;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use super::compare::digest;
use super::files::File;
use super::json::{Fields, Json};
use super::keys::Keys;
use super::outbox::Outbox;
use crate::input::Problem;
use crate::options::Options;

/// Tells the server which file a message is from, because files in different directories may have one name.
const SOURCE_KEY: &str = "engram_source";

pub(super) struct Transcript<'a> {
    options: &'a Options,
    keys: Keys<'a>,
    /// Digests of the ids in all files.
    ids: HashSet<u128>,
    /// The session of the present file, and a digest of its path if that has named the session.
    session: String,
    source: Option<String>,
    /// The digest of the path of the file that has named each session.
    sources: HashMap<String, String>,
    /// Lists and requests of the file so far.
    lists: usize,
    /// The session of the list at the top.
    list_session: String,
}

impl<'a> Transcript<'a> {
    pub fn new(options: &'a Options) -> Self {
        Self {
            options,
            keys: Keys::new(options),
            ids: HashSet::new(),
            session: String::new(),
            source: None,
            sources: HashMap::new(),
            lists: 0,
            list_session: String::new(),
        }
    }

    pub fn begin(&mut self, file: File<'_>) {
        self.session = self.options.session.clone().unwrap_or_else(|| file.stem());
        let path = file.absolute().filter(|_| self.options.session.is_none());
        self.source = path.map(|it| blake3::hash(it.as_os_str().as_encoded_bytes()).to_string());
        self.lists = 0;
    }

    pub fn begin_list(&mut self) {
        self.list_session = self.next_session();
    }

    fn next_session(&mut self) -> String {
        self.lists += 1;
        match self.lists {
            1 => self.session.clone(),
            number => format!("{}#{number}", self.session),
        }
    }

    pub fn read(
        &mut self,
        value: &Json,
        fields: &Fields<'_>,
        outbox: &mut Outbox<'_>,
    ) -> Result<(), Problem> {
        let Some(items) = self.keys.list_in(fields) else {
            let session = match value.is_in_list {
                true => self.list_session.clone(),
                false => self.session.clone(),
            };
            return self.message(parse(&value.text)?, (&session, &Value::Null), outbox);
        };
        let named = ["session", "session_id", "id"].map(|key| fields.get(key));
        let named = named.into_iter().flatten().next();
        let named = named.map(|it| parse_name(it));
        let numbered = self.next_session();
        let (session, shared) = (named.unwrap_or(numbered), self.keys.shared_in(fields));
        // Anthropic's requests have the system's turn beside the others.
        if let Some(system) = fields.get("system") {
            let prompt = json!({"role": "system", "content": parse(system.get())?});
            self.message(prompt, (&session, &shared), outbox)?;
        }
        for item in items {
            let read =
                parse(item.get()).and_then(|it| self.message(it, (&session, &shared), outbox));
            read.map_err(|problem| {
                let start = item.get().as_ptr().addr() - value.text.as_ptr().addr();
                let mut counter = LineCounter::starting_at(value.line);
                counter.add(&value.text.as_bytes()[..start]);
                Problem::new(Some(counter.line), problem.reason)
            })?;
        }
        Ok(())
    }

    /// `shared` has the other keys of its request.
    fn message(
        &mut self,
        given: Value,
        (session, shared): (&str, &Value),
        outbox: &mut Outbox<'_>,
    ) -> Result<(), Problem> {
        let message = self.keys.read(given, shared);
        let mut message: v1::ChatMessage = message.map_err(|reason| Problem::new(None, reason))?;
        let is_named = !message.session.is_empty();
        if !is_named {
            session.clone_into(&mut message.session);
        }
        // An item that only refers to another has no text.
        if !message.id.is_empty()
            && !message.text.is_empty()
            && !self.options.append
            && !self.ids.insert(digest(&message.id))
        {
            let reason = format!("an earlier message has its id, {:?}", message.id);
            return Err(Problem::new(None, reason));
        }
        let rest = message.session.strip_prefix(&self.session);
        let is_of_file = !is_named && rest.is_some_and(|it| it.is_empty() || it.starts_with('#'));
        if let Some(source) = self.source.as_ref().filter(|_| is_of_file) {
            let first = self.sources.entry(self.session.clone());
            if first.or_insert_with(|| source.clone()) != source {
                let reason = format!(
                    "another file has its name, and both would be the session {:?}; add the directory that has both, or each with its own --session",
                    self.session
                );
                return Err(Problem::new(None, reason));
            }
            (message.properties).insert(SOURCE_KEY.to_owned(), json!(source).into());
        }
        Ok(outbox.push(message)?)
    }

    pub fn finish(self, outbox: &mut Outbox<'_>) -> Result<(), Error> {
        outbox.warnings.extend(self.keys.warnings()?);
        Ok(())
    }
}

fn parse(text: &str) -> Result<Value, Problem> {
    serde_json::from_str(text).map_err(|error| Problem::new(None, without_place(&error)))
}

fn parse_name(name: &RawValue) -> String {
    serde_json::from_str(name.get()).unwrap_or_else(|_| name.to_string())
}
