//! `add --messages` with the exports of chat programs, and with messages of an unknown shape.

use std::io::Write as _;
use std::ops::Range;

use serde_json::{Value, json};

use super::{Project, list};

const MAY_8: i64 = 1_683_504_000;

fn zip(files: &[(&str, String)]) -> Vec<u8> {
    let mut bytes = Vec::new();
    let mut archive = rawzip::ZipArchiveWriter::new(&mut bytes);
    for (name, content) in files {
        let (mut entry, config) = archive.new_file(*name).start().expect("begun");
        let mut writer = config.wrap(&mut entry);
        writer.write_all(content.as_bytes()).expect("written");
        let (_, descriptor) = writer.finish().expect("ended");
        entry.finish(descriptor).expect("ended");
    }
    archive.finish().expect("ended");
    bytes
}

impl Project {
    /// The messages that are added, changed and unchanged.
    fn import(&self, words: &[&str]) -> [u64; 3] {
        let summary = self.add(&[&["--messages"], words].concat());
        ["added", "changed", "unchanged"].map(|key| summary[key].as_u64().expect("a count"))
    }

    fn refusal(&self, words: &[&str]) -> String {
        self.error(&[&["add", "s", "--messages"], words].concat(), 2)
    }

    /// The messages of a session, in the order in which Engram reads them.
    fn spoken(&self, name: &str) -> Vec<String> {
        let messages = list(&self.json(&["messages", "s", name, "--all"])["messages"]);
        let shown = |it: &Value| {
            ["speaker", "text"]
                .map(|key| it[key].as_str().expect("a text"))
                .join(": ")
        };
        messages.iter().map(shown).collect()
    }

    /// Writes these messages of a WhatsApp chat, which has five in each minute.
    fn write_chat(&self, name: &str, numbers: Range<u32>) {
        let line = |it: u32| {
            format!(
                "13/05/2023, {:02}:{:02} - Ann: m{it}\n",
                it / 300,
                it / 5 % 60
            )
        };
        self.write(name, String::from_iter(numbers.map(line)));
    }

    fn add_chat(&self, numbers: Range<u32>) -> [u64; 3] {
        self.write_chat("a.txt", numbers);
        self.import(&["a.txt"])
    }

    /// Each message of a session as its minutes after `MAY_8`, its role and its content.
    fn session(&self, name: &str) -> Vec<String> {
        let mut messages = self.list(&format!("property.engram.session = {name:?}"));
        let number = |it: &Value, key: &str| it["properties"]["engram"][key].as_i64();
        messages.sort_by_key(|it| (number(it, "position"), number(it, "time")));
        let shown = |it: &Value| {
            let minutes = (number(it, "time").expect("a time") / 1_000 - MAY_8) / 60;
            let role = it["properties"]["engram"]["role"].as_str().unwrap_or("-");
            let content = it["content"].as_str().expect("a text");
            format!("{minutes} {role} {content}")
        };
        messages.iter().map(shown).collect()
    }
}

fn chatgpt(id: &str, current: &str) -> Value {
    let node = |parent: &str, role: &str, minute: i64, content: Value| {
        let message = json!({"author": {"role": role}, "create_time": MAY_8 + 60 * minute, "content": content});
        json!({"parent": parent, "message": message})
    };
    let text = |parts: Value| json!({"content_type": "multimodal_text", "parts": parts});
    let image = json!({"content_type": "image_asset_pointer"});
    let cited = "A \u{e200}entity\u{e202}[\"animal\", \"tortoise\"]\u{e201}.\u{e200}cite\u{e202}turn0\u{e201}";
    json!({"id": id, "title": "Pets", "current_node": current, "mapping": {
        "root": {"parent": null, "message": null},
        "z": node("root", "user", 1, text(json!([image, "What is this?"]))),
        "dropped": node("z", "assistant", 2, text(json!(["A stone."]))),
        "y": node("z", "assistant", 3, json!({"content_type": "thoughts", "thoughts": []})),
        "x": node("y", "assistant", 3, text(json!([cited]))),
        "later": node("x", "user", 9, text(json!(["Thanks HALF"]))),
    }})
}

