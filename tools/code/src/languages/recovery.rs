//! Keeps a syntax error from costing more than its own statement.
//!
//! The parser's own recovery can swallow the rest of a file. Indentation still shows where
//! statements begin, so the damaged ones are parsed again one by one. Within one, the statements
//! that fail are found by parsing each between the lines that enclose it, and are left out.

use std::ops::Range;

use rustc_hash::FxHashSet;
use tree_sitter::Tree;

use super::Language;
use super::syntax::{errors_of, extent};

/// How many times the size of the text may be parsed in all, and how much besides.
const EFFORT: usize = 12;
const FREE_BYTES: usize = 64 << 10;
/// What starting the parser costs, as bytes of text.
const BYTES_PER_PARSE: usize = 16;
const NESTING_MAX: usize = 16;
/// A line that begins with one of these goes on with the statement above it.
const CONTINUATIONS: [&str; 8] = [
    "else",
    "elif",
    "except",
    "finally",
    "catch",
    "where",
    "extends",
    "implements",
];

/// Trees that together cover a text, each with the byte at which it starts.
pub(super) struct Recovered {
    pub pieces: Vec<(usize, Tree)>,
    pub has_errors: bool,
}

#[derive(Clone, Copy, PartialEq)]
enum Role {
    /// Or a comment.
    Blank,
    /// It begins inside a string.
    Inside,
    Continuation,
    /// A decorator or an attribute.
    Prefix,
    Start,
}

struct Line {
    bytes: Range<usize>,
    indent: usize,
    role: Role,
}

/// The statements of a block, as ranges of lines.
type Statements = Vec<Range<usize>>;

#[derive(Default)]
struct Findings {
    broken: Vec<Range<usize>>,
    /// Where a semicolon can separate two statements.
    joints: Vec<usize>,
}

struct Recovery<'a> {
    language: Language,
    text: &'a [u8],
    lines: Vec<Line>,
    parse: &'a dyn Fn(&[u8]) -> Option<Tree>,
    budget: usize,
}

/// `None` if `tree`, which has errors, cannot be improved.
pub(super) fn recover(
    language: Language,
    text: &[u8],
    tree: &Tree,
    parse: &dyn Fn(&[u8]) -> Option<Tree>,
) -> Option<Recovered> {
    let mut recovery = Recovery {
        language,
        text,
        lines: lines(language, text, tree),
        parse,
        budget: FREE_BYTES + EFFORT * text.len(),
    };
    let damaged = damaged(tree);
    let span = damaged.first()?.start..damaged.last()?.end;
    let (mut pieces, mut done, mut has_errors) = (Vec::new(), 0, false);
    for statement in recovery.statements(0..recovery.lines.len()) {
        let bytes = recovery.bytes(&statement);
        if bytes.end <= span.start || bytes.start > span.end {
            continue;
        }
        if pieces.is_empty() && bytes.start > 0 {
            pieces.push((0, parse(&text[..bytes.start])?));
            done = bytes.start;
        }
        let (piece, has_gaps) = recovery.repair(done, statement)?;
        pieces.push((done, piece));
        (done, has_errors) = (bytes.end, has_errors || has_gaps);
    }
    pieces.push((done, parse(&text[done..])?));
    let left = Vec::from_iter(pieces.iter().flat_map(|(_, it)| self::damaged(it)));
    has_errors |= !left.is_empty();
    // A body that is not indented falls into several damaged pieces. That is no gain over errors
    // that stayed within their lines.
    let is_contained = |error: &Range<usize>| match &text[error.clone()] {
        [] => error.start < span.end,
        skipped => !skipped.iter().any(|it| b"\n{}".contains(it)),
    };
    let is_shattered = left.len() > damaged.len() && errors_of(tree).iter().all(is_contained);
    let is_better = !is_shattered && extent(&left) <= extent(&damaged);
    is_better.then_some(Recovered { pieces, has_errors })
}

