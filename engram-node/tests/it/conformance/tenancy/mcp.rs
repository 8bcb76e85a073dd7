//! `engram mcp` with a key: every tool that it lists, with arguments made from the tool's schema.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::process::{Child, ChildStdout, Command, Stdio};

use serde_json::{Value, json};

use super::{FOREIGN, HIDDEN};

pub struct Session {
    process: Child,
    replies: BufReader<ChildStdout>,
    requests: u64,
}

impl Drop for Session {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn example(schema: &Value) -> Value {
    match schema["type"].as_str() {
        Some("array") => json!([example(&schema["items"])]),
        Some("object") => {
            let required = schema["required"].as_array().into_iter().flatten();
            // `code_impact` needs one of two optional arguments.
            let symbol = schema["properties"].get("symbol").map(|_| "symbol");
            let names = required.filter_map(Value::as_str).chain(symbol);
            Value::from_iter(names.map(|name| (name, example(&schema["properties"][name]))))
        }
        _ => json!("m"),
    }
}

impl Session {
    /// Fails with what the server wrote to standard error before it ended.
    pub fn start(address: &str, secret: Option<&str>, options: &[&str]) -> Result<Self, String> {
        let mut command = Command::new(env!("CARGO_BIN_EXE_engram"));
        command
            .env_clear()
            .envs(secret.map(|it| ("ENGRAM_TOKEN", it)));
        command
            .args(["mcp", "--endpoint", address, "--deadline", "60s"])
            .args(options);
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let mut process = command.spawn().expect("it runs");
        let replies = BufReader::new(process.stdout.take().expect("a pipe"));
        let mut session = Self {
            process,
            replies,
            requests: 0,
        };
        let hello = json!({ "protocolVersion": "2025-06-18", "capabilities": {}, "clientInfo": { "name": "test", "version": "1" } });
        if session.request("initialize", &hello).is_none() {
            let (mut said, errors) = (String::new(), session.process.stderr.as_mut());
            errors
                .expect("a pipe")
                .read_to_string(&mut said)
                .expect("text");
            return Err(said);
        }
        session.send(&json!({ "jsonrpc": "2.0", "method": "notifications/initialized" }));
        Ok(session)
    }

    fn send(&mut self, message: &Value) {
        // A server that has ended is noticed when its answer is read.
        let _ = writeln!(self.process.stdin.as_mut().expect("a pipe"), "{message}");
    }

    fn request(&mut self, method: &str, params: &Value) -> Option<Value> {
        self.requests += 1;
        let id = self.requests;
        self.send(&json!({ "jsonrpc": "2.0", "id": id, "method": method, "params": params }));
        let lines = (&mut self.replies).lines().map_while(Result::ok);
        let mut messages = lines.map(|line| serde_json::from_str::<Value>(&line).expect("JSON"));
        messages.find(|message| message["id"] == id)
    }

    pub fn call(&mut self, tool: &str, arguments: &Value) -> String {
        let params = json!({ "name": tool, "arguments": arguments });
        self.request("tools/call", &params)
            .expect("an answer")
            .to_string()
    }

    /// Each tool's name, whether it was aimed at `space`, and its answer.
    fn call_every_tool(&mut self, space: &str) -> Vec<(String, bool, String)> {
        let listed = self.request("tools/list", &json!({})).expect("an answer");
        let tools = listed["result"]["tools"].as_array().expect("tools");
        assert!(!tools.is_empty());
        let call = |tool: &Value| {
            let (name, schema) = (tool["name"].as_str().expect("a name"), &tool["inputSchema"]);
            let mut arguments = example(schema);
            let takes_space = schema["properties"].get("space").is_some();
            if takes_space {
                arguments["space"] = space.into();
            }
            (
                name.to_owned(),
                takes_space || name.starts_with("code_"),
                self.call(name, &arguments),
            )
        };
        tools.iter().map(call).collect()
    }

    pub fn every_tool_fails(&mut self, space: &str, code: &str) {
        let mut answers = self.call_every_tool(space);
        let graph = self.request(
            "resources/read",
            &json!({ "uri": "memory://knowledge-graph" }),
        );
        answers.push((
            "the graph".into(),
            false,
            graph.expect("an answer").to_string(),
        ));
        answers.retain(|(_, _, answer)| !answer.contains(code));
        assert_eq!(answers, []);
    }
}

pub fn another_tenant_learns_nothing(address: &str, secret: &str) {
    let said = Session::start(address, Some(secret), &["--space", FOREIGN]).err();
    assert!(
        said.as_ref()
            .is_some_and(|it| it.contains("SPACE_FORBIDDEN")),
        "{said:?}"
    );
    let options = ["--embedder", "none", "--code", FOREIGN];
    let mut session = Session::start(address, Some(secret), &options).expect("it starts");
    let mut answers = session.call_every_tool(FOREIGN);
    answers.retain(|(_, is_aimed, answer)| {
        // The server looks a `space` argument up in the listing, and suggests the names that it found.
        let is_unlisted = answer.contains("no such space") && !answer.contains("team-b");
        answer.contains(HIDDEN) || *is_aimed != (is_unlisted || answer.contains("SPACE_FORBIDDEN"))
    });
    assert_eq!(answers, []);
}