#[test]
fn chatgpt_is_read_along_the_current_branch_and_a_later_export_adds_what_is_new() {
    let project = Project::new();
    let first = json!([chatgpt("a", "x")]).to_string();
    let files = [("conversations.json", first), ("user.json", "{}".into())];
    project.write("export.zip", zip(&files));
    assert!(
        project
            .error(&["add", "s", "export.zip"], 2)
            .contains("the export of a chat")
    );
    assert_eq!(project.import(&["export.zip"]), [2, 0, 0]);
    assert_eq!(project.import(&["export.zip"]), [0, 0, 2]);

    // A conversation that was branched off has the same ids within it.
    let later = json!([chatgpt("a", "later")]).to_string();
    project.write(
        "new/conversations-000.json",
        later.replace("HALF", "\\ud83d"),
    );
    project.write("new/conversations-001.json", chatgpt("b", "x").to_string());
    assert_eq!(
        project.import(&["export.zip", "--messages", "new"]),
        [3, 0, 4]
    );
    assert_eq!(
        project.session("chatgpt/a"),
        [
            "1 user [image]\nWhat is this?",
            "3 assistant A tortoise.",
            "9 user Thanks \u{fffd}"
        ]
    );

    project.write("cut.json", &later[..later.len() - 1]);
    assert!(
        project
            .refusal(&["cut.json"])
            .contains("ends within a list")
    );
    project.write(
        "circle.json",
        later.replace("\"parent\":null", "\"parent\":\"x\""),
    );
    assert!(project.refusal(&["circle.json"]).contains("circle;"));
}

#[test]
fn claude_is_read_in_order_with_its_tools_and_long_attachments() {
    let project = Project::new();
    let answer = json!({"uuid": "2", "sender": "assistant", "created_at": "2023-05-08T00:01:00Z", "text": "Hm. Noon.", "content": [
        {"type": "thinking", "thinking": "Hm."},
        {"type": "tool_use", "name": "tides", "input": {}},
        {"type": "tool_result", "content": [{"type": "text", "text": "12:00"}]},
        {"type": "text", "text": "Noon."},
    ]});
    let question = json!({"uuid": "1", "sender": "human", "created_at": "2023-05-08T00:01:00Z", "text": "When?",
        "attachments": [{"file_name": "port.txt", "extracted_content": "Oslo"}]});
    let long =
        json!({"uuid": "1", "sender": "human", "text": format!("{} end", "-".repeat(1_100_000))});
    let export = json!([
        {"uuid": "c", "name": "Tides", "chat_messages": [answer, question]},
        {"uuid": "long", "name": "", "chat_messages": [long]},
    ]);
    project.write("conversations.json", export.to_string());
    assert_eq!(project.import(&["conversations.json"]), [7, 0, 0]);
    assert_eq!(
        project.session("claude/c"),
        [
            "1 user When?\n[file: port.txt]\nOslo",
            "1 assistant tides({})",
            "1 tool 12:00",
            "1 assistant Noon."
        ]
    );
    assert!(project.session("claude/long")[2].ends_with("- end"));
}

