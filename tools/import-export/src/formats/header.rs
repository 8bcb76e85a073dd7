//! What the heading of a column says: plain names, and the notations of Neo4j and Gremlin.

use std::collections::BTreeMap;

use super::graph_values::Tagged;
use super::notation::Notation;
use super::options::{Choice, Chosen};
use super::records::Kind;

/// The heading of the column that is added for nodes without ids.
pub(super) const GENERATED_ID: &str = "<generated id>";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Id,
    Content,
    Labels,
    Embedding,
    EmbeddingModel,
    Expires,
    Created,
    From,
    To,
    Relation,
    /// What tells parallel relationships apart, in an export for another database.
    Ordinal,
    Weight,
    /// "Directed" or "Undirected", as Gephi writes it.
    Direction,
    Confidence,
    Updated,
    /// An object with further properties.
    Properties,
    Property,
    Skip,
}

impl Role {
    const OF_MEMORIES: &[Self] = &[
        Self::Id,
        Self::Content,
        Self::Labels,
        Self::Embedding,
        Self::EmbeddingModel,
        Self::Confidence,
        Self::Expires,
        Self::Created,
        Self::Updated,
        Self::Properties,
    ];
    const OF_EDGES: &[Self] = &[
        Self::From,
        Self::To,
        Self::Direction,
        Self::Relation,
        Self::Ordinal,
        Self::Weight,
        Self::Confidence,
        Self::Updated,
        Self::Properties,
    ];

    pub fn of(kind: Kind) -> &'static [Self] {
        match kind {
            Kind::Memories => Self::OF_MEMORIES,
            Kind::Edges => Self::OF_EDGES,
        }
    }

    /// Its key in a JSON record, and its name in `--column`.
    pub fn key(self) -> &'static str {
        match self {
            Self::Id => "id",
            Self::Content => "content",
            Self::Labels => "labels",
            Self::Embedding => "embedding",
            Self::EmbeddingModel => "embedding_model",
            Self::Expires => "expires_at_millis",
            Self::Created => "created_millis",
            Self::From => "from",
            Self::To => "to",
            Self::Relation => "relation",
            Self::Ordinal => "engram_ordinal",
            Self::Weight => "weight",
            Self::Direction => "direction",
            Self::Confidence => "confidence",
            Self::Updated => "updated_millis",
            Self::Properties => "properties",
            Self::Property => "property",
            Self::Skip => "skip",
        }
    }

    /// Other headings that mean it, the likeliest first, as [`folded`] spells them.
    pub fn synonyms(self) -> impl Iterator<Item = &'static str> {
        let words = match self {
            Self::Id => "nodeid vertexid memoryid docid documentid uuid key",
            Self::Content => "text pagecontent document",
            Self::Labels => "labelv label",
            Self::Embedding => "embeddings vector vectors emb vec",
            Self::From => {
                "source src fromid sourceid srcid startid fromnodeid fromnode node1 subject head origin"
            }
            Self::To => {
                "target dst toid targetid dstid endid tonodeid tonode node2 object tail destination"
            }
            Self::Relation => "labele relationship relationtype predicate rel type label edgelabel",
            Self::Direction => "type",
            _ => "",
        };
        words.split_whitespace()
    }

    pub fn named(word: &str) -> Option<Self> {
        let roles = [
            Self::OF_MEMORIES,
            Self::OF_EDGES,
            &[Self::Property, Self::Skip],
        ];
        let word = word.to_lowercase();
        let word = if word == "label" { "labels" } else { &word };
        roles.concat().into_iter().find(|role| role.key() == word)
    }

    pub fn is_id(self) -> bool {
        matches!(self, Self::Id | Self::From | Self::To)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Type {
    Text,
    Integer,
    Float,
    Boolean,
    Json,
}

impl Type {
    pub fn named(word: &str) -> Option<Self> {
        Some(match word.to_lowercase().as_str() {
            "string" | "text" | "char" | "date" | "time" | "datetime" | "localtime"
            | "localdatetime" | "duration" | "point" => Self::Text,
            "int" | "integer" | "long" | "short" | "byte" => Self::Integer,
            "float" | "double" => Self::Float,
            "boolean" | "bool" => Self::Boolean,
            "json" => Self::Json,
            _ => return None,
        })
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Text => "string",
            Self::Integer => "int",
            Self::Float => "float",
            Self::Boolean => "boolean",
            Self::Json => "json",
        }
    }
}

