"""Waiting for purges, by the status that the replicas report."""

import time

from engram_graph._operations.base import DESCRIBE_SPACE, checked_timeout
from engram_graph._operations.history import History
from engram_graph._proto import engram_pb2 as pb
from engram_graph.errors import NotFoundError, UnavailableError

_PAUSE_FIRST_SECONDS = 0.05
_PAUSE_MAX_SECONDS = 1.0

_Goals = dict[int, int]
"""The last purge of each partition when its primary first answered."""


def _are_reached(goals: _Goals, space: pb.DescribeSpaceResponse) -> bool:
    are_reached = True
    for partition in space.partitions:
        replicas = partition.replicas
        last = max((it.purge_last for it in replicas), default=0)
        done = min((it.purge_done for it in replicas), default=0)
        if any(it.node == partition.primary and it.reachable and not it.stopped for it in replicas):
            goals.setdefault(partition.id, last)
        if partition.id not in goals or done < goals[partition.id]:
            are_reached = False
    return are_reached


class Purges(History):
    async def wait_for_purges(self, limit: float = 1800) -> bool:
        """Waits until earlier purges have left the files of every replica, also in the branches.

        Returns False if they have not after `limit` seconds, for example because a replica is
        down. The purges then go on.
        """
        end, pause = time.monotonic() + checked_timeout(limit), _PAUSE_FIRST_SECONDS
        awaited: dict[str, _Goals] | None = None
        while True:
            try:
                if awaited is None:
                    awaited = {name: {} for name in await self._family()}
                for name, goals in list(awaited.items()):
                    if await self._has_purged(name, goals):
                        del awaited[name]
                if not awaited:
                    return True
            except UnavailableError as error:
                if error.code == "DIRECTORY_GONE":
                    raise
            if (left := end - time.monotonic()) <= 0:
                return False
            await self._client.transport.sleep(min(pause, left))
            pause = min(pause * 1.25, _PAUSE_MAX_SECONDS)

    async def _family(self) -> list[str]:
        # It also makes each primary catch up with what was acknowledged.
        branches = (await self.describe_history()).branches
        return [self.name, *(self._beside(branch.name).name for branch in branches)]

    async def _has_purged(self, name: str, goals: _Goals) -> bool:
        request = pb.DescribeSpaceRequest(name=name)
        try:
            space = await self._client.call(DESCRIBE_SPACE, request, self._timeout)
        except NotFoundError:
            if name == self.name:
                raise
            # The purges of its parent wait for a dropped branch.
            return True
        return _are_reached(goals, space)
