//! Vue and Svelte files: their scripts, and what their templates use.
//!
//! Scripts and template expressions are each parsed in a copy of the file in which all else is
//! blank, so positions are those of the file, and an error in one does not reach the other.

mod markup;

use self::markup::Parts;
use super::builder::Builder;
use super::ir::{Entry, Expr, ExprId, Locator, Name, Owner, Space, UseKind};
use super::syntax::Tree;
use super::{FileFacts, Language, script};

pub(super) fn extract(language: Language, text: &str) -> FileFacts {
    let parts = Parts::of(language, text);
    let [template, scripts] =
        [&parts.template, &parts.scripts].map(|it| String::from_utf8_lossy(it));
    let trees = [
        Tree::parse(Language::TypeScript, &template),
        Tree::parse(parts.grammar, &scripts),
    ];
    let mut b = Builder::new(text);
    b.facts.is_truncated = parts.has_unread_code;
    for tree in &trees {
        b.facts.has_syntax_errors |= tree.as_ref().is_none_or(|it| it.has_errors);
        b.facts.is_truncated |= tree.as_ref().is_none_or(|it| it.is_truncated);
        if let Some(root) = tree.as_ref().and_then(Tree::root) {
            script::extract(&mut b, root);
        }
    }
    for (source, at) in &parts.sources {
        let module = b.locate(Locator::Script, source);
        b.refer(UseKind::Import, module, *at as u32);
        b.entry(Owner::Exports, Name::GLOBS, module);
    }
    for (path, at) in &parts.calls {
        let mut names = path.split('.');
        let first = Name::of(names.next().unwrap_or_default());
        let mut callee = b.lookup(first, *at as u32);
        if language == Language::Vue && path.starts_with(char::is_uppercase) {
            // A component that is registered for the whole application needs no import.
            let registered = b.add(Expr::Global(None, first.to(Space::Macro)));
            callee = b.add(Expr::Or(callee, registered));
        }
        callee = names.fold(callee, |base, name| {
            b.add(Expr::Member(base, Name::of(name)))
        });
        let last = path.rfind('.').map_or(0, |dot| dot + 1);
        let name = b.intern(&path[last..]);
        b.refer(UseKind::Call(name), callee, (at + last) as u32);
    }
    let mut facts = b.finish();
    export_as_default(&mut facts);
    facts
}

/// The file itself is the component, unless it exports a class as that.
fn export_as_default(facts: &mut FileFacts) {
    let program = &mut facts.program;
    program.exprs.push(Expr::Module(None));
    let value = program.exprs.len() as ExprId - 1;
    for space in [Space::Value, Space::Type] {
        let (owner, name) = (Owner::Exports, Name::of("default").to(space));
        let is_default = |it: &Entry| it.owner == owner && it.name == name;
        let is_named = |it: &Entry| {
            matches!(
                program.exprs[it.value as usize],
                Expr::Def(_) | Expr::Global(..)
            )
        };
        program.entries.retain(|it| !is_default(it) || is_named(it));
        if !program.entries.iter().any(is_default) {
            program.entries.push(Entry { owner, name, value });
        }
    }
}

/// The name of a component or directive as scripts write it: `UserCard` for `user-card`.
pub(crate) fn pascal_case(name: &str) -> String {
    let capitalised = |word: &str| {
        let mut letters = word.chars();
        let first = letters.next().map(|it| it.to_ascii_uppercase());
        first.into_iter().chain(letters).collect::<String>()
    };
    name.split('-').map(capitalised).collect()
}
