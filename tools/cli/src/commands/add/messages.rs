//! `engram add --messages`: reads and checks all transcripts, and then sends them.

use std::collections::{BTreeMap, BTreeSet};
use std::io::Read as _;
use std::path::Path;

use engram_client::types::{self as v1, MessageOutcome};
use engram_code::encoding::Mixed;
use engram_seams::Seams;
use serde_json::value::RawValue;
use serde_json::{Value, json};

use super::input::{Problem, open};
use super::summary::Summary;
use super::{AddArgs, BAR_TICK, prepare_space, unreadable};
use crate::context::ClientArgs;
use crate::formats::decode::utf8;
use crate::formats::source::is_stdin;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::progress::{Progress, thousands};

/// Size of a file of messages, in bytes.
const TRANSCRIPT_BYTES_MAX: usize = 256 << 20;
/// Tells the server which file a message is from, because files in different directories may have one name.
const SOURCE_KEY: &str = "engram_source";

pub(super) async fn run(
    args: &AddArgs,
    properties: &BTreeMap<String, Value>,
    client_args: &ClientArgs,
    seams: &Seams,
) -> Result<Exit, Failure> {
    let began = seams.clock.monotonic();
    let (mut messages, mut ids) = (Vec::new(), BTreeSet::new());
    for path in &args.messages {
        let name = path
            .file_stem()
            .filter(|_| !is_stdin(path))
            .unwrap_or_default();
        let session = args
            .session
            .clone()
            .unwrap_or_else(|| name.to_string_lossy().into_owned());
        let is_named_after_file = args.session.is_none() && !is_stdin(path);
        let source = path.canonicalize().ok().filter(|_| is_named_after_file);
        let source = source.map(|it| blake3::hash(it.as_os_str().as_encoded_bytes()).to_string());
        let found = read(path).and_then(|text| transcript(&text, &session));
        for (line, mut message) in found.map_err(|problem| unreadable(path, &problem))? {
            if !args.append && !message.id.is_empty() && !ids.insert(message.id.clone()) {
                let reason = format!("an earlier message has its id, {:?}", message.id);
                return Err(unreadable(path, &Problem::new(Some(line), reason)));
            }
            let rest = message.session.strip_prefix(&session);
            if !message.id.is_empty() && rest.is_some_and(|it| it.is_empty() || it.starts_with('#'))
            {
                let source = source
                    .as_deref()
                    .map(|it| (SOURCE_KEY.to_owned(), json!(it).into()));
                message.properties.extend(source);
            }
            message.labels.extend(args.labels.iter().cloned());
            (message.properties).extend(
                properties
                    .iter()
                    .map(|(key, it)| (key.clone(), it.clone().into())),
            );
            messages.push(message.into_json().into());
        }
    }
    let (client, mut summary) = (client_args.connect()?, Summary::default());
    prepare_space(args, &client, seams, &mut summary).await?;
    if messages.is_empty() {
        summary.warnings.push("no messages were found".to_owned());
    }
    let bar = Progress::Shown.bar("add", Some(messages.len() as u64));
    bar.enable_steady_tick(BAR_TICK);
    let request = v1::AddMessagesRequest {
        messages,
        append: args.append,
        ..Default::default()
    };
    let space = client.space(&args.space);
    let adding =
        space.add_messages_with_progress(request, |it| bar.set_position(it.messages.len() as u64));
    let answer = Box::pin(adding).await;
    bar.finish_and_clear();
    let (answer, output) = (answer?, client_args.output);
    summary
        .warnings
        .iter()
        .for_each(|warning| output.warn(warning));
    let count = |outcome| {
        answer
            .messages
            .iter()
            .filter(|it| it.outcome() == outcome)
            .count() as u64
    };
    let outcomes = [
        MessageOutcome::Added,
        MessageOutcome::Changed,
        MessageOutcome::Unchanged,
        MessageOutcome::Skipped,
    ];
    let (counts, seconds) = (
        outcomes.map(count),
        (seams.clock.monotonic() - began).as_secs_f64(),
    );
    let value = json!({
        "space": args.space,
        "created": summary.created,
        "added": counts[0],
        "changed": counts[1],
        "unchanged": counts[2],
        "skipped": counts[3],
        "sessions": answer.continuation.len(),
        "embedded": answer.embedded,
        "cache_hits": answer.cache_hits,
        "warnings": summary.warnings,
        "seconds": seconds,
    });
    output.print(&value, || {
        let [added, changed, unchanged, skipped] = counts.map(thousands);
        let created = summary.created.then(|| format!("created space {}\n", args.space));
        format!(
            "{}messages: {added} added, {changed} changed, {unchanged} unchanged, {skipped} empty or forgotten, in {seconds:.1} s",
            created.unwrap_or_default()
        )
    })?;
    Ok(Exit::Ok)
}

