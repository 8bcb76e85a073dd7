//! Rust: macro invocations, and the calls in their arguments.
//!
//! The grammar leaves arguments as tokens. Chains such as `a::b(c).d()` are read from the names
//! and groups among them, and from the punctuation between those.

use super::Rust;
use super::field_name;
use super::paths::last_name;
use crate::languages::builder::{FOREIGN, UNKNOWN};
use crate::languages::ir::{Expr, ExprId, Name, Space, Wrapper};
use crate::languages::kinds::{Field, Kind};
use crate::languages::scopes::ScopeKind;
use crate::languages::syntax::Node;

/// Macros whose arguments do not run where they stand.
const QUOTING: [&str; 6] = [
    "quote",
    "quote_spanned",
    "parse_quote",
    "stringify",
    "cfg",
    "macro_rules",
];

/// A name or a group, with the punctuation and keywords on both sides.
struct Token<'t> {
    node: Node<'t>,
    before: &'t str,
    after: &'t str,
    /// The next name or group starts with a parenthesis.
    precedes_parenthesis: bool,
}

impl Token<'_> {
    fn is_called(&self) -> bool {
        self.after.is_empty() && self.precedes_parenthesis
    }

    fn follows_keyword(&self, keywords: &[&str]) -> bool {
        self.before
            .rsplit(|c: char| !c.is_alphabetic())
            .next()
            .is_some_and(|word| keywords.contains(&word))
    }

    /// `let x`, `for x`, `|x|` or `x =>`.
    fn is_binding(&self) -> bool {
        let is_bar = |text: &str| text.contains('|') && !text.contains("||");
        let is_declared =
            self.follows_keyword(&["let", "mut", "for"]) && !self.before.contains('&');
        let is_parameter =
            is_bar(self.before) || is_bar(self.after) || self.after.starts_with("=>");
        let is_continued =
            self.is_called() || self.after.starts_with('.') || self.after.starts_with("::");
        (is_declared || is_parameter) && !is_continued
    }
}

fn tokens(group: Node) -> Vec<Token> {
    let nodes: Vec<_> = group.children().collect();
    let mut previous_end = group.start() + 1;
    let mut tokens = Vec::with_capacity(nodes.len());
    for (at, &node) in nodes.iter().enumerate() {
        let next = nodes.get(at + 1);
        tokens.push(Token {
            node,
            before: group.source(previous_end..node.start()).trim(),
            after: group
                .source(node.end()..next.map_or(group.end(), |next| next.start()))
                .trim(),
            precedes_parenthesis: next.is_some_and(|next| next.text().starts_with('(')),
        });
        previous_end = node.end();
    }
    tokens
}

impl<'t> Rust<'_, 't> {
    pub(super) fn invocation(&mut self, node: Node<'t>) -> Option<ExprId> {
        let path = node.get(Field::Macro)?;
        let (callee, name) = (self.path(path, Space::Macro), last_name(path)?);
        self.b.call(callee, name);
        // Outside a function, the tokens are items whose scopes we do not know.
        if !self.b.is_top_level() && !QUOTING.contains(&name.text()) {
            let outer = self.b.enter(ScopeKind::Block);
            node.find(Kind::TokenTree)
                .into_iter()
                .for_each(|group| self.group(group));
            self.b.leave(outer);
        }
        matches!(name.text(), "format" | "vec").then_some(FOREIGN)
    }

    fn group(&mut self, group: Node<'t>) {
        let mut chain = UNKNOWN;
        let mut is_arguments = false;
        for token in tokens(group) {
            chain = match token.node.kind() {
                Kind::TokenTree => {
                    if !token.before.ends_with('#') {
                        self.group(token.node);
                    }
                    if is_arguments { chain } else { UNKNOWN }
                }
                Kind::Identifier | Kind::Crate | Kind::Super | Kind::PrimitiveType => {
                    self.chain_link(chain, &token)
                }
                _ => UNKNOWN,
            };
            is_arguments = token.is_called() && token.node.kind() != Kind::TokenTree;
        }
    }

    /// Continues `chain` with a name, or starts another chain.
    fn chain_link(&mut self, chain: ExprId, token: &Token<'t>) -> ExprId {
        let node = token.node;
        let space = if token.after.starts_with("::") {
            Space::Type
        } else {
            Space::Value
        };
        let value = if token.before.ends_with('.') && !token.before.ends_with("..") {
            let base = match token.before {
                "." => chain,
                "?." => self.b.add(Expr::Unwrap(Wrapper::Optional, chain)),
                _ => UNKNOWN,
            };
            let name = if token.is_called() {
                Name::of(node.text())
            } else {
                field_name(node.text())
            };
            self.b.add(Expr::Member(base, name))
        } else if token.before.ends_with("::") {
            self.segment(
                Some(if token.before == "::" { chain } else { UNKNOWN }),
                node,
                space,
            )
        } else if token.follows_keyword(&["fn"]) || token.is_binding() {
            self.b.bind_from(Name::of(node.text()), UNKNOWN, node.end());
            return UNKNOWN;
        } else {
            self.segment(None, node, space)
        };
        // A name in upper case before parentheses may be a pattern.
        if token.is_called() && !node.text().starts_with(char::is_uppercase) {
            return self.b.call(value, node);
        }
        if token.is_called() { UNKNOWN } else { value }
    }
}
