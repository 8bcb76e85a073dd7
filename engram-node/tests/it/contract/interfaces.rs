//! The interfaces of each release, as lists of facts in `golden/VERSION/interfaces`. Every fact must
//! still hold; new ones may be added.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use prost_types::field_descriptor_proto::{Label, Type};
use prost_types::{DescriptorProto, FileDescriptorProto};

use crate::contract::surface::source::{self, SourceFile};
use crate::contract::surface::{commands, configuration, errors, grpc, metrics};
use crate::contract::{frozen, read};

type Facts = BTreeSet<String>;

fn current() -> [(&'static str, Facts); 5] {
    let sources = source::files();
    [
        ("grpc", grpc::facts(&grpc::descriptor())),
        ("commands", commands::facts(engram_node::cli::definition())),
        ("configuration", configuration::keys()),
        ("metrics", metrics::facts(&sources)),
        ("errors", errors::codes(&sources).into_keys().collect()),
    ]
}

/// Writes the lists of the current version into `release`.
pub fn write(release: &Path) {
    let directory = release.join("interfaces");
    fs::create_dir_all(&directory).expect("created");
    for (name, facts) in current() {
        let lines: String = facts.into_iter().map(|fact| fact + "\n").collect();
        fs::write(directory.join(format!("{name}.txt")), lines).expect("written");
    }
}

/// What `current` breaks of the list `name` of `release`.
fn breaks(release: &Path, name: &str, current: &Facts) -> Vec<String> {
    let released = read(&release.join(format!("interfaces/{name}.txt")));
    let released: Facts = released.lines().map(str::to_owned).collect();
    assert!(!released.is_empty());
    // Requirements work the other way round: one may be dropped, but not added to a released command.
    let lost = released
        .difference(current)
        .filter(|fact| !fact.contains(commands::REQUIRES));
    let added = current.difference(&released).filter(|fact| {
        let requirement = fact.split_once(commands::REQUIRES);
        requirement.is_some_and(|(command, _)| released.contains(command))
    });
    let lost = lost.map(|fact| format!("lost: {fact}"));
    lost.chain(added.map(|fact| format!("new: {fact}")))
        .collect()
}

#[test]
fn released_interfaces_are_kept() {
    let mut broken = Vec::new();
    for (name, facts) in current() {
        for release in frozen::releases() {
            let version = release.file_name().expect("a name").display();
            let found = breaks(&release, name, &facts);
            broken.extend(found.iter().map(|it| format!("{version} {name}: {it}")));
        }
    }
    assert!(
        broken.is_empty(),
        "These changes break released programs or scripts. Keep the old form beside the new one \
         (docs/reference/compatibility.md); do not edit the lists.\n{}",
        broken.join("\n")
    );
}

fn breaks_of_0_1(name: &str, current: &Facts) -> Vec<String> {
    breaks(&frozen::release("0.1.0"), name, current)
}

#[test]
fn a_removed_renumbered_or_retyped_part_of_the_api_is_reported() {
    fn seed(file: &mut FileDescriptorProto) -> &mut DescriptorProto {
        let mut messages = file.message_type.iter_mut();
        messages.find(|it| it.name() == "Seed").expect("a message")
    }
    let after = |change: fn(&mut FileDescriptorProto)| {
        let mut file = grpc::descriptor();
        change(&mut file);
        breaks_of_0_1("grpc", &grpc::facts(&file))
    };
    let id = ["lost: field Seed.id = 1: string"];
    assert_eq!(after(|file| drop(seed(file).field.remove(0))), id);
    assert_eq!(after(|file| seed(file).field[0].number = Some(9)), id);
    assert_eq!(
        after(|file| seed(file).field[0].name = Some("key".into())),
        id
    );
    assert_eq!(after(|file| seed(file).field[0].set_type(Type::Bytes)), id);
    assert_eq!(
        after(|file| seed(file).field[0].set_label(Label::Repeated)),
        id
    );
    assert_eq!(
        after(|file| file.enum_type[0].value[1].number = Some(9)).len(),
        1
    );
    assert_eq!(
        after(|file| drop(file.service[0].method.remove(0))).len(),
        1
    );
    assert_eq!(
        after(|file| file.service[0].method[0].server_streaming = Some(true)).len(),
        1
    );
}

/// The methods that the services of `release` have gained.
fn methods_added(release: &Path, file: &FileDescriptorProto) -> Vec<String> {
    let released = read(&release.join("interfaces/grpc.txt"));
    let released: BTreeSet<&str> = released.lines().filter_map(method_of).collect();
    let services: BTreeSet<&str> = released.iter().map(|it| service_of(it)).collect();
    let facts = grpc::facts(file);
    let methods = facts.iter().filter_map(|fact| method_of(fact));
    let added = methods.filter(|it| services.contains(service_of(it)) && !released.contains(*it));
    added.map(str::to_owned).collect()
}

/// `Service.Method`, if the fact is about one.
fn method_of(fact: &str) -> Option<&str> {
    Some(fact.strip_prefix("rpc ")?.split_once('(')?.0)
}

fn service_of(method: &str) -> &str {
    method.split_once('.').expect("a qualified name").0
}

#[test]
fn released_services_gain_no_method() {
    for release in frozen::releases() {
        let added = methods_added(&release, &grpc::descriptor());
        assert!(
            added.is_empty(),
            "These methods break Rust programs that implement the traits of their services. Move \
             them to a service that {} does not have: {added:?}",
            release.display()
        );
    }
}

#[test]
fn a_method_added_to_a_released_service_is_reported() {
    let after = |version: &str, service: &str| {
        let mut file = grpc::descriptor();
        let mut services = file.service.iter_mut();
        let service = services.find(|it| it.name() == service);
        service.expect("a service").method[0].name = Some("Added".into());
        methods_added(&frozen::release(version), &file)
    };
    assert_eq!(after("0.1.0", "Spaces"), ["Spaces.Added"]);
    assert!(after("0.1.0", "Tenancy").is_empty());
    assert_eq!(after("0.2.0", "Tenancy"), ["Tenancy.Added"]);
}

/// Programs write these as struct literals in full: all messages of 0.2, and `ErrorDetail` of 0.1.
#[test]
fn released_messages_gain_no_field() {
    let facts = grpc::facts(&grpc::descriptor());
    for release in frozen::releases() {
        let released = read(&release.join("interfaces/grpc.txt"));
        let released: BTreeSet<&str> = released.lines().collect();
        let is_closed = |fact: &str| {
            let field = fact.strip_prefix("field ")?.split_once(" = ")?.0;
            let message = field.rsplit_once('.')?.0;
            let is_promised = message == "ErrorDetail" || release != frozen::release("0.1.0");
            Some(is_promised && released.contains(format!("message {message}").as_str()))
        };
        let added = facts.iter().filter(|it| !released.contains(it.as_str()));
        let added = Vec::from_iter(added.filter(|it| is_closed(it) == Some(true)));
        assert!(
            added.is_empty(),
            "These fields break Rust programs that were written for {}. Put them in a new \
             message: {added:?}",
            release.display()
        );
    }
}

#[test]
fn a_changed_flag_variable_value_or_position_is_reported() {
    let reports = |command: &str, id: &str, change: fn(clap::Arg) -> clap::Arg, expected: &str| {
        let changed =
            engram_node::cli::definition().mut_subcommand(command, |it| it.mut_arg(id, change));
        let found = breaks_of_0_1("commands", &commands::facts(changed));
        assert!(
            found.iter().any(|it| it == expected),
            "{expected}: {found:?}"
        );
    };
    reports(
        "get",
        "stale",
        |it| it.long("old"),
        "lost: engram get --stale is a switch",
    );
    reports(
        "get",
        "output",
        |it| it.short('O'),
        "lost: engram get --output is also -o",
    );
    reports(
        "start",
        "zone",
        |it| it.env("ZONE"),
        "lost: engram start --zone reads ENGRAM_ZONE",
    );
    reports(
        "start",
        "zone",
        |it| it.required(true),
        "new: engram start requires --zone",
    );
    reports(
        "start",
        "log_format",
        |it| it.value_parser(["text"]),
        "lost: engram start --log-format accepts json",
    );
    // `mut_arg` moves the argument to the end, so this swaps the two ids.
    reports(
        "path",
        "from",
        |it| it,
        "lost: engram path <2:from> takes a value",
    );
}

#[test]
fn a_removed_configuration_key_is_reported() {
    let mut keys = configuration::keys();
    keys.remove("limits.request_timeout_millis");
    keys.insert("request_timeout_millis".to_owned());
    assert_eq!(
        breaks_of_0_1("configuration", &keys),
        ["lost: limits.request_timeout_millis"]
    );
}

fn sources_with(old: &str, new: &str) -> Vec<SourceFile> {
    let mut sources = source::files();
    for file in &mut sources {
        file.text = file.text.replace(old, new);
    }
    sources
}

#[test]
fn a_renamed_or_retyped_metric_or_label_is_reported() {
    let after = |old, new| breaks_of_0_1("metrics", &metrics::facts(&sources_with(old, new)));
    let ready = ["lost: engram_ready is a gauge"];
    assert_eq!(after("\"engram_ready\"", "\"engram_up\""), ready);
    assert_eq!(
        after("gauge!(\"engram_ready\"", "counter!(\"engram_ready\""),
        ready
    );
    assert!(
        after("\"clock\" =>", "\"kind\" =>")
            .contains(&"lost: engram_clock_alarms_total has the label clock".to_owned())
    );
}

#[test]
fn a_renamed_error_code_is_reported() {
    let codes = errors::codes(&sources_with("\"ZERO_VECTOR\"", "\"NULL_VECTOR\""));
    assert_eq!(
        breaks_of_0_1("errors", &codes.into_keys().collect()),
        ["lost: ZERO_VECTOR"]
    );
}
