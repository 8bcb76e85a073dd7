//! The bytes of a transaction across partitions, in the log and in its records. They must never change.

use super::prepared::{decide, prepare, transaction};
use super::support::{
    Driven, P, associate, dissociate, forget, id, out_edge, relation, remember, unit, write,
};
use crate::command::{
    Detach, EvidenceSums, Expected, IndexText, InternalCommand, Op, PutEdge, Remember,
    ReplaceEdges, RestoreEdge, RestoreMemory, Update,
};
use crate::keys;
use crate::storage::{Family, Reader as _};
use crate::text::MemoryText;
use crate::transaction::{ClaimVerdict, Claimed};
use crate::types::{EdgeContext, HashSlot, Hlc, PropertyValue, Sequence, Value, Values};

fn checksum(bytes: &[u8]) -> String {
    blake3::hash(bytes).to_hex()[..8].to_owned()
}

/// Fields of one type have different values, so that exchanging two changes the bytes.
fn every_operation() -> Vec<Op> {
    let values = || Values::from([("v".to_owned(), Value::Integer(3))]);
    let mut text = MemoryText::of("");
    text.analyser = 1;
    let memory = Remember {
        embedding_model: "model".into(),
        labels: ["label".to_owned()].into(),
        properties: [("p".to_owned(), PropertyValue::Boolean(true))].into(),
        edges: vec![out_edge("b", 0.5)],
        expected: Expected::Absent,
        values: values(),
        expires_at_millis: Some(4),
        ..remember("a", Some([1.0; 4]))
    };
    let mut update = Update::new(id("a"));
    update.expected = Expected::Version(Sequence(5));
    update.content = Some("content".into());
    update.embedding = Some(None);
    update.embedding_model = "model".into();
    update.clear_labels = true;
    update.remove_labels.insert("removed".into());
    update.add_labels.insert("added".into());
    update.unset_properties.insert("unset".into());
    update.set_properties = values();
    update.confidence = Some(unit(0.25));
    update.expires_at_millis = Some(Some(6));
    update.text = Some(text.clone());
    let restored = RestoreMemory {
        memory: memory.clone(),
        created: Hlc(7),
        updated: Hlc(8),
    };
    let edge = RestoreEdge {
        from: id("a"),
        to: id("b"),
        relation: relation("r"),
        evidence: EvidenceSums {
            sum_wc: 1,
            sum_c: 2,
            count: 3,
            newest: Hlc(4),
        },
    };
    let context = EdgeContext {
        sequence: Sequence(9),
        ..EdgeContext::default()
    };
    let mut purge = forget("a", context.clone());
    if let Op::Forget(forget) = &mut purge {
        forget.purge = true;
    }
    vec![
        Op::Remember(memory.clone()),
        purge,
        associate("a", "b", 0.5),
        dissociate("a", "b", context),
        Op::RestoreMemory(restored.clone()),
        Op::RestoreEdge(edge.clone()),
        Op::Update(update),
        Op::Expire(id("a")),
        Op::PutEdge(PutEdge {
            from: id("a"),
            edge: out_edge("b", 0.5),
            properties: values(),
            replace: true,
        }),
        Op::ReplaceEdges(ReplaceEdges {
            from: id("a"),
            source: "source".into(),
            edges: vec![(out_edge("b", 0.5), values())],
        }),
        Op::Detach(Detach {
            slot: HashSlot(2),
            targets: [id("b").hash()].into(),
            purge: true,
        }),
        Op::RestoreEdgeWithProperties(edge, values()),
        Op::RememberText(memory, text.clone()),
        Op::RestoreText(restored, text.clone()),
        Op::IndexText(IndexText::new(id("a"), Sequence(5), text)),
    ]
}

#[test]
fn commands_keep_their_bytes() {
    let (id, commit) = (transaction(100), true);
    let commands = [
        prepare(100, every_operation()).internal().unwrap().clone(),
        InternalCommand::Decide { id, commit },
        InternalCommand::Resolve { id, commit },
        InternalCommand::DeleteDecisions(vec![id]),
        InternalCommand::Claimed(Box::new(Claimed {
            reservation: id,
            verdicts: vec![ClaimVerdict {
                claim: 2,
                holder: Some("b".into()),
            }],
            write: write(3, Vec::new()).write().unwrap().clone(),
        })),
    ];
    let checksums = commands.map(|command| {
        let bytes = keys::encode(&command);
        assert_eq!(keys::decode::<InternalCommand>(&bytes).unwrap(), command);
        checksum(&bytes)
    });
    assert_eq!(
        checksums.join(" "),
        "4cfb528e 006ac398 0411cc09 0e1e2c4e 8368e0e9"
    );
}

/// A lock has its conflict keys, so this also pins how they are computed.
#[test]
fn records_keep_their_bytes() {
    let (mut driven, id) = (Driven::new(), transaction(100));
    let stored = |driven: &Driven, key: &[u8]| {
        checksum(&driven.storage.get(Family::Metadata, key).unwrap().unwrap())
    };
    let mut memory = remember("a", None);
    memory.labels.insert("label".into());
    memory
        .properties
        .insert("p".into(), PropertyValue::Number(1.5));
    let ops = vec![
        Op::Remember(memory),
        associate("a", "b", 0.5),
        forget("c", EdgeContext::default()),
    ];
    driven.apply(prepare(100, ops));
    let [lock, writes] =
        [keys::lock(P, id, 0), keys::prepared(P, id, 0)].map(|key| stored(&driven, &key));
    driven.apply(decide(100, true));
    let decision = stored(&driven, &keys::decision(P, id));
    assert_eq!(
        [lock, writes, decision].join(" "),
        "ebd1ef74 c05aee15 1d8b1ae6"
    );
}
