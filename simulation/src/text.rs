//! What the text workload asks and is told. Each note and document is written by one client.

use crate::history::Level;

/// All words that texts are made of. None is a stop word, and no two have the same stem.
pub const WORDS: [&str; 10] = [
    "harbour", "budget", "kettle", "lantern", "meadow", "pepper", "ribbon", "saddle", "timber",
    "walnut",
];

#[derive(Clone, Debug, PartialEq)]
pub enum TextCall {
    Remember {
        id: String,
        content: String,
    },
    Update {
        id: String,
        content: String,
    },
    Forget {
        id: String,
    },
    Add {
        id: String,
        text: String,
    },
    /// By vector.
    Search {
        question: String,
        level: Level,
    },
    IndexKeywords,
    Reembed {
        embedder: String,
    },
    CancelReembed,
    /// Reads the whole space, and searches for each of [`WORDS`].
    Survey,
}

impl TextCall {
    #[must_use]
    pub fn kind(&self) -> &'static str {
        match self {
            Self::Remember { .. } | Self::Update { .. } | Self::Forget { .. } => "write-text",
            Self::Add { .. } => "add",
            Self::Search { .. } => "search",
            Self::IndexKeywords => "index-keywords",
            Self::Reembed { .. } | Self::CancelReembed => "reembed",
            Self::Survey => "survey-text",
        }
    }

    #[must_use]
    pub fn is_read(&self) -> bool {
        matches!(self, Self::Search { .. } | Self::Survey)
    }
}

#[derive(Clone, Debug, PartialEq)]
pub enum TextAnswer {
    Done,
    /// Each with its similarity to the question.
    Found(Vec<(TextMemory, f64)>),
    Surveyed(Survey),
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct TextMemory {
    pub id: String,
    pub content: String,
    pub model: String,
    /// Empty in the hits of a search.
    pub vector: Vec<f32>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub struct Survey {
    /// Empty if the space has none.
    pub embedder: String,
    /// Without the names.
    pub memories: Vec<TextMemory>,
    /// The ids that a keyword search finds, by word.
    pub matches: Vec<(String, Vec<String>)>,
}
