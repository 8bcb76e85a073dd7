//! A copy of the columns answers as the records do, or its source says that it cannot continue it.

use super::*;
use crate::partition::{ColumnCopy, CopyBuilder, CopySource};

fn fetch(source: &CopySource<'_>) -> ColumnCopy {
    let mut builder = CopyBuilder::new(source.layout());
    while let Some(position) = builder.wanted() {
        builder.take(&source.page(position, 700));
    }
    builder.finish().unwrap()
}

#[test]
fn a_copy_follows_its_source() {
    // How often a copy was fetched, how often continued, and how often the unlogged changes did not fit one byte.
    let mut counts = [0, 0, 0];
    for seed in 0..cases(12).cases {
        let (mut world, mut copies) = (World::new(seed), BTreeMap::new());
        for step in 0..60 {
            let partitions = world.family.partitions.keys();
            let target = *partitions.choose(&mut world.random).unwrap();
            world.step(step, target);
            if world.random.random_bool(0.6) {
                continue;
            }
            let partition = world.family.get(target);
            partition.set_time(world.family.millis());
            let views = with_columns(partition);
            let source = views.tested.copy_source(|| world.random.random());
            let source = source.unwrap().unwrap();
            // The copy of a parent is offered to its branch, which has the same base and another log.
            let known = copies.remove(&target).or_else(|| copies.get(&P).cloned());
            let known = known.filter(|it: &ColumnCopy| source.lag(it.mark()).is_some());
            counts[usize::from(known.is_some())] += 1;
            let mut copy = known.unwrap_or_else(|| fetch(&source));
            loop {
                let within = |bytes| source.changes(copy.mark(), bytes).unwrap();
                counts[2] += usize::from(within(1).is_none());
                let changes = within(500).or_else(|| within(1 << 20));
                copy.advance(&changes.unwrap()).unwrap();
                if copy.is_whole() {
                    break;
                }
            }
            println!("seed {seed}, step {step}");
            let columns = copy.view(partition.config().decay, views.tested.summary().now_millis);
            views.check_columns(&columns);
            for node in columns.nodes(&[], None, usize::MAX) {
                let id = views.records.id(columns.hash(node)).unwrap();
                assert_eq!(copy.id(node), Some(id.as_str()));
            }
            copies.insert(target, copy);
        }
    }
    assert!(
        counts[0] > 12 && counts[1] > counts[0] && counts[2] > 0,
        "{counts:?}"
    );
}
