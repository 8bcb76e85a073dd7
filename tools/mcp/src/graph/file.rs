//! Reads the reference server's `memory.jsonl`, also as crashes and editors leave it.
//!
//! Records are JSON values in any layout. A damaged one is reported, and reading resumes at the next.

use std::collections::{BTreeSet, HashMap, HashSet};

use engram_encoding::json::repaired;
use serde_json::{Map, Value};

use super::records::{Entity, Relation};
use crate::error::Error;

/// Problems that are described. Further ones are only counted.
const WARNINGS_SHOWN: usize = 20;
/// Begins each record that the reference server writes, and cannot occur inside a JSON string.
const RECORD_START: &str = "{\"type\":";

/// The entities and relations of a file.
#[derive(Debug, Default)]
pub struct MemoryFile {
    pub(super) entities: Vec<Entity>,
    pub(super) relations: Vec<Relation>,
    warnings: Vec<String>,
    skipped: usize,
}

impl MemoryFile {
    /// # Errors
    /// If the text has something in it but no record, or an entity exceeds a limit.
    pub fn parse(text: &str) -> Result<Self, Error> {
        let mut reader = Reader::default();
        reader.read(&repaired(text));
        let mut file = reader.file;
        if file.skipped > 0 && file.entities.is_empty() && file.relations.is_empty() {
            return Err(Error::Invalid(format!(
                "the file has no entity and no relation ({}); pass the memory server's memory.jsonl",
                file.warnings.join("; ")
            )));
        }
        file.entities.iter().try_for_each(Entity::check)?;
        file.relations.iter().try_for_each(Relation::check)?;
        if !reader.unknown_fields.is_empty() {
            let fields = Vec::from_iter(reader.unknown_fields);
            (file.warnings).push(format!("these fields are not imported: {fields:?}"));
        }
        Ok(file)
    }

    /// What was left out, and why.
    #[must_use]
    pub fn warnings(&self) -> &[String] {
        &self.warnings
    }

    /// The number of records that could not be read.
    #[must_use]
    pub fn skipped(&self) -> usize {
        self.skipped
    }
}

#[derive(Default)]
struct Reader {
    file: MemoryFile,
    /// The line at which the current record begins, from 0.
    line: usize,
    /// Each entity's place in the file's list, and its observations.
    known: HashMap<String, (usize, HashSet<String>)>,
    unknown_fields: BTreeSet<String>,
}

impl Reader {
    fn read(&mut self, mut text: &str) {
        // Concatenated files have a byte order mark in the middle, and a crash can leave zeros.
        let is_filler = |it: char| it.is_whitespace() || matches!(it, ',' | '\u{feff}' | '\0');
        loop {
            let filler = text.len() - text.trim_start_matches(is_filler).len();
            self.advance(&mut text, filler);
            let mut values = serde_json::Deserializer::from_str(text).into_iter::<Value>();
            let length = match values.next() {
                None => return,
                Some(Ok(value)) => {
                    self.take(value);
                    values.byte_offset()
                }
                Some(Err(_)) => {
                    self.skip("it is not valid JSON");
                    damaged_length(text)
                }
            };
            self.advance(&mut text, length);
        }
    }

    fn advance(&mut self, text: &mut &str, bytes: usize) {
        let (passed, rest) = text.split_at(bytes);
        self.line += passed.matches('\n').count();
        *text = rest;
    }

    fn skip(&mut self, reason: &str) {
        self.file.skipped += 1;
        if self.file.skipped <= WARNINGS_SHOWN {
            let warning = format!("line {}: skipped a record, because {reason}", self.line + 1);
            self.file.warnings.push(warning);
        }
    }

    fn take(&mut self, value: Value) {
        match value {
            Value::Array(values) => values.into_iter().for_each(|value| self.take(value)),
            Value::Object(fields) => self.take_object(fields),
            _ => self.skip("it is not an object"),
        }
    }

    fn take_object(&mut self, fields: Map<String, Value>) {
        let mut fields = Fields::new(fields);
        let kind = fields.text("type").map(|kind| kind.trim().to_lowercase());
        let is_relation = fields.0.contains_key("from") || fields.0.contains_key("to");
        match (kind.as_deref(), fields.text("name")) {
            (Some("entity") | None, Some(name)) => self.add_entity(Entity {
                name,
                entity_type: fields.text("entitytype").unwrap_or_default(),
                observations: fields.texts("observations"),
            }),
            (Some("entity"), None) => return self.skip("the entity has no name"),
            (Some("relation") | None, _) if is_relation => {
                let (Some(from), Some(to)) = (fields.text("from"), fields.text("to")) else {
                    return self.skip("the relation lacks an end");
                };
                self.file.relations.push(Relation {
                    from,
                    to,
                    relation_type: fields.text("relationtype").unwrap_or_default(),
                });
            }
            // A saved result of `read_graph`.
            (None, None) if fields.0.contains_key("entities") => {
                let lists = ["entities", "relations"].map(|key| fields.0.remove(key));
                (lists.into_iter().flatten()).for_each(|list| self.take(list));
            }
            _ => return self.skip("it is neither an entity nor a relation"),
        }
        let room = WARNINGS_SHOWN.saturating_sub(self.unknown_fields.len());
        self.unknown_fields.extend(fields.0.into_keys().take(room));
    }

    /// A name that comes again adds its new observations to the first entity.
    fn add_entity(&mut self, entity: Entity) {
        let entities = &mut self.file.entities;
        if let Some((place, known)) = self.known.get_mut(&entity.name) {
            let texts = entity.observations.into_iter();
            let new = texts.filter(|text| known.insert(text.clone()));
            entities[*place].observations.extend(new);
        } else {
            let known = entity.observations.iter().cloned().collect();
            (self.known).insert(entity.name.clone(), (entities.len(), known));
            entities.push(entity);
        }
    }
}