#[test]
fn slack_keeps_names_times_and_threads_in_an_archive_a_directory_and_a_day() {
    let project = Project::new();
    let stamp = |minute: i64| format!("{}.000100", MAY_8 + 60 * minute);
    let said = |minute, user: &str, text: &str| json!({"type": "message", "ts": stamp(minute), "user": user, "text": text});
    let reply = |minute, text: &str| {
        let mut reply = said(minute, "U2", text);
        reply["thread_ts"] = stamp(1).into();
        reply
    };
    let mut joined = said(0, "U1", "<@U1> has joined the channel");
    joined["subtype"] = "channel_join".into();
    let users =
        json!([{"id": "U1", "real_name": "Ann"}, {"id": "U2", "profile": {"real_name": "Bob"}}]);
    let day = json!([
        joined,
        said(1, "U1", "<@U2> is <https://a.example|this> &lt; 5?"),
        said(2, "U1", "Lunch"),
        reply(3, "Yes"),
    ]);
    let files = [
        ("team/users.json", users.to_string()),
        ("team/general/2023-05-08.json", day.to_string()),
    ];
    project.write("slack.zip", zip(&files));
    files
        .iter()
        .for_each(|(name, text)| project.write(name, text));
    assert_eq!(project.import(&["slack.zip"]), [3, 0, 0]);
    assert_eq!(project.import(&[files[1].0]), [0, 0, 3]);
    let next_day = json!([reply(1_500, "No, it is 6")]);
    project.write("team/general/2023-05-09.json", next_day.to_string());
    assert_eq!(project.import(&["team"]), [1, 0, 3]);
    assert_eq!(
        project.session("slack/general"),
        [
            "1 - Ann: @Bob is this (https://a.example) < 5?",
            "3 - Bob: Yes",
            "1500 - Bob: No, it is 6",
            "2 - Ann: Lunch"
        ]
    );
}

#[test]
fn whatsapp_reads_alike_from_every_phone_and_in_every_encoding() {
    let project = Project::new();
    let chat = |stamps: [&str; 2]| {
        let [first, second] = stamps;
        format!("{first}Zoë: See\nyou: soon\n{second}Bob: ok\n{second}Zoë: ok\n")
    };
    let android = chat(["08/05/2023, 00:05 - ", "13/05/2023, 12:30 - "]);
    project.write("WhatsApp Chat with Bob.txt", &android);
    assert_eq!(project.import(&["WhatsApp Chat with Bob.txt"]), [3, 0, 0]);
    assert_eq!(
        project.session("whatsapp/Bob"),
        [
            "5 - Zoë: See\nyou: soon",
            "7950 - Bob: ok",
            "7950 - Zoë: ok"
        ]
    );
    let others = [
        ["5/8/23, 12:05\u{202f}AM - ", "5/13/23, 12:30\u{202f}PM - "],
        ["\u{200e}[08.05.23, 00:05:00] ", "[13.05.23, 12:30:00] "],
        ["8/5/23 12:05 a. m. – ", "13/5/23 12:30 p. m. - "],
        ["2023/5/8 凌晨12:05 - ", "2023/5/13 中午12:30 - "],
    ];
    let utf16 = format!("\u{feff}{}", android.replace('\n', "\r\n"));
    let mut saved = Vec::from(others.map(|it| chat(it).into_bytes()));
    saved.push(utf16.encode_utf16().flat_map(u16::to_le_bytes).collect());
    saved.push(android.replace('\n', "\r").into_bytes());
    for bytes in saved {
        project.write("WhatsApp Chat with Bob (1).txt", &bytes);
        let counts = project.import(&["WhatsApp Chat with Bob (1).txt"]);
        assert_eq!(counts, [0, 0, 3], "{}", String::from_utf8_lossy(&bytes));
    }
    let longer = chat(others[1]) + "[14.05.23, 00:00:00] Bob: ok";
    project.write("WhatsApp Chat - Bob.zip", zip(&[("_chat.txt", longer)]));
    assert_eq!(project.import(&["WhatsApp Chat - Bob.zip"]), [1, 0, 3]);
    project.write("empty.txt", "13/05/2023, 12:30 - Bob: ");
    assert_eq!(project.add(&["--messages", "empty.txt"])["skipped"], 1);
    let warnings = project.add(&["empty.txt"])["warnings"].to_string();
    assert!(
        warnings.contains("engram add s --messages empty.txt"),
        "{warnings}"
    );
}

