use super::*;
use crate::conversation::TurnKey;
use crate::time::{Now, period_in};

/// Speaker, text, and the score of the question's one keyword. Each session is ten weeks after the one before.
fn first(question: &str, sessions: &[&[(&str, &str, f64)]]) -> String {
    let (mut turns, mut texts) = (Turns::new(), BTreeMap::new());
    for (number, session) in sessions.iter().enumerate() {
        for (position, (speaker, text, score)) in (1..).zip(*session) {
            let has_role = [USER, "assistant"].contains(speaker);
            let marks = MessageMarks {
                turn: TurnKey::new(None, &number.to_string(), position),
                speaker: (*speaker).to_owned(),
                role: if has_role { speaker } else { "" }.to_owned(),
                millis: number as i64 * 70 * DAY_MILLIS,
                ..Default::default()
            };
            let (memory, form) = (MemoryHash::of(text), Form::of(text, true));
            let (vector, terms) = (None, vec![*score]);
            turns.insert(
                memory,
                Turn {
                    marks,
                    form,
                    vector,
                    terms,
                },
            );
            texts.insert(memory, *text);
        }
    }
    let question = Question {
        text: question,
        terms: vec![Term::of("pet")],
        period: period_in(question, Now::utc(400 * DAY_MILLIS)),
    };
    texts[&question.rank(&turns)[0].memory].to_owned()
}

#[test]
fn between_people_the_answer_comes_before_the_question_that_matches() {
    let chat = [
        ("Bob", "Got a pet?", 1.0),
        ("Ann", "Yes, a tortoise named Bruno", 0.0),
    ];
    assert_eq!(first("What pet has Ann?", &[&chat]), chat[1].1);
    assert_eq!(first("What pet has Bob?", &[&chat]), chat[0].1);
}

#[test]
fn a_date_or_a_time_word_decides_between_equal_turns() {
    let sessions = [
        [("Ann", "A pet came yesterday", 1.0)],
        [("Ann", "A pet came running here", 1.0)],
    ];
    let sessions = [&sessions[0][..], &sessions[1]];
    assert_eq!(first("A pet in January 1970?", &sessions), sessions[0][0].1);
    assert_eq!(first("A pet in March 1970?", &sessions), sessions[1][0].1);
    assert_eq!(first("When did a pet come?", &sessions), sessions[0][0].1);
}

#[test]
fn with_an_assistant_the_short_turn_of_the_user_comes_first() {
    let long = "A pet needs care. ".repeat(40);
    let chat = [
        (USER, "I have a pet", 0.8),
        ("assistant", long.as_str(), 1.0),
    ];
    assert_eq!(first("Which pet?", &[&chat]), chat[0].1);
}
