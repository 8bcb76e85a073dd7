//! Rust: the calls and names in macro invocations, macro definitions and attributes.
//!
//! The grammar leaves arguments as tokens. Chains such as `a::b(c).d()` are read from the names
//! and groups among them, and from the punctuation between those.

use super::Rust;
use super::field_name;
use super::paths::last_name;
use crate::languages::builder::{EMPTY, UNKNOWN};
use crate::languages::ir::{Expr, ExprId, Name, Space, SymbolId};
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

/// Attributes whose arguments name no item.
const OF_COMPILER: [&str; 10] = [
    "allow",
    "cfg",
    "deny",
    "deprecated",
    "doc",
    "expect",
    "forbid",
    "inline",
    "repr",
    "warn",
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
        let is_generic =
            self.after.starts_with("::<") && self.node.text().starts_with(char::is_lowercase);
        self.after.is_empty() && self.precedes_parenthesis || is_generic
    }

    fn is_macro(&self) -> bool {
        self.after == "!"
    }

    /// Where the name is looked up. One in camel case that is not called is taken for a type.
    fn space(&self) -> Space {
        let text = self.node.text();
        let is_type = text.starts_with(char::is_uppercase)
            && text.contains(char::is_lowercase)
            && !self.is_called();
        if self.is_macro() {
            Space::Macro
        } else if is_type || self.after.starts_with("::") && !self.is_called() {
            Space::Type
        } else {
            Space::Value
        }
    }

    /// The name of a field or a parameter, or of a named argument.
    fn is_label(&self) -> bool {
        self.after.starts_with(':') && !self.after.starts_with("::") || self.before.ends_with('\'')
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

/// Whether the key before the string `value` in an attribute is one that takes a function.
fn names_item(attribute: Node, value: Node) -> bool {
    let before = attribute.source(attribute.start()..value.start());
    let key = before.trim_end_matches([' ', '=']);
    ["default", "with", "_if", "getter", "function"]
        .iter()
        .any(|end| key.ends_with(end))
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
        self.b.call(callee, EMPTY, name);
        let arguments = node.find(Kind::TokenTree);
        let first = self.scoped_group(arguments.filter(|_| !QUOTING.contains(&name.text())));
        match name.text() {
            "format" => Some(self.b.library("String", &[])),
            "vec" => Some(self.b.library("Vec", &[first])),
            _ => None,
        }
    }

    /// Reads what the rules of a `macro_rules!` expand to.
    pub(super) fn rules(&mut self, node: Node<'t>, symbol: SymbolId) {
        let outer = self.b.enter_symbol(Some(symbol));
        self.is_in_rules = true;
        for rule in node.children() {
            self.scoped_group(rule.get(Field::Right));
        }
        self.is_in_rules = false;
        self.b.leave(outer);
    }

    /// Derive macros take items as `key = path` or `key = "path"`.
    pub(super) fn attribute(&mut self, item: Node<'t>) -> Option<()> {
        let attribute = item.first()?;
        if OF_COMPILER.contains(&attribute.first()?.text()) {
            return None;
        }
        let mut value = None;
        for token in tokens(attribute.get(Field::Arguments)?) {
            let node = token.node;
            value = match (
                node.kind(),
                token.before.trim_start_matches(|c| c != '=' && c != ':'),
            ) {
                (Kind::StringLiteral, "=") if names_item(item, node) => {
                    self.quoted_path(node).and(None)
                }
                (Kind::Identifier | Kind::Crate | Kind::Super, "=") => {
                    Some(self.segment(None, node, token.space()))
                }
                (Kind::Identifier, "::") if value.is_some() => {
                    Some(self.segment(value, node, token.space()))
                }
                _ => None,
            };
        }
        Some(())
    }

    fn quoted_path(&mut self, string: Node<'t>) -> Option<ExprId> {
        let text = string.text().trim_matches('"');
        let is_name =
            |part: &str| !part.is_empty() && part.chars().all(|c| c.is_alphanumeric() || c == '_');
        text.split("::").all(is_name).then_some(())?;
        let (mut value, mut at) = (None, string.start() + 1);
        let mut parts = text.split("::").peekable();
        while let Some(part) = parts.next() {
            let space = parts.peek().map_or(Space::Value, |_| Space::Type);
            value = Some(self.named_segment(value, part, at, space));
            at += part.len() as u32 + 2;
        }
        value
    }

    /// The constants that a format string captures, as in `{LIMIT}`.
    fn captures(&mut self, string: Node<'t>) {
        let text = string.text();
        for (at, _) in text.match_indices('{') {
            let rest = &text[at + 1..];
            let length = rest.find(|c: char| !c.is_alphanumeric() && c != '_');
            let (name, rest) = rest.split_at(length.unwrap_or(0));
            if name.starts_with(char::is_uppercase)
                && rest.starts_with(['}', ':'])
                && !text[..at].ends_with('{')
            {
                self.named_segment(None, name, string.start() + at as u32 + 1, Space::Value);
            }
        }
    }

    fn scoped_group(&mut self, group: Option<Node<'t>>) -> ExprId {
        let outer = self.b.enter(ScopeKind::Block);
        let first = group.map_or(UNKNOWN, |group| self.group(group));
        self.b.leave(outer);
        first
    }

    /// Returns the value of the first item, if that is one chain.
    fn group(&mut self, group: Node<'t>) -> ExprId {
        let (mut chain, mut first) = (UNKNOWN, None);
        let (mut is_arguments, mut is_quoted) = (false, false);
        for token in tokens(group) {
            chain = match token.node.kind() {
                Kind::StringLiteral => {
                    self.captures(token.node);
                    self.b.library("str", &[])
                }
                Kind::Metavariable if token.node.text() == "$crate" => {
                    self.chain_link(chain, &token)
                }
                Kind::TokenTree | Kind::TokenRepetition => {
                    if !token.before.ends_with('#') && !is_quoted {
                        self.group(token.node);
                    }
                    if is_arguments {
                        chain
                    } else if token.before.is_empty() && token.node.text().starts_with('[') {
                        let is_range = token.node.text().contains("..");
                        if is_range {
                            chain
                        } else {
                            self.b.result_of_method(chain, "index")
                        }
                    } else {
                        UNKNOWN
                    }
                }
                Kind::IntegerLiteral if token.before == "." => self
                    .b
                    .add(Expr::Member(chain, field_name(token.node.text()))),
                Kind::Identifier | Kind::Crate | Kind::Super | Kind::PrimitiveType => {
                    self.chain_link(chain, &token)
                }
                _ => UNKNOWN,
            };
            is_quoted = token.is_macro() && QUOTING.contains(&token.node.text());
            is_arguments = token.is_called() && token.node.kind() != Kind::TokenTree;
            if !matches!(token.after, "" | "." | "::" | "?.") {
                let is_whole = token.after.starts_with([',', ';', ']', ')']);
                first.get_or_insert(if is_whole { chain } else { UNKNOWN });
            }
        }
        first.unwrap_or(UNKNOWN)
    }

    /// Continues `chain` with a name, or starts another chain.
    fn chain_link(&mut self, chain: ExprId, token: &Token<'t>) -> ExprId {
        let node = token.node;
        let space = token.space();
        let value = if token.before.ends_with('.') && !token.before.ends_with("..") {
            let base = match token.before {
                "." => chain,
                "?." => self.b.result_of_method(chain, "unwrap"),
                ".await." => self.b.add(Expr::Awaited(chain)),
                ".await?." => {
                    let fallible = self.b.add(Expr::Awaited(chain));
                    self.b.result_of_method(fallible, "unwrap")
                }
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
        } else if token.is_label() {
            return UNKNOWN;
        } else if self.is_in_rules && token.is_called() {
            let here = self.segment(None, node, space);
            self.b.add(Expr::Or(here, UNKNOWN))
        } else {
            self.segment(None, node, space)
        };
        // A name in upper case before parentheses may be a pattern.
        if token.is_macro() || token.is_called() && !node.text().starts_with(char::is_uppercase) {
            let arguments = self.b.any_arguments();
            let target = self.forwarded(value, node, self.b.base(value), UNKNOWN);
            self.b.call(target, arguments, node);
            return self.b.result(value);
        }
        if token.is_called() { UNKNOWN } else { value }
    }
}
