//! Parses a file, and copies its named nodes into an array in one walk of a cursor.
//!
//! The copy has a bounded depth, so extraction may recurse over it.

use std::cell::RefCell;
use std::ops::{ControlFlow, Range};
use std::sync::OnceLock;

use tree_sitter::{ParseOptions, ParseState, Parser};

use super::kinds::{Field, Kind};
use super::recovery::{Recovered, recover};
use super::{Language, masks};

/// Nodes below this depth are left out.
pub(super) const MAX_SYNTAX_DEPTH: usize = 256;
/// The parser reports progress about every 100 steps, and ordinary code takes a few steps for each
/// byte. Error recovery can take far more, and is stopped at one report for this many bytes.
const BYTES_PER_REPORT: usize = 2;
const FREE_REPORTS: usize = 1000;
/// How often a text is masked and parsed again. One error can hide the next.
const MASKING_ROUNDS: usize = 3;

struct Grammar {
    language: tree_sitter::Language,
    /// By kind id. `None` for punctuation and keywords.
    kinds: Vec<Option<Kind>>,
    fields: Vec<Field>,
}

impl Grammar {
    fn of(language: Language) -> Option<&'static Self> {
        static GRAMMARS: [OnceLock<Grammar>; 6] = [const { OnceLock::new() }; 6];
        let (slot, source) = match language {
            Language::Rust => (0, tree_sitter_rust::LANGUAGE),
            Language::Python => (1, tree_sitter_python::LANGUAGE),
            Language::TypeScript => (2, tree_sitter_typescript::LANGUAGE_TYPESCRIPT),
            Language::Tsx => (3, tree_sitter_typescript::LANGUAGE_TSX),
            Language::JavaScript => (4, tree_sitter_javascript::LANGUAGE),
            Language::Go => (5, tree_sitter_go::LANGUAGE),
            _ => return None,
        };
        Some(GRAMMARS[slot].get_or_init(|| Self::new(source.into())))
    }

    fn new(language: tree_sitter::Language) -> Self {
        let kinds = (0..language.node_kind_count() as u16)
            .map(|id| {
                language
                    .node_kind_for_id(id)
                    .filter(|_| language.node_kind_is_named(id))
            })
            // `self` cannot be the name of a variant, and is read like any other name.
            .map(|name| {
                name.map(|name| Kind::named(if name == "self" { "identifier" } else { name }))
            })
            .collect();
        let fields = (0..=language.field_count() as u16)
            .map(|id| {
                language
                    .field_name_for_id(id)
                    .map_or(Field::Other, Field::named)
            })
            .collect();
        Self {
            language,
            kinds,
            fields,
        }
    }

    fn parse(&self, text: &[u8]) -> Option<tree_sitter::Tree> {
        thread_local!(static PARSER: RefCell<Parser> = RefCell::new(Parser::new()));
        let mut reports = FREE_REPORTS + text.len() / BYTES_PER_REPORT;
        let mut progress = |_: &ParseState| {
            reports = reports.saturating_sub(1);
            if reports == 0 {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            }
        };
        PARSER.with_borrow_mut(|parser| {
            // This also discards the state of a parse that was stopped.
            parser.set_language(&self.language).ok()?;
            parser.parse_with_options(
                &mut |at, _| text.get(at..).unwrap_or_default(),
                None,
                Some(ParseOptions::new().progress_callback(&mut progress)),
            )
        })
    }

    /// The tree with the fewest errors, of the text as it is and with masks.
    fn parse_masked(&self, language: Language, text: &[u8]) -> Option<tree_sitter::Tree> {
        let mut best = self.parse(text)?;
        let mut errors = errors_of(&best);
        if errors.is_empty() {
            return Some(best);
        }
        let (mut least, mut masked) = (extent(&errors), text.to_vec());
        for _ in 0..MASKING_ROUNDS {
            let is_changed = !errors.is_empty() && masks::apply(language, &mut masked, &errors);
            let Some(tree) = is_changed.then(|| self.parse(&masked)).flatten() else {
                break;
            };
            errors = errors_of(&tree);
            if extent(&errors) < least {
                (best, least) = (tree, extent(&errors));
            }
        }
        Some(best)
    }
}

/// Whether leaving out what is below a node can hide a symbol or a reference.
fn has_names(node: tree_sitter::Node) -> bool {
    let (mut open, mut cursor) = (vec![node], node.walk());
    while let Some(node) = open.pop() {
        let count = open.len();
        open.extend(node.named_children(&mut cursor));
        if open[count..]
            .iter()
            .any(|it| it.kind().contains("identifier"))
        {
            return true;
        }
    }
    false
}

