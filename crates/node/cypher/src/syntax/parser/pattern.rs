//! Patterns of nodes, relationships and paths.

use super::Parser;
use crate::store::Direction;
use crate::syntax::ast::{
    Bounds, Chain, Expr, ExprKind, Group, Link, Literal, LogicalOp, Name, NodePattern, PathPattern,
    RelationshipPattern, Selector, Step,
};
use crate::syntax::error_at;
use crate::syntax::lexer::TokenKind;
use crate::{Error, Result};

const SHORTEST_FUNCTIONS: [(&str, Selector); 2] = [
    ("shortestPath (", Selector::Shortest),
    ("allShortestPaths (", Selector::AllShortest),
];

impl Parser<'_> {
    /// Whether a node, a relationship and a node start at `index`, and not arithmetic like `(a)-(b)`.
    pub(super) fn is_pattern(&self, index: usize) -> bool {
        if !self.is_node(index) {
            return false;
        }
        let mut index = self.after(index);
        index += usize::from(self.is(index, "<"));
        if !self.is(index, "-") {
            return false;
        }
        index += 1;
        if self.is(index, "[") {
            index = self.after(index);
        }
        if !self.is(index, "-") {
            return false;
        }
        self.is(index + 1, ">") || self.is_node(index + 1)
    }

    fn is_node(&self, index: usize) -> bool {
        let inside = index + 1 + usize::from(self.is_name(index + 1));
        let has_filler = self.is_any(inside, &[")", ":", "{", "WHERE", "IS"]);
        self.is(index, "(") && has_filler
    }

    pub(super) fn at_shortest_path(&self) -> bool {
        SHORTEST_FUNCTIONS
            .iter()
            .any(|(phrase, _)| self.at_phrase(phrase))
    }

    pub(super) fn path_pattern(&mut self) -> Result<PathPattern> {
        let start = self.span();
        let mut variable = None;
        if self.at_ahead(1, "=") {
            variable = Some(self.name("a pattern")?);
            self.advance();
        }
        let function = self.choose(&SHORTEST_FUNCTIONS);
        let mut path = PathPattern {
            variable,
            selector: function.map_or_else(|| self.selector(), Ok)?,
            filters_before_selection: function.is_some(),
            chain: Chain {
                start: NodePattern::default(),
                steps: Vec::new(),
            },
            predicate: None,
            span: start,
        };
        self.nested(|parser| parser.path_body(&mut path))?;
        if function.is_some() {
            self.expect(")")?;
        }
        let is_single = path.predicate.is_none()
            && matches!(&path.chain.steps[..], [step] if matches!(step.link, Link::Relationship(_)));
        match path.selector {
            Selector::Counted { count: 1, groups } if is_single => {
                path.selector = if groups {
                    Selector::AllShortest
                } else {
                    Selector::Shortest
                };
            }
            Selector::Shortest | Selector::AllShortest if !is_single => {
                let message = "shortestPath() takes exactly one relationship, such as (a)-[*]->(b); for other patterns write SHORTEST 1";
                return Err(self.error_at(start, message));
            }
            _ => {}
        }
        path.span = self.span_from(start);
        Ok(path)
    }

    fn selector(&mut self) -> Result<Selector> {
        let (start, mut groups) = (self.span(), false);
        let count = if self.skip("ALL SHORTEST") {
            groups = true;
            Some(1)
        } else if self.skip("ANY SHORTEST") {
            Some(1)
        } else if self.skip("ANY") {
            Some(self.count()?.unwrap_or(1))
        } else if self.skip("SHORTEST") {
            let count = self.count()?;
            self.choose(&[("PATHS", ()), ("PATH", ())]);
            groups = self.skip("GROUPS") || self.skip("GROUP");
            Some(
                count
                    .or(groups.then_some(1))
                    .ok_or_else(|| self.expected("a number"))?,
            )
        } else if self.skip("ALL") {
            None
        } else {
            return Ok(Selector::All);
        };
        self.choose(&[("PATHS", ()), ("PATH", ())]);
        match count {
            Some(0) => Err(self.error_at(start, "a selector must choose at least one path")),
            Some(count) => Ok(Selector::Counted { count, groups }),
            None => Ok(Selector::All),
        }
    }

    /// The chain, which may stand in parentheses with a variable and a `WHERE`.
    fn path_body(&mut self, path: &mut PathPattern) -> Result<()> {
        let is_named = self.at("(") && self.is_name(self.index + 1) && self.at_ahead(2, "=");
        let is_bare = self.at_group() && !self.is_any(self.after(self.index), &["{", "+", "*"]);
        if !is_named && !is_bare {
            path.chain = self.chain()?;
            return Ok(());
        }
        self.advance();
        if is_named {
            let name = self.name("a variable")?;
            if let Some(outer) = path.variable.replace(name) {
                return Err(self.error_at(
                    outer.span,
                    "the path has two variables; keep the one in its parentheses",
                ));
            }
            self.advance();
        }
        self.nested(|parser| parser.path_body(path))?;
        if let Some(outer) = self.where_clause()? {
            path.predicate = Some(Box::new(match path.predicate.take() {
                Some(inner) => Expr {
                    span: outer.span,
                    kind: ExprKind::Logical(LogicalOp::And, vec![*inner, outer]),
                },
                None => outer,
            }));
        }
        self.expect(")")
    }

    fn chain(&mut self) -> Result<Chain> {
        if self.at_group() && !self.is_any(self.after(self.index), &["{", "+", "*"]) {
            self.advance();
            let chain = self.nested(Self::chain)?;
            return self.expect(")").map(|()| chain);
        }
        let start = self.node_beside_group()?;
        let mut steps = Vec::new();
        while self.at("-") || self.at("<") || self.at_group() {
            steps.push(self.step()?);
        }
        Ok(Chain { start, steps })
    }

    fn step(&mut self) -> Result<Step> {
        if !self.at_group() {
            let link = Link::Relationship(self.relationship()?);
            let node = self.node()?;
            return Ok(Step { link, node });
        }
        let link = Link::Group(self.group()?);
        let node = if self.at("(") {
            self.node_beside_group()?
        } else {
            self.implied_node()
        };
        Ok(Step { link, node })
    }

    fn at_group(&self) -> bool {
        self.at("(") && self.at_ahead(1, "(")
    }

    fn node_beside_group(&mut self) -> Result<NodePattern> {
        if self.at_group() {
            Ok(self.implied_node())
        } else {
            self.node()
        }
    }

    fn implied_node(&self) -> NodePattern {
        NodePattern {
            span: self.span(),
            ..NodePattern::default()
        }
    }

    fn group(&mut self) -> Result<Box<Group>> {
        let start = self.span();
        self.advance();
        let chain = self.nested(Self::chain)?;
        let predicate = self.where_clause()?;
        self.expect(")")?;
        let Some(repetitions) = self.quantifier()? else {
            return Err(self.expected("a quantifier such as {1,3}"));
        };
        let is_fixed =
            |step: &Step| matches!(&step.link, Link::Relationship(r) if r.length.is_none());
        if chain.steps.is_empty() || !chain.steps.iter().all(is_fixed) {
            let message =
                "a quantified path needs a relationship, and cannot contain another repetition";
            return Err(self.error_at(start, message));
        }
        Ok(Box::new(Group {
            chain,
            predicate,
            repetitions,
            span: self.span_from(start),
        }))
    }

    fn node(&mut self) -> Result<NodePattern> {
        let start = self.span();
        self.expect("(")?;
        let variable = self.element_variable()?;
        let has_labels = self.eat(":") || self.skip("IS");
        let labels = has_labels.then(|| self.node_labels()).transpose()?;
        let properties = self.properties()?.map(Box::new);
        let predicate = self.where_clause()?.map(Box::new);
        self.expect(")")?;
        Ok(NodePattern {
            variable,
            labels,
            properties,
            predicate,
            span: self.span_from(start),
        })
    }

    fn element_variable(&mut self) -> Result<Option<Name>> {
        let is_keyword = self.is_any(self.index, &["WHERE", "IS"])
            && !self.is_any(self.index + 1, &[")", "]", ":", "{", "*"]);
        let is_variable = self.is_name(self.index) && !is_keyword;
        is_variable.then(|| self.name("a variable")).transpose()
    }

    /// A map or a parameter, if one is next.
    pub(super) fn properties(&mut self) -> Result<Option<Expr>> {
        if self.at("{") || self.kind() == TokenKind::Parameter {
            return self.nested(Self::atom).map(Some);
        }
        self.note("{");
        Ok(None)
    }

    fn relationship(&mut self) -> Result<Box<RelationshipPattern>> {
        let start = self.span();
        let points_left = self.skip("<");
        self.expect("-")?;
        let mut relationship = Box::new(RelationshipPattern {
            variable: None,
            direction: Direction::Both,
            types: None,
            length: None,
            properties: None,
            predicate: None,
            span: start,
        });
        if self.eat("[") {
            self.relationship_details(&mut relationship)?;
        }
        self.expect("-")?;
        relationship.direction = match (points_left, self.eat(">")) {
            (false, true) => Direction::Outgoing,
            (true, false) => Direction::Incoming,
            _ => Direction::Both,
        };
        if relationship.length.is_none() {
            relationship.length = self.quantifier()?;
        }
        relationship.span = self.span_from(start);
        Ok(relationship)
    }

    fn relationship_details(&mut self, relationship: &mut RelationshipPattern) -> Result<()> {
        relationship.variable = self.element_variable()?;
        if self.eat(":") || self.skip("IS") {
            relationship.types = Some(self.label_expression()?);
        }
        if self.eat("*") {
            relationship.length = Some(self.length()?);
        } else if self.at("..") || self.kind() == TokenKind::Number {
            return Err(self.invalid_length("a length starts with '*', as in [*1..3]"));
        }
        relationship.properties = self.properties()?;
        relationship.predicate = self.where_clause()?;
        self.expect("]")
    }

    /// What follows the star of `*`, `*2`, `*1..3`, `*..3` or `*2..`.
    fn length(&mut self) -> Result<Bounds> {
        let min = self.count()?;
        let max = if self.eat("..") { self.count()? } else { min };
        let min = min.unwrap_or(1);
        Ok(Bounds { min, max })
    }

    /// `+`, `*`, `{2}`, `{1,3}`, `{,3}` or `{2,}`, if one is next.
    fn quantifier(&mut self) -> Result<Option<Bounds>> {
        if let Some(min) = self.choose(&[("+", 1), ("*", 0)]) {
            return Ok(Some(Bounds { min, max: None }));
        }
        if !self.skip("{") {
            return Ok(None);
        }
        let min = self.count()?;
        let max = match (min, self.eat(",")) {
            (_, true) => self.count()?,
            (Some(_), false) => min,
            (None, false) => return Err(self.expected("a number")),
        };
        self.expect("}")?;
        let min = min.unwrap_or(0);
        Ok(Some(Bounds { min, max }))
    }

    /// A number of repetitions, if one is next.
    fn count(&mut self) -> Result<Option<u64>> {
        if self.at("-") || self.kind() == TokenKind::Parameter {
            return Err(self.invalid_length("a length must be a literal integer, 0 or greater"));
        }
        if self.kind() != TokenKind::Number {
            return Ok(None);
        }
        let start = self.span();
        match self.number()? {
            Literal::Int(count) => Ok(Some(count.unsigned_abs())),
            _ => Err(self.error_at(start, "a length must be an integer")),
        }
    }

    fn invalid_length(&self, message: &str) -> Error {
        error_at(
            self.text,
            self.span(),
            "InvalidRelationshipPattern",
            message,
        )
    }
}
