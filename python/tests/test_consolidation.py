"""Consolidation and the refractory period, through both clients."""

from datetime import timedelta

import pytest

import engram_graph as eg


async def test_episodes_become_a_semantic_memory(database, space_name):
    space = await database.space(space_name, create=True, dimension=2, keywords=True)
    for id, embedding, user in [("a", [1, 0], 1), ("b", [1, 0.1], 1), ("c", [1, 0], 2)]:
        await space.remember(f"tea {id}", id=id, embedding=embedding, properties={"user": user})
    [group] = (await space.consolidate(within="user", dry_run=True)).groups
    assert (group.episodes, await space.count()) == (["a", "b"], 3)
    done = await space.consolidate(within="user", summaries={group.id: "oolong"})
    assert (done.groups, done.summarized) == ([group], 1)
    [hit] = await space.search("oolong", mode="keyword", explain=True)
    assert (hit.id, hit.explanation.episodes) == (group.id, ["a", "b"])
    done = await space.consolidate(within="user", forget_older_than=timedelta(0))
    assert (done.groups, sorted(done.forgotten)) == ([], ["a", "b"])
    with pytest.raises(eg.InvalidError) as refusal:
        await space.consolidate(similarity=2)
    assert refusal.value.outcome is eg.Outcome.NOT_APPLIED

    await space.schedule_consolidation(timedelta(days=1), within="user")
    schedule = await space.consolidation_schedule()
    assert (schedule.every, schedule.within) == (timedelta(days=1), "user")
    await space.schedule_consolidation(None)
    assert await space.consolidation_schedule() is None


async def test_a_refractory_period_holds_across_spreads(database, space_name):
    period = timedelta(hours=1)
    space = await database.space(space_name, create=True, dimension=2, refractory=period)
    assert (await space.describe()).settings.refractory == period
    for id in "ab":
        await space.remember("", id=id)
    await space.associate("a", "b", "with")
    first, second = await space.spread("a"), await space.spread("a")
    assert (first.total, second.total, second.refractory) == (2, 1, 1)
    await space.set_refractory(None)
    assert (await space.spread("a")).total == 2