#[test]
fn an_unclear_order_of_day_and_month_is_not_guessed() {
    let project = Project::new();
    project.write("a.txt", "05/08/2023, 03:00 - Ann: Hi\n");
    let refusal = project.refusal(&["a.txt"]);
    assert!(
        refusal.contains("line 1") && refusal.contains("--date-order dmy or --date-order mdy"),
        "{refusal}"
    );
    assert!(
        project
            .refusal(&["a.txt", "--date-order", "ymd"])
            .contains("is no date")
    );
    project.import(&["a.txt", "--date-order", "mdy", "--timezone", "Europe/Oslo"]);
    assert_eq!(project.session("whatsapp/a"), ["60 - Ann: Hi"]);
}

#[test]
fn keys_that_were_not_understood_are_named_and_can_be_mapped() {
    let project = Project::new();
    let message = json!({"from": {"name": "Ann"}, "sent": MAY_8.to_string(), "body": "Hi"});
    project.write("chat.json", json!({"log": [message]}).to_string());
    assert!(
        project
            .refusal(&["chat.json"])
            .contains("has: log; name the key")
    );
    let known = ["chat.json", "--map", "log=messages", "--map", "body=text"];
    let summary = project.add(&[&["--session", "bare", "--messages"], &known[..]].concat());
    let warnings = list(&summary["warnings"]);
    for (warning, flag) in warnings.iter().zip(["KEY=speaker", "KEY=time"]) {
        let warning = warning.as_str().expect("a text");
        assert!(
            warning.contains("from.name, sent") && warning.contains(flag),
            "{warning}"
        );
    }
    assert_eq!(warnings.len(), 2);
    let with = |time| [&known[..], &["--map", "from.name=speaker", "--map", time]].concat();
    assert!(project.refusal(&with("snet=time")).contains("\"snet\""));
    project.import(&with("sent=time"));
    assert_eq!(project.session("chat"), ["0 - Ann: Hi"]);
}

#[test]
fn lists_and_requests_are_sessions_and_a_mistake_has_its_line() {
    let project = Project::new();
    let said = |text: &str| json!({"time": MAY_8, "text": text}).to_string();
    let [a, b, c, d] = ["a", "b", "c", "d"].map(said);
    let human = json!({"type": "human", "data": {"content": "e", "time": MAY_8}});
    let search = json!({"type": "web_search_call", "id": "ws", "action": "f", "time": MAY_8});
    let text = format!(
        "[\n{a},\n{b}\n]\r\n\u{feff}[{c}]\n[{{\"id\": 7, \"messages\": [{d}, {human}, {search}]}}]"
    );
    project.write("f.json", text);
    project.import(&["f.json"]);
    assert_eq!(project.session("f"), ["0 - a", "0 - b"]);
    assert_eq!(project.session("f#2"), ["0 - c"]);
    assert_eq!(
        project.session("7"),
        ["0 - d", "0 user e", "0 assistant web_search(f)"]
    );
    project.write(
        "g.json",
        format!("{a}\n{{\"messages\": [\n{b},\n{{\"txt\": 1}}]}}"),
    );
    assert!(project.refusal(&["g.json"]).contains("line 4"));
}

#[test]
fn an_archive_that_expands_past_the_limit_or_its_stated_size_is_refused() {
    let project = Project::new();
    let names = [
        "conversations-0.json",
        "conversations-1.json",
        "conversations-2.json",
    ];
    let archive = zip(&names.map(|name| (name, "[    ]".to_owned())));
    for (size, reason) in [
        (3_u32 << 30, "more than 8 GiB"),
        (2, "conversations-0.json"),
    ] {
        let mut bytes = archive.clone();
        for at in 0..bytes.len() {
            // The size of a member is at this offset in its header in the archive's directory.
            if bytes[at..].starts_with(b"PK\x01\x02") {
                bytes[at + 24..at + 28].copy_from_slice(&size.to_le_bytes());
            }
        }
        project.write("export.zip", bytes);
        let refusal = project.refusal(&["export.zip"]);
        assert!(refusal.contains(reason), "{refusal}");
    }
}

