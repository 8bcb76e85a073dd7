//! The evaluator's values, and how openCypher compares them.

use std::cmp::Ordering;

/// A query has several right answers, takes too much work, or is outside the language of the tester.
#[derive(Debug)]
pub struct Undetermined;

pub type Determined<T> = Result<T, Undetermined>;

#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    Null,
    Bool(bool),
    Int(i64),
    Float(f64),
    Text(String),
    /// A day of January 2024.
    Date(u8),
    List(Vec<Value>),
    /// A list whose order is open, such as that of `collect`.
    Bag(Vec<Value>),
    Node(usize),
    Relationship(usize),
    /// Its nodes, and its relationships.
    Path(Vec<usize>, Vec<usize>),
    /// Any one of the shortest paths, of which only the length is known.
    Route(usize),
}

impl Value {
    pub fn of_truth(truth: Option<bool>) -> Self {
        truth.map_or(Self::Null, Self::Bool)
    }

    pub fn truth(&self) -> Determined<Option<bool>> {
        match self {
            Self::Null => Ok(None),
            Self::Bool(it) => Ok(Some(*it)),
            _ => Err(Undetermined),
        }
    }

    pub fn float(&self) -> Determined<f64> {
        match self {
            Self::Int(it) => Ok(*it as f64),
            Self::Float(it) => Ok(*it),
            _ => Err(Undetermined),
        }
    }

    pub fn items(&self) -> Determined<&[Self]> {
        match self {
            Self::List(items) | Self::Bag(items) => Ok(items),
            _ => Err(Undetermined),
        }
    }

    /// Twice a number. That is exact, because all floats that are compared are multiples of a half.
    fn halves(&self) -> Option<i128> {
        match self {
            Self::Int(it) => Some(2 * i128::from(*it)),
            Self::Float(it) => Some((2.0 * it) as i128),
            _ => None,
        }
    }

    /// `=`. `None` is null.
    pub fn equals(&self, other: &Self) -> Determined<Option<bool>> {
        Ok(match (self, other) {
            (Self::Null, _) | (_, Self::Null) => None,
            (Self::Bag(_) | Self::Route(_), _) | (_, Self::Bag(_) | Self::Route(_)) => {
                return Err(Undetermined);
            }
            (Self::List(a), Self::List(b)) if a.len() == b.len() => {
                let pairs = a.iter().zip(b).map(|(a, b)| a.equals(b));
                all(&pairs.collect::<Determined<Vec<_>>>()?)
            }
            _ => Some((self.compare(other)?).map_or(self == other, Ordering::is_eq)),
        })
    }

    /// What `<` and its kin test. `None` is null.
    pub fn compare(&self, other: &Self) -> Determined<Option<Ordering>> {
        Ok(match (self, other) {
            (Self::Bag(_), _) | (_, Self::Bag(_)) => return Err(Undetermined),
            (Self::Bool(a), Self::Bool(b)) => Some(a.cmp(b)),
            (Self::Text(a), Self::Text(b)) => Some(a.cmp(b)),
            (Self::Date(a), Self::Date(b)) => Some(a.cmp(b)),
            (Self::List(a), Self::List(b)) => {
                for (a, b) in a.iter().zip(b) {
                    let order = a.compare(b)?;
                    if order != Some(Ordering::Equal) {
                        return Ok(order);
                    }
                }
                Some(a.len().cmp(&b.len()))
            }
            _ => self.halves().zip(other.halves()).map(|(a, b)| a.cmp(&b)),
        })
    }

    /// Is the same for values that fall into one group.
    pub fn group_key(&self) -> Determined<String> {
        match (self, self.halves()) {
            (_, Some(halves)) => Ok(halves.to_string()),
            (Self::Bag(_) | Self::Route(_), _) => Err(Undetermined),
            (Self::List(items), _) => {
                let keys: Determined<Vec<_>> = items.iter().map(Self::group_key).collect();
                Ok(format!("[{}]", keys?.join(",")))
            }
            _ => Ok(format!("{self:?}")),
        }
    }

    /// The place of its type in `ORDER BY`.
    pub fn rank(&self) -> Determined<u8> {
        Ok(match self {
            Self::Node(_) => 0,
            Self::Relationship(_) => 1,
            Self::List(_) => 2,
            Self::Path(..) => 3,
            Self::Date(_) => 4,
            Self::Text(_) => 5,
            Self::Bool(_) => 6,
            Self::Int(_) | Self::Float(_) => 7,
            Self::Null => 8,
            Self::Bag(_) | Self::Route(_) => return Err(Undetermined),
        })
    }
}

/// `OR` of any number of truths, each of which may be null.
pub fn any(truths: &[Option<bool>]) -> Option<bool> {
    match truths.contains(&Some(true)) {
        true => Some(true),
        false => (!truths.contains(&None)).then_some(false),
    }
}

/// The same for `AND`.
pub fn all(truths: &[Option<bool>]) -> Option<bool> {
    match truths.contains(&Some(false)) {
        true => Some(false),
        false => (!truths.contains(&None)).then_some(true),
    }
}
