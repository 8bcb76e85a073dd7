//! Filters that are confined to one scope.

use super::{Expression, Filter, Literal, Test};
use crate::model::MemoryIdError;
use crate::scope::{Scope, id_in};

/// The properties that are stored with the tag of their scope.
const ID_PATHS: [&str; 4] = [
    "engram.document",
    "engram.episodes",
    "engram.documents",
    "engram.turn",
];

impl Filter {
    /// The filter that all memories of a scope pass.
    #[must_use]
    pub fn of_scope(scope: &Scope) -> Self {
        let expression = Expression::Test(Test::Scope(scope.clone()));
        Self { expression }
    }

    /// The first scope that every memory has to be in.
    #[must_use]
    pub fn scope(&self) -> Option<&Scope> {
        self.conditions().iter().find_map(|part| match part {
            Expression::Test(Test::Scope(scope)) => Some(scope),
            _ => None,
        })
    }

    /// Whether it asks for nothing but a scope.
    #[must_use]
    pub fn is_whole_scope(&self) -> bool {
        let is_scope = |part: &Expression| matches!(part, Expression::Test(Test::Scope(_)));
        self.conditions().iter().all(is_scope)
    }

    fn conditions(&self) -> &[Expression] {
        match &self.expression {
            Expression::And(parts) => parts,
            only => std::slice::from_ref(only),
        }
    }

    /// This filter as a call in a scope means it: for that scope's memories, with plain ids.
    ///
    /// # Errors
    /// When an id in it becomes too long.
    pub fn within(mut self, scope: &Scope) -> Result<Self, MemoryIdError> {
        store_ids(&mut self.expression, scope)?;
        let mut parts = vec![Self::of_scope(scope).expression];
        parts.extend_from_slice(self.conditions());
        let expression = Expression::And(parts);
        Ok(Self { expression })
    }
}

/// Recursion is as deep as the parser allows.
fn store_ids(expression: &mut Expression, scope: &Scope) -> Result<(), MemoryIdError> {
    let (path, literals) = match expression {
        Expression::And(parts) | Expression::Or(parts) => {
            return parts.iter_mut().try_for_each(|it| store_ids(it, scope));
        }
        Expression::Not(inner) => return store_ids(inner, scope),
        Expression::Test(Test::Edge(edge)) => {
            edge.to = (edge.to.take().map(|to| id_in(Some(scope), to))).transpose()?;
            return Ok(());
        }
        Expression::Test(Test::In { key, values }) => (key, &mut values[..]),
        Expression::Test(Test::Has { key, item: value } | Test::Compare { key, value, .. }) => {
            (key, std::slice::from_mut(value))
        }
        Expression::Test(_) => return Ok(()),
    };
    if ID_PATHS.contains(&path.as_str()) {
        for literal in literals {
            if let Literal::Text(id) = literal {
                *id = scope.stored_id(id);
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::derivation::ID_FIELDS;
    use crate::text::document::PROPERTY;

    #[test]
    fn every_field_with_ids_is_translated() {
        assert_eq!(ID_FIELDS.map(|it| format!("{PROPERTY}.{it}")), ID_PATHS);
    }

    #[test]
    fn no_filter_leaves_its_scope() {
        let scope = Scope::new("a \"b\"").unwrap();
        let given = r#"scope = "other" or edge("r") = "x" or property.engram.document in ("d")"#;
        let confined = Filter::parse(given).unwrap().within(&scope).unwrap();
        let text = r#"scope = "a \"b\"" and (scope = "other" or edge("r") = "{a \"b\"}x" or property.engram.document in ("{a \"b\"}d"))"#;
        assert_eq!(confined.to_string(), text);
        assert_eq!(Filter::parse(text).unwrap().scope(), Some(&scope));
        assert_eq!(Filter::parse(given).unwrap().scope(), None);
    }
}