#[derive(Clone, Debug, Default)]
pub(super) struct Column {
    /// As the file has it.
    pub heading: String,
    /// Without its type and role.
    pub name: String,
    pub role: Option<Role>,
    /// The role is in the notation of Neo4j or Gremlin.
    pub is_marked: bool,
    /// Neo4j's ids are unique only within this group.
    pub id_space: Option<String>,
    pub declared: Option<Type>,
    /// Its cells are lists, separated by semicolons.
    pub is_list: bool,
    /// `--column` gave its type.
    pub is_retyped: bool,
    pub notation: Option<Notation>,
    /// Each `--column` that names it, with its place among them.
    pub choices: Vec<(usize, Chosen)>,
    /// Its file could state its type, and does not.
    pub is_untyped: bool,
    /// Its file states all types but those of texts and of their lists.
    pub is_text_or_json: bool,
    pub tagged: Option<Tagged>,
    /// As in `at:datetime{timezone:Europe/Oslo}`.
    pub options: BTreeMap<String, String>,
}

/// The entries of a flat map without its braces. Keys and values may be quoted. `None` if one has no key.
pub(super) fn entries(text: &str) -> Option<BTreeMap<String, String>> {
    let bare = |it: &str| it.trim().trim_matches(['"', '\'']).to_owned();
    let entry = |it: &str| {
        let (key, value) = it.split_once(':')?;
        Some((bare(key).to_lowercase(), bare(value)))
    };
    text.split(',').map(entry).collect()
}

/// A heading without case and word separators.
pub(super) fn folded(name: &str) -> String {
    let letters = name
        .chars()
        .filter(|it| !it.is_whitespace() && !"_-".contains(*it));
    letters.flat_map(char::to_lowercase).collect()
}

impl Column {
    pub fn plain(name: &str) -> Self {
        Self {
            heading: name.to_owned(),
            name: name.to_owned(),
            ..Self::default()
        }
    }

    pub fn marked(heading: &str, role: Role) -> Self {
        Self {
            heading: heading.to_owned(),
            role: Some(role),
            is_marked: true,
            ..Self::default()
        }
    }

    /// The role that `--column` gave it, with the place of that option.
    pub fn chosen_role(&self) -> Option<(usize, Role)> {
        self.choices.iter().find_map(|(place, it)| match it {
            Chosen::Role(role) => Some((*place, *role)),
            Chosen::Type(_) | Chosen::Notation(_) | Chosen::Tagged(_) => None,
        })
    }

    pub fn parse(heading: &str) -> Self {
        let heading = heading.trim();
        match folded(heading).as_str() {
            "~id" => Self::marked(heading, Role::Id),
            "~from" => Self::marked(heading, Role::From),
            "~to" => Self::marked(heading, Role::To),
            "~label" => Self::marked(heading, Role::Labels),
            _ => Self::annotated(heading).unwrap_or_else(|| Self::plain(heading)),
        }
    }

