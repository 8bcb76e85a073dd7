//! The sessions of which a partition has messages. Outside a scope, the messages of a session are in all partitions.

use std::collections::BTreeMap;

use engram_cluster::routing::Refusal;
use engram_core::conversation::{TURN, TurnKey};
use engram_core::filter::Comparison::{self, Equal, Greater, GreaterOrEqual, Less, LessOrEqual};
use engram_core::filter::{Expression, Literal, Test};
use engram_core::partition::{Partition, ReadError};
use engram_core::scope::Scope;
use engram_core::text::document::PROPERTY;
use engram_core::types::Value;
use engram_proto::v1;

use super::preview;
use super::scan::{Least, all_of, any_of, begins_with, compare_text, in_scope};
use super::slice::{Key, Slice, Span};
use super::turns::{Message, Turns};

const SESSION: &str = "session";
/// Begins the turn keys of scopes, and sorts behind the digits that begin all others.
const TAG_START: &str = "{";

/// What some of the messages say of their session.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct SessionPart {
    #[prost(message, required, tag = "1")]
    pub summary: v1::SessionSummary,
    #[prost(uint32, tag = "2")]
    first_position: u32,
    #[prost(string, tag = "3")]
    first_id: String,
    #[prost(uint32, tag = "4")]
    last_position: u32,
}

impl SessionPart {
    /// It counts no message.
    fn of((marks, memory): Message) -> Self {
        Self {
            summary: v1::SessionSummary {
                name: marks.session,
                first_millis: marks.millis,
                last_millis: marks.millis,
                preview: preview(&memory.content),
                ..Default::default()
            },
            first_position: marks.turn.position,
            first_id: memory.id,
            last_position: marks.turn.position,
        }
    }

    fn first(&self) -> (u32, i64, &str) {
        (
            self.first_position,
            self.summary.first_millis,
            &self.first_id,
        )
    }

    fn last(&self) -> (u32, i64) {
        (self.last_position, self.summary.last_millis)
    }

    pub fn join(&mut self, other: Self) {
        self.summary.messages += other.summary.messages;
        (self.last_position, self.summary.last_millis) = self.last().max(other.last());
        if other.first() < self.first() {
            (self.first_position, self.first_id) = (other.first_position, other.first_id);
            self.summary.first_millis = other.summary.first_millis;
            self.summary.preview = other.summary.preview;
        }
    }
}

pub(super) fn slice(partition: &Partition, span: &Span) -> Result<Slice, Refusal> {
    let scope = span.scope()?;
    let scope = scope.as_ref();
    let mut tests = tests(span);
    let after = span.after.as_ref();
    tests.extend(after.map(|key| beside(key, Greater, u32::MAX)));
    let filter = |least: &Least<SessionPart>| {
        let mut tests = tests.clone();
        tests.extend(least.bound.as_ref().map(|key| beside(key, Less, 0)));
        tests.extend(none_of(least.entries.keys()));
        all_of(scope, tests)
    };
    let least = Least::scan(partition, span, filter, |it| entry(it, scope))?;
    let found = least.entries.into_iter().map(|(key, sample)| {
        let session = &key.id;
        let part = completed(sample, &Turns { partition, session }, scope);
        part.map(|it| (key, it))
    });
    Ok(Slice::of(span, found, least.bound.is_some())?)
}

/// Pass the messages of the sessions on all pages.
pub(super) fn tests(span: &Span) -> Vec<Expression> {
    let mut tests = begins_with(SESSION, &span.prefix);
    tests.push(Expression::Test(Test::Exists(format!("{PROPERTY}.{TURN}"))));
    tests
}

pub(super) fn entry(memory: v1::Memory, scope: Option<&Scope>) -> Option<(Key, SessionPart)> {
    let marks = memory.message_marks()?;
    let key = Key {
        id: marks.turn.session.clone(),
        ..Key::named(&marks.session)
    };
    let (own, mut part) = (Scope::of_id(&key.id), SessionPart::of((marks, memory)));
    match scope {
        // A call on the whole space can give a message an id in a scope. Its session is still none of the scope's.
        Some(scope) if own.as_ref() != Some(scope) => return None,
        Some(_) => {}
        None => part.summary.scope = own.map(|it| it.to_string()).unwrap_or_default(),
    }
    Some((key, part))
}

/// Passes the messages of the sessions on one side of a session, whose turn at `position` is outermost on that side.
fn beside(key: &Key, side: Comparison, position: u32) -> Expression {
    let turn = TurnKey {
        session: key.id.clone(),
        position,
    };
    let namesakes = vec![
        compare_text(SESSION, Equal, &key.name),
        compare_text(TURN, side, &turn.at(position)),
    ];
    let others = compare_text(SESSION, side, &key.name);
    Expression::Or(vec![others, Expression::And(namesakes)])
}

/// Leaves out the messages of these sessions, so that a long one is not read to its end. It goes by their names and
/// scopes, because a range of turn keys for each would cost a pass over the index.
fn none_of<'a>(sessions: impl Iterator<Item = &'a Key>) -> Option<Expression> {
    let (mut unscoped, mut scopes) = (Vec::new(), BTreeMap::<&str, Vec<Expression>>::new());
    for key in sessions {
        match Scope::of_id(&key.id) {
            Some(scope) => scopes.entry(&key.name).or_default().push(in_scope(&scope)),
            None => unscoped.push(Literal::Plain(Value::Text(key.name.clone()))),
        }
    }
    let mut known = Vec::new();
    if !unscoped.is_empty() {
        let named = Expression::Test(Test::In {
            key: format!("{PROPERTY}.{SESSION}"),
            values: unscoped,
        });
        let is_unscoped = compare_text(TURN, Less, TAG_START);
        known.push(Expression::And(vec![named, is_unscoped]));
    }
    if !scopes.is_empty() {
        let named = scopes.into_iter().map(|(name, scopes)| {
            Expression::And(vec![compare_text(SESSION, Equal, name), any_of(scopes)])
        });
        let is_scoped = compare_text(TURN, GreaterOrEqual, TAG_START);
        known.push(Expression::And(vec![any_of(named.collect()), is_scoped]));
    }
    (!known.is_empty()).then(|| Expression::Not(Box::new(any_of(known))))
}

/// Adds the count and both ends of a session to one of its messages. `None` if it has been removed meanwhile.
fn completed(
    mut part: SessionPart,
    turns: &Turns<'_>,
    scope: Option<&Scope>,
) -> Result<Option<SessionPart>, ReadError> {
    let first = turns.earliest(0, part.first_position)?;
    let last = turns.latest(part.last_position, u32::MAX)?;
    let ends = first.into_iter().chain(last);
    for end in ends.filter(|it| scope.is_none_or(|scope| scope.contains(&it.1.id))) {
        part.join(SessionPart::of(end));
    }
    // A filter costs more than the count of the index, which includes what has expired.
    part.summary.messages = match turns.partition.hides_expired() {
        true => {
            let bounds = vec![
                compare_text(TURN, GreaterOrEqual, &turns.key(0).at(0)),
                compare_text(TURN, LessOrEqual, &turns.key(0).at(u32::MAX)),
            ];
            let selection = turns.partition.select(Some(all_of(scope, bounds)));
            selection.count()?.matches
        }
        false => turns.stored(0, u32::MAX)? as u64,
    };
    Ok((part.summary.messages > 0).then_some(part))
}
