//! Reads the values in the TCK's tables. It shares no code with the parser that it tests.

use std::collections::BTreeSet;

use crate::datum::{Datum, Node, Properties, Relationship};

pub(crate) fn parse(text: &str) -> Result<Datum, String> {
    let mut reader = Reader(text);
    let datum = reader.datum().filter(|_| reader.0.trim().is_empty());
    datum.ok_or_else(|| format!("cannot read the value {text}"))
}

/// The text that is left.
struct Reader<'a>(&'a str);

impl<'a> Reader<'a> {
    fn at(&mut self, prefix: &str) -> bool {
        self.0 = self.0.trim_start();
        self.0.starts_with(prefix)
    }

    fn eat(&mut self, prefix: &str) -> bool {
        let found = self.at(prefix);
        if found {
            self.0 = &self.0[prefix.len()..];
        }
        found
    }

    fn expect(&mut self, prefix: &str) -> Option<()> {
        self.eat(prefix).then_some(())
    }

    /// A name, a keyword or a number.
    fn word(&mut self) -> Option<&'a str> {
        if self.eat("`") {
            let (word, rest) = self.0.split_once('`')?;
            self.0 = rest;
            return Some(word);
        }
        let end = self
            .0
            .find(|c: char| !c.is_alphanumeric() && !"_.+-".contains(c));
        let (word, rest) = self.0.split_at(end.unwrap_or(self.0.len()));
        self.0 = rest;
        (!word.is_empty()).then_some(word)
    }

    fn datum(&mut self) -> Option<Datum> {
        if self.eat("'") {
            self.string().map(Datum::String)
        } else if self.at("(") {
            self.node().map(Datum::Node)
        } else if self.at("[:") {
            self.relationship().map(Datum::Relationship)
        } else if self.eat("[") {
            self.items("]", Self::datum).map(Datum::List)
        } else if self.at("{") {
            self.properties().map(Datum::Map)
        } else if self.eat("<") {
            self.path()
        } else {
            match self.word()? {
                "null" => Some(Datum::Null),
                "true" => Some(Datum::Bool(true)),
                "false" => Some(Datum::Bool(false)),
                word => word
                    .parse()
                    .map(Datum::Int)
                    .or_else(|_| word.parse().map(Datum::Float))
                    .ok(),
            }
        }
    }

    fn string(&mut self) -> Option<String> {
        let mut text = String::new();
        let mut chars = self.0.chars();
        loop {
            match chars.next()? {
                '\'' => break,
                '\\' => text.push(chars.next()?),
                other => text.push(other),
            }
        }
        self.0 = chars.as_str();
        Some(text)
    }

    fn items<T>(&mut self, closing: &str, item: fn(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        let mut items = Vec::new();
        while !self.eat(closing) {
            if !items.is_empty() {
                self.expect(",")?;
            }
            items.push(item(self)?);
        }
        Some(items)
    }

    /// Empty if no map is next.
    fn properties(&mut self) -> Option<Properties> {
        if !self.eat("{") {
            return Some(Properties::new());
        }
        let entries = self.items("}", |reader| {
            let key = reader.word()?.to_owned();
            reader.expect(":")?;
            Some((key, reader.datum()?))
        });
        entries.map(Properties::from_iter)
    }

    fn node(&mut self) -> Option<Node> {
        self.expect("(")?;
        let mut labels = BTreeSet::new();
        while self.eat(":") {
            labels.insert(self.word()?.to_owned());
        }
        let node = Node::new(labels, self.properties()?);
        self.expect(")").map(|()| node)
    }

    fn relationship(&mut self) -> Option<Relationship> {
        self.expect("[:")?;
        let relationship = Relationship::new(self.word()?.to_owned(), self.properties()?);
        self.expect("]").map(|()| relationship)
    }

    fn path(&mut self) -> Option<Datum> {
        let start = self.node()?;
        let mut steps = Vec::new();
        while !self.eat(">") {
            let forward = !self.eat("<");
            self.expect("-")?;
            let relationship = self.relationship()?;
            self.expect(if forward { "->" } else { "-" })?;
            steps.push((relationship, forward, self.node()?));
        }
        Some(Datum::Path(start, steps))
    }
}

#[cfg(test)]
mod tests {
    use crate::datum::ListOrder;

    fn same(a: &str, b: &str, order: ListOrder) -> bool {
        super::parse(a).unwrap().canonical(order) == super::parse(b).unwrap().canonical(order)
    }

    #[test]
    fn only_the_order_of_labels_and_keys_is_free() {
        let same = |a, b| same(a, b, ListOrder::Significant);
        assert!(same("(:A:B {x: 1, y: NaN})", "(:B:A {y: NaN, x: 1})"));
        assert!(!same("1", "1.0"));
        assert!(!same("1", "'1'"));
        assert!(!same("[1, 2]", "[2, 1]"));
        assert!(!same("[:T {x: 1}]", "[:T]"));
        assert!(!same("<()-[:T]->()>", "<()<-[:T]-()>"));
    }

    #[test]
    fn unordered_lists_still_count_their_elements() {
        assert!(same("[1, [2, 3]]", "[[3, 2], 1]", ListOrder::Ignored));
        assert!(!same("[1, 1, 2]", "[1, 2, 2]", ListOrder::Ignored));
    }
}
