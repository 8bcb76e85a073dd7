use std::collections::HashMap;

use engram_core::conversation::{MessageMarks, TurnKey};
use engram_core::text::document::PROPERTY;
use engram_core::types::Value;
use engram_proto::v1;

use super::*;
use crate::api::memories::turns::turn::RUN;
use crate::api::text::conversations::view::View;

/// Aligns "a b c d" with those of its turns that are stored, all by one request.
fn places(stored: &[u32]) -> Vec<Place> {
    let (texts, mut view) = (["a", "b", "c", "d"], View::default());
    for position in stored {
        let marks = MessageMarks {
            turn: TurnKey::new(None, "", *position),
            ..MessageMarks::default()
        };
        let mut property = marks.to_value();
        if let Value::Object(fields) = &mut property {
            fields.insert(RUN.to_owned(), Value::Text("0 3 first".to_owned()));
        }
        view.insert(&v1::Memory {
            id: position.to_string(),
            content: texts[*position as usize].to_owned(),
            values: HashMap::from([(PROPERTY.to_owned(), v1::Value::from(&property))]),
            ..v1::Memory::default()
        });
    }
    view.mark_read(0..=u32::MAX);
    let sent = |text| Sent {
        id: None,
        is_stored: false,
        millis: None,
        gist: Gist::of(&MessageMarks::default(), text),
    };
    let transcript = Transcript {
        turns: texts.map(sent).into(),
        request: "second".to_owned(),
        cursor: None,
        is_cut: false,
    };
    transcript.align(&view.slots(None, texts.len())).places
}

#[test]
fn a_vacancy_is_a_forgotten_turn_only_if_its_request_had_finished() {
    let (stored, new) = (
        |at: u32| Place::Stored(at.to_string(), at),
        || Place::New(None),
    );
    assert_eq!(places(&[0, 2]), [stored(0), new(), stored(2), new()]);
    assert_eq!(places(&[2]), [new(), new(), stored(2), new()]);
    assert_eq!(
        places(&[0, 2, 3]),
        [stored(0), Place::Forgotten(1), stored(2), stored(3)]
    );
}