pub(super) fn extent(errors: &[Range<usize>]) -> usize {
    errors.iter().map(|it| it.len() + 1).sum()
}

/// Where the parser skipped or missed something, in order.
pub(super) fn errors_of(tree: &tree_sitter::Tree) -> Vec<Range<usize>> {
    let (mut errors, mut cursor) = (Vec::new(), tree.walk());
    let mut open = vec![tree.root_node()];
    while let Some(node) = open.pop() {
        let count = open.len();
        if node.has_error() && !node.is_error() {
            open.extend(node.children(&mut cursor).filter(|it| it.has_error()));
            open[count..].reverse();
        }
        if node.has_error() && open.len() == count {
            errors.push(node.byte_range());
        }
    }
    errors
}

pub(crate) fn grammar(language: Language) -> Option<tree_sitter::Language> {
    Grammar::of(language).map(|it| it.language.clone())
}

/// The parser's own tree, for queries.
pub(crate) fn syntax_tree(language: Language, text: &str) -> Option<tree_sitter::Tree> {
    Grammar::of(language)?.parse_masked(language, text.as_bytes())
}

pub(super) fn parse_only(language: Language, text: &str) {
    if let Some(grammar) = Grammar::of(language) {
        grammar.parse(text.as_bytes());
    }
}

struct Item {
    kind: Kind,
    field: Field,
    bytes: Range<u32>,
    /// The index after the last descendant.
    after: u32,
    /// The index of the previous sibling, or 0.
    previous: u32,
}

pub(super) struct Tree<'t> {
    text: &'t str,
    items: Vec<Item>,
    pub has_errors: bool,
    pub is_truncated: bool,
}

impl<'t> Tree<'t> {
    /// `None` if the language has no grammar, or the parser exceeded its budget.
    pub fn parse(language: Language, text: &'t str) -> Option<Self> {
        let grammar = Grammar::of(language)?;
        let parse = |text: &[u8]| grammar.parse_masked(language, text);
        let parsed = parse(text.as_bytes())?;
        let has_errors = parsed.root_node().has_error();
        let recovered = has_errors.then(|| recover(language, text.as_bytes(), &parsed, &parse));
        let Recovered { pieces, has_errors } = recovered.flatten().unwrap_or(Recovered {
            pieces: vec![(0, parsed)],
            has_errors,
        });
        let root = Item {
            kind: Kind::Module,
            field: Field::Other,
            bytes: 0..text.len() as u32,
            after: 1,
            previous: 0,
        };
        let mut tree = Self {
            text,
            items: vec![root],
            has_errors,
            is_truncated: false,
        };
        let mut previous = 0;
        for (start, piece) in &pieces {
            previous = tree.copy(grammar, piece.walk(), *start as u32, previous);
        }
        tree.items[0].after = tree.items.len() as u32;
        Some(tree)
    }

    /// Appends the children of a piece's root to those of the root, of which `previous` is the
    /// last. Returns the new last one.
    fn copy(
        &mut self,
        grammar: &Grammar,
        mut cursor: tree_sitter::TreeCursor,
        offset: u32,
        mut previous: u32,
    ) -> u32 {
        let mut open = Vec::new();
        // The named siblings to come. Counting them saves the steps to punctuation after the last.
        let mut left = cursor.node().named_child_count();
        if !cursor.goto_first_child() {
            return previous;
        }
        loop {
            let node = cursor.node();
            // Error nodes have an id beyond the table.
            let kind = grammar.kinds.get(usize::from(node.kind_id()));
            if let Some(kind) = kind.copied().unwrap_or(Some(Kind::Other)) {
                let field = cursor.field_id().map_or(0, |id| usize::from(id.get()));
                let field = grammar.fields.get(field).copied().unwrap_or(Field::Other);
                let index = self.items.len() as u32;
                let bytes = offset + node.start_byte() as u32..offset + node.end_byte() as u32;
                self.items.push(Item {
                    kind,
                    field,
                    bytes,
                    after: index + 1,
                    previous,
                });
                (previous, left) = (index, left.saturating_sub(1));
                let children = node.named_child_count();
                if open.len() + 1 == MAX_SYNTAX_DEPTH {
                    self.is_truncated |= has_names(node);
                } else if children > 0 && cursor.goto_first_child() {
                    open.push((index, left));
                    (previous, left) = (0, children);
                    continue;
                }
            }
            while left == 0 || !cursor.goto_next_sibling() {
                let Some((parent, siblings)) = open.pop() else {
                    return previous;
                };
                cursor.goto_parent();
                self.items[parent as usize].after = self.items.len() as u32;
                (previous, left) = (parent, siblings);
            }
        }
    }

