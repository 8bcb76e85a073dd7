//! Calls over HTTP/JSON, as plain as curl's.

use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;

use crate::conformance::door::Refusal;

pub async fn call(address: &str, method: &str, request: &Value) -> Result<Value, Refusal> {
    let (address, body) = (address.trim_start_matches("http://"), request.to_string());
    // An HTTP/1.0 reply is not chunked, and ends with the connection.
    let request = format!(
        "POST /engram.v1.{method} HTTP/1.0\r\nhost: {address}\r\ncontent-type: application/json\r\n\
         content-length: {}\r\n\r\n{body}",
        body.len()
    );
    let mut stream = TcpStream::connect(address).await.expect("a connection");
    stream.write_all(request.as_bytes()).await.expect("sent");
    let (mut stream, mut reply) = (BufReader::new(stream), String::new());
    // A watch has no end: it is read up to its first changes.
    let is_watched = |reply: &str| method == "History/Watch" && reply.contains(r#""changes":[{"#);
    while !is_watched(&reply) && stream.read_line(&mut reply).await.expect("a reply") > 0 {}
    let (head, body) = reply.split_once("\r\n\r\n").expect("a head and a body");
    let parse = |line| serde_json::from_str(line).expect("JSON");
    let answer = body.lines().map(parse).fold(Value::Null, merged);
    let Some(error) = answer.get("error") else {
        assert_eq!(head.split(' ').nth(1), Some("200"), "{reply}");
        return Ok(answer);
    };
    let text = |key: &str| error[key].as_str().expect("a text").to_owned();
    Err(Refusal {
        code: text("code"),
        message: text("message"),
        is_not_applied: error["outcome"] == "not_applied",
    })
}

/// The last message of a stream, with the memories and differences of all messages.
fn merged(mut earlier: Value, mut message: Value) -> Value {
    for key in ["memories", "differences"] {
        if let (Some(Value::Array(items)), Some(Value::Array(all))) =
            (earlier.get_mut(key), message.get_mut(key))
        {
            all.append(items);
        }
    }
    message
}
