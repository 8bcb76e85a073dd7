//! The order and the equality of values.

use std::cmp::Ordering;

use super::ValueRef;

impl ValueRef<'_> {
    /// Orders texts by bytes, numbers by exact value, and false before true. Values of different types, lists and
    /// objects have no order.
    #[inline]
    pub fn compare(self, other: ValueRef<'_>) -> Option<Ordering> {
        match (self, other) {
            (Self::Null, ValueRef::Null) => Some(Ordering::Equal),
            (Self::Boolean(one), ValueRef::Boolean(other)) => Some(one.cmp(&other)),
            (Self::Number(one), ValueRef::Number(other)) => Some(one.key().cmp(&other.key())),
            (Self::Text(one), ValueRef::Text(other)) => Some(one.cmp(other)),
            _ => None,
        }
    }

    /// Returns bytes that only equal values share. Lists and objects are equal if their members are. The log has
    /// digests of these bytes, so they must not change.
    pub fn equality_key(self) -> Vec<u8> {
        let mut key = Vec::new();
        self.write_key(&mut key);
        key
    }

    fn write_key(self, key: &mut Vec<u8>) {
        /// Ends every value. No value begins with this byte, and UTF-8 does not have it.
        const END: u8 = 0xFF;
        match self {
            Self::Null => key.push(0),
            Self::Boolean(boolean) => key.extend([1, u8::from(boolean)]),
            Self::Number(number) => {
                key.push(2);
                key.extend(number.key().to_bytes());
            }
            Self::Text(text) => {
                key.push(3);
                key.extend(text.as_bytes());
            }
            Self::List(_) => {
                key.push(4);
                self.members().for_each(|member| member.write_key(key));
            }
            Self::Object(fields) => {
                key.push(5);
                for (name, value) in fields {
                    ValueRef::Text(name).write_key(key);
                    value.view().write_key(key);
                }
            }
        }
        key.push(END);
    }
}
