use super::*;
use crate::checkpoint::{Garbage, Health, MemoryFiles, Target, Writer};
use crate::storage::{Batch, Durability, MemoryStorage, Storage as _};
use crate::transaction::{Lookup, ValueTest};
use crate::types::{Hlc, Memory, PropertyValue, Sequence, Value};

const P: PartitionId = PartitionId(1);

fn record(number: u8) -> MemoryRecord {
    let kind = format!("kind-{}", number % 7);
    let memory = Memory {
        id: MemoryId::new(format!("{{s{}}}m{number}", number % 3)).unwrap(),
        content: "content".into(),
        embedding_model: "model".into(),
        labels: ["All".to_owned()].into(),
        properties: [
            (
                "twice".to_owned(),
                PropertyValue::List(vec![kind.clone(); 2]),
            ),
            ("kind".to_owned(), PropertyValue::Text(kind)),
        ]
        .into(),
        confidence: Unit::ONE,
        version: Sequence(300),
        created: Hlc(1 << 40),
        updated: Hlc(1 << 50),
        values: [("n".to_owned(), Value::Integer(number.into()))].into(),
        expires_at_millis: (number < 30).then_some(number.into()),
    };
    MemoryRecord {
        memory,
        vector: Some(VectorId(number.into())),
        text: None,
    }
}

fn saved(index: &Attributes) -> (Attributes, Vec<u8>) {
    let (files, health) = (MemoryFiles::default(), Health::default());
    let mut writer = Writer::new(Target::new(&files, &health, &[]));
    index.save(&mut writer).unwrap();
    let loaded = Attributes::load(&mut writer.finish(Garbage::None).unwrap().reader()).unwrap();
    let bytes = files.contents().values().flatten().copied().collect();
    (loaded, bytes)
}

#[test]
fn a_bulk_build_equals_insertions_and_saves_each_hash_once() {
    let mut records = Vec::from_iter((0..100).map(record));
    records.sort_by_key(|it| it.memory.id.hash());
    let (storage, mut batch, mut inserted) =
        (MemoryStorage::new(), Batch::new(), Attributes::default());
    for record in &records {
        let hash = record.memory.id.hash();
        batch.put(Family::Memories, keys::memory(P, hash), record.encode());
        inserted.apply(&MemoryChange {
            hash,
            before: None,
            after: Some(Indexed::of(record)),
        });
    }
    storage.write(batch, Durability::Sync).unwrap();
    let built = Attributes::read(&storage, P).unwrap();
    let (loaded, bytes) = saved(&built);
    let lookup = Lookup {
        scope: Some("s1".into()),
        labels: vec!["All".into()],
        property: Some((
            "kind".into(),
            ValueTest::OneOf(vec![Value::Text("kind-3".into())]),
        )),
    };
    let expected = inserted.look_up(&lookup).unwrap();
    assert_eq!(expected.0.len(), 5);
    for index in [&built, &loaded] {
        assert_eq!(index.bytes(), inserted.bytes());
        assert_eq!(index.look_up(&lookup).unwrap(), expected);
        assert!(index.expired(25).eq(inserted.expired(25)));
        for MemoryRecord { memory, vector, .. } in &records {
            assert_eq!(index.id(memory.id.hash()).as_ref(), Some(&memory.id));
            assert_eq!(index.owner(vector.unwrap()), Some(memory.id.hash()));
        }
    }
    for hash in records.iter().map(|it| it.memory.id.hash().0) {
        assert_eq!(bytes.windows(16).filter(|it| *it == hash).count(), 1);
    }

    // A change of one property unpacks the chunks of its two values, and no others.
    let (mut changed, mut after) = (loaded.clone(), record(50));
    after.memory.values.insert("n".into(), Value::Integer(51));
    changed.apply(&MemoryChange {
        hash: after.memory.id.hash(),
        before: Some(Indexed::of(&record(50))),
        after: Some(Indexed::of(&after)),
    });
    assert!((1..200).contains(&(changed.resident_bytes() - loaded.resident_bytes())));
    assert!(Arc::ptr_eq(&changed.live, &loaded.live));
}

#[test]
fn hashes_keep_their_order_across_checkpoints() {
    let (mut index, mut hashes) = (Attributes::default(), std::collections::BTreeSet::new());
    // A number that comes again removes its memory.
    for number in (0..120).chain(100..120) {
        let (hash, indexed) = (
            record(number).memory.id.hash(),
            Indexed::of(&record(number)),
        );
        let is_new = !hashes.remove(&hash) && hashes.insert(hash);
        let [before, after] = [!is_new, is_new].map(|it| it.then(|| indexed.clone()));
        index.apply(&MemoryChange {
            hash,
            before,
            after,
        });
        if number % 10 == 0 {
            index = saved(&index).0;
        }
        assert_eq!(
            (index.row_of(hash).is_some(), index.len()),
            (is_new, hashes.len())
        );
        let later = hashes.iter().copied().filter(|it| *it > hash);
        assert!(
            index
                .in_order(Some(hash))
                .map(|row| index.hash(row))
                .eq(later)
        );
    }
}
