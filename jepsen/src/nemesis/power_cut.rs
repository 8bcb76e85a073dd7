//! A power cut: nodes die, and what they had not synced is lost or torn.
//!
//! Synced bytes are never touched, so every node must start again without a repair.

use std::fs::File;
use std::os::unix::fs::FileExt as _;

use anyhow::Result;

use super::{Context, Layer, Need, Nemesis, Proof, counted};
use crate::shim::{Shim, Tail, Word};

const SECTOR_BYTES: u64 = 512;
/// Syncs are this slow just before the cut, so that it finds writes in flight.
const SYNC_DELAY_MILLIS: i64 = 150;

/// Damages an unsynced tail, and returns the number of bytes that it took.
type Damage = fn(&Context<'_>, &File, &Tail) -> Result<u64>;

pub const LOST_WRITES: Nemesis = Nemesis {
    name: "lost-writes",
    summary: "power cut of all nodes or a minority; unsynced writes are lost",
    layer: Layer::Processes,
    needs: &[Need::Shim],
    inject: |context| Box::pin(cut(context, lose)),
};

pub const TORN_WRITES: Nemesis = Nemesis {
    name: "torn-writes",
    summary: "power cut; unsynced writes survive in part, with holes",
    layer: Layer::Processes,
    needs: &[Need::Shim],
    inject: |context| Box::pin(cut(context, tear)),
};

async fn cut(context: &Context<'_>, damage: Damage) -> Result<Proof> {
    let cluster = context.cluster;
    let victims = match context.round() % 3 {
        2 => context.minority(),
        _ => context.shuffled(),
    };
    context.begin(&format!("power cut of {}", cluster.names(&victims)));
    let shims = victims.iter().map(|slot| cluster.nodes[*slot].shim());
    let shims = shims.collect::<Result<Vec<_>>>()?;
    for shim in &shims {
        shim.set(Word::SyncDelayMillis, SYNC_DELAY_MILLIS)?;
    }
    cluster.sleep(context.unit / 4).await;
    cluster.kill(&victims)?;
    let mut taken = 0;
    for shim in shims {
        shim.set(Word::SyncDelayMillis, 0)?;
        taken += damage_tails(context, shim, damage)?;
    }
    cluster.sleep(context.unit / 4).await;
    cluster.start(&victims).await?;
    Ok(counted(&taken, "unsynced bytes destroyed"))
}

pub(super) fn damage_tails(context: &Context<'_>, shim: &Shim, damage: Damage) -> Result<u64> {
    let mut taken = 0;
    for tail in shim.unsynced()? {
        let file = File::options().write(true).open(&tail.path)?;
        taken += damage(context, &file, &tail)?;
    }
    shim.mark_synced()?;
    Ok(taken)
}

pub(super) fn lose(_: &Context<'_>, file: &File, tail: &Tail) -> Result<u64> {
    file.set_len(tail.synced)?;
    Ok(tail.length - tail.synced)
}

/// Keeps a random part of the tail. Half of the time one sector of that part never reached the disk.
fn tear(context: &Context<'_>, file: &File, tail: &Tail) -> Result<u64> {
    let kept = context.random(tail.synced..tail.length);
    file.set_len(kept)?;
    if kept == tail.synced || context.random(0..2) == 0 {
        return Ok(tail.length - kept);
    }
    let sector = context.random(tail.synced..kept) / SECTOR_BYTES * SECTOR_BYTES;
    let (start, end) = (sector.max(tail.synced), kept.min(sector + SECTOR_BYTES));
    file.write_all_at(&vec![0; (end - start) as usize], start)?;
    Ok(tail.length - kept + end - start)
}
