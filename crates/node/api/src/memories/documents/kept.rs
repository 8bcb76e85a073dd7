//! What users set on a document, beside what its source gives: it reaches all chunks, and outlasts a change of the text.

use std::collections::BTreeSet;

use engram_core::command::{Op, OpOutcome, Rejection, Remember, Update};
use engram_core::text::document::PROPERTY;
use engram_core::time::{SUPERSEDED, VALID_FROM, VALID_TO};
use engram_core::types::{Unit, Value, Values, check_parts};
use engram_core::value::{join_properties, split_properties};
use engram_proto::convert::values_from_api;
use engram_proto::v1;
use serde::{Deserialize, Serialize};

use super::document::mark;
use crate::base::failure::{Failure, InputError};
use crate::base::input;
use crate::base::reads::Reading;
use crate::base::token::Positions;
use crate::memories::MemoriesRoom;
use crate::memories::update::over_limit;

/// The field of a chunk with digests of the labels and keys that its source gave. Only those follow the source.
pub(super) const GIVEN: &str = "given";
/// The property by which `engram add` names what its options have set, as `:LABEL` and `.KEY`. It is not stored.
const OPTIONS: &str = "engram_options";
const NAME_DIGITS: usize = 8;

fn digest(name: &str) -> String {
    blake3::hash(name.as_bytes()).to_hex()[..NAME_DIGITS].to_owned()
}

/// The value of [`GIVEN`].
pub(super) fn take_given(labels: &BTreeSet<String>, properties: &mut Values) -> Value {
    let options = properties.remove(OPTIONS);
    let options = options
        .as_ref()
        .and_then(Value::as_list)
        .unwrap_or_default();
    let names = labels.iter().map(|it| format!(":{it}"));
    let names = names.chain(properties.keys().map(|it| format!(".{it}")));
    let names = names.filter(|name| options.iter().all(|it| it.as_text() != Some(name.as_str())));
    Value::Text(Vec::from_iter(names.map(|it| digest(&it))).join(" "))
}

/// A chunk of a release before 0.5 does not say what was given, so only what a note's file shows counts.
fn was_given(chunk: &v1::Memory, name: &str) -> bool {
    if let Some(Value::Text(given)) = mark(chunk, GIVEN) {
        return given.contains(&digest(name));
    }
    let Some(key) = name.strip_prefix('.') else {
        return false;
    };
    let matter = chunk.exact_property("front_matter");
    let mut lines = matter
        .as_ref()
        .and_then(Value::as_text)
        .unwrap_or_default()
        .lines();
    let is_field = |line: &str| {
        let name = line.split([':', '=']).next().unwrap_or_default();
        name.trim_end().trim_matches(['"', '\'']) == key
    };
    let is_markdown =
        mark(chunk, "format") == Some(Value::Integer((v1::DocumentFormat::Markdown as i32).into()));
    key == VALID_TO
        || is_markdown && ["front_matter", "tags", "aliases"].contains(&key)
        || lines.any(is_field)
}

fn properties_of(chunk: &v1::Memory) -> Result<Values, InputError> {
    Ok(values_from_api(chunk.properties.clone())?)
}

/// Gives a chunk that is about to be written what users have set on a stored one. Its own properties prevail.
pub(crate) fn keep(memory: &mut Remember, stored: &v1::Memory) -> Result<(), InputError> {
    let labels = stored
        .labels
        .iter()
        .filter(|it| !was_given(stored, &format!(":{it}")));
    memory.labels.extend(labels.cloned());
    let own = join_properties(
        std::mem::take(&mut memory.properties),
        std::mem::take(&mut memory.values),
    );
    let (mut all, validity) = (properties_of(stored)?, stored.validity());
    let begins_later = |to: &Value| matches!((own.get(VALID_FROM), to), (Some(Value::Integer(from)), Value::Integer(to)) if to <= from);
    all.retain(|key, value| match key.as_str() {
        // The document has brought these along, if they still hold.
        VALID_FROM | SUPERSEDED => false,
        VALID_TO if validity.is_superseded || begins_later(value) => false,
        _ => !was_given(stored, &format!(".{key}")),
    });
    all.extend(own);
    (memory.properties, memory.values) = split_properties(all);
    memory.expires_at_millis = memory
        .expires_at_millis
        .or(input::expiry(stored.expires_at_millis)?);
    if memory.confidence == Unit::ONE {
        memory.confidence = input::unit("the memory's confidence", stored.confidence)?;
    }
    Ok(check_parts(
        &memory.content,
        &memory.labels,
        &memory.properties,
        &memory.values,
    )?)
}