/// Up to the next record or the end of the line, and at least one character.
fn damaged_length(text: &str) -> usize {
    let mut ends = text.match_indices(['\n', '{']).map(|(at, _)| at);
    let is_end = |rest: &str| rest.starts_with('\n') || rest.starts_with(RECORD_START);
    ends.find(|&at| at > 0 && is_end(&text[at..]))
        .unwrap_or(text.len())
}

/// The fields of a record that are not null, whatever the case and the separators of their keys.
struct Fields(HashMap<String, Value>);

impl Fields {
    fn new(fields: Map<String, Value>) -> Self {
        let present = fields.into_iter().filter(|(_, value)| !value.is_null());
        let plain = |key: &str| key.to_lowercase().replace(['_', '-', ' '], "");
        Self(present.map(|(key, value)| (plain(&key), value)).collect())
    }

    fn text(&mut self, key: &str) -> Option<String> {
        self.0.remove(key).and_then(text)
    }

    fn texts(&mut self, key: &str) -> Vec<String> {
        match self.0.remove(key) {
            Some(Value::Array(values)) => values.into_iter().filter_map(text).collect(),
            other => other.and_then(text).into_iter().collect(),
        }
    }
}

/// Early releases of the reference server stored whatever a model sent, so it is kept as JSON.
fn text(value: Value) -> Option<String> {
    match value {
        Value::Null => None,
        Value::String(text) => Some(text),
        other => Some(other.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    const LOCK: &str =
        r#"{"type":"entity","name":"Lock","entityType":"lock","observations":["a"]}"#;
    const FEEDS: &str = r#"{"type":"relation","from":"Weir","to":"Lock","relationType":"feeds"}"#;

    fn records(text: &str) -> Value {
        let file = MemoryFile::parse(text).unwrap();
        json!({"entities": file.entities, "relations": file.relations})
    }

    #[test]
    fn half_an_emoji_does_not_cost_the_entity() {
        let entities = records(&LOCK.replace(r#"["a"]"#, r#"["a \ud83d"]"#))["entities"].take();
        assert_eq!(entities[0]["observations"], json!(["a \u{fffd}"]));
    }

    #[test]
    fn the_layout_does_not_matter() {
        let clean = records(&format!("{LOCK}\n{FEEDS}\n"));
        assert_eq!(clean["entities"][0]["observations"], json!(["a"]));
        assert_eq!(clean["relations"][0]["relationType"], "feeds");
        for text in [
            format!("{LOCK}\n{FEEDS}"),
            format!("{LOCK}{FEEDS}"),
            format!("\u{feff}{LOCK}\r\n\r\n\u{feff}{FEEDS},\r\n\0\0"),
            format!("[{LOCK},\n{FEEDS}]"),
            format!("{clean:#}"),
            format!("{LOCK}\n{FEEDS}").replace("entityType", "Entity_Type"),
        ] {
            assert_eq!(records(&text), clean, "{text}");
            assert!(MemoryFile::parse(&text).unwrap().warnings().is_empty());
        }
    }

    #[test]
    fn missing_and_mistyped_fields_are_filled_in() {
        let text = r#"{"type":"entity","name":"a"} {"name":7,"observations":"one"}
            {"name":"b","entityType":null,"observations":[1,null,{"k":true}]} {"from":"a","to":"b"}"#;
        let entity = |name: &str, texts: &[&str]| json!({"name": name, "entityType": "", "observations": texts});
        let expected = json!({
            "entities": [entity("a", &[]), entity("7", &["one"]), entity("b", &["1", r#"{"k":true}"#])],
            "relations": [{"from": "a", "to": "b", "relationType": ""}],
        });
        assert_eq!(records(text), expected);
    }

    #[test]
    fn a_repeated_name_adds_its_observations() {
        let text = format!("{LOCK}\n{}", LOCK.replace(r#"["a"]"#, r#"["b","a"]"#));
        let entities = &records(&text)["entities"];
        assert_eq!(entities.as_array().unwrap().len(), 1);
        assert_eq!(entities[0]["observations"], json!(["a", "b"]));
    }

    #[test]
    fn damage_costs_only_the_damaged_record_and_is_reported() {
        let torn = &LOCK[..30];
        let text = format!("{torn}{LOCK}\n\n{{\"type\":\"entity\"}}\n{torn}\n{FEEDS}");
        assert_eq!(records(&text), records(&format!("{LOCK}{FEEDS}")));
        let file = MemoryFile::parse(&text).unwrap();
        assert_eq!(file.skipped(), 3);
        let lines = file.warnings().iter().map(|warning| &warning[..7]);
        assert!(lines.eq(["line 1:", "line 3:", "line 4:"]));
    }

    #[test]
    fn a_field_that_is_dropped_is_reported() {
        let file = MemoryFile::parse(r#"{"name":"a","notes":["x"]}"#).unwrap();
        assert!(file.warnings()[0].contains("notes"));
    }

    #[test]
    fn another_kind_of_file_is_refused_and_an_empty_one_is_not() {
        assert!(MemoryFile::parse("name,type\na,b\n").is_err());
        assert!(MemoryFile::parse(r#"{"id":"a","content":"b"}"#).is_err());
        assert_eq!(records("\n"), json!({"entities": [], "relations": []}));
    }

    proptest! {
        #[test]
        fn a_record_on_its_own_line_survives_any_line_before_it(noise in "[{}\\[\\]\":,a é\\\\]{0,12}") {
            let file = MemoryFile::parse(&format!("{noise}\n{LOCK}\n")).unwrap();
            prop_assert_eq!(file.entities.len(), 1);
        }
    }
}