/// The top-level nodes with errors.
fn damaged(tree: &Tree) -> Vec<Range<usize>> {
    let (root, mut cursor) = (tree.root_node(), tree.walk());
    let children = root.children(&mut cursor).filter(|it| it.has_error());
    let children = Vec::from_iter(children.map(|it| it.byte_range()));
    match root.is_error() || root.has_error() && children.is_empty() {
        true => vec![root.byte_range()],
        false => children,
    }
}

/// The start, the kind and the depth of each node. A block may begin with its first statement.
fn outline(tree: &Tree) -> FxHashSet<(usize, u16, usize)> {
    let (mut nodes, mut cursor) = (FxHashSet::default(), tree.walk());
    let mut open = vec![(tree.root_node(), 0)];
    while let Some((node, depth)) = open.pop() {
        if !matches!(node.kind(), "block" | "statement_list" | "comment") {
            nodes.insert((node.start_byte(), node.kind_id(), depth));
        }
        open.extend(node.named_children(&mut cursor).map(|it| (it, depth + 1)));
    }
    nodes
}

impl Recovery<'_> {
    fn bytes(&self, lines: &Range<usize>) -> Range<usize> {
        self.lines[lines.start].bytes.start..self.lines[lines.end - 1].bytes.end
    }

    fn statements(&self, block: Range<usize>) -> Statements {
        let (mut statements, mut indent, mut has_prefix) = (Statements::new(), usize::MAX, false);
        for at in block.filter(|at| self.lines[*at].role != Role::Blank) {
            let line = &self.lines[at];
            let is_head = matches!(line.role, Role::Start | Role::Prefix) && line.indent <= indent;
            match statements.last_mut() {
                Some(last) if !is_head || has_prefix => last.end = at + 1,
                _ => {
                    statements.push(at..at + 1);
                    indent = line.indent;
                }
            }
            if is_head {
                has_prefix = line.role == Role::Prefix;
            }
        }
        statements
    }

    /// The tree from `start` to the end of a top-level statement, and whether it lacks something.
    fn repair(&mut self, start: usize, statement: Range<usize>) -> Option<(Tree, bool)> {
        let whole = self.bytes(&statement);
        let mut text = self.text[start..whole.end].to_vec();
        let mut best = (self.parse)(&text)?;
        if !best.root_node().has_error() {
            return Some((best, false));
        }
        let mut findings = Findings::default();
        self.examine(statement, [b"", b""], 0, &mut findings);
        let extent = |tree: &Tree| extent(&errors_of(tree));
        if !findings.joints.is_empty() {
            findings
                .joints
                .iter()
                .for_each(|at| text[at - start] = b';');
            let separated = (self.parse)(&text).filter(|it| extent(it) < extent(&best));
            best = separated.unwrap_or(best);
        }
        if findings.broken.is_empty() || findings.broken.contains(&whole) {
            return Some((best, false));
        }
        for broken in &findings.broken {
            let bytes = text[broken.start - start..broken.end - start].iter_mut();
            bytes.filter(|it| **it != b'\n').for_each(|it| *it = b' ');
        }
        // What the parser makes of a broken statement is better than nothing, if the rest is right.
        let is_better =
            |it: &Tree| extent(it) < extent(&best) && !outline(it).is_subset(&outline(&best));
        let without = (self.parse)(&text).filter(is_better);
        Some(without.map_or((best, false), |it| (it, true)))
    }

    /// Looks into a statement that fails between the texts of `context`.
    fn examine(
        &mut self,
        statement: Range<usize>,
        context: [&[u8]; 2],
        depth: usize,
        findings: &mut Findings,
    ) {
        let (frame, blocks) = self.frame(&statement, context);
        if blocks.is_empty() || depth == NESTING_MAX || !self.is_valid(&[&frame]) {
            return findings.broken.push(self.bytes(&statement));
        }
        for (place, block) in blocks {
            let (before, after) = frame.split_at(place);
            let mut is_open = false;
            for inner in self.statements(block) {
                let (bytes, indent) = (self.bytes(&inner), self.lines[inner.start].indent);
                let text = &self.text[bytes.clone()];
                findings
                    .joints
                    .extend((is_open && indent > 0).then_some(bytes.start));
                let end = text.trim_ascii_end().last();
                is_open = self.language.is_script() && !matches!(end, Some(b',' | b';'));
                if self.budget > 0 && !self.is_valid(&[before, text, after]) {
                    self.examine(inner, [before, after], depth + 1, findings);
                }
            }
        }
    }

    /// A statement in its context with empty blocks, and the place and the lines of each block.
    fn frame(
        &self,
        statement: &Range<usize>,
        context: [&[u8]; 2],
    ) -> (Vec<u8>, Vec<(usize, Range<usize>)>) {
        let opener = if self.language == Language::Python {
            b":"
        } else {
            b"{"
        };
        let (mut frame, mut blocks, mut at) = (context[0].to_vec(), Vec::new(), statement.start);
        while at < statement.end {
            let line = &self.lines[at];
            let text = &self.text[line.bytes.clone()];
            frame.extend_from_slice(text);
            at += 1;
            if !matches!(line.role, Role::Blank | Role::Inside)
                && text.trim_ascii_end().ends_with(opener)
            {
                let is_inner = |it: &&Line| {
                    it.indent > line.indent || matches!(it.role, Role::Blank | Role::Inside)
                };
                let count = self.lines[at..statement.end]
                    .iter()
                    .take_while(is_inner)
                    .count();
                blocks.push((frame.len(), at..at + count));
                at += count;
            }
        }
        frame.extend_from_slice(context[1]);
        (frame, blocks)
    }

    fn is_valid(&mut self, parts: &[&[u8]]) -> bool {
        let text = parts.concat();
        self.budget = self.budget.saturating_sub(text.len() + BYTES_PER_PARSE);
        (self.parse)(&text).is_some_and(|it| !it.root_node().has_error())
    }
}