fn read(path: &Path) -> Result<String, Problem> {
    let (bytes, mut text) = (Mixed::new(utf8(open(path)?.into_bytes()?)?), String::new());
    bytes
        .take(TRANSCRIPT_BYTES_MAX as u64 + 1)
        .read_to_string(&mut text)?;
    if text.len() > TRANSCRIPT_BYTES_MAX {
        let reason = format!(
            "it is larger than {} MiB; split it",
            TRANSCRIPT_BYTES_MAX >> 20
        );
        return Err(Problem::new(None, reason));
    }
    Ok(text)
}

/// The messages of a text, each with its line. At the top it has messages, lists of them, or requests with the key
/// `messages`. Each list or request is a session.
fn transcript(text: &str, session: &str) -> Result<Vec<(u64, v1::ChatMessage)>, Problem> {
    // Files that were joined have a byte order mark within, and DOS programs end one with Ctrl-Z.
    let text = text
        .trim_start_matches('\u{feff}')
        .trim_end_matches('\u{1a}')
        .replace("\n\u{feff}", "\n");
    let mut reader = Transcript {
        breaks: text
            .match_indices('\n')
            .map(|(at, _)| text.as_ptr().addr() + at)
            .collect(),
        session,
        lists: 0,
        messages: Vec::new(),
    };
    for value in serde_json::Deserializer::from_str(&text).into_iter() {
        let value =
            value.map_err(|error| Problem::new(None, format!("it is not JSON: {error}")))?;
        reader.value(value, None, true)?;
    }
    Ok(reader.messages)
}

struct Transcript<'a> {
    /// The addresses of the line breaks.
    breaks: Vec<usize>,
    session: &'a str,
    lists: usize,
    messages: Vec<(u64, v1::ChatMessage)>,
}

impl Transcript<'_> {
    /// A list may hold requests, and a request only messages.
    fn value(
        &mut self,
        raw: &RawValue,
        session: Option<&str>,
        is_top: bool,
    ) -> Result<(), Problem> {
        let text = raw.get();
        let fields: BTreeMap<String, &RawValue> = serde_json::from_str(text).unwrap_or_default();
        let list = fields
            .get("messages")
            .map(|it| it.get())
            .or(is_top.then_some(text));
        let Some(items) = list.and_then(|it| serde_json::from_str::<Vec<&RawValue>>(it).ok())
        else {
            return self.message(raw, session.unwrap_or(self.session), |it| it);
        };
        let named = ["session", "session_id", "id"]
            .iter()
            .find_map(|key| fields.get(*key));
        let named =
            named.map(|it| serde_json::from_str(it.get()).unwrap_or_else(|_| it.to_string()));
        self.lists += 1;
        let session = named.unwrap_or_else(|| match self.lists {
            1 => self.session.to_owned(),
            number => format!("{}#{number}", self.session),
        });
        // Anthropic's requests have the system's turn beside the others.
        if let Some(system) = fields.get("system") {
            self.message(
                system,
                &session,
                |it| json!({"role": "system", "content": it}),
            )?;
        }
        items
            .into_iter()
            .try_for_each(|item| match fields.is_empty() {
                true => self.value(item, Some(&session), false),
                false => self.message(item, &session, |it| it),
            })
    }

    fn message(
        &mut self,
        raw: &RawValue,
        session: &str,
        wrap: fn(Value) -> Value,
    ) -> Result<(), Problem> {
        let line = 1 + self
            .breaks
            .partition_point(|it| *it < raw.get().as_ptr().addr()) as u64;
        let given = serde_json::from_str(raw.get()).map_err(|error| error.to_string());
        let message = given.map(wrap).and_then(v1::ChatMessage::from_json);
        let mut message = message.map_err(|reason| Problem::new(Some(line), reason))?;
        if message.session.is_empty() {
            session.clone_into(&mut message.session);
        }
        self.messages.push((line, message));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn summary(text: &str) -> String {
        let shown =
            |(line, it): &(u64, v1::ChatMessage)| format!("{line} {} {}", it.session, it.text);
        Vec::from_iter(transcript(text, "f").unwrap().iter().map(shown)).join(", ")
    }

    #[test]
    fn lines_lists_and_requests_are_read_with_their_lines() {
        let [a, b] = [r#"{"text": "a"}"#, r#"{"content": "b", "session": "s"}"#];
        assert_eq!(summary(&format!("{a}\r\n\r\n{b}")), "1 f a, 3 s b");
        assert_eq!(
            summary(&format!("[\n{a},\n{b}\n]\n[{a}]")),
            "2 f a, 3 s b, 5 f#2 a"
        );
        let request = format!("{{\"system\": \"x\",\n\"messages\": [{a}]}}");
        assert_eq!(summary(&request), "1 f x, 2 f a");
        assert_eq!(
            summary(&format!("[{{\"id\": 7, \"messages\": [{a}]}}]")),
            "1 7 a"
        );
        let problem = transcript(&format!("{a}\n{{\"txt\": 1}}"), "f").unwrap_err();
        assert_eq!(problem.line, Some(2));
    }
}
