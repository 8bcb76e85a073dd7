//! Transcripts as applications send them: again and again, trimmed and changed.

use std::time::Duration;

use engram_client::{SpaceClient, types as v1};
use engram_server::local;
use futures::future::join_all;
use serde_json::{Value, json};

use super::Project;

fn said(role: &str, text: impl Into<String>) -> Value {
    json!({"role": role, "content": text.into()})
}

fn turn(number: usize) -> Value {
    said(["user", "assistant"][number % 2], format!("turn {number}"))
}

fn turns(count: usize) -> Vec<Value> {
    (0..count).map(turn).collect()
}

fn prompt(minute: usize) -> Value {
    said("system", format!("Be brief. It is 10:{minute:02}."))
}

fn texts(messages: &[Value]) -> Vec<String> {
    let text = |it: &Value| it["content"].as_str().expect("a text").to_owned();
    messages.iter().map(text).collect()
}

/// One session.
struct Chat {
    space: SpaceClient,
    name: String,
}

impl Chat {
    fn beside(&self, name: &str) -> Self {
        let (space, name) = (self.space.clone(), name.to_owned());
        Self { space, name }
    }

    async fn try_to_send(&self, messages: &[Value], append: bool) -> Result<Vec<String>, String> {
        let request = v1::AddMessagesRequest {
            messages: messages.iter().cloned().map(Into::into).collect(),
            session: self.name.clone(),
            append,
            ..Default::default()
        };
        let answer = Box::pin(self.space.add_messages(request)).await;
        let added = answer.map_err(|error| error.to_string())?.messages;
        Ok(added.into_iter().map(|it| it.id).collect())
    }

    async fn send(&self, messages: &[Value]) -> Vec<String> {
        self.try_to_send(messages, false).await.expect("stored")
    }

    /// As a client does with a list that is too long for one request.
    async fn send_in_parts(&self, messages: &[Value], size: usize) {
        let mut request = v1::AddMessagesRequest {
            session: self.name.clone(),
            ..Default::default()
        };
        for (number, part) in (1..).zip(messages.chunks(size)) {
            request.messages = part.iter().cloned().map(Into::into).collect();
            request.more = number * size < messages.len();
            let answer = Box::pin(self.space.add_messages(request.clone())).await;
            request.continuation = answer.expect("stored").continuation;
        }
    }

    /// The error of a list that must store nothing.
    async fn refusal(&self, messages: &[Value]) -> String {
        let before = self.stored().await;
        let refusal = self.try_to_send(messages, false).await;
        assert_eq!(self.stored().await, before);
        refusal.expect_err("refused")
    }

    async fn forget(&self, id: &str) {
        let request = v1::ForgetRequest {
            id: id.to_owned(),
            ..Default::default()
        };
        let answer = Box::pin(self.space.forget_with(request)).await;
        assert!(answer.expect("forgotten").existed);
    }

    async fn stored(&self) -> Vec<v1::ChatMessage> {
        let mut request = v1::ReadSessionRequest {
            session: self.name.clone(),
            limit: 1_000,
            ..Default::default()
        };
        let mut all = Vec::new();
        loop {
            let page = Box::pin(self.space.read_session(request.clone())).await;
            let page = page.expect("listed");
            all.extend(page.messages);
            request.page_token = page.next_page_token;
            if request.page_token.is_empty() {
                return all;
            }
        }
    }

    async fn texts(&self) -> Vec<String> {
        self.stored().await.into_iter().map(|it| it.text).collect()
    }
}