#[test]
fn the_same_words_of_another_speaker_are_another_message() {
    let project = Project::new();
    let [ann, cleo] = ["Ann", "Cleo"].map(|it| format!("13/05/2023, 09:15 - {it}: ok\n"));
    project.write("a.txt", ann + &cleo);
    assert_eq!(project.import(&["a.txt"]), [2, 0, 0]);
    project.write("a.txt", cleo);
    assert_eq!(project.import(&["a.txt"])[0], 0);
    assert_eq!(project.spoken("whatsapp/a"), ["Ann: ok", "Cleo: ok"]);

    // Cleo is no new name of Ann, who still speaks.
    project.write("b.txt", "13/05/2023, 09:15 - Ann: ok");
    project.import(&["b.txt"]);
    project.write(
        "b.txt",
        "13/05/2023, 09:15 - Cleo: ok\n13/05/2023, 09:16 - Ann: Hi",
    );
    assert_eq!(project.import(&["b.txt"]), [2, 0, 0]);
}

#[test]
fn a_transcript_is_read_although_it_resembles_an_export() {
    let project = Project::new();
    let line = |id| json!({"type": "message", "ts": "1700000000.0", "id": id, "role": "user", "content": id});
    project.write("chats/user.json", json!([line("a"), line("b")]).to_string());
    assert_eq!(project.import(&["chats"]), [2, 0, 0]);
}

fn numbered(numbers: impl Iterator<Item = u32>) -> Vec<String> {
    numbers.map(|it| format!("Ann: m{it}")).collect()
}

#[test]
fn exports_are_stored_in_order_whichever_comes_first() {
    let project = Project::new();
    for numbers in [300..310, 400..410, 0..10, 305..350, 390..410] {
        project.add_chat(numbers);
    }
    let some = (0..10).chain(300..350).chain(390..410);
    assert_eq!(project.spoken("whatsapp/a"), numbered(some));
    assert_eq!(project.add_chat(0..420), [340, 0, 80]);
    assert_eq!(project.spoken("whatsapp/a"), numbered(0..420));

    project.write_chat("new/b.txt", 200..210);
    project.write_chat("old/b.txt", 0..205);
    assert_eq!(project.import(&["new", "--messages", "old"]), [210, 0, 5]);
    assert_eq!(project.spoken("whatsapp/b"), numbered(0..210));
}

#[test]
fn an_app_of_slack_keeps_its_blocks_and_claude_loses_what_it_injected() {
    let project = Project::new();
    let section =
        json!({"type": "section", "text": {"type": "mrkdwn", "text": "The disk is full"}});
    let rich =
        json!({"type": "rich_text", "elements": [{"elements": [{"text": "On "}, {"text": "it"}]}]});
    let said = |at: u8, text: &str, block: &Value| json!({"type": "message", "ts": format!("{MAY_8}.00{at}"), "username": "App", "text": text, "blocks": [block]});
    let day = json!([
        said(1, "New alert", &section),
        said(2, "On *it*", &rich),
        said(3, "Status", &rich)
    ]);
    project.write("ops/2023-05-08.json", day.to_string());
    project.import(&["ops"]);
    assert_eq!(
        project.spoken("slack/ops"),
        [
            "App: New alert\nThe disk is full",
            "App: On *it*",
            "App: Status\nOn \nit"
        ]
    );

    let blocks = json!([{"type": "injected_prompt_block", "prompt": "Be brief"}, {"type": "text", "text": "When?"}]);
    let chat = json!([{"uuid": "c", "chat_messages": [{"uuid": "1", "sender": "human", "content": blocks}]}]);
    project.write("conversations.json", chat.to_string());
    project.import(&["conversations.json"]);
    assert_eq!(project.spoken("claude/c"), [": When?"]);
    project.write(
        "manifest.json",
        json!({"data_files": [{"export_url": "x"}]}).to_string(),
    );
    assert!(
        project
            .refusal(&["manifest.json"])
            .contains("download the archives")
    );
}

#[test]
fn earlier_messages_are_read_in_order_wherever_a_request_would_end() {
    let project = Project::new();
    project.add_chat(127..200);
    project.add_chat(300..310);
    assert_eq!(project.add_chat(0..320)[0], 237);
    assert_eq!(project.spoken("whatsapp/a"), numbered(0..320));
    assert_eq!(project.add_chat(0..320), [0, 0, 320]);
}