/// What an update has named of a document's first chunk. The later chunks get it as the first then has it.
#[derive(Serialize, Deserialize)]
pub struct Spread {
    document: String,
    labels: BTreeSet<String>,
    keys: BTreeSet<String>,
    has_confidence: bool,
    has_expiry: bool,
    /// For a first chunk that has expired at once.
    expires_at_millis: Option<u64>,
    /// The chunks that the same call writes by themselves.
    spared: BTreeSet<String>,
}

impl Spread {
    /// `written` has the ids of all memories of the call.
    pub(super) fn of(update: &Update, before: &v1::Memory, written: &BTreeSet<String>) -> Self {
        let mut labels = &update.add_labels | &update.remove_labels;
        labels.extend(
            before
                .labels
                .iter()
                .filter(|_| update.clear_labels)
                .cloned(),
        );
        let cleared = before.properties.keys();
        let keys = cleared.filter(|_| update.clear_properties);
        let keys = keys
            .chain(update.set_properties.keys())
            .chain(&update.unset_properties);
        // '$' is the character after '#'.
        let chunks = format!("{}#", before.id)..format!("{}$", before.id);
        Self {
            document: before.id.clone(),
            labels,
            keys: keys.filter(|it| *it != PROPERTY).cloned().collect(),
            has_confidence: update.confidence.is_some(),
            has_expiry: update.expires_at_millis.is_some(),
            expires_at_millis: update.expires_at_millis.flatten(),
            spared: written.range(chunks).cloned().collect(),
        }
    }

    /// `None` if the chunk is like the first already.
    fn update(
        &self,
        chunk: &v1::Memory,
        first: Option<&v1::Memory>,
    ) -> Result<Option<Op>, InputError> {
        let nothing = Update::new(input::memory_id("id", &chunk.id)?);
        let (mut update, mut expiry) = (nothing.clone(), self.expires_at_millis);
        if let Some(first) = first {
            for label in &self.labels {
                match (first.labels.contains(label), chunk.labels.contains(label)) {
                    (true, false) => update.add_labels.insert(label.clone()),
                    (false, true) => update.remove_labels.insert(label.clone()),
                    _ => false,
                };
            }
            for key in &self.keys {
                match first.exact_property(key) {
                    same if same == chunk.exact_property(key) => {}
                    Some(value) => drop(update.set_properties.insert(key.clone(), value)),
                    None => drop(update.unset_properties.insert(key.clone())),
                }
            }
            let [wanted, own] =
                [first, chunk].map(|it| input::unit("the memory's confidence", it.confidence));
            let own = own?;
            update.confidence = Some(wanted?).filter(|it| self.has_confidence && *it != own);
            expiry = input::expiry(first.expires_at_millis)?;
        }
        let own = input::expiry(chunk.expires_at_millis)?;
        update.expires_at_millis = Some(expiry).filter(|it| self.has_expiry && *it != own);
        if update == nothing {
            return Ok(None);
        }
        update.expected = input::expected(Some(chunk.version));
        Ok(Some(Op::Update(update)))
    }
}

impl MemoriesRoom {
    pub(in crate::memories) async fn settle_spread(
        &self,
        reading: &Reading<'_>,
        spread: &Spread,
        positions: &mut Positions,
    ) -> Result<(), Failure> {
        // Whoever writes the chunks last reads the first one again afterwards.
        for _ in 0..super::relink::LINK_ATTEMPTS_MAX {
            let chunks = (self.all_chunks(reading, &spread.document, false, positions)).await?;
            let (first, mut ops) = (
                chunks.iter().find(|it| it.id == spread.document),
                Vec::new(),
            );
            for chunk in &chunks {
                if chunk.id != spread.document && !spread.spared.contains(&chunk.id) {
                    ops.extend(spread.update(chunk, first)?);
                }
            }
            if ops.is_empty() {
                break;
            }
            let outcomes = self.write_all(reading.space, ops, reading.deadline, positions);
            for outcome in outcomes.await? {
                match outcome {
                    OpOutcome::OverLimit => return Err(over_limit().into()),
                    OpOutcome::Rejected(rejection)
                        if !matches!(rejection, Rejection::VersionMismatch { .. }) =>
                    {
                        return Err(rejection.into());
                    }
                    _ => {}
                }
            }
        }
        Ok(())
    }
}