async fn on_each_layout(test: impl AsyncFn(Chat)) {
    let project = Project::new();
    project.json(&["space", "create", "one", "--keywords", "--partitions", "1"]);
    project.json(&[
        "space",
        "create",
        "three",
        "--keywords",
        "--partitions",
        "3",
    ]);
    let local = local::open(project.at("memory")).await.expect("it opens");
    let client = local.with_deadline(Duration::from_secs(120));
    for space in ["one", "three"] {
        let (space, name) = (client.space(space), "chat".to_owned());
        Box::pin(test(Chat { space, name })).await;
    }
    local.close().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn each_turn_is_stored_once_however_the_list_is_trimmed() {
    on_each_layout(async |chat| {
        let mut all = turns(40);
        for at in [10, 20, 22, 30] {
            all[at..at + 2].clone_from_slice(&[said("user", "ok"), said("assistant", "Good.")]);
        }
        for name in ["whole", "window", "first and window", "dropped prompt"] {
            let chat = chat.beside(name);
            for end in (2..=all.len()).step_by(2) {
                let from = end.saturating_sub(4);
                let list = match name {
                    "whole" => [&[prompt(end)], &all[..end]].concat(),
                    "window" => [&[prompt(end)], &all[from..end]].concat(),
                    "first and window" => {
                        [&[prompt(end)], &all[..from.min(2)], &all[from..end]].concat()
                    }
                    _ if end == 2 => [&[prompt(40)], &all[..end]].concat(),
                    _ => all[..end].to_vec(),
                };
                assert_eq!(
                    chat.send(&list).await,
                    chat.send(&list).await,
                    "{name} {end}"
                );
            }
            assert_eq!(
                chat.texts().await,
                texts(&[&[prompt(40)], &all[..]].concat()),
                "{name}"
            );
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn summaries_prompts_and_dropped_calls_add_only_what_is_new() {
    on_each_layout(async |chat| {
        let (all, summary) = (turns(12), [said("user", "So far: four turns")]);
        chat.send(&all[..8]).await;
        chat.send(&[&summary, &all[4..10]].concat()).await;
        chat.send(&[&summary, &all[8..]].concat()).await;
        assert_eq!(chat.texts().await, texts(&[&all[..4], &summary, &all[4..]].concat()));

        let chat = chat.beside("prompts");
        chat.send(&[&[said("system", "Be brief.")], &all[..4]].concat()).await;
        let changed = [said("system", "You are a pirate.")];
        chat.send(&[&changed, &all[..4]].concat()).await;
        chat.send(&all[..6]).await;
        assert_eq!(chat.texts().await, texts(&[&changed, &all[..6]].concat()));

        let chat = chat.beside("tools");
        let call = json!({"role": "assistant", "tool_calls": [{"function": {"name": "f", "arguments": "{}"}}]});
        let tools = [call, said("tool", "done")];
        for end in [1, 3, 5] {
            chat.send(&[&all[..end], &tools, &all[end..=end]].concat()).await;
        }
        let rounds = [0, 2, 4].map(|at| format!("turn {at}|f({{}})|done|turn {}", at + 1));
        assert_eq!(chat.texts().await.join("|"), rounds.join("|"));

        let chat = chat.beside("only new turns");
        let pair = |text| vec![said("user", text), said("assistant", "Noted.")];
        let ok = || vec![said("user", "ok")];
        let lists = [pair("a"), ok(), pair("b"), ok(), pair("c")];
        for list in &lists {
            chat.send(list).await;
        }
        assert_eq!(chat.texts().await, texts(&lists.concat()));
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_forgotten_turn_stays_forgotten_wherever_it_was() {
    on_each_layout(async |chat| {
        let sets: [&[usize]; 4] = [&[0], &[3], &[5], &[2, 3, 4, 5]];
        for (number, forgotten) in sets.iter().chain(&sets).enumerate() {
            let (chat, mut all) = (chat.beside(&number.to_string()), turns(8));
            for (at, turn) in all.iter_mut().enumerate().filter(|_| number >= sets.len()) {
                turn["id"] = format!("{number}-{at}").into();
            }
            let ids = chat.send(&all[..6]).await;
            join_all(forgotten.iter().map(|at| chat.forget(&ids[*at]))).await;
            for list in [&all[..6], &all[2..7], &all] {
                chat.send(list).await;
            }
            let kept = (0..8).filter(|it| !forgotten.contains(it)).map(turn);
            assert_eq!(chat.texts().await, texts(&Vec::from_iter(kept)), "{number}");
        }
        // The application has removed the turn too, and another takes its place in the list.
        let all = turns(4);
        chat.forget(&chat.send(&all[..3]).await[2]).await;
        let list = [&all[..2], &all[3..]].concat();
        chat.send(&list).await;
        assert_eq!(chat.texts().await, texts(&list));

        let (chat, mut all) = (chat.beside("one for each call"), turns(5));
        for (at, turn) in all.iter_mut().enumerate() {
            turn["id"] = format!("h{at}").into();
        }
        for turn in all[..4].chunks(1) {
            chat.send(turn).await;
        }
        chat.forget("h3").await;
        assert_eq!(chat.send(&all).await, ["h0", "h1", "h2", "", "h4"]);
        assert_eq!(chat.send(&all[3..4]).await, ["h3"]);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transcript_is_aligned_across_requests() {
    on_each_layout(async |chat| {
        let all = turns(804);
        chat.send(&all[..800]).await;
        chat.send(&all[400..802]).await;
        let request = v1::ForgetWhereRequest {
            filter: "property.engram.position >= 200 and property.engram.position < 500".into(),
            ..Default::default()
        };
        let answer = Box::pin(chat.space.forget_where(request)).await;
        assert_eq!(answer.expect("forgotten").forgotten, 300);
        for _ in 0..2 {
            chat.send_in_parts(&all, 128).await;
        }
        assert_eq!(
            chat.texts().await,
            texts(&[&all[..200], &all[500..]].concat())
        );
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn earlier_turns_go_before_the_stored_ones() {
    on_each_layout(async |chat| {
        for keys in [&["id", "time"][..], &["id"], &["time"], &[]] {
            let (chat, mut all) = (chat.beside(&keys.concat()), turns(300));
            for (at, turn) in all.iter_mut().enumerate() {
                let known =
                    json!({"id": format!("{}{at}", chat.name), "time": 1_700_000_000 + 5 * at});
                keys.iter().for_each(|key| turn[key] = known[key].clone());
            }
            let ids = chat.send(&all[290..]).await;
            chat.forget(&ids[4]).await;
            if keys.contains(&"time") {
                chat.send(&all[100..150]).await;
                chat.send_in_parts(&all, 100).await;
            }
            assert_eq!(chat.send(&all).await[295..], ids[5..]);
            all.remove(294);
            assert_eq!(chat.texts().await, texts(&all), "{keys:?}");
            let stored = chat.stored().await;
            assert!(stored.is_sorted_by(|one, next| one.position < next.position));
        }
        let mut all = turns(40);
        for (at, turn) in all.iter_mut().enumerate().rev() {
            turn["time"] = (1_700_000_000 + 5 * at).into();
            chat.send(std::slice::from_ref(turn)).await;
        }
        assert_eq!(chat.texts().await, texts(&all));
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_changed_text_needs_an_id() {
    on_each_layout(async |chat| {
        for at in 0..4 {
            let (chat, mut all) = (chat.beside(&at.to_string()), turns(4));
            all[at]["content"] = "The dose is 50 mg".into();
            let ids = chat.send(&all).await;
            all[at]["content"] = "The dose is 5 mg".into();
            let refusal = chat.refusal(&all).await;
            assert!(
                refusal.contains("is 5 mg") && refusal.contains(&ids[at]),
                "{refusal}"
            );
            let mut named = all.clone();
            named[at]["id"] = ids[at].clone().into();
            assert_eq!(chat.send(&named).await, ids);
            assert_eq!(chat.send(&all).await, ids);
            assert_eq!(chat.texts().await, texts(&all));
        }
        let (all, mut other) = (turns(6), said("assistant", "Or else"));
        chat.send(&all[..4]).await;
        other["id"] = "regenerated".into();
        chat.send(&[&all[..3], &[other.clone()]].concat()).await;
        let other = [said("assistant", "Or else")];
        chat.send(&[&all[..3], &other, &all[4..]].concat()).await;
        assert_eq!(
            chat.texts().await,
            texts(&[&all[..4], &other, &all[4..]].concat())
        );

        let chat = chat.beside("two chats that open alike");
        let of = |name: &str| {
            [
                &[said("system", format!("The user is {name}"))],
                &all[..2],
                &[said("user", name)],
            ]
            .concat()
        };
        chat.send(&of("Ann")).await;
        assert!(chat.refusal(&of("Bob")).await.contains("differs from"));
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_same_words_at_another_time_are_another_turn() {
    on_each_layout(async |chat| {
        let pill = |time: &str| [json!({"content": "I took my pill", "time": time})];
        let times = [
            "2024-05-01T08:00:00Z",
            "2024-05-02T08:00:00Z",
            "2024-05-02T20:00:00Z",
        ];
        for time in times
            .iter()
            .chain(&times)
            .chain(&["2024-05-03", "2024-05-04"])
        {
            chat.send(&pill(time)).await;
        }
        assert_eq!(chat.texts().await, ["I took my pill"; 5]);
        assert!(
            chat.refusal(&pill("2024-05-03"))
                .await
                .contains("said again")
        );

        let on = |time: &str, count: usize| {
            let mut list = turns(count);
            list.iter_mut().for_each(|it| it["time"] = time.into());
            list
        };
        let chat = chat.beside("a routine");
        for list in [on("2031-01-01", 3), on("2031-01-02", 4)] {
            assert_eq!(chat.send(&list).await, chat.send(&list).await);
        }
        assert_eq!(chat.texts().await, texts(&[turns(3), turns(4)].concat()));

        let chat = chat.beside("stamped when sent");
        let first = on("2024-05-01T10:02:00Z", 2);
        assert_eq!(chat.send(&first).await, chat.send(&first).await);
        let refusal = chat.refusal(&on("2024-05-01T10:04:00Z", 4)).await;
        assert!(refusal.contains("one new time for all"), "{refusal}");
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shared_id_replaces_no_other_text() {
    on_each_layout(async |chat| {
        let exchange = |id: &str, reply: &str| {
            [
                said("user", "next"),
                json!({"id": id, "role": "assistant", "content": reply}),
            ]
        };
        for id in ["__fake_id__", "reply"] {
            let (chat, all) = (
                chat.beside(id),
                ["one", "two", "one"].map(|it| exchange(id, it)),
            );
            for exchange in &all {
                chat.try_to_send(exchange, true).await.expect("stored");
            }
            assert_eq!(chat.texts().await, texts(&all.concat()));
        }
        let whole = ["one", "two"]
            .map(|it| exchange("__fake_id__", it))
            .concat();
        chat.send(&whole[..2]).await;
        chat.send(&whole).await;
        assert_eq!(chat.texts().await, texts(&whole));

        let chat = chat.beside("numbered");
        let of = |name: &str| [1, 2].map(|id| json!({"id": id, "content": format!("{name} {id}")}));
        chat.send(&of("Ann")).await;
        let refusal = chat
            .try_to_send(&of("Bob"), false)
            .await
            .expect_err("refused");
        assert!(refusal.contains("another conversation"), "{refusal}");
        chat.send(&of("Anne")[..1]).await;
        assert_eq!(chat.texts().await, ["Anne 1", "Ann 2"]);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_writers_double_and_lose_nothing() {
    on_each_layout(async |chat| {
        let all = turns(24);
        for end in (6..=all.len()).step_by(6) {
            let lists =
                [0, 0, 1, 2].map(|less| [&[prompt(end - less)], &all[..end - less]].concat());
            join_all(lists.iter().map(|list| chat.send(list))).await;
        }
        assert_eq!(chat.texts().await[1..], texts(&all));

        let chat = chat.beside("two lists");
        let own = |name: &str| {
            Vec::from_iter(
                (0..12).map(|it| json!({"speaker": name, "content": format!("{name} says {it}")})),
            )
        };
        let lists = ["Ann", "Bob"].map(own);
        for end in (3..=12).step_by(3) {
            join_all(lists.iter().map(|list| chat.send(&list[..end]))).await;
        }
        let (mut stored, mut expected) = (chat.texts().await, texts(&lists.concat()));
        stored.sort();
        expected.sort();
        assert_eq!(stored, expected);
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_id_that_arrives_late_doubles_no_turn() {
    on_each_layout(async |chat| {
        let with_id = |number: usize, mut turn: Value| {
            turn["id"] = format!("{number:024x}").into();
            turn
        };
        let mut ids = Vec::new();
        for last in 0..8 {
            let saved = (0..last).map(|it| with_id(it, turn(it)));
            let now = chat.send(&Vec::from_iter(saved.chain([turn(last)]))).await;
            assert_eq!(now[..last], ids);
            ids = now;
        }
        assert_eq!(chat.texts().await, texts(&turns(8)));

        let corrected = [
            with_id(2, turn(2)),
            with_id(3, said("assistant", "corrected")),
        ];
        assert_eq!(chat.send(&corrected).await, ids[2..4]);
        assert_eq!(chat.texts().await[2..5], ["turn 2", "corrected", "turn 4"]);

        let chat = chat.beside("a turn takes only one id");
        chat.send(&turns(2)).await;
        for first in [20, 22, 24] {
            chat.send(&[0, 1].map(|it| with_id(first + it, turn(it))))
                .await;
        }
        assert_eq!(chat.texts().await.len(), 6);

        let chat = chat.beside("said after it was stored");
        chat.send(&turns(6)).await;
        let (before, mut later) = (chat.stored().await, turns(2));
        for (second, turn) in later.iter_mut().enumerate() {
            turn["time"] = format!("2200-03-01T08:00:{second}5Z").into();
        }
        chat.send(&later).await;
        let after = chat.stored().await;
        assert_eq!((after.len(), &after[..6]), (8, &before[..]));

        let chat = chat.beside("ids that look derived");
        for first in [10, 12] {
            chat.send(&[0, 1].map(|it| with_id(first + it, turn(it))))
                .await;
        }
        assert_eq!(chat.texts().await, texts(&[turns(2), turns(2)].concat()));
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn words_that_are_said_again_are_stored_again_or_refused() {
    on_each_layout(async |chat| {
        let alone = [
            said("user", "yes"),
            said("assistant", "Sure?"),
            said("user", "yes"),
        ];
        for turn in alone.chunks(1) {
            chat.send(turn).await;
        }
        assert_eq!(chat.texts().await, texts(&alone));
        assert!(chat.refusal(&alone[2..]).await.contains("said again"));

        let (chat, all) = (chat.beside("exchanges"), turns(8));
        for exchange in all.chunks(2) {
            assert_eq!(chat.send(exchange).await, chat.send(exchange).await);
        }
        for exchange in all[..6].chunks(2) {
            assert!(chat.refusal(exchange).await.contains("said again"));
        }
        // A longer passage is an excerpt.
        chat.send(&all[1..4]).await;
        let reply = [turn(0), said("assistant", "another reply")];
        chat.send(&reply).await;
        assert_eq!(chat.texts().await, texts(&[&all[..], &reply].concat()));
    })
    .await;
}
