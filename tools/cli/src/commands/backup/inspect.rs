//! Prints the answers of `engram backup list` and `engram backup verify`.

use engram_backup::inspect::{self, Verified};
use engram_backup::{Identities, Inventory, Repository, SpaceEntry};
use serde_json::json;

use super::report::{add_inventory, history_note, manifest_json};
use super::with_credentials;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::{Output, table};
use crate::terminal::progress::{counted, thousands};

fn time_text(millis: u64) -> String {
    engram_types::time::format(i64::try_from(millis).unwrap_or(i64::MAX))
}

pub fn list(
    identities: &Identities,
    repository: &dyn Repository,
    output: Output,
) -> Result<Exit, Failure> {
    let listing = inspect::list(repository, identities)?;
    let (mut values, mut rows) = (Vec::new(), Vec::new());
    for (id, summary) in listing.backups {
        let summary = match summary {
            Ok(summary) => summary,
            Err(error) => {
                values.push(json!({ "id": id.as_str(), "error": error.to_string() }));
                rows.push(vec![id.to_string(), error.to_string()]);
                continue;
            }
        };
        let (bytes, new) = (summary.bytes, summary.new_bytes);
        let mut value = json!({ "id": id.as_str(), "started_millis": summary.started_millis });
        let mut cells = ["encrypted; needs --identity", "?", "?"].map(str::to_owned);
        // Only the start of an encrypted backup can be read without its identity.
        let mut finished = format!("after {}", time_text(summary.started_millis));
        if let Some(contents) = summary.contents {
            // The earliest time for which `restore --as-of` takes this backup.
            finished = time_text(contents.manifest.finished_millis);
            let spaces = &contents.manifest.spaces;
            let names = Vec::from_iter(spaces.iter().map(|space| space.name.as_str()));
            let note = if summary.is_encrypted {
                " (encrypted)"
            } else {
                ""
            };
            cells = [
                names.join(",") + &history_note(spaces) + note,
                thousands(spaces.iter().map(SpaceEntry::memories).sum::<u64>()),
                thousands(spaces.iter().map(SpaceEntry::edges).sum::<u64>()),
            ];
            value = manifest_json(&contents.manifest);
            add_inventory(&mut value, &Inventory::of(spaces.iter(), &contents.system));
        }
        rows.push(
            [
                &[id.to_string(), finished][..],
                &cells,
                &[thousands(bytes), thousands(new)],
            ]
            .concat(),
        );
        value["encrypted"] = json!(summary.is_encrypted);
        value["bytes"] = json!(bytes);
        value["new_bytes"] = json!(new);
        values.push(value);
    }
    let (mut value, gaps) = (json!({ "backups": values }), listing.gaps);
    let mut followed = String::new();
    if let Some([first, last]) = listing.followed {
        let listed = gaps
            .iter()
            .map(|[from, to]| json!({ "from_millis": from, "to_millis": to }));
        let listed = Vec::from_iter(listed);
        value["followed"] = json!({ "first_millis": first, "last_millis": last, "gaps": listed });
        let [first, last] = [first, last].map(time_text);
        followed = format!(
            "\n\nfollowed from {first} to {last}; engram restore PLACE --as-of TIME chooses a moment"
        );
        followed.extend(gaps.into_iter().map(|gap| {
            let [from, to] = gap.map(time_text);
            format!("\ngap: no moments between {from} and {to}")
        }));
    }
    let value = with_credentials(value, repository);
    output.print(&value, || {
        if rows.is_empty() {
            return "no backups yet; try: engram backup create PLACE".to_owned();
        }
        let headings = [
            "ID",
            "FINISHED",
            "SPACES",
            ">MEMORIES",
            ">ASSOCIATIONS",
            ">BYTES",
            ">NEW",
        ];
        table(&headings, rows) + &followed
    })?;
    Ok(Exit::Ok)
}

pub fn print_verified(
    verified: &Verified,
    repository: &dyn Repository,
    output: Output,
) -> Result<Exit, Failure> {
    let Verified {
        backups,
        chunks,
        bytes,
        damage,
        not_decrypted,
    } = verified;
    let listed = damage
        .iter()
        .map(|(what, why)| json!({ "what": what, "why": why }));
    let value = json!({
        "backups": backups,
        "chunks": chunks,
        "bytes": bytes,
        "damage": listed.collect::<Vec<_>>(),
        "not_decrypted": not_decrypted,
    });
    let value = with_credentials(value, repository);
    output.print(&value, || {
        let chunks = counted(*chunks as u64, "chunk", "chunks");
        let all = thousands(*bytes);
        let verdict = if damage.is_empty() {
            "intact"
        } else {
            "DAMAGED"
        };
        let mut lines = vec![format!(
            "{}, {chunks}, {all} bytes: {verdict}",
            counted(*backups as u64, "backup", "backups")
        )];
        lines.extend(damage.iter().map(|(what, why)| format!("{what}: {why}")));
        if !not_decrypted.is_empty() {
            lines.push(format!(
                "checked against their hashes only, since no --identity decrypts them: {}",
                not_decrypted.join(", ")
            ));
        }
        lines.join("\n")
    })?;
    Ok(Exit::answer(damage.is_empty()))
}