#[test]
fn forgotten_messages_are_not_taken_for_earlier_ones() {
    let project = Project::new();
    project.add_chat(0..220);
    let filter = "property.engram.position < 200";
    project.json(&["forget", "s", "--filter", filter, "--yes"]);
    assert_eq!(project.add_chat(0..225), [5, 0, 20]);
    assert_eq!(project.spoken("whatsapp/a"), numbered(200..225));
}

#[test]
fn notices_and_placeholders_of_whatsapp_are_no_messages() {
    let project = Project::new();
    let chat = |stamp: &str, said: &[&str]| {
        let line = |it: &&str| match it.strip_prefix('^') {
            Some(it) => format!("^{stamp}{it}\n"),
            None => format!("{stamp}{it}\n"),
        };
        String::from_iter(said.iter().map(line)).replace('^', "\u{200e}")
    };
    let android = [
        "Messages and calls are end-to-end encrypted. Tap to learn more.",
        "Ann changed the subject to \"a: b\"",
        "Ann: <Media omitted>",
        "Ann: <Medien ausgeschlossen>\nAt the pier",
        "Ann: <メディアなし>",
        "Ann: IMG-20230513-WA0001.jpg (arquivo anexado)",
        "Ann: This message was deleted",
        "Ann: Noon <This message was edited>",
        "Ann: ^pasted <3",
        "Bob 6'2\": <grin>",
        "Ann: <call me now>",
        "Ann: <позвони>\nor write",
    ];
    project.write("a.txt", chat("13/05/2023, 09:15 - ", &android));
    assert_eq!(project.add(&["--messages", "a.txt"])["skipped"], 6);
    assert_eq!(
        project.spoken("whatsapp/a"),
        [
            "Ann: At the pier",
            "Ann: Noon",
            "Ann: pasted <3",
            "Bob 6'2\": <grin>",
            "Ann: <call me now>",
            "Ann: <позвони>\nor write"
        ]
    );
    let ios = [
        "Crew: ^Nachrichten und Anrufe sind Ende-zu-Ende-verschlüsselt.",
        "^Ann: ^Bild weggelassen",
        "^Ann: ^<Anhang: 00000012-PHOTO.jpg>",
        "^Ann: The mast ^image omitted",
        "Ann: Noon ^<Diese Nachricht wurde bearbeitet.>",
        "Ann: ^Standort: https://maps.example/?q=1,2",
        "Sami: \u{200f}مرحبا",
    ];
    project.write("Crew/_chat.txt", chat("[13.05.23, 09:15:00] ", &ios));
    assert_eq!(project.add(&["--messages", "Crew"])["skipped"], 3);
    assert_eq!(
        project.spoken("whatsapp/Crew"),
        [
            "Ann: The mast",
            "Ann: Noon",
            "Ann: Standort: https://maps.example/?q=1,2",
            "Sami: مرحبا"
        ]
    );
    let arabic = [
        "Sami: ^تم حذف هذه الرسالة.",
        "^Sami:  ^<المُرفق: 00000035-PHOTO.jpg>",
        "Sami: مرحبا",
    ];
    let arabic = chat("[27/3/2022, 21:41:55] ", &arabic);
    project.write("Sami.txt", arabic.replace('\u{200e}', "\u{200f}"));
    project.import(&["Sami.txt"]);
    assert_eq!(project.spoken("whatsapp/Sami"), ["Sami: مرحبا"]);
}