fn lines(language: Language, text: &[u8], tree: &Tree) -> Vec<Line> {
    let (mut literals, mut start) = (long_literals(tree).into_iter().peekable(), 0);
    let line = |content: &[u8]| {
        let bytes = start..start + content.len();
        start = bytes.end;
        while literals.next_if(|(it, _)| it.end <= bytes.start).is_some() {}
        let around = literals.peek().filter(|(it, _)| it.start < bytes.start);
        let code = content.trim_ascii_start();
        Line {
            indent: content.len() - code.len(),
            role: around.map_or_else(|| role(language, code), |(_, role)| *role),
            bytes,
        }
    };
    text.split_inclusive(|it| *it == b'\n').map(line).collect()
}

fn role(language: Language, code: &[u8]) -> Role {
    let length = code
        .iter()
        .take_while(|it| it.is_ascii_alphanumeric() || **it == b'_');
    let word = str::from_utf8(&code[..length.count()]).unwrap_or_default();
    match code {
        [] | [b'/', b'/' | b'*', ..] => Role::Blank,
        [b'#', ..] if language == Language::Python => Role::Blank,
        [b'@', ..] | [b'#', b'[', ..] => Role::Prefix,
        [first, ..] if b")]}{.,>|&?:=".contains(first) => Role::Continuation,
        _ if CONTINUATIONS.contains(&word) => Role::Continuation,
        _ if language == Language::Go && matches!(word, "case" | "default") => Role::Continuation,
        _ => Role::Start,
    }
}

/// The strings and comments of several lines, in order, and the role of the lines in each.
fn long_literals(tree: &Tree) -> Vec<(Range<usize>, Role)> {
    let (mut found, mut cursor) = (Vec::new(), tree.walk());
    loop {
        let node = cursor.node();
        if node.start_position().row < node.end_position().row {
            match node.kind() {
                kind if kind.contains("comment") => found.push((node.byte_range(), Role::Blank)),
                kind if kind.contains("string") => found.push((node.byte_range(), Role::Inside)),
                _ if cursor.goto_first_child() => continue,
                _ => {}
            }
        }
        while !cursor.goto_next_sibling() {
            if !cursor.goto_parent() {
                return found;
            }
        }
    }
}
