use super::*;
use crate::conversation::{TurnKey, USER};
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
                    ..Default::default()
                },
            );
            texts.insert(memory, *text);
        }
    }
    let question = Question {
        text: question,
        vector: &[],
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
fn with_an_assistant_the_question_decides_whose_turn_comes_first() {
    let long = "A pet needs care. ".repeat(4);
    let chat = [
        (USER, "I have a pet", 0.5),
        ("assistant", long.as_str(), 1.0),
    ];
    assert_eq!(first("Which pet is my own?", &[&chat]), chat[0].1);
    assert_eq!(first("What did you say of pets?", &[&chat]), chat[1].1);
}

#[test]
fn a_message_continues_the_latest_of_equal_sessions() {
    let sessions = [[(USER, "A pet came", 1.0)], [(USER, "A pet left", 1.0)]];
    let message = "Hello again. The pet is well. What now?";
    let found = first(message, &[&sessions[0], &sessions[1]]);
    assert_eq!(found, sessions[1][0].1);
}

/// Session, speaker, and vector. Returns the indexes of the turns, best first.
fn order(question: (&str, &[f32]), chat: &[(u8, &str, [f32; 4])]) -> Vec<usize> {
    let hash = |at: usize| MemoryHash::of(&at.to_string());
    let turn = |(at, (session, speaker, vector)): (usize, &(u8, &str, [f32; 4]))| {
        let product = vector.iter().zip(question.1).map(|(a, b)| a * b);
        let length = vector.iter().map(|it| it * it).sum::<f32>().sqrt();
        let turn = Turn {
            marks: MessageMarks {
                // No turn is beside another.
                turn: TurnKey::new(None, &session.to_string(), 1_000 + 5 * at as u32),
                speaker: (*speaker).to_owned(),
                role: if *speaker == USER { USER } else { "" }.to_owned(),
                ..Default::default()
            },
            vector: Some(f64::from(product.sum::<f32>() / length)),
            sketch: sketch(vector),
            ..Default::default()
        };
        (hash(at), turn)
    };
    let question = Question {
        text: question.0,
        vector: question.1,
        terms: Vec::new(),
        period: None,
    };
    let hits = question.rank(&chat.iter().enumerate().map(turn).collect());
    let index = |hit: &Hit| (0..chat.len()).find(|at| hash(*at) == hit.memory);
    hits.iter().filter_map(index).collect()
}

#[test]
fn a_turn_on_the_topic_comes_before_those_that_are_little_but_the_name() {
    // The components are: the name, the topic, and two other matters.
    let mut chat = vec![(0, "Ann", [1.0, 0.5, 1.0, 0.0])];
    chat.extend([(0, "Ann", [1.0, 0.0, 0.0, 0.3]); 12]);
    chat.extend([(0, "Ann", [1.0, 0.0, 0.0, -0.3]); 12]);
    let question = ("What has Ann?", &[0.85, 0.53, 0.0, 0.0][..]);
    assert_eq!(order(question, &chat)[0], 0);
}

#[test]
fn an_overview_takes_turns_from_several_sessions() {
    let (near, further) = ([1.0, 0.1, 0.0, 0.0], [1.0, 0.5, 0.0, 0.0]);
    let mut chat = vec![(0, USER, further)];
    chat.extend([(1, USER, near); 4]);
    chat.extend([(2, USER, [0.0, 1.0, 0.0, 0.0]); 4]);
    let place = |text| {
        let order = order((text, &[1.0, 0.0, 0.0, 0.0]), &chat);
        order.iter().position(|it| *it == 0)
    };
    assert_eq!(place("What is my plan?"), Some(4));
    assert_eq!(place("Summarize my plans"), Some(1));
}