#[test]
fn a_renamed_contact_keeps_the_stored_messages_and_the_session() {
    let project = Project::new();
    let export = |name: &str, count: usize| {
        let said = [
            ("Ann", "Hi"),
            (name, "Hi"),
            (name, "ok"),
            (name, "ok"),
            ("Ann", "Noon?"),
            (name, "Yes"),
        ];
        let lines = said[..count]
            .iter()
            .map(|(who, text)| format!("13/05/2023, 09:15 - {who}: {text}\n"));
        let file = format!("WhatsApp Chat with {name}.txt");
        project.write(&file, String::from_iter(lines));
        file
    };
    assert_eq!(project.import(&[&export("Bob", 5)]), [5, 0, 0]);
    let renamed = export("Robert", 6);
    assert_eq!(project.import(&[&renamed]), [1, 3, 2]);
    assert_eq!(project.import(&[&renamed]), [0, 0, 6]);
    assert_eq!(
        project.import(&[&renamed, "--timezone", "Europe/Oslo"]),
        [0, 6, 0]
    );
    assert_eq!(
        project.import(&[&renamed, "--session", "whatsapp/Bob"]),
        [0, 6, 0]
    );
    assert_eq!(
        project.spoken("whatsapp/Bob"),
        [
            "Ann: Hi",
            "Robert: Hi",
            "Robert: ok",
            "Robert: ok",
            "Ann: Noon?",
            "Robert: Yes"
        ]
    );
    // Another chat may begin alike.
    assert_eq!(project.import(&[&export("Cleo", 3)]), [3, 0, 0]);
    assert_eq!(project.spoken("whatsapp/Cleo").len(), 3);
}

#[test]
fn a_forgotten_message_stays_forgotten_when_its_speaker_is_renamed() {
    let project = Project::with_partitions();
    let said = ["Ann: Hi", "Bob: My pin is 12", "Ann: ok", "Bob: It is 34"];
    let chat = String::from_iter(said.map(|it| format!("13/05/2023, 09:15 - {it}\n")));
    project.write("a.txt", &chat);
    project.import(&["a.txt"]);
    let filter = "property.engram.speaker = 'Bob'";
    project.json(&["forget", "s", "--filter", filter, "--yes"]);
    project.write(
        "a.txt",
        chat.replace("Bob", "Rob") + "13/05/2023, 09:16 - Rob: Bye",
    );
    for counts in [[1, 0, 2], [0, 0, 3]] {
        assert_eq!(project.import(&["a.txt"]), counts);
        assert_eq!(
            project.spoken("whatsapp/a"),
            ["Ann: Hi", "Ann: ok", "Rob: Bye"]
        );
    }
}

#[test]
fn a_file_that_may_join_several_exports_is_refused() {
    let project = Project::new();
    let [first, second, last] = [
        "13/05/2023, 09:10 - Bob: hi",
        "14/05/2023, 09:13 - Bob: two",
        "13/06/2023, 09:10 - Bob: bye",
    ];
    let ios = "[14/05/2023, 09:00:20] Ann: early\n[15/05/2023, 09:13:00] Ann: three";
    for (third, cause) in [
        ("6/1/23, 9:13 AM - Ann: June", "not written like"),
        ("6/1/23, 09:13 - Ann: June", "not written like"),
        ("6/1/2023, 9:13 AM - Ann: June", "not written like"),
        (ios, "also on line 4"),
        (first, "repeats a message"),
    ] {
        project.write("a.txt", [first, second, third, last].join("\n"));
        let refusal = project.refusal(&["a.txt"]);
        for part in ["line 3", cause, "a file of its own"] {
            assert!(refusal.contains(part), "{refusal}");
        }
    }
    // A marked quotation, text that was copied from the app, and a message that came late and twice.
    let pasted = "> [01.04.23, 10:00:00] Cleo: a\n[10:01, 01/04/2023] Cleo: b";
    let late = "13/05/2023, 09:10 - Ann: hi";
    project.write("a.txt", [first, second, pasted, late, late].join("\n"));
    assert_eq!(project.import(&["a.txt"]), [4, 0, 0]);
    let two = format!("Bob: two\n{pasted}");
    assert_eq!(
        project.spoken("whatsapp/a"),
        ["Bob: hi", &two, "Ann: hi", "Ann: hi"]
    );
}