    pub fn root(&'t self) -> Option<Node<'t>> {
        (!self.items.is_empty()).then_some(Node {
            tree: self,
            index: 0,
        })
    }
}

#[derive(Clone, Copy)]
pub(super) struct Node<'t> {
    tree: &'t Tree<'t>,
    index: u32,
}

impl<'t> Node<'t> {
    fn item(self) -> &'t Item {
        &self.tree.items[self.index as usize]
    }

    pub fn kind(self) -> Kind {
        self.item().kind
    }

    /// The field of its parent that holds this node.
    pub fn field(self) -> Field {
        self.item().field
    }

    pub fn start(self) -> u32 {
        self.item().bytes.start
    }

    pub fn end(self) -> u32 {
        self.item().bytes.end
    }

    pub fn text(self) -> &'t str {
        self.source(self.start()..self.end())
    }

    /// Any part of the file.
    pub fn source(self, bytes: Range<u32>) -> &'t str {
        self.tree
            .text
            .get(bytes.start as usize..bytes.end as usize)
            .unwrap_or_default()
    }

    /// Whether `keyword` is among the words between the start of this node and `child`.
    pub fn has_keyword(self, keyword: &str, child: Self) -> bool {
        self.source(self.start()..child.start())
            .split_whitespace()
            .any(|word| word == keyword)
    }

    pub fn is_leaf(self) -> bool {
        self.item().after == self.index + 1
    }

    pub fn is_comment(self) -> bool {
        matches!(
            self.kind(),
            Kind::Comment | Kind::LineComment | Kind::BlockComment
        )
    }

    pub fn children_and_comments(self) -> impl Iterator<Item = Self> {
        let (tree, after) = (self.tree, self.item().after);
        let at = move |index| (index < after).then_some(Self { tree, index });
        std::iter::successors(at(self.index + 1), move |node| at(node.item().after))
    }

    pub fn children(self) -> impl Iterator<Item = Self> {
        self.children_and_comments()
            .filter(|node| !node.is_comment())
    }

    pub fn first(self) -> Option<Self> {
        self.children().next()
    }

    pub fn all(self, field: Field) -> impl Iterator<Item = Self> {
        self.children().filter(move |node| node.field() == field)
    }

    pub fn get(self, field: Field) -> Option<Self> {
        self.all(field).next()
    }

    /// The children of the node in `field`, if there is one.
    pub fn inside(self, field: Field) -> impl Iterator<Item = Self> {
        self.get(field).into_iter().flat_map(Self::children)
    }

    pub fn find(self, kind: Kind) -> Option<Self> {
        self.children().find(|node| node.kind() == kind)
    }

    /// The next sibling that is not a comment.
    pub fn following(self) -> Option<Self> {
        let after = |node: &Self| {
            let next = Self {
                tree: node.tree,
                index: node.item().after,
            };
            node.tree
                .items
                .get(next.index as usize)
                .filter(|item| item.previous == node.index)?;
            Some(next)
        };
        std::iter::successors(after(&self), after).find(|node| !node.is_comment())
    }

    /// The earlier siblings, nearest first.
    pub fn preceding(self) -> impl Iterator<Item = Self> {
        let before = |node: &Self| {
            let index = node.item().previous;
            (index != 0).then_some(Self {
                tree: node.tree,
                index,
            })
        };
        std::iter::successors(before(&self), before)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn named_below(node: tree_sitter::Node, starts: &mut Vec<u32>) {
        for child in node.children(&mut node.walk()).filter(|it| it.is_named()) {
            starts.push(child.start_byte() as u32);
            named_below(child, starts);
        }
    }

    /// In the wrong language, the text is full of errors.
    #[test]
    fn the_copy_has_every_named_node() {
        let text = include_str!("prose.rs");
        for language in [
            Language::Rust,
            Language::Python,
            Language::Tsx,
            Language::Go,
        ] {
            let grammar = Grammar::of(language).unwrap();
            let (parsed, mut expected) = (grammar.parse(text.as_bytes()).unwrap(), vec![0]);
            named_below(parsed.root_node(), &mut expected);
            let mut tree = Tree::parse(language, "").unwrap();
            tree.copy(grammar, parsed.walk(), 0, 0);
            let starts = Vec::from_iter(tree.items.iter().map(|it| it.bytes.start));
            assert_eq!(starts, expected, "{language:?}");
        }
    }
}
