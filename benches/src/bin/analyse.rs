//! Reads one JSON string per line, and writes its keyword tokens as one JSON list per line.

use std::io::{BufWriter, Write as _, stdin, stdout};

use engram_core::text::tokens;

fn main() -> anyhow::Result<()> {
    let mut output = BufWriter::new(stdout().lock());
    for line in stdin().lines() {
        let text: String = serde_json::from_str(&line?)?;
        writeln!(output, "{}", serde_json::to_string(&tokens(&text))?)?;
    }
    Ok(output.flush()?)
}
