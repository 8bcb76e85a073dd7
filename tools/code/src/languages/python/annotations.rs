//! Python: annotations. They are read from their text, because any part of one may be in quotes.

use super::Python;
use crate::languages::builder::{FOREIGN, NOTHING, UNKNOWN};
use crate::languages::ir::{Expr, ExprId, Name};
use crate::languages::kinds::Kind;
use crate::languages::syntax::Node;
use crate::languages::walker::Walker as _;

/// What is nested in more brackets than this is unknown.
const MAX_BRACKETS: usize = 32;

/// The rest of an annotation.
pub(super) struct Reader<'t> {
    rest: &'t str,
    end: u32,
    /// An instance for each name without arguments. Those that are type variables make an alias or
    /// a class generic.
    pub names: Vec<ExprId>,
}

impl<'t> Reader<'t> {
    pub fn new(node: Node<'t>) -> Self {
        Self {
            rest: node.text(),
            end: node.end(),
            names: Vec::new(),
        }
    }

    fn skip_blanks(&mut self) {
        loop {
            let is_blank = |c: char| c.is_whitespace() || matches!(c, '"' | '\'' | '\\');
            self.rest = self.rest.trim_start_matches(is_blank);
            if !self.rest.starts_with('#') {
                return;
            }
            self.rest = self.rest.trim_start_matches(|c| c != '\n');
        }
    }

    fn take(&mut self, token: &str) -> bool {
        self.skip_blanks();
        let rest = self.rest.strip_prefix(token);
        self.rest = rest.unwrap_or(self.rest);
        rest.is_some()
    }

    /// A name and its offset in the file.
    fn word(&mut self) -> Option<(&'t str, u32)> {
        self.skip_blanks();
        let at = self.end - self.rest.len() as u32;
        let length = self.rest.find(|c: char| !c.is_alphanumeric() && c != '_');
        let (word, rest) = self.rest.split_at(length.unwrap_or(self.rest.len()));
        self.rest = rest;
        (!word.is_empty()).then_some((word, at))
    }

    /// Passes the text up to and with the bracket that closes the current one, and returns it.
    fn close(&mut self) -> &'t str {
        let mut depth = 1;
        let length = self.rest.find(|c| {
            depth += i32::from(matches!(c, '[' | '(')) - i32::from(matches!(c, ']' | ')'));
            depth == 0
        });
        let (inner, rest) = self.rest.split_at(length.unwrap_or(self.rest.len()));
        self.rest = rest.get(1..).unwrap_or_default();
        inner
    }
}

impl<'t> Python<'_, 't> {
    /// An instance of the annotated type.
    pub(super) fn annotation(&mut self, node: Node<'t>) -> ExprId {
        self.calls_in(node);
        self.read_type(&mut Reader::new(node), 0)
    }

    /// As in `Annotated[User, Depends(current_user)]`.
    fn calls_in(&mut self, node: Node<'t>) {
        if node.kind() == Kind::Call {
            self.visit(node);
        } else {
            node.children().for_each(|part| self.calls_in(part));
        }
    }

    pub(super) fn read_type(&mut self, reader: &mut Reader<'t>, depth: usize) -> ExprId {
        let mut options = Vec::new();
        while depth < MAX_BRACKETS && (options.is_empty() || reader.take("|")) {
            options.push(self.read_option(reader, depth + 1).unwrap_or(UNKNOWN));
        }
        self.b.union(&options)
    }

    /// The types up to the bracket that closes the current one.
    fn read_list(&mut self, reader: &mut Reader<'t>, depth: usize) -> Vec<ExprId> {
        let mut types = Vec::new();
        while types.is_empty() || reader.take(",") {
            reader.skip_blanks();
            if reader.rest.starts_with([']', ')']) {
                break;
            }
            types.push(match (reader.take("..."), types.last()) {
                (true, last) => self.b.add(Expr::Rest(last.copied().unwrap_or(UNKNOWN))),
                (false, _) => self.read_type(reader, depth),
            });
        }
        reader.close();
        types
    }

    fn read_option(&mut self, reader: &mut Reader<'t>, depth: usize) -> Option<ExprId> {
        if reader.take("(") {
            return self.read_list(reader, depth).first().copied();
        }
        let (mut word, at) = reader.word()?;
        if word == "None" {
            return Some(NOTHING);
        }
        let mut class = self.b.lookup(Name::of(word), at);
        self.b.mention_at(class, word, at);
        while reader.take(".") {
            let (next, at) = reader.word()?;
            (class, word) = (self.b.add(Expr::Member(class, Name::of(next))), next);
            self.b.mention_at(class, word, at);
        }
        if reader.take("(") {
            reader.close();
            return None;
        }
        if reader.take("[") {
            return self.read_application(reader, class, word, depth);
        }
        let instance = match word {
            "Any" | "object" | "type" | "Type" | "Callable" | "tuple" | "Tuple" => return None,
            "NoReturn" | "Never" => NOTHING,
            "Self" => {
                let class = self.b.add(Expr::Def(self.class?));
                self.b.receiver(class)
            }
            _ => self.b.instance(class, &[]),
        };
        reader.names.push(instance);
        Some(instance)
    }

    /// `class[…]`, where the last name of `class` is `word`.
    fn read_application(
        &mut self,
        reader: &mut Reader<'t>,
        class: ExprId,
        word: &str,
        depth: usize,
    ) -> Option<ExprId> {
        match word {
            "Literal" => {
                let text = reader.close();
                let is_single = !text.contains([',', '.']);
                return Some(if is_single {
                    self.b.literal(text.trim())
                } else {
                    FOREIGN
                });
            }
            "Annotated" => {
                let first = self.read_type(reader, depth);
                reader.close();
                return Some(first);
            }
            "Callable" if reader.take("[") => {
                let parameters = self.read_list(reader, depth);
                reader.take(",");
                let result = *self.read_list(reader, depth).first()?;
                return Some(self.b.function(&[], &parameters, result));
            }
            _ => {}
        }
        let arguments = self.read_list(reader, depth);
        let first = *arguments.first()?;
        Some(match word {
            "Optional" | "Final" | "ClassVar" | "Required" | "NotRequired" | "ReadOnly" => first,
            "Union" => self.b.union(&arguments),
            "tuple" | "Tuple" => self.b.tuple(&arguments),
            "Callable" => {
                let any = self.b.any_arguments();
                self.b.function(&[], &[any], *arguments.last()?)
            }
            // The class of a type variable is known only as something that makes one.
            "type" | "Type" => {
                let (class, maker) = (
                    self.b.add(Expr::Class(first)),
                    self.b.function(&[], &[], first),
                );
                self.b.add(Expr::Or(class, maker))
            }
            _ => self.b.instance(class, &arguments),
        })
    }

    /// Binds the type parameters of a definition, and returns them.
    pub(super) fn type_parameters(&mut self, list: Option<Node<'t>>) -> Vec<ExprId> {
        let mut variables = Vec::new();
        for parameter in list.into_iter().flat_map(Node::children) {
            let mut reader = Reader::new(parameter);
            let Some((name, _)) = reader.word() else {
                continue;
            };
            let bound = if reader.take(":") {
                self.read_type(&mut reader, 0)
            } else {
                UNKNOWN
            };
            let variable = self.b.add(Expr::Variable(Name::of(name), bound));
            self.b.bind(Name::of(name), variable);
            variables.push(variable);
        }
        variables
    }
}
