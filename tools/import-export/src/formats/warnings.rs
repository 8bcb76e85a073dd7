//! What the owner of a table has to be told about how one of its columns is stored.

use engram_seams::terminal::shell_word;

use super::header::{Column, Role, Type};
use super::mapping::Field;
use super::notation::Notation;
use super::options::Chosen;
use super::records::Kind;
use super::survey::Contents;
use super::values::shown;

/// The `--column` that gives this column that use.
pub(super) fn flag(column: &Column, at: usize, used_as: &str) -> String {
    match column.name.is_empty() {
        true => format!("--column {}={used_as}", at + 1),
        false => format!("--column {}={used_as}", shell_word(&column.name)),
    }
}

/// The options that convert dates whose order is open.
pub(super) fn order_flags(column: &Column, at: usize) -> String {
    let [day, month] = ["date-dmy", "date-mdy"].map(|it| flag(column, at, it));
    format!("{day} (day first) or {month} (month first)")
}

/// A `--column` for this column that changes nothing.
pub(super) fn unused_choice(field: &Field, at: usize, kind: Kind) -> Option<String> {
    let is_numeric = matches!(
        field.role,
        Role::Weight | Role::Confidence | Role::Expires | Role::Created | Role::Updated
    );
    let applies = |chosen: Chosen| match chosen {
        Chosen::Role(role) => role == field.role || field.column.is_marked,
        _ if field.role == Role::Property => true,
        Chosen::Type(_) if field.is_kept => true,
        Chosen::Type(Type::Integer) if field.role.is_id() => true,
        Chosen::Type(Type::Integer | Type::Float) => is_numeric,
        Chosen::Type(Type::Text) | Chosen::Tagged(_) => !is_numeric,
        Chosen::Type(_) | Chosen::Notation(_) => false,
    };
    let is_amount = field.column.notation == Some(Notation::Amount) && field.role == Role::Property;
    if is_amount && kind == Kind::Edges && field.column.name == Role::Weight.key() {
        let flag = flag(&field.column, at, "number");
        return Some(format!(
            "{flag} stores a property; it does not set the weight of an association"
        ));
    }
    let (_, chosen) = field.column.choices.iter().find(|it| !applies(it.1))?;
    Some(format!(
        "{} has no effect in this file, where that column is used as {}",
        flag(&field.column, at, chosen.name()),
        field.role.key(),
    ))
}

/// A property whose values are stored as text, although they look like something else.
pub(super) fn kept_as_text(field: &Field, at: usize, contents: &Contents) -> Option<String> {
    let column = &field.column;
    if field.role != Role::Property || field.of != Type::Text && !contents.is_typed {
        return None;
    }
    if column.tagged.is_some() {
        return None;
    }
    let (heading, dates, amounts) = (shown(&column.heading), &contents.dates, &contents.amounts);
    if column.is_retyped {
        let is_date = matches!(column.notation, Some(Notation::Date(_)));
        let (line, cell) = dates.short_year.as_ref().filter(|_| is_date)?;
        return Some(format!(
            "line {line}: the year of {cell} has two digits; in column {heading}, such years are \
             read as 1969 to 2068"
        ));
    }
    let is_of_admin = column.is_untyped && column.declared.is_some();
    if is_of_admin && column.name == column.heading && column.name.contains(':') {
        return Some(format!(
            "the heading {heading} ends in no type of Neo4j 5, so all of it is the name of a text \
             property; correct the type, or add :string"
        ));
    }
    let is_most = |count: u64| count * 2 >= contents.values;
    let numbers = contents.numbers(field.decimal);
    let stored =
        format!("column {heading} is stored as text, so filters compare it letter by letter");
    if let Some((line, cell)) = dates.unsorted.as_ref().filter(|_| is_most(dates.count)) {
        let flags = match dates.order() {
            Ok(order) if dates.proofs.iter().any(Option::is_some) => {
                flag(column, at, Notation::Date(Some(order)).name())
            }
            Ok(_) => flag(column, at, "date"),
            Err(_) => order_flags(column, at),
        };
        return Some(format!(
            "line {line}: {cell} looks like a date, but {stored}; {flags} makes it a date"
        ));
    }
    let has_amounts = is_most(amounts.count + numbers.count);
    if let Some((line, cell)) = amounts.first.as_ref().filter(|_| has_amounts) {
        let flag = flag(column, at, "number");
        return Some(format!(
            "line {line}: {cell} looks like an amount, but {stored}; {flag} keeps only the number"
        ));
    }
    let (others, first) = &contents.unconvertible;
    let has_others = is_most(others + dates.count + amounts.count + numbers.count);
    if let Some((line, cell)) = first.as_ref().filter(|_| has_others) {
        return Some(format!(
            "line {line}: {cell} looks like a date or an amount, but {stored}; write it as ISO 8601 \
             or as a plain number"
        ));
    }
    let inferred = contents.inferred(field.decimal);
    if is_of_admin && !matches!(inferred, Type::Text | Type::Json) {
        return Some(format!(
            "column {heading} has no type, so it is stored as text, as in Neo4j; {} converts it",
            flag(column, at, inferred.name()),
        ));
    }
    if column.is_untyped && field.of != Type::Text {
        return Some(format!(
            "the key {heading} has no attr.type, so its values are stored as text; {} converts \
             them, as does an export with types (useTypes: true in Neo4j)",
            flag(column, at, field.of.name()),
        ));
    }
    let is_stray = column.declared.is_none()
        && !contents.is_typed
        && contents.codes == 0
        && is_most(numbers.count);
    let (line, cell) = numbers.other.as_ref().filter(|_| is_stray)?;
    Some(format!(
        "line {line}: {cell} is not a number, so all of column {heading} is stored as text; {} \
         rejects such rows instead",
        flag(column, at, "float"),
    ))
}
