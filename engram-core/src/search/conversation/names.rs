//! Spreads activation from the best turns to those that mention the same names.

/// The beginning of a turn in which names are looked for. A search reads about a hundred turns.
const SEARCHED_BYTES: usize = 1_000;
const NAME_LETTERS_MIN: usize = 3;

/// Distinct hashes of the capitalised words of a turn that begin no sentence.
#[must_use]
pub fn names(text: &str) -> Vec<u32> {
    let bytes = &text.as_bytes()[..text.len().min(SEARCHED_BYTES)];
    let capitals = (2..bytes.len()).filter(|at| bytes[*at].is_ascii_uppercase());
    let name = |at: usize| {
        let is_inside = matches!(bytes[at - 2..at], [b'a'..=b'z' | b',', b' ']);
        let rest = bytes[at + 1..]
            .iter()
            .take_while(|it| it.is_ascii_lowercase());
        let name = is_inside.then(|| &bytes[at..=at + rest.count()])?;
        (name.len() >= NAME_LETTERS_MIN).then(|| crc32c::crc32c(name))
    };
    let mut names = Vec::from_iter(capitals.filter_map(name));
    names.sort_unstable();
    names.dedup();
    names
}

/// What each turn receives. A turn divides its share among its names, and a name among the turns that mention it.
pub(super) fn activation(names: &[&[u32]], shares: &[f64]) -> Vec<f64> {
    let mut mentions = Vec::new();
    for (turn, names) in names.iter().enumerate() {
        mentions.extend(names.iter().map(|name| (*name, turn)));
    }
    mentions.sort_unstable();
    let sent = |turn: usize| shares[turn] / names[turn].len() as f64;
    let mut received = vec![0.0; names.len()];
    for of_name in mentions.chunk_by(|one, next| one.0 == next.0) {
        let all: f64 = of_name.iter().map(|(_, turn)| sent(*turn)).sum();
        for (_, turn) in of_name {
            received[*turn] += (all - sent(*turn)) / of_name.len() as f64;
        }
    }
    received
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_turn_receives_from_the_others_that_share_a_name() {
        let texts = [
            "Today I met Marta in Oslo",
            "Yes, Marta sails. Oslo is far",
            "Marta begins this, and It is short",
            "É é Z",
        ];
        let names = texts.map(names);
        assert_eq!(names.each_ref().map(Vec::len), [2, 1, 0, 0]);
        let names = names.each_ref().map(Vec::as_slice);
        let received = activation(&names, &[1.0, 0.0, 1.0, 1.0]);
        assert_eq!(received, [0.0, 0.25, 0.0, 0.0]);
    }
}