    /// Reads `name:WORD(argument)[]{options}`, in which all but `:WORD` is optional.
    fn annotated(heading: &str) -> Option<Self> {
        let rest = heading.replace('（', "(").replace('）', ")");
        let (rest, options) = without_suffix(&rest, '{', '}');
        let (rest, list) = without_suffix(rest, '[', ']');
        let (rest, argument) = without_suffix(rest, '(', ')');
        let (name, word) = rest.rsplit_once(':')?;
        let (name, word) = (name.trim(), word.trim());
        // `rdf:type` and `rdfs:label` are plain names.
        let is_notation = name.is_empty() || !word.contains(char::is_lowercase);
        let role = match folded(word).as_str() {
            "id" => Some(Role::Id),
            "startid" => Some(Role::From),
            "endid" => Some(Role::To),
            "label" if is_notation => Some(Role::Labels),
            "type" if is_notation => Some(Role::Relation),
            "ignore" => Some(Role::Skip),
            _ => None,
        };
        let declared = Type::named(word);
        // Neo4j ignores the type in `:START_ID:int`.
        let end = name
            .rsplit_once(':')
            .filter(|it| declared.is_some() && it.0.is_empty());
        let end = end.and_then(|_| Self::annotated(name));
        if let Some(end) = end.filter(|it| matches!(it.role, Some(Role::From | Role::To))) {
            let heading = heading.to_owned();
            return Some(Self { heading, ..end });
        }
        let is_bytes = list.is_some() && word.eq_ignore_ascii_case("byte");
        let id_space = argument.filter(|it| !it.is_empty() && role.is_some_and(Role::is_id));
        (role.is_some() || declared.is_some()).then(|| Self {
            heading: heading.to_owned(),
            name: name.to_owned(),
            role,
            is_marked: role.is_some(),
            id_space: id_space.map(str::to_owned),
            declared,
            is_list: list.is_some(),
            tagged: Tagged::named(word).or(is_bytes.then_some(Tagged::Bytes)),
            options: options.and_then(entries).unwrap_or_default(),
            ..Self::default()
        })
    }
}

fn without_suffix(text: &str, open: char, close: char) -> (&str, Option<&str>) {
    match text.strip_suffix(close).and_then(|it| it.rsplit_once(open)) {
        Some((rest, inner)) => (rest.trim_end(), Some(inner.trim())),
        None => (text, None),
    }
}

/// Applies `--column`, and returns the columns that it found.
pub(super) fn choose(columns: &mut [Column], choices: &[Choice]) -> Vec<String> {
    let mut found = Vec::new();
    for (place, choice) in choices.iter().enumerate() {
        let Some(at) = position(columns, &choice.column) else {
            continue;
        };
        found.push(choice.column.clone());
        match choice.chosen {
            Chosen::Role(role) => {
                if !matches!(role, Role::Labels | Role::Property | Role::Skip) {
                    let is_rival =
                        |it: &Column| it.role == Some(role) && it.chosen_role().is_none();
                    let rivals = columns.iter_mut().filter(|it| is_rival(it));
                    rivals.for_each(|rival| rival.role = None);
                }
                let column = &mut columns[at];
                column.role = Some(role);
                column.id_space = choice.id_space.clone().or(column.id_space.take());
            }
            Chosen::Type(declared) => {
                columns[at].declared = Some(declared);
                columns[at].tagged = None;
                columns[at].is_retyped = true;
            }
            Chosen::Tagged(of) => {
                columns[at].declared = Some(Type::Text);
                columns[at].tagged = Some(of);
                columns[at].is_retyped = true;
            }
            Chosen::Notation(notation) => {
                columns[at].declared = Some(match notation {
                    Notation::Date(_) => Type::Text,
                    Notation::Amount => Type::Float,
                });
                columns[at].notation = Some(notation);
                columns[at].tagged = None;
                columns[at].is_retyped = true;
            }
        }
        columns[at].choices.push((place, choice.chosen));
    }
    found
}

fn position(columns: &[Column], name: &str) -> Option<usize> {
    let loose = folded(name);
    let is_alike = |it: &Column| folded(&it.name) == loose || folded(&it.heading) == loose;
    let number = name.parse::<usize>().ok();
    (columns.iter().position(|it| it.heading == name))
        .or_else(|| columns.iter().position(is_alike))
        .or_else(|| number?.checked_sub(1).filter(|at| *at < columns.len()))
}

