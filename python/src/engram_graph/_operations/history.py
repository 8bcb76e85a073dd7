"""The past of a space: its changes, tags and branches.

A past state is the space named SPACE:POINT, and a branch the space named SPACE@BRANCH.
"""

from collections.abc import AsyncGenerator
from typing import Self

from engram_graph._client.client import Rpc, Safety
from engram_graph._client.names import line_of, split_scope
from engram_graph._convert import point_text, retention_millis, retention_of, text_of, time_of
from engram_graph._operations.base import DROP_SPACE, SpaceBase
from engram_graph._operations.watch import AsyncWatch, change_of
from engram_graph._proto import engram_pb2 as pb
from engram_graph._proto import history_pb2 as api
from engram_graph.filters import expression
from engram_graph.types import Branch, Change, Filter, HistoryDescription, Point, Retention, Tag

VERSIONS_PER_PAGE = 1000

_CURSOR = Rpc("History/GetCursor", api.GetCursorResponse, Safety.READ)
_VERSIONS = Rpc("History/ListVersions", api.ListVersionsResponse, Safety.READ, 0.5)
_DESCRIBE = Rpc("History/DescribeHistory", api.DescribeHistoryResponse, Safety.READ)
_RETAIN = Rpc("History/SetRetention", api.SetRetentionResponse, Safety.REPEATABLE)
# A repetition could not tell its own tag or branch from another caller's.
_CREATE_TAG = Rpc("History/CreateTag", api.Tag, Safety.ONCE, 1.0)
_DROP_TAG = Rpc("History/DropTag", api.DropTagResponse, Safety.ONCE, 1.0)
_CREATE_BRANCH = Rpc("History/CreateBranch", api.Branch, Safety.ONCE, 1.0)


class History(SpaceBase):
    async def watch(
        self, since: Point | None = None, *, filter: Filter = None, with_embedding: bool = False
    ) -> AsyncWatch:
        """Starts to follow the changes after a point, or after now."""
        request = api.WatchRequest(
            space=self.name, filter=expression(filter), with_embedding=with_embedding
        )
        if since is not None:
            setattr(request, "from", point_text(since))
        return await AsyncWatch._start(self._client, request, self._timeout)

    async def cursor(self) -> str:
        """Returns the point after all that is acknowledged, or that of a past state."""
        request = api.GetCursorRequest(revision=self.name)
        return (await self._client.call(_CURSOR, request, self._timeout)).cursor

    def as_of(self, point: Point) -> Self:
        """Returns the space as it was at a tag, a cursor or a time. It refuses writes."""
        return self._beside(f"{line_of(self.name)}:{point_text(point)}")

    async def history(self, id: str) -> AsyncGenerator[Change, None]:
        """Yields the kept changes of one memory, the newest first."""
        request = api.ListVersionsRequest(
            space=self.name, id=text_of("the id", id), limit=VERSIONS_PER_PAGE
        )
        while True:
            page = await self._client.call(_VERSIONS, request, self._timeout)
            for change in page.changes:
                yield change_of(change)
            if not page.next_until:
                return
            request.until = page.next_until

    async def describe_history(self) -> HistoryDescription:
        """Returns what the history costs, and the tags and branches that pin it."""
        request = api.DescribeHistoryRequest(space=self.name)
        answer = await self._client.call(_DESCRIBE, request, self._timeout)
        return HistoryDescription(
            retention=retention_of(answer.retention_millis),
            changes=answer.changes,
            bytes=answer.bytes,
            oldest=time_of(answer.oldest_millis) if answer.oldest_millis else None,
            tags=[_tag_of(tag) for tag in answer.tags],
            branches=[_branch_of(branch) for branch in answer.branches],
            branch=_branch_of(answer.branch) if answer.HasField("branch") else None,
            merging_from=answer.merging_from,
        )

    async def set_history(self, retention: Retention) -> None:
        """Sets how long changes are kept: a timedelta, "forever", or None to delete the history."""
        request = api.SetRetentionRequest(retention_millis=retention_millis(retention))
        await self._write(_RETAIN, request)

    async def create_tag(self, name: str) -> Tag:
        """Names the newest state, or a past one, and keeps it readable."""
        request = api.CreateTagRequest(revision=self.name, name=text_of("the tag", name))
        return _tag_of(await self._client.call(_CREATE_TAG, request, self._timeout))

    async def drop_tag(self, name: str) -> None:
        """Drops a tag."""
        await self._write(_DROP_TAG, api.DropTagRequest(name=text_of("the tag", name)))

    async def tags(self) -> list[Tag]:
        """Returns the tags, the oldest first."""
        return (await self.describe_history()).tags

    async def create_branch(self, name: str) -> Self:
        """Forks the space, or a past state of it, and returns the branch. Nothing is copied."""
        request = api.CreateBranchRequest(revision=self.name, name=text_of("the branch", name))
        return self._named((await self._client.call(_CREATE_BRANCH, request, self._timeout)).name)

    def branch(self, name: str) -> Self:
        """Returns an existing branch, without a call."""
        prefix = line_of(self.name).partition("@")[0] + "@"
        return self._beside(prefix + text_of("the branch", name).removeprefix(prefix))

    async def drop_branch(self, name: str) -> None:
        """Deletes a branch and its changes."""
        request = pb.DropSpaceRequest(name=self.branch(name).name)
        await self._client.call(DROP_SPACE, request, self._timeout)

    async def branches(self) -> list[Branch]:
        """Returns the branches, and their branches, each after its parent."""
        return (await self.describe_history()).branches

    def _beside(self, revision: str) -> Self:
        return self._named(revision + split_scope(self.name)[1])


def _tag_of(source: api.Tag) -> Tag:
    return Tag(source.name, source.cursor, source.millis)


def _branch_of(source: api.Branch) -> Branch:
    return Branch(source.name, source.parent, source.cursor, source.millis)
