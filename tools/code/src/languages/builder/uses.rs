//! Records the places that call, import, extend or name something.

use rustc_hash::{FxBuildHasher, FxHashSet};

use super::{Builder, MAX_NAME_BYTES};
use crate::languages::ir::{Expr, ExprId, Name, Owner, SymbolId, TextId, Use, UseKind};
use crate::languages::prose;
use crate::languages::syntax::Node;

impl<'t> Builder<'t> {
    pub fn refer(&mut self, kind: UseKind, target: ExprId, at: u32) {
        let (line, column) = self.position(at);
        self.program.uses.push(Use {
            kind,
            from: self.place.symbol,
            target,
            arguments: None,
            original: None,
            line,
            column,
        });
    }

    fn label(&mut self, name: &str) -> TextId {
        self.intern(prose::cut(name, MAX_NAME_BYTES))
    }

    /// Records a call whose callee ends in the identifier `name`, and returns its result.
    pub fn call(&mut self, callee: ExprId, arguments: ExprId, name: Node) -> ExprId {
        if !name.text().is_empty() {
            let text = self.label(name.text());
            self.refer(UseKind::Call(text), callee, name.start());
        }
        self.add(Expr::Call(callee, arguments))
    }

    /// Keeps the arguments of the call that was just recorded.
    pub fn choose_by(&mut self, arguments: ExprId) {
        if let Some(call) = self.program.uses.last_mut() {
            call.arguments = Some(arguments);
        }
    }

    /// Records that the identifier `name` stands for `value`, and returns that. The record is
    /// dropped if the name turns out to be a local one, or to be called, imported or extended.
    pub fn mention(&mut self, value: ExprId, name: Node) -> ExprId {
        self.mention_at(value, name.text(), name.start())
    }

    pub fn mention_at(&mut self, value: ExprId, name: &str, at: u32) -> ExprId {
        let text = self.label(name);
        self.refer(UseKind::Reference(text), value, at);
        value
    }

    /// Looks up a name, and records that it is mentioned.
    pub fn name(&mut self, node: Node) -> ExprId {
        let value = self.lookup(Name::of(node.text()), node.start());
        self.mention(value, node)
    }

    /// `object.name`, which is read.
    pub fn member(&mut self, object: ExprId, name: Node) -> ExprId {
        let member = self.add(Expr::Member(object, Name::of(name.text())));
        self.mention(member, name)
    }

    /// `object.name`, which is assigned to.
    pub fn written_member(&mut self, object: ExprId, name: Node) -> ExprId {
        let member = self.add(Expr::Member(object, Name::of(name.text())));
        let text = self.label(name.text());
        self.refer(UseKind::Write(text), member, name.start());
        member
    }

    /// Drops the mention of `name`, after which only those of its type arguments were recorded.
    pub fn retract(&mut self, name: Node) {
        let place = self.position(name.start());
        let uses = &mut self.program.uses;
        let earlier = uses
            .iter()
            .rposition(|used| (used.line, used.column) <= place);
        if let Some(at) = earlier.filter(|&at| (uses[at].line, uses[at].column) == place) {
            uses.remove(at);
        }
    }

    /// Records the import of the item `original` under the name `local`.
    pub fn import(&mut self, target: ExprId, original: &'t str, local: &str, at: u32) {
        if original != local {
            self.aliases.insert(Name::of(local), original);
        }
        let text = self.label(original);
        self.refer(UseKind::ImportItem(text), target, at);
    }

    /// The name that `local` has where it was imported from.
    pub fn original(&self, local: &'t str) -> &'t str {
        self.aliases.get(&Name::of(local)).copied().unwrap_or(local)
    }

    /// Records that the current symbol, a method, may override one that `class` inherits.
    pub fn overrides(&mut self, class: ExprId, name: Node) {
        let inherited = self.add(Expr::Super(class));
        let method = self.add(Expr::Member(inherited, Name::of(name.text())));
        self.refer(UseKind::Implements, method, name.start());
    }

    /// Records a base of `class`, which is the current symbol, with a list of type arguments.
    pub fn extends(&mut self, class: SymbolId, base: ExprId, arguments: ExprId, at: u32) {
        let applied = self.apply(base, arguments);
        self.entry(Owner::Symbol(class), Name::BASES, applied);
        self.refer(UseKind::Implements, base, at);
    }

    /// Drops the mentions that are no references, and finds the uses of aliases.
    pub(super) fn settle_uses(&mut self) {
        let mut uses = std::mem::take(&mut self.program.uses);
        let is_mention = |used: &Use| matches!(used.kind, UseKind::Reference(_));
        let mut is_target = vec![false; self.program.exprs.len()];
        let mut places = FxHashSet::with_capacity_and_hasher(uses.len(), FxBuildHasher);
        for used in uses.iter().filter(|used| !is_mention(used)) {
            is_target[used.target as usize] = true;
            places.insert((used.line, used.column));
        }
        uses.retain(|used| {
            !is_mention(used)
                || !is_target[used.target as usize]
                    && !self.is_local(used.target)
                    && places.insert((used.line, used.column))
        });
        for used in &mut uses {
            if let UseKind::Call(text) | UseKind::Reference(text) = used.kind
                && !self.aliases.is_empty()
                && let Expr::Unlinked(_) = self.program.exprs[used.target as usize]
                && let Some(&original) = self
                    .aliases
                    .get(&Name::of(&self.program.strings[text as usize]))
            {
                used.original = Some(self.label(original));
            }
        }
        self.program.uses = uses;
    }
}
