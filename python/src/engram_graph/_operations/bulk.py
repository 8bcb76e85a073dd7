"""Writes and reads of many memories and associations."""

from collections.abc import AsyncGenerator, Callable, Iterable, Iterator
from contextlib import aclosing

from engram_graph._client import blocks
from engram_graph._client.client import Rpc, Safety
from engram_graph._convert import edge_of, memory_of
from engram_graph._operations.base import SpaceBase
from engram_graph._operations.batches import (
    Batch,
    EdgeLike,
    Embeddings,
    MemoryLike,
    edge_batches,
    memory_batches,
)
from engram_graph._operations.importer import STALL_SECONDS, Importer
from engram_graph._operations.progress import progress_bar
from engram_graph._proto import engram_pb2 as pb
from engram_graph.errors import EngramError, Outcome, RejectedError
from engram_graph.types import BulkReport, Edge, Memory, Rejection

_IMPORT_EDGES = Rpc("Edits/ImportEdges", pb.ImportAck, Safety.REPEATABLE, 0.5)


class Bulk(SpaceBase):
    async def remember_many(
        self,
        memories: Iterable[MemoryLike],
        *,
        embeddings: Embeddings | None = None,
        progress: bool | None = None,
    ) -> BulkReport:
        """Streams memories, or dictionaries with their fields. Row i of `embeddings` is for item i.

        If some are refused, the others are stored, and RejectedError lists the refused ones.
        """
        report = BulkReport()
        has_embedder = embeddings is None and bool((await self.describe()).settings.embedder)
        batches = memory_batches(memories, embeddings, report.rejected, has_embedder=has_embedder)
        with progress_bar(progress, self.name, "memories", memories) as advance:
            return await self._import(batches, report, advance)

    async def associate_many(
        self, edges: Iterable[EdgeLike], *, replace: bool = False, progress: bool | None = None
    ) -> BulkReport:
        """Streams edges, dictionaries with their fields, or (from, to, relation[, weight]).

        Each adds evidence, or with `replace` replaces the association. If some are refused, the
        others are stored, and RejectedError lists the refused ones.
        """
        report = BulkReport()
        batches = edge_batches(edges, report.rejected, replace=replace)
        with progress_bar(progress, self.name, "edges", edges) as advance:
            return await self._import(batches, report, advance)

    async def _import(
        self, batches: Iterator[Batch], report: BulkReport, advance: Callable[[int], object]
    ) -> BulkReport:
        def acknowledged(batch: Batch, ack: pb.ImportAck) -> None:
            # An edge with much evidence is several items of a batch.
            refused = {batch.positions[it.position]: it for it in ack.rejected}
            items = len(set(batch.positions))
            report.rejected += [Rejection(at, it.code, it.reason) for at, it in refused.items()]
            report.memories += ack.memories
            report.edges += items - len(refused) if batch.message.edges else 0
            report.truncated += ack.truncated
            advance(items)

        blocks.refuse_write(self._client, self.name)
        importer = Importer(self._client, self.name, self._timeout, acknowledged)
        begun = 0
        try:
            for batch in batches:
                begun += 1
                if isinstance(batch.message, pb.ImportBatch):
                    await importer.send(batch)
                else:
                    request = batch.message
                    ack = await self._write(_IMPORT_EDGES, request, least_timeout=STALL_SECONDS)
                    acknowledged(batch, ack)
            await importer.finish()
        except BaseException as error:
            stored = report.memories + report.edges
            if (
                stored
                and importer.is_settled
                and isinstance(error, EngramError)
                and (error.code, error.outcome) == ("QUOTA_EXCEEDED", Outcome.NOT_APPLIED)
            ):
                error.add_note(f"{stored} items were stored, and no later ones.")
                error.outcome = Outcome.PARTIAL
            elif begun:
                error.add_note(f"{stored} items were acknowledged; others may have been stored.")
                # These end the stream, so without an acknowledgement nothing was stored. An only
                # batch has the outcome that its error gives.
                is_refused = isinstance(error, EngramError) and (
                    error.code in _REFUSALS or (begun == 1 and not error.retryable)
                )
                if isinstance(error, EngramError) and (stored or not is_refused):
                    error.outcome = Outcome.UNKNOWN
            raise
        finally:
            importer.close()
        if report.rejected:
            report.rejected.sort(key=lambda rejection: rejection.position)
            raise RejectedError(report)
        return report

    async def export(
        self,
        *,
        memories: bool = True,
        edges: bool = True,
        with_embedding: bool = True,
        dangling_edges: bool = False,
    ) -> AsyncGenerator[Memory | Edge, None]:
        """Yields the memories and associations of the space. The timeout applies to each batch.

        `dangling_edges` includes associations whose target does not exist.
        All items are of one moment. If the nodes lose it, an error with the code `SNAPSHOT_LOST`
        ends the export.
        """
        request = pb.ExportRequest(
            space=self.name, memories=memories, edges=edges, embeddings=memories and with_embedding
        )
        headers = (("engram-export-dangling-edges", "true"),) if dangling_edges else ()
        batches = self._read_stream("Memories/Export", request, self._timeout, headers)
        async with aclosing(batches):
            async for raw in batches:
                batch = pb.ExportBatch.FromString(raw)
                for memory in batch.memories:
                    yield memory_of(memory)
                for edge in batch.edges:
                    yield edge_of(edge)


_REFUSALS = {
    "KEY_EXPIRED",
    "KEY_REVOKED",
    "QUOTA_EXCEEDED",
    "ROLE_TOO_LOW",
    "SPACE_FORBIDDEN",
    "TOKEN_REQUIRED",
    "TOKEN_UNKNOWN",
    "UNKNOWN_SPACE",
}