#[test]
fn no_text_of_whatsapp_replaces_another() {
    let project = Project::with_partitions();
    let (hi, ok) = ("10 - Bob: hi", "13 - Bob: ok");
    let (code, milk) = ("12 - Ann: code 4711", "12 - Ann: bring milk");
    let edited = "12 - Ann: bring milk <This message was edited>";
    let cases: [[&[&str]; 2]; 5] = [
        [&[code], &[edited, ok]],
        [&[hi, code], &[hi, milk, ok]],
        [&[hi, code, ok], &[hi, edited, ok]],
        [
            &[hi, "12 - Cleo: iban 123", ok],
            &[hi, "12 - Dan: lunch?", ok],
        ],
        [&[edited], &["12 - Ann: and eggs", ok]],
    ];
    for (number, exports) in cases.iter().enumerate() {
        let file = format!("{number}.txt");
        let session = format!("chat{number}");
        for export in exports.iter().chain(exports) {
            let lines = export.iter().map(|it| format!("13/05/2023, 09:{it}\n"));
            project.write(&file, String::from_iter(lines));
            assert_eq!(project.import(&[&file, "--session", &session])[1], 0);
        }
        let mut lines = exports.concat();
        lines.sort_by_key(|it| &it[..2]);
        lines.dedup();
        let said = lines
            .iter()
            .map(|it| it[5..].trim_end_matches(" <This message was edited>"));
        assert_eq!(project.spoken(&session), Vec::from_iter(said));
    }
    assert_eq!(project.list("property.edited = true").len(), 3);

    // Exports that meet within a minute.
    for numbers in [7..20, 0..8, 22..30, 15..22] {
        project.add_chat(numbers);
    }
    assert_eq!(project.spoken("whatsapp/a").len(), 30);
}

/// A conversation of each product, in which `a1b` is a regenerated answer, and `u3` returns to the first one.
fn branching(count: usize) -> String {
    let turns = [
        ("u1", "root"),
        ("a1", "u1"),
        ("u2", "a1"),
        ("a2", "u2"),
        ("a1b", "u1"),
        ("u3", "a2"),
    ];
    let (mut mapping, mut messages) = (json!({}), Vec::new());
    for (minute, (text, parent)) in (1..).zip(&turns[..count]) {
        let content = json!({"content_type": "text", "parts": [text]});
        let message = json!({"author": {"role": "user"}, "create_time": MAY_8 + 60 * minute, "content": content});
        mapping[*text] = json!({"parent": parent, "message": message});
        let time = format!("2023-05-08T00:0{minute}:00Z");
        messages.push(json!({"uuid": text, "parent_message_uuid": parent, "sender": "human", "created_at": time, "text": text}));
    }
    let current = turns[count - 1].0;
    json!([{"id": "c", "current_node": current, "mapping": mapping}, {"uuid": "c", "chat_messages": messages}]).to_string()
}

#[test]
fn chatgpt_and_claude_lose_no_turn_when_the_current_branch_changes() {
    let check = |project: &Project, counts: &[usize], expected: &str| {
        for count in counts {
            project.write("conversations.json", branching(*count));
            project.import(&["conversations.json"]);
        }
        for session in ["chatgpt/c", "claude/c"] {
            let spoken = project.spoken(session).concat().replace(':', "");
            assert_eq!(spoken.trim(), expected, "{session} after {counts:?}");
        }
    };
    let project = Project::with_partitions();
    check(&project, &[4, 5, 6], "u1 a1 u2 a2 a1b u3");
    let filter = format!("property.engram.time = {}", (MAY_8 + 3 * 60) * 1_000);
    project.json(&["forget", "s", "--filter", &filter, "--yes"]);
    check(&project, &[5, 6], "u1 a1 a2 a1b u3");

    let project = Project::new();
    check(&project, &[6], "u1 a1 u2 a2 u3");
    check(&project, &[5, 6], "u1 a1 u2 a2 a1b u3");
    check(&Project::new(), &[5, 6], "u1 a1 u2 a2 a1b u3");
}
