//! `engram key`.

use clap::{Args, Subcommand, ValueEnum};
use engram_client::Outcome;
use engram_client::types as v1;
use engram_seams::Seams;
use engram_seams::time::timestamp;
use serde_json::{Value, json};

use crate::context::ClientArgs;
use crate::options::period::parse_millis;
use crate::terminal::failure::{Exit, Failure};
use crate::terminal::output::{Output, json_with, note, table};
use crate::terminal::text::shell_word;

#[derive(Clone, Debug, Args)]
pub struct KeyArgs {
    #[command(subcommand)]
    command: KeyCommand,
}

#[derive(Clone, Debug, Subcommand)]
enum KeyCommand {
    /// Create a key and print its secret, which is shown only once
    Create(CreateKeyArgs),
    /// List the keys
    List,
    /// Revoke a key; within 2 seconds no node accepts it, and its streams end
    Revoke {
        /// Name of the key
        name: String,
    },
}

#[derive(Clone, Debug, Args)]
struct CreateKeyArgs {
    /// Name of the key; appears in the audit log
    name: String,
    /// What the key may do in its spaces
    #[arg(long, value_enum)]
    role: Role,
    /// A space, or a prefix such as 'team-a/*'; '*' is all spaces; 'notes{ann}' is one scope; repeat for several
    #[arg(long = "space", value_name = "PATTERN", required = true)]
    spaces: Vec<String>,
    /// How long the key is valid, such as 90d [default: until it is revoked]
    #[arg(long, value_name = "TIME", value_parser = parse_lifetime)]
    expires: Option<u64>,
    /// Calls per second that each node accepts [default: no limit]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    rate: Option<u32>,
    /// Sync calls per second that each node accepts from one device [default: no limit]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    device_rate: Option<u32>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Role {
    /// Read memories and associations
    Read,
    /// Also change them
    Write,
    /// Also create, configure, back up and drop spaces; with '*', manage the cluster and its keys
    Admin,
}

fn parse_lifetime(text: &str) -> Result<u64, String> {
    match parse_millis(text)? {
        0 => Err("expected a duration of at least 1ms, such as 90d".into()),
        millis => Ok(millis),
    }
}

pub(crate) async fn run(
    args: &KeyArgs,
    client: &ClientArgs,
    seams: &Seams,
) -> Result<Exit, Failure> {
    let state_of = |key: &v1::ApiKey| state(key, seams.clock.wall_millis());
    match &args.command {
        KeyCommand::Create(args) => create(args, client).await?,
        KeyCommand::List => {
            let keys = client.connect()?.list_keys().await?;
            let value = json!({ "keys": Value::from_iter(keys.iter().map(|key| key_json(key, state_of(key)))) });
            client.output.print(&value, || match keys.is_empty() {
                true => {
                    "no keys; create one with: engram key create NAME --role ROLE --space PATTERN"
                        .to_owned()
                }
                false => table(
                    &[
                        "NAME",
                        "ROLE",
                        "SPACES",
                        ">RATE",
                        ">DEVICE RATE",
                        "EXPIRES",
                        "STATE",
                    ],
                    keys.iter().map(|key| row(key, state_of(key))),
                ),
            })?;
        }
        KeyCommand::Revoke { name } => {
            let key = client.connect()?.revoke_key(name).await?;
            let value = key_json(&key, state_of(&key));
            client
                .output
                .print(&value, || format!("revoked key {}", key.name))?;
        }
    }
    Ok(Exit::Ok)
}

async fn create(args: &CreateKeyArgs, client: &ClientArgs) -> Result<(), Failure> {
    let role = match args.role {
        Role::Read => v1::KeyRole::Read,
        Role::Write => v1::KeyRole::Write,
        Role::Admin => v1::KeyRole::Admin,
    };
    let request = v1::CreateKeyRequest {
        name: args.name.clone(),
        role: role.into(),
        spaces: args.spaces.clone(),
        rate: args.rate.unwrap_or(0),
        device_rate: args.device_rate.unwrap_or(0),
        lifetime_millis: args.expires.unwrap_or(0),
        secret: String::new(),
    };
    let created = client.connect()?.create_key(request).await;
    let created = created.map_err(|mut error| {
        if error.outcome == Outcome::Unknown {
            let name = shell_word(&args.name);
            error.hint =
                format!("the key may exist; run engram key revoke {name}, then create it again");
        }
        error
    })?;
    let mut value = key_json(&created.key.unwrap_or_default(), "active");
    value["secret"] = created.secret.as_str().into();
    client.output.print(&value, || created.secret.clone())?;
    if client.output != Output::Json {
        note(
            "Store this secret now: the cluster keeps only its hash. Clients take it as their token.",
        );
    }
    Ok(())
}

fn state(key: &v1::ApiKey, now_millis: u64) -> &'static str {
    if key.revoked_millis > 0 {
        "revoked"
    } else if (1..=now_millis).contains(&key.expires_millis) {
        "expired"
    } else {
        "active"
    }
}

fn role_name(key: &v1::ApiKey) -> &'static str {
    match key.role() {
        v1::KeyRole::Read => "read",
        v1::KeyRole::Write => "write",
        v1::KeyRole::Admin => "admin",
        v1::KeyRole::Unspecified => "unknown",
    }
}

fn key_json(key: &v1::ApiKey, state: &str) -> Value {
    json_with(key, json!({ "role": role_name(key), "state": state }))
}

fn row(key: &v1::ApiKey, state: &str) -> Vec<String> {
    let rate = |rate: u32| match rate {
        0 => "-".to_owned(),
        rate => format!("{rate}/s"),
    };
    let expires = match key.expires_millis {
        0 => "never".to_owned(),
        millis => timestamp(millis),
    };
    vec![
        key.name.clone(),
        role_name(key).to_owned(),
        key.spaces.join(" "),
        rate(key.rate),
        rate(key.device_rate),
        expires,
        state.to_owned(),
    ]
}
