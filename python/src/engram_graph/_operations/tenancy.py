"""API keys and quotas. Every call but `quota` needs an admin of all spaces."""

import operator
import secrets
from collections.abc import Iterable
from datetime import timedelta
from types import EllipsisType

from engram_graph._client.client import Client, Rpc, Safety
from engram_graph._convert import enum_name, enum_number, period_millis, text_of, texts, time_of
from engram_graph._proto import tenancy_pb2 as pb
from engram_graph.errors import invalid
from engram_graph.tenancy import ApiKey, CreatedKey, Quota, Role

_CREATE_KEY = Rpc("Tenancy/CreateKey", pb.CreateKeyResponse, Safety.REPEATABLE)
_LIST_KEYS = Rpc("Tenancy/ListKeys", pb.ListKeysResponse, Safety.READ)
_REVOKE_KEY = Rpc("Tenancy/RevokeKey", pb.ApiKey, Safety.REPEATABLE)
_SET_QUOTA = Rpc("Tenancy/SetQuota", pb.Quota, Safety.REPEATABLE)
# The first measurement of bytes after a start reads the whole space.
_GET_QUOTA = Rpc("Tenancy/GetQuota", pb.GetQuotaResponse, Safety.READ, 1.0)


class Tenancy:
    _client: Client
    _timeout: float

    async def create_key(
        self,
        name: str,
        *,
        role: Role,
        spaces: str | Iterable[str],
        expires_in: timedelta | None = None,
        rate: int | None = None,
        device_rate: int | None = None,
    ) -> CreatedKey:
        """Creates an API key for spaces, given as names or as prefixes that end in `*`.

        Only this call returns the secret. After an unknown outcome, revoke the key before you use
        its name again.
        """
        request = pb.CreateKeyRequest(
            name=text_of("the name", name),
            role=enum_number(pb.KeyRole, "KEY_ROLE", role),
            spaces=texts(spaces),
            rate=_limit("rate", rate, 32),
            device_rate=_limit("device_rate", device_rate, 32),
            lifetime_millis=period_millis("expires_in", expires_in),
            # With a secret of the client's, a retry finds the key of the first attempt.
            secret=f"engram_key_{secrets.token_hex(32)}",
        )
        answer = await self._client.call(_CREATE_KEY, request, self._timeout)
        return CreatedKey(_key_of(answer.key), answer.secret)

    async def list_keys(self) -> list[ApiKey]:
        """Returns the keys by name, revoked and expired ones too."""
        answer = await self._client.call(_LIST_KEYS, pb.ListKeysRequest(), self._timeout)
        return [_key_of(key) for key in answer.keys]

    async def revoke_key(self, name: str) -> ApiKey:
        """Revokes a key. Within 2 seconds no node accepts it."""
        request = pb.RevokeKeyRequest(name=text_of("the name", name))
        return _key_of(await self._client.call(_REVOKE_KEY, request, self._timeout))

    async def quota(self, space: str) -> Quota:
        """Returns the limits of a space and what it uses."""
        request = pb.GetQuotaRequest(space=text_of("the space", space))
        answer = await self._client.call(_GET_QUOTA, request, self._timeout)
        return Quota(
            memories=answer.quota.memories or None,
            bytes=answer.quota.bytes or None,
            used_memories=answer.used_memories,
            used_bytes=answer.used_bytes if answer.HasField("used_bytes") else None,
        )

    async def set_quota(
        self,
        space: str,
        *,
        memories: int | EllipsisType | None = ...,
        bytes: int | EllipsisType | None = ...,
    ) -> None:
        """Changes the limits that are given. None removes one. The space need not exist."""
        if memories is ... and bytes is ...:
            raise invalid("give `memories` or `bytes`")
        request = pb.SetQuotaRequest(
            space=text_of("the space", space),
            memories=None if memories is ... else _limit("memories", memories, 64),
            bytes=None if bytes is ... else _limit("bytes", bytes, 64),
        )
        await self._client.call(_SET_QUOTA, request, self._timeout)


def _limit(name: str, value: int | None, bits: int) -> int:
    """The API reads 0 as no limit, the opposite of what a caller who passes 0 asks for."""
    if value is None:
        return 0
    if isinstance(value, bool) or not hasattr(value, "__index__") or not 0 < value < 2**bits:
        wanted = f"an integer from 1 to {2**bits - 1}, or None for no limit"
        raise invalid(f"{name} must be {wanted}, not {value!r:.80}")
    return operator.index(value)


def _key_of(source: pb.ApiKey) -> ApiKey:
    return ApiKey(
        name=source.name,
        role=enum_name(pb.KeyRole, "KEY_ROLE", source.role),
        spaces=source.spaces[:],
        rate=source.rate or None,
        device_rate=source.device_rate or None,
        created_at=time_of(source.created_millis),
        expires_at=time_of(source.expires_millis) if source.expires_millis else None,
        revoked_at=time_of(source.revoked_millis) if source.revoked_millis else None,
    )