/// The column that has `role`, or else the best name for it. `fits` is asked about a column, and
/// whether its name is only a synonym.
pub(super) fn find(
    columns: &[Column],
    role: Role,
    fits: impl Fn(usize, bool) -> bool,
) -> Option<usize> {
    if let Some(at) = columns.iter().position(|it| it.role == Some(role)) {
        return Some(at);
    }
    let is_free = |it: &Column| it.role.is_none() && (role.is_id() || !it.is_retyped);
    let names: Vec<String> = columns.iter().map(|it| folded(&it.name)).collect();
    let named = |name: &str, is_synonym: bool| {
        (0..names.len())
            .find(|at| names[*at] == name && is_free(&columns[*at]) && fits(*at, is_synonym))
    };
    named(&folded(role.key()), false).or_else(|| role.synonyms().find_map(|it| named(it, true)))
}

/// Whether `engram export` wrote these columns, so that they are the fields of its records.
pub(super) fn is_exported(columns: &[Column]) -> bool {
    let has = |role: Role| (columns.iter()).any(|it| folded(&it.name) == folded(role.key()));
    let has_others = has(Role::Confidence) && (has(Role::Weight) || has(Role::Content));
    has(Role::Updated) && (has_others || !columns.iter().any(|it| it.is_marked))
}

fn has(columns: &[Column], role: Role) -> bool {
    find(columns, role, |_, _| true).is_some()
}

/// Whether the columns can be those of such records.
pub(super) fn can_be(columns: &[Column], kind: Kind) -> bool {
    match kind {
        Kind::Memories => has(columns, Role::Id),
        Kind::Edges => has(columns, Role::From) && has(columns, Role::To),
    }
}

/// What the rows are; the error names the flag that settles it.
pub(super) fn kind_of(columns: &[Column], wanted: Option<Kind>) -> Result<Kind, String> {
    let is_set = |role| columns.iter().any(|it| it.role == Some(role));
    let (memories, edges) = (
        can_be(columns, Kind::Memories),
        can_be(columns, Kind::Edges),
    );
    // Edges may have an id, and then it comes just before their ends or after them.
    let starts_with_ends = can_be(&columns[..columns.len().min(3)], Kind::Edges);
    let advice = match (wanted, memories, edges) {
        (None, _, false) | (Some(Kind::Edges), _, false)
            if is_set(Role::From) || is_set(Role::To) =>
        {
            "only one end has a column; name both with --column NAME=from --column NAME=to"
        }
        (Some(Kind::Memories), _, true) if is_set(Role::From) => {
            "it holds associations; pass it with --edges"
        }
        (Some(Kind::Memories) | None, true, false) | (Some(Kind::Memories), true, true) => {
            return Ok(Kind::Memories);
        }
        (Some(Kind::Edges), _, true) | (None, false, true) => return Ok(Kind::Edges),
        (None, true, true) if is_set(Role::From) => return Ok(Kind::Edges),
        (None, true, true) if is_set(Role::Id) => return Ok(Kind::Memories),
        (None, true, true) if starts_with_ends && !has(columns, Role::Content) => {
            return Ok(Kind::Edges);
        }
        (None, true, true) => {
            "its rows can be memories or associations; pass it with --memories or --edges"
        }
        (Some(Kind::Memories), false, _) => "no column is the id; name it with --column NAME=id",
        (Some(Kind::Edges), _, false) => {
            "no columns are the two ends; name them with --column NAME=from --column NAME=to"
        }
        (None, false, false) => {
            "no column is an id; name it with --column NAME=id, or the ends of associations with \
             --column NAME=from --column NAME=to"
        }
    };
    Err(format!("{advice} (the columns are {})", listed(columns)))
}

fn listed(columns: &[Column]) -> String {
    const SHOWN: usize = 12;
    let quoted = |it: &Column| super::values::shown(&it.heading);
    let names: Vec<String> = columns.iter().take(SHOWN).map(quoted).collect();
    names.join(", ") + if columns.len() > SHOWN { ", …" } else { "" }
}
