from engram_graph._proto import value_pb2 as _value_pb2
from google.protobuf.internal import containers as _containers
from google.protobuf.internal import enum_type_wrapper as _enum_type_wrapper
from google.protobuf import descriptor as _descriptor
from google.protobuf import message as _message
from collections.abc import Iterable as _Iterable, Mapping as _Mapping
from typing import ClassVar as _ClassVar, Optional as _Optional, Union as _Union

DESCRIPTOR: _descriptor.FileDescriptor

class Consistency(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    CONSISTENCY_UNSPECIFIED: _ClassVar[Consistency]
    CONSISTENCY_LINEARIZABLE: _ClassVar[Consistency]
    CONSISTENCY_SESSION: _ClassVar[Consistency]
    CONSISTENCY_STALE: _ClassVar[Consistency]

class Durability(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    DURABILITY_UNSPECIFIED: _ClassVar[Durability]
    DURABILITY_MAJORITY: _ClassVar[Durability]
    DURABILITY_LOCAL: _ClassVar[Durability]

class SpreadMode(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    SPREAD_MODE_UNSPECIFIED: _ClassVar[SpreadMode]
    SPREAD_MODE_EXACT: _ClassVar[SpreadMode]
    SPREAD_MODE_ASYNC: _ClassVar[SpreadMode]

class Normalization(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    NORMALIZATION_UNSPECIFIED: _ClassVar[Normalization]
    NORMALIZATION_FAN: _ClassVar[Normalization]
    NORMALIZATION_NONE: _ClassVar[Normalization]

class Metric(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    METRIC_UNSPECIFIED: _ClassVar[Metric]
    METRIC_COSINE: _ClassVar[Metric]
    METRIC_DOT: _ClassVar[Metric]
    METRIC_L2: _ClassVar[Metric]

class Quantization(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    QUANTIZATION_UNSPECIFIED: _ClassVar[Quantization]
    QUANTIZATION_INT8: _ClassVar[Quantization]
    QUANTIZATION_INT8_ON_DISK: _ClassVar[Quantization]

class LocalFallback(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    LOCAL_FALLBACK_UNSPECIFIED: _ClassVar[LocalFallback]
    LOCAL_FALLBACK_ALLOWED: _ClassVar[LocalFallback]
    LOCAL_FALLBACK_REFUSED: _ClassVar[LocalFallback]

class NodeState(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
    __slots__ = ()
    NODE_STATE_UNSPECIFIED: _ClassVar[NodeState]
    NODE_STATE_ACTIVE: _ClassVar[NodeState]
    NODE_STATE_DRAINING: _ClassVar[NodeState]
    NODE_STATE_MAINTENANCE: _ClassVar[NodeState]
    NODE_STATE_LEAVING: _ClassVar[NodeState]
CONSISTENCY_UNSPECIFIED: Consistency
CONSISTENCY_LINEARIZABLE: Consistency
CONSISTENCY_SESSION: Consistency
CONSISTENCY_STALE: Consistency
DURABILITY_UNSPECIFIED: Durability
DURABILITY_MAJORITY: Durability
DURABILITY_LOCAL: Durability
SPREAD_MODE_UNSPECIFIED: SpreadMode
SPREAD_MODE_EXACT: SpreadMode
SPREAD_MODE_ASYNC: SpreadMode
NORMALIZATION_UNSPECIFIED: Normalization
NORMALIZATION_FAN: Normalization
NORMALIZATION_NONE: Normalization
METRIC_UNSPECIFIED: Metric
METRIC_COSINE: Metric
METRIC_DOT: Metric
METRIC_L2: Metric
QUANTIZATION_UNSPECIFIED: Quantization
QUANTIZATION_INT8: Quantization
QUANTIZATION_INT8_ON_DISK: Quantization
LOCAL_FALLBACK_UNSPECIFIED: LocalFallback
LOCAL_FALLBACK_ALLOWED: LocalFallback
LOCAL_FALLBACK_REFUSED: LocalFallback
NODE_STATE_UNSPECIFIED: NodeState
NODE_STATE_ACTIVE: NodeState
NODE_STATE_DRAINING: NodeState
NODE_STATE_MAINTENANCE: NodeState
NODE_STATE_LEAVING: NodeState

class RequestId(_message.Message):
    __slots__ = ("client", "counter", "retried")
    CLIENT_FIELD_NUMBER: _ClassVar[int]
    COUNTER_FIELD_NUMBER: _ClassVar[int]
    RETRIED_FIELD_NUMBER: _ClassVar[int]
    client: bytes
    counter: int
    retried: bool
    def __init__(self, client: _Optional[bytes] = ..., counter: _Optional[int] = ..., retried: _Optional[bool] = ...) -> None: ...

class SessionToken(_message.Message):
    __slots__ = ("positions",)
    POSITIONS_FIELD_NUMBER: _ClassVar[int]
    positions: _containers.RepeatedCompositeFieldContainer[PartitionPosition]
    def __init__(self, positions: _Optional[_Iterable[_Union[PartitionPosition, _Mapping]]] = ...) -> None: ...

class PartitionPosition(_message.Message):
    __slots__ = ("partition", "sequence", "overlay")
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    OVERLAY_FIELD_NUMBER: _ClassVar[int]
    partition: int
    sequence: int
    overlay: bytes
    def __init__(self, partition: _Optional[int] = ..., sequence: _Optional[int] = ..., overlay: _Optional[bytes] = ...) -> None: ...

class ErrorDetail(_message.Message):
    __slots__ = ("code", "outcome", "retryable", "leader_hint", "hint", "retry_after_millis")
    class Outcome(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        OUTCOME_UNSPECIFIED: _ClassVar[ErrorDetail.Outcome]
        OUTCOME_NOT_APPLIED: _ClassVar[ErrorDetail.Outcome]
        OUTCOME_APPLIED: _ClassVar[ErrorDetail.Outcome]
        OUTCOME_UNKNOWN: _ClassVar[ErrorDetail.Outcome]
    OUTCOME_UNSPECIFIED: ErrorDetail.Outcome
    OUTCOME_NOT_APPLIED: ErrorDetail.Outcome
    OUTCOME_APPLIED: ErrorDetail.Outcome
    OUTCOME_UNKNOWN: ErrorDetail.Outcome
    CODE_FIELD_NUMBER: _ClassVar[int]
    OUTCOME_FIELD_NUMBER: _ClassVar[int]
    RETRYABLE_FIELD_NUMBER: _ClassVar[int]
    LEADER_HINT_FIELD_NUMBER: _ClassVar[int]
    HINT_FIELD_NUMBER: _ClassVar[int]
    RETRY_AFTER_MILLIS_FIELD_NUMBER: _ClassVar[int]
    code: str
    outcome: ErrorDetail.Outcome
    retryable: bool
    leader_hint: str
    hint: str
    retry_after_millis: int
    def __init__(self, code: _Optional[str] = ..., outcome: _Optional[_Union[ErrorDetail.Outcome, str]] = ..., retryable: _Optional[bool] = ..., leader_hint: _Optional[str] = ..., hint: _Optional[str] = ..., retry_after_millis: _Optional[int] = ...) -> None: ...

class Memory(_message.Message):
    __slots__ = ("id", "content", "embedding", "embedding_model", "labels", "retired_properties", "confidence", "version", "created_millis", "updated_millis", "properties", "expires_at_millis")
    class PropertiesEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: _value_pb2.Value
        def __init__(self, key: _Optional[str] = ..., value: _Optional[_Union[_value_pb2.Value, _Mapping]] = ...) -> None: ...
    ID_FIELD_NUMBER: _ClassVar[int]
    CONTENT_FIELD_NUMBER: _ClassVar[int]
    EMBEDDING_FIELD_NUMBER: _ClassVar[int]
    EMBEDDING_MODEL_FIELD_NUMBER: _ClassVar[int]
    LABELS_FIELD_NUMBER: _ClassVar[int]
    RETIRED_PROPERTIES_FIELD_NUMBER: _ClassVar[int]
    CONFIDENCE_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    CREATED_MILLIS_FIELD_NUMBER: _ClassVar[int]
    UPDATED_MILLIS_FIELD_NUMBER: _ClassVar[int]
    PROPERTIES_FIELD_NUMBER: _ClassVar[int]
    EXPIRES_AT_MILLIS_FIELD_NUMBER: _ClassVar[int]
    id: str
    content: str
    embedding: _containers.RepeatedScalarFieldContainer[float]
    embedding_model: str
    labels: _containers.RepeatedScalarFieldContainer[str]
    retired_properties: _containers.RepeatedScalarFieldContainer[bytes]
    confidence: float
    version: int
    created_millis: int
    updated_millis: int
    properties: _containers.MessageMap[str, _value_pb2.Value]
    expires_at_millis: int
    def __init__(self, id: _Optional[str] = ..., content: _Optional[str] = ..., embedding: _Optional[_Iterable[float]] = ..., embedding_model: _Optional[str] = ..., labels: _Optional[_Iterable[str]] = ..., retired_properties: _Optional[_Iterable[bytes]] = ..., confidence: _Optional[float] = ..., version: _Optional[int] = ..., created_millis: _Optional[int] = ..., updated_millis: _Optional[int] = ..., properties: _Optional[_Mapping[str, _value_pb2.Value]] = ..., expires_at_millis: _Optional[int] = ...) -> None: ...

class OutEdge(_message.Message):
    __slots__ = ("to", "relation", "weight", "confidence")
    TO_FIELD_NUMBER: _ClassVar[int]
    RELATION_FIELD_NUMBER: _ClassVar[int]
    WEIGHT_FIELD_NUMBER: _ClassVar[int]
    CONFIDENCE_FIELD_NUMBER: _ClassVar[int]
    to: str
    relation: str
    weight: float
    confidence: float
    def __init__(self, to: _Optional[str] = ..., relation: _Optional[str] = ..., weight: _Optional[float] = ..., confidence: _Optional[float] = ...) -> None: ...

class RememberRequest(_message.Message):
    __slots__ = ("space", "request", "memory", "edges", "expected_version")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    MEMORY_FIELD_NUMBER: _ClassVar[int]
    EDGES_FIELD_NUMBER: _ClassVar[int]
    EXPECTED_VERSION_FIELD_NUMBER: _ClassVar[int]
    space: str
    request: RequestId
    memory: Memory
    edges: _containers.RepeatedCompositeFieldContainer[OutEdge]
    expected_version: int
    def __init__(self, space: _Optional[str] = ..., request: _Optional[_Union[RequestId, _Mapping]] = ..., memory: _Optional[_Union[Memory, _Mapping]] = ..., edges: _Optional[_Iterable[_Union[OutEdge, _Mapping]]] = ..., expected_version: _Optional[int] = ...) -> None: ...

class RememberResponse(_message.Message):
    __slots__ = ("id", "version", "created", "token", "truncated")
    ID_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    CREATED_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    TRUNCATED_FIELD_NUMBER: _ClassVar[int]
    id: str
    version: int
    created: bool
    token: SessionToken
    truncated: bool
    def __init__(self, id: _Optional[str] = ..., version: _Optional[int] = ..., created: _Optional[bool] = ..., token: _Optional[_Union[SessionToken, _Mapping]] = ..., truncated: _Optional[bool] = ...) -> None: ...

class Calls(_message.Message):
    __slots__ = ("calls", "given_up")
    CALLS_FIELD_NUMBER: _ClassVar[int]
    GIVEN_UP_FIELD_NUMBER: _ClassVar[int]
    calls: _containers.RepeatedCompositeFieldContainer[Call]
    given_up: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, calls: _Optional[_Iterable[_Union[Call, _Mapping]]] = ..., given_up: _Optional[_Iterable[int]] = ...) -> None: ...

class Call(_message.Message):
    __slots__ = ("number", "wait_millis", "remember", "forget", "associate", "strengthen", "dissociate", "get")
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    WAIT_MILLIS_FIELD_NUMBER: _ClassVar[int]
    REMEMBER_FIELD_NUMBER: _ClassVar[int]
    FORGET_FIELD_NUMBER: _ClassVar[int]
    ASSOCIATE_FIELD_NUMBER: _ClassVar[int]
    STRENGTHEN_FIELD_NUMBER: _ClassVar[int]
    DISSOCIATE_FIELD_NUMBER: _ClassVar[int]
    GET_FIELD_NUMBER: _ClassVar[int]
    number: int
    wait_millis: int
    remember: RememberRequest
    forget: ForgetRequest
    associate: AssociateRequest
    strengthen: StrengthenRequest
    dissociate: DissociateRequest
    get: GetRequest
    def __init__(self, number: _Optional[int] = ..., wait_millis: _Optional[int] = ..., remember: _Optional[_Union[RememberRequest, _Mapping]] = ..., forget: _Optional[_Union[ForgetRequest, _Mapping]] = ..., associate: _Optional[_Union[AssociateRequest, _Mapping]] = ..., strengthen: _Optional[_Union[StrengthenRequest, _Mapping]] = ..., dissociate: _Optional[_Union[DissociateRequest, _Mapping]] = ..., get: _Optional[_Union[GetRequest, _Mapping]] = ...) -> None: ...

class CallAnswers(_message.Message):
    __slots__ = ("answers",)
    ANSWERS_FIELD_NUMBER: _ClassVar[int]
    answers: _containers.RepeatedCompositeFieldContainer[CallAnswer]
    def __init__(self, answers: _Optional[_Iterable[_Union[CallAnswer, _Mapping]]] = ...) -> None: ...

class CallAnswer(_message.Message):
    __slots__ = ("number", "failure", "remembered", "forgotten", "changed", "got")
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    REMEMBERED_FIELD_NUMBER: _ClassVar[int]
    FORGOTTEN_FIELD_NUMBER: _ClassVar[int]
    CHANGED_FIELD_NUMBER: _ClassVar[int]
    GOT_FIELD_NUMBER: _ClassVar[int]
    number: int
    failure: CallFailure
    remembered: RememberResponse
    forgotten: ForgetResponse
    changed: EdgeChangeResponse
    got: GetResponse
    def __init__(self, number: _Optional[int] = ..., failure: _Optional[_Union[CallFailure, _Mapping]] = ..., remembered: _Optional[_Union[RememberResponse, _Mapping]] = ..., forgotten: _Optional[_Union[ForgetResponse, _Mapping]] = ..., changed: _Optional[_Union[EdgeChangeResponse, _Mapping]] = ..., got: _Optional[_Union[GetResponse, _Mapping]] = ...) -> None: ...

class CallFailure(_message.Message):
    __slots__ = ("code", "message", "details")
    CODE_FIELD_NUMBER: _ClassVar[int]
    MESSAGE_FIELD_NUMBER: _ClassVar[int]
    DETAILS_FIELD_NUMBER: _ClassVar[int]
    code: int
    message: str
    details: bytes
    def __init__(self, code: _Optional[int] = ..., message: _Optional[str] = ..., details: _Optional[bytes] = ...) -> None: ...

class GetRequest(_message.Message):
    __slots__ = ("space", "ids", "with_embedding", "consistency", "token")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    IDS_FIELD_NUMBER: _ClassVar[int]
    WITH_EMBEDDING_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    space: str
    ids: _containers.RepeatedScalarFieldContainer[str]
    with_embedding: bool
    consistency: Consistency
    token: SessionToken
    def __init__(self, space: _Optional[str] = ..., ids: _Optional[_Iterable[str]] = ..., with_embedding: _Optional[bool] = ..., consistency: _Optional[_Union[Consistency, str]] = ..., token: _Optional[_Union[SessionToken, _Mapping]] = ...) -> None: ...

class GetResponse(_message.Message):
    __slots__ = ("memories", "missing", "token")
    MEMORIES_FIELD_NUMBER: _ClassVar[int]
    MISSING_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    memories: _containers.RepeatedCompositeFieldContainer[Memory]
    missing: _containers.RepeatedScalarFieldContainer[str]
    token: SessionToken
    def __init__(self, memories: _Optional[_Iterable[_Union[Memory, _Mapping]]] = ..., missing: _Optional[_Iterable[str]] = ..., token: _Optional[_Union[SessionToken, _Mapping]] = ...) -> None: ...

class ForgetRequest(_message.Message):
    __slots__ = ("space", "request", "id", "expected_version", "purge", "replay")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    EXPECTED_VERSION_FIELD_NUMBER: _ClassVar[int]
    PURGE_FIELD_NUMBER: _ClassVar[int]
    REPLAY_FIELD_NUMBER: _ClassVar[int]
    space: str
    request: RequestId
    id: str
    expected_version: int
    purge: bool
    replay: bool
    def __init__(self, space: _Optional[str] = ..., request: _Optional[_Union[RequestId, _Mapping]] = ..., id: _Optional[str] = ..., expected_version: _Optional[int] = ..., purge: _Optional[bool] = ..., replay: _Optional[bool] = ...) -> None: ...

class ForgetResponse(_message.Message):
    __slots__ = ("existed", "token", "detached")
    EXISTED_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    DETACHED_FIELD_NUMBER: _ClassVar[int]
    existed: bool
    token: SessionToken
    detached: int
    def __init__(self, existed: _Optional[bool] = ..., token: _Optional[_Union[SessionToken, _Mapping]] = ..., detached: _Optional[int] = ...) -> None: ...

class EdgeRef(_message.Message):
    __slots__ = ("to", "relation")
    FROM_FIELD_NUMBER: _ClassVar[int]
    TO_FIELD_NUMBER: _ClassVar[int]
    RELATION_FIELD_NUMBER: _ClassVar[int]
    to: str
    relation: str
    def __init__(self, to: _Optional[str] = ..., relation: _Optional[str] = ..., **kwargs) -> None: ...

class AssociateRequest(_message.Message):
    __slots__ = ("space", "request", "edge", "weight", "confidence", "durability")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    EDGE_FIELD_NUMBER: _ClassVar[int]
    WEIGHT_FIELD_NUMBER: _ClassVar[int]
    CONFIDENCE_FIELD_NUMBER: _ClassVar[int]
    DURABILITY_FIELD_NUMBER: _ClassVar[int]
    space: str
    request: RequestId
    edge: EdgeRef
    weight: float
    confidence: float
    durability: Durability
    def __init__(self, space: _Optional[str] = ..., request: _Optional[_Union[RequestId, _Mapping]] = ..., edge: _Optional[_Union[EdgeRef, _Mapping]] = ..., weight: _Optional[float] = ..., confidence: _Optional[float] = ..., durability: _Optional[_Union[Durability, str]] = ...) -> None: ...

class StrengthenRequest(_message.Message):
    __slots__ = ("space", "request", "edge", "confidence", "durability")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    EDGE_FIELD_NUMBER: _ClassVar[int]
    CONFIDENCE_FIELD_NUMBER: _ClassVar[int]
    DURABILITY_FIELD_NUMBER: _ClassVar[int]
    space: str
    request: RequestId
    edge: EdgeRef
    confidence: float
    durability: Durability
    def __init__(self, space: _Optional[str] = ..., request: _Optional[_Union[RequestId, _Mapping]] = ..., edge: _Optional[_Union[EdgeRef, _Mapping]] = ..., confidence: _Optional[float] = ..., durability: _Optional[_Union[Durability, str]] = ...) -> None: ...

class DissociateRequest(_message.Message):
    __slots__ = ("space", "request", "edge", "durability")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    EDGE_FIELD_NUMBER: _ClassVar[int]
    DURABILITY_FIELD_NUMBER: _ClassVar[int]
    space: str
    request: RequestId
    edge: EdgeRef
    durability: Durability
    def __init__(self, space: _Optional[str] = ..., request: _Optional[_Union[RequestId, _Mapping]] = ..., edge: _Optional[_Union[EdgeRef, _Mapping]] = ..., durability: _Optional[_Union[Durability, str]] = ...) -> None: ...

class EdgeChangeResponse(_message.Message):
    __slots__ = ("durability", "token")
    DURABILITY_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    durability: Durability
    token: SessionToken
    def __init__(self, durability: _Optional[_Union[Durability, str]] = ..., token: _Optional[_Union[SessionToken, _Mapping]] = ...) -> None: ...

class NeighborsRequest(_message.Message):
    __slots__ = ("space", "id", "direction", "relations", "limit", "consistency", "token")
    class Direction(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        DIRECTION_UNSPECIFIED: _ClassVar[NeighborsRequest.Direction]
        DIRECTION_OUT: _ClassVar[NeighborsRequest.Direction]
        DIRECTION_IN: _ClassVar[NeighborsRequest.Direction]
        DIRECTION_BOTH: _ClassVar[NeighborsRequest.Direction]
    DIRECTION_UNSPECIFIED: NeighborsRequest.Direction
    DIRECTION_OUT: NeighborsRequest.Direction
    DIRECTION_IN: NeighborsRequest.Direction
    DIRECTION_BOTH: NeighborsRequest.Direction
    SPACE_FIELD_NUMBER: _ClassVar[int]
    ID_FIELD_NUMBER: _ClassVar[int]
    DIRECTION_FIELD_NUMBER: _ClassVar[int]
    RELATIONS_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    space: str
    id: str
    direction: NeighborsRequest.Direction
    relations: _containers.RepeatedScalarFieldContainer[str]
    limit: int
    consistency: Consistency
    token: SessionToken
    def __init__(self, space: _Optional[str] = ..., id: _Optional[str] = ..., direction: _Optional[_Union[NeighborsRequest.Direction, str]] = ..., relations: _Optional[_Iterable[str]] = ..., limit: _Optional[int] = ..., consistency: _Optional[_Union[Consistency, str]] = ..., token: _Optional[_Union[SessionToken, _Mapping]] = ...) -> None: ...

class Edge(_message.Message):
    __slots__ = ("to", "relation", "weight", "evidence", "updated_millis", "properties", "stored_weight", "stored_evidence")
    class PropertiesEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: _value_pb2.Value
        def __init__(self, key: _Optional[str] = ..., value: _Optional[_Union[_value_pb2.Value, _Mapping]] = ...) -> None: ...
    FROM_FIELD_NUMBER: _ClassVar[int]
    TO_FIELD_NUMBER: _ClassVar[int]
    RELATION_FIELD_NUMBER: _ClassVar[int]
    WEIGHT_FIELD_NUMBER: _ClassVar[int]
    EVIDENCE_FIELD_NUMBER: _ClassVar[int]
    UPDATED_MILLIS_FIELD_NUMBER: _ClassVar[int]
    PROPERTIES_FIELD_NUMBER: _ClassVar[int]
    STORED_WEIGHT_FIELD_NUMBER: _ClassVar[int]
    STORED_EVIDENCE_FIELD_NUMBER: _ClassVar[int]
    to: str
    relation: str
    weight: float
    evidence: float
    updated_millis: int
    properties: _containers.MessageMap[str, _value_pb2.Value]
    stored_weight: float
    stored_evidence: float
    def __init__(self, to: _Optional[str] = ..., relation: _Optional[str] = ..., weight: _Optional[float] = ..., evidence: _Optional[float] = ..., updated_millis: _Optional[int] = ..., properties: _Optional[_Mapping[str, _value_pb2.Value]] = ..., stored_weight: _Optional[float] = ..., stored_evidence: _Optional[float] = ..., **kwargs) -> None: ...

class NeighborsResponse(_message.Message):
    __slots__ = ("edges", "truncated", "token")
    EDGES_FIELD_NUMBER: _ClassVar[int]
    TRUNCATED_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    edges: _containers.RepeatedCompositeFieldContainer[Edge]
    truncated: bool
    token: SessionToken
    def __init__(self, edges: _Optional[_Iterable[_Union[Edge, _Mapping]]] = ..., truncated: _Optional[bool] = ..., token: _Optional[_Union[SessionToken, _Mapping]] = ...) -> None: ...

class NeighborhoodRequest(_message.Message):
    __slots__ = ("space", "ids", "direction", "hops", "relations", "filter", "limit", "now_millis", "consistency", "token")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    IDS_FIELD_NUMBER: _ClassVar[int]
    DIRECTION_FIELD_NUMBER: _ClassVar[int]
    HOPS_FIELD_NUMBER: _ClassVar[int]
    RELATIONS_FIELD_NUMBER: _ClassVar[int]
    FILTER_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    NOW_MILLIS_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    space: str
    ids: _containers.RepeatedScalarFieldContainer[str]
    direction: NeighborsRequest.Direction
    hops: int
    relations: _containers.RepeatedScalarFieldContainer[str]
    filter: str
    limit: int
    now_millis: int
    consistency: Consistency
    token: SessionToken
    def __init__(self, space: _Optional[str] = ..., ids: _Optional[_Iterable[str]] = ..., direction: _Optional[_Union[NeighborsRequest.Direction, str]] = ..., hops: _Optional[int] = ..., relations: _Optional[_Iterable[str]] = ..., filter: _Optional[str] = ..., limit: _Optional[int] = ..., now_millis: _Optional[int] = ..., consistency: _Optional[_Union[Consistency, str]] = ..., token: _Optional[_Union[SessionToken, _Mapping]] = ...) -> None: ...

class NeighborhoodResponse(_message.Message):
    __slots__ = ("members", "truncated", "complete_hops", "missing", "edges_read", "token")
    MEMBERS_FIELD_NUMBER: _ClassVar[int]
    TRUNCATED_FIELD_NUMBER: _ClassVar[int]
    COMPLETE_HOPS_FIELD_NUMBER: _ClassVar[int]
    MISSING_FIELD_NUMBER: _ClassVar[int]
    EDGES_READ_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    members: _containers.RepeatedCompositeFieldContainer[NeighborhoodMember]
    truncated: bool
    complete_hops: int
    missing: _containers.RepeatedScalarFieldContainer[str]
    edges_read: int
    token: SessionToken
    def __init__(self, members: _Optional[_Iterable[_Union[NeighborhoodMember, _Mapping]]] = ..., truncated: _Optional[bool] = ..., complete_hops: _Optional[int] = ..., missing: _Optional[_Iterable[str]] = ..., edges_read: _Optional[int] = ..., token: _Optional[_Union[SessionToken, _Mapping]] = ...) -> None: ...

class NeighborhoodMember(_message.Message):
    __slots__ = ("id", "hops")
    ID_FIELD_NUMBER: _ClassVar[int]
    HOPS_FIELD_NUMBER: _ClassVar[int]
    id: str
    hops: int
    def __init__(self, id: _Optional[str] = ..., hops: _Optional[int] = ...) -> None: ...

class FindPathRequest(_message.Message):
    __slots__ = ("space", "to", "direction", "by", "hops_max", "relations", "filter", "now_millis", "consistency", "token")
    class By(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        BY_UNSPECIFIED: _ClassVar[FindPathRequest.By]
        BY_HOPS: _ClassVar[FindPathRequest.By]
        BY_STRENGTH: _ClassVar[FindPathRequest.By]
    BY_UNSPECIFIED: FindPathRequest.By
    BY_HOPS: FindPathRequest.By
    BY_STRENGTH: FindPathRequest.By
    SPACE_FIELD_NUMBER: _ClassVar[int]
    FROM_FIELD_NUMBER: _ClassVar[int]
    TO_FIELD_NUMBER: _ClassVar[int]
    DIRECTION_FIELD_NUMBER: _ClassVar[int]
    BY_FIELD_NUMBER: _ClassVar[int]
    HOPS_MAX_FIELD_NUMBER: _ClassVar[int]
    RELATIONS_FIELD_NUMBER: _ClassVar[int]
    FILTER_FIELD_NUMBER: _ClassVar[int]
    NOW_MILLIS_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    space: str
    to: str
    direction: NeighborsRequest.Direction
    by: FindPathRequest.By
    hops_max: int
    relations: _containers.RepeatedScalarFieldContainer[str]
    filter: str
    now_millis: int
    consistency: Consistency
    token: SessionToken
    def __init__(self, space: _Optional[str] = ..., to: _Optional[str] = ..., direction: _Optional[_Union[NeighborsRequest.Direction, str]] = ..., by: _Optional[_Union[FindPathRequest.By, str]] = ..., hops_max: _Optional[int] = ..., relations: _Optional[_Iterable[str]] = ..., filter: _Optional[str] = ..., now_millis: _Optional[int] = ..., consistency: _Optional[_Union[Consistency, str]] = ..., token: _Optional[_Union[SessionToken, _Mapping]] = ..., **kwargs) -> None: ...

class FindPathResponse(_message.Message):
    __slots__ = ("steps", "strength", "missing", "edges_read", "token")
    STEPS_FIELD_NUMBER: _ClassVar[int]
    STRENGTH_FIELD_NUMBER: _ClassVar[int]
    MISSING_FIELD_NUMBER: _ClassVar[int]
    EDGES_READ_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    steps: _containers.RepeatedCompositeFieldContainer[WalkStep]
    strength: float
    missing: _containers.RepeatedScalarFieldContainer[str]
    edges_read: int
    token: SessionToken
    def __init__(self, steps: _Optional[_Iterable[_Union[WalkStep, _Mapping]]] = ..., strength: _Optional[float] = ..., missing: _Optional[_Iterable[str]] = ..., edges_read: _Optional[int] = ..., token: _Optional[_Union[SessionToken, _Mapping]] = ...) -> None: ...

class WalkStep(_message.Message):
    __slots__ = ("id", "relation", "weight", "reversed")
    ID_FIELD_NUMBER: _ClassVar[int]
    RELATION_FIELD_NUMBER: _ClassVar[int]
    WEIGHT_FIELD_NUMBER: _ClassVar[int]
    REVERSED_FIELD_NUMBER: _ClassVar[int]
    id: str
    relation: str
    weight: float
    reversed: bool
    def __init__(self, id: _Optional[str] = ..., relation: _Optional[str] = ..., weight: _Optional[float] = ..., reversed: _Optional[bool] = ...) -> None: ...

class RecallRequest(_message.Message):
    __slots__ = ("space", "vector", "like", "limit", "filter", "effort", "embedding_model", "scale_by_confidence", "with_content", "consistency", "token")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    VECTOR_FIELD_NUMBER: _ClassVar[int]
    LIKE_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    FILTER_FIELD_NUMBER: _ClassVar[int]
    EFFORT_FIELD_NUMBER: _ClassVar[int]
    EMBEDDING_MODEL_FIELD_NUMBER: _ClassVar[int]
    SCALE_BY_CONFIDENCE_FIELD_NUMBER: _ClassVar[int]
    WITH_CONTENT_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    space: str
    vector: Vector
    like: str
    limit: int
    filter: str
    effort: int
    embedding_model: str
    scale_by_confidence: bool
    with_content: bool
    consistency: Consistency
    token: SessionToken
    def __init__(self, space: _Optional[str] = ..., vector: _Optional[_Union[Vector, _Mapping]] = ..., like: _Optional[str] = ..., limit: _Optional[int] = ..., filter: _Optional[str] = ..., effort: _Optional[int] = ..., embedding_model: _Optional[str] = ..., scale_by_confidence: _Optional[bool] = ..., with_content: _Optional[bool] = ..., consistency: _Optional[_Union[Consistency, str]] = ..., token: _Optional[_Union[SessionToken, _Mapping]] = ...) -> None: ...

class Vector(_message.Message):
    __slots__ = ("components",)
    COMPONENTS_FIELD_NUMBER: _ClassVar[int]
    components: _containers.RepeatedScalarFieldContainer[float]
    def __init__(self, components: _Optional[_Iterable[float]] = ...) -> None: ...

class RecallResponse(_message.Message):
    __slots__ = ("hits", "token")
    HITS_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    hits: _containers.RepeatedCompositeFieldContainer[Hit]
    token: SessionToken
    def __init__(self, hits: _Optional[_Iterable[_Union[Hit, _Mapping]]] = ..., token: _Optional[_Union[SessionToken, _Mapping]] = ...) -> None: ...

class Hit(_message.Message):
    __slots__ = ("id", "score", "memory")
    ID_FIELD_NUMBER: _ClassVar[int]
    SCORE_FIELD_NUMBER: _ClassVar[int]
    MEMORY_FIELD_NUMBER: _ClassVar[int]
    id: str
    score: float
    memory: Memory
    def __init__(self, id: _Optional[str] = ..., score: _Optional[float] = ..., memory: _Optional[_Union[Memory, _Mapping]] = ...) -> None: ...

class Seed(_message.Message):
    __slots__ = ("id", "activation")
    ID_FIELD_NUMBER: _ClassVar[int]
    ACTIVATION_FIELD_NUMBER: _ClassVar[int]
    id: str
    activation: float
    def __init__(self, id: _Optional[str] = ..., activation: _Optional[float] = ...) -> None: ...

class SpreadRequest(_message.Message):
    __slots__ = ("space", "seeds", "hops", "mode", "decay", "threshold", "normalization", "relations", "relation_factors", "revisit_factor", "refractory_hops", "fan_limit", "filter", "limit", "explain", "now_millis", "consistency", "token", "cut_off", "require_complete", "nearest", "with_content", "edge_decay", "reinforcement", "direction")
    class RelationFactorsEntry(_message.Message):
        __slots__ = ("key", "value")
        KEY_FIELD_NUMBER: _ClassVar[int]
        VALUE_FIELD_NUMBER: _ClassVar[int]
        key: str
        value: float
        def __init__(self, key: _Optional[str] = ..., value: _Optional[float] = ...) -> None: ...
    SPACE_FIELD_NUMBER: _ClassVar[int]
    SEEDS_FIELD_NUMBER: _ClassVar[int]
    HOPS_FIELD_NUMBER: _ClassVar[int]
    MODE_FIELD_NUMBER: _ClassVar[int]
    DECAY_FIELD_NUMBER: _ClassVar[int]
    THRESHOLD_FIELD_NUMBER: _ClassVar[int]
    NORMALIZATION_FIELD_NUMBER: _ClassVar[int]
    RELATIONS_FIELD_NUMBER: _ClassVar[int]
    RELATION_FACTORS_FIELD_NUMBER: _ClassVar[int]
    REVISIT_FACTOR_FIELD_NUMBER: _ClassVar[int]
    REFRACTORY_HOPS_FIELD_NUMBER: _ClassVar[int]
    FAN_LIMIT_FIELD_NUMBER: _ClassVar[int]
    FILTER_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    EXPLAIN_FIELD_NUMBER: _ClassVar[int]
    NOW_MILLIS_FIELD_NUMBER: _ClassVar[int]
    CONSISTENCY_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    CUT_OFF_FIELD_NUMBER: _ClassVar[int]
    REQUIRE_COMPLETE_FIELD_NUMBER: _ClassVar[int]
    NEAREST_FIELD_NUMBER: _ClassVar[int]
    WITH_CONTENT_FIELD_NUMBER: _ClassVar[int]
    EDGE_DECAY_FIELD_NUMBER: _ClassVar[int]
    REINFORCEMENT_FIELD_NUMBER: _ClassVar[int]
    DIRECTION_FIELD_NUMBER: _ClassVar[int]
    space: str
    seeds: _containers.RepeatedCompositeFieldContainer[Seed]
    hops: int
    mode: SpreadMode
    decay: float
    threshold: float
    normalization: Normalization
    relations: _containers.RepeatedScalarFieldContainer[str]
    relation_factors: _containers.ScalarMap[str, float]
    revisit_factor: float
    refractory_hops: int
    fan_limit: int
    filter: str
    limit: int
    explain: bool
    now_millis: int
    consistency: Consistency
    token: SessionToken
    cut_off: float
    require_complete: bool
    nearest: NearestSeeds
    with_content: bool
    edge_decay: Decay
    reinforcement: Reinforcement
    direction: NeighborsRequest.Direction
    def __init__(self, space: _Optional[str] = ..., seeds: _Optional[_Iterable[_Union[Seed, _Mapping]]] = ..., hops: _Optional[int] = ..., mode: _Optional[_Union[SpreadMode, str]] = ..., decay: _Optional[float] = ..., threshold: _Optional[float] = ..., normalization: _Optional[_Union[Normalization, str]] = ..., relations: _Optional[_Iterable[str]] = ..., relation_factors: _Optional[_Mapping[str, float]] = ..., revisit_factor: _Optional[float] = ..., refractory_hops: _Optional[int] = ..., fan_limit: _Optional[int] = ..., filter: _Optional[str] = ..., limit: _Optional[int] = ..., explain: _Optional[bool] = ..., now_millis: _Optional[int] = ..., consistency: _Optional[_Union[Consistency, str]] = ..., token: _Optional[_Union[SessionToken, _Mapping]] = ..., cut_off: _Optional[float] = ..., require_complete: _Optional[bool] = ..., nearest: _Optional[_Union[NearestSeeds, _Mapping]] = ..., with_content: _Optional[bool] = ..., edge_decay: _Optional[_Union[Decay, _Mapping]] = ..., reinforcement: _Optional[_Union[Reinforcement, _Mapping]] = ..., direction: _Optional[_Union[NeighborsRequest.Direction, str]] = ...) -> None: ...

class Reinforcement(_message.Message):
    __slots__ = ("confidence", "limit", "request")
    CONFIDENCE_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    confidence: float
    limit: int
    request: RequestId
    def __init__(self, confidence: _Optional[float] = ..., limit: _Optional[int] = ..., request: _Optional[_Union[RequestId, _Mapping]] = ...) -> None: ...

class NearestSeeds(_message.Message):
    __slots__ = ("vector", "like", "count", "effort", "embedding_model", "similarity_weight", "activation_weight")
    VECTOR_FIELD_NUMBER: _ClassVar[int]
    LIKE_FIELD_NUMBER: _ClassVar[int]
    COUNT_FIELD_NUMBER: _ClassVar[int]
    EFFORT_FIELD_NUMBER: _ClassVar[int]
    EMBEDDING_MODEL_FIELD_NUMBER: _ClassVar[int]
    SIMILARITY_WEIGHT_FIELD_NUMBER: _ClassVar[int]
    ACTIVATION_WEIGHT_FIELD_NUMBER: _ClassVar[int]
    vector: Vector
    like: str
    count: int
    effort: int
    embedding_model: str
    similarity_weight: float
    activation_weight: float
    def __init__(self, vector: _Optional[_Union[Vector, _Mapping]] = ..., like: _Optional[str] = ..., count: _Optional[int] = ..., effort: _Optional[int] = ..., embedding_model: _Optional[str] = ..., similarity_weight: _Optional[float] = ..., activation_weight: _Optional[float] = ...) -> None: ...

class SpreadEvent(_message.Message):
    __slots__ = ("hop", "result")
    HOP_FIELD_NUMBER: _ClassVar[int]
    RESULT_FIELD_NUMBER: _ClassVar[int]
    hop: HopDone
    result: SpreadResult
    def __init__(self, hop: _Optional[_Union[HopDone, _Mapping]] = ..., result: _Optional[_Union[SpreadResult, _Mapping]] = ...) -> None: ...

class HopDone(_message.Message):
    __slots__ = ("hop", "active_memories", "edges_followed", "attempt")
    HOP_FIELD_NUMBER: _ClassVar[int]
    ACTIVE_MEMORIES_FIELD_NUMBER: _ClassVar[int]
    EDGES_FOLLOWED_FIELD_NUMBER: _ClassVar[int]
    ATTEMPT_FIELD_NUMBER: _ClassVar[int]
    hop: int
    active_memories: int
    edges_followed: int
    attempt: int
    def __init__(self, hop: _Optional[int] = ..., active_memories: _Optional[int] = ..., edges_followed: _Optional[int] = ..., attempt: _Optional[int] = ...) -> None: ...

class SpreadResult(_message.Message):
    __slots__ = ("activated", "activated_total", "edges_followed", "missing_seeds", "token", "accounting", "hybrid", "reinforced", "hops", "direction", "refractory")
    ACTIVATED_FIELD_NUMBER: _ClassVar[int]
    ACTIVATED_TOTAL_FIELD_NUMBER: _ClassVar[int]
    EDGES_FOLLOWED_FIELD_NUMBER: _ClassVar[int]
    MISSING_SEEDS_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    ACCOUNTING_FIELD_NUMBER: _ClassVar[int]
    HYBRID_FIELD_NUMBER: _ClassVar[int]
    REINFORCED_FIELD_NUMBER: _ClassVar[int]
    HOPS_FIELD_NUMBER: _ClassVar[int]
    DIRECTION_FIELD_NUMBER: _ClassVar[int]
    REFRACTORY_FIELD_NUMBER: _ClassVar[int]
    activated: _containers.RepeatedCompositeFieldContainer[Activated]
    activated_total: int
    edges_followed: int
    missing_seeds: _containers.RepeatedScalarFieldContainer[str]
    token: SessionToken
    accounting: SpreadAccounting
    hybrid: HybridScoring
    reinforced: int
    hops: _containers.RepeatedCompositeFieldContainer[HopDone]
    direction: NeighborsRequest.Direction
    refractory: int
    def __init__(self, activated: _Optional[_Iterable[_Union[Activated, _Mapping]]] = ..., activated_total: _Optional[int] = ..., edges_followed: _Optional[int] = ..., missing_seeds: _Optional[_Iterable[str]] = ..., token: _Optional[_Union[SessionToken, _Mapping]] = ..., accounting: _Optional[_Union[SpreadAccounting, _Mapping]] = ..., hybrid: _Optional[_Union[HybridScoring, _Mapping]] = ..., reinforced: _Optional[int] = ..., hops: _Optional[_Iterable[_Union[HopDone, _Mapping]]] = ..., direction: _Optional[_Union[NeighborsRequest.Direction, str]] = ..., refractory: _Optional[int] = ...) -> None: ...

class HybridScoring(_message.Message):
    __slots__ = ("similarity_weight", "activation_weight", "seeds", "unsearched_partitions")
    SIMILARITY_WEIGHT_FIELD_NUMBER: _ClassVar[int]
    ACTIVATION_WEIGHT_FIELD_NUMBER: _ClassVar[int]
    SEEDS_FIELD_NUMBER: _ClassVar[int]
    UNSEARCHED_PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    similarity_weight: float
    activation_weight: float
    seeds: _containers.RepeatedCompositeFieldContainer[NearestSeed]
    unsearched_partitions: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, similarity_weight: _Optional[float] = ..., activation_weight: _Optional[float] = ..., seeds: _Optional[_Iterable[_Union[NearestSeed, _Mapping]]] = ..., unsearched_partitions: _Optional[_Iterable[int]] = ...) -> None: ...

class NearestSeed(_message.Message):
    __slots__ = ("id", "similarity", "activation")
    ID_FIELD_NUMBER: _ClassVar[int]
    SIMILARITY_FIELD_NUMBER: _ClassVar[int]
    ACTIVATION_FIELD_NUMBER: _ClassVar[int]
    id: str
    similarity: float
    activation: float
    def __init__(self, id: _Optional[str] = ..., similarity: _Optional[float] = ..., activation: _Optional[float] = ...) -> None: ...

class SpreadAccounting(_message.Message):
    __slots__ = ("confidence", "lost_share", "injected", "missing", "cells", "excluded_partitions", "error_bound", "error_bound_per_memory", "pruned", "attempts")
    CONFIDENCE_FIELD_NUMBER: _ClassVar[int]
    LOST_SHARE_FIELD_NUMBER: _ClassVar[int]
    INJECTED_FIELD_NUMBER: _ClassVar[int]
    MISSING_FIELD_NUMBER: _ClassVar[int]
    CELLS_FIELD_NUMBER: _ClassVar[int]
    EXCLUDED_PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    ERROR_BOUND_FIELD_NUMBER: _ClassVar[int]
    ERROR_BOUND_PER_MEMORY_FIELD_NUMBER: _ClassVar[int]
    PRUNED_FIELD_NUMBER: _ClassVar[int]
    ATTEMPTS_FIELD_NUMBER: _ClassVar[int]
    confidence: float
    lost_share: float
    injected: float
    missing: float
    cells: _containers.RepeatedCompositeFieldContainer[MissingActivation]
    excluded_partitions: _containers.RepeatedScalarFieldContainer[int]
    error_bound: float
    error_bound_per_memory: float
    pruned: float
    attempts: int
    def __init__(self, confidence: _Optional[float] = ..., lost_share: _Optional[float] = ..., injected: _Optional[float] = ..., missing: _Optional[float] = ..., cells: _Optional[_Iterable[_Union[MissingActivation, _Mapping]]] = ..., excluded_partitions: _Optional[_Iterable[int]] = ..., error_bound: _Optional[float] = ..., error_bound_per_memory: _Optional[float] = ..., pruned: _Optional[float] = ..., attempts: _Optional[int] = ...) -> None: ...

class MissingActivation(_message.Message):
    __slots__ = ("from_partition", "to_partition", "remaining_hops", "activation")
    FROM_PARTITION_FIELD_NUMBER: _ClassVar[int]
    TO_PARTITION_FIELD_NUMBER: _ClassVar[int]
    REMAINING_HOPS_FIELD_NUMBER: _ClassVar[int]
    ACTIVATION_FIELD_NUMBER: _ClassVar[int]
    from_partition: int
    to_partition: int
    remaining_hops: int
    activation: float
    def __init__(self, from_partition: _Optional[int] = ..., to_partition: _Optional[int] = ..., remaining_hops: _Optional[int] = ..., activation: _Optional[float] = ...) -> None: ...

class Activated(_message.Message):
    __slots__ = ("id", "activation", "score", "path", "activation_at_most", "certain_before_next", "similarity", "combined", "memory", "path_reversed")
    ID_FIELD_NUMBER: _ClassVar[int]
    ACTIVATION_FIELD_NUMBER: _ClassVar[int]
    SCORE_FIELD_NUMBER: _ClassVar[int]
    PATH_FIELD_NUMBER: _ClassVar[int]
    ACTIVATION_AT_MOST_FIELD_NUMBER: _ClassVar[int]
    CERTAIN_BEFORE_NEXT_FIELD_NUMBER: _ClassVar[int]
    SIMILARITY_FIELD_NUMBER: _ClassVar[int]
    COMBINED_FIELD_NUMBER: _ClassVar[int]
    MEMORY_FIELD_NUMBER: _ClassVar[int]
    PATH_REVERSED_FIELD_NUMBER: _ClassVar[int]
    id: str
    activation: int
    score: float
    path: _containers.RepeatedCompositeFieldContainer[PathStep]
    activation_at_most: int
    certain_before_next: bool
    similarity: float
    combined: float
    memory: Memory
    path_reversed: _containers.RepeatedScalarFieldContainer[bool]
    def __init__(self, id: _Optional[str] = ..., activation: _Optional[int] = ..., score: _Optional[float] = ..., path: _Optional[_Iterable[_Union[PathStep, _Mapping]]] = ..., activation_at_most: _Optional[int] = ..., certain_before_next: _Optional[bool] = ..., similarity: _Optional[float] = ..., combined: _Optional[float] = ..., memory: _Optional[_Union[Memory, _Mapping]] = ..., path_reversed: _Optional[_Iterable[bool]] = ...) -> None: ...

class PathStep(_message.Message):
    __slots__ = ("id", "relation", "share")
    ID_FIELD_NUMBER: _ClassVar[int]
    RELATION_FIELD_NUMBER: _ClassVar[int]
    SHARE_FIELD_NUMBER: _ClassVar[int]
    id: str
    relation: str
    share: int
    def __init__(self, id: _Optional[str] = ..., relation: _Optional[str] = ..., share: _Optional[int] = ...) -> None: ...

class ImportBatch(_message.Message):
    __slots__ = ("space", "request", "memories", "edges", "chunk", "checks_constraints", "packed_rows", "offer", "last")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    MEMORIES_FIELD_NUMBER: _ClassVar[int]
    EDGES_FIELD_NUMBER: _ClassVar[int]
    CHUNK_FIELD_NUMBER: _ClassVar[int]
    CHECKS_CONSTRAINTS_FIELD_NUMBER: _ClassVar[int]
    PACKED_ROWS_FIELD_NUMBER: _ClassVar[int]
    OFFER_FIELD_NUMBER: _ClassVar[int]
    LAST_FIELD_NUMBER: _ClassVar[int]
    space: str
    request: RequestId
    memories: _containers.RepeatedCompositeFieldContainer[Memory]
    edges: _containers.RepeatedCompositeFieldContainer[ImportEdge]
    chunk: bytes
    checks_constraints: bool
    packed_rows: bytes
    offer: LoadOffer
    last: bool
    def __init__(self, space: _Optional[str] = ..., request: _Optional[_Union[RequestId, _Mapping]] = ..., memories: _Optional[_Iterable[_Union[Memory, _Mapping]]] = ..., edges: _Optional[_Iterable[_Union[ImportEdge, _Mapping]]] = ..., chunk: _Optional[bytes] = ..., checks_constraints: _Optional[bool] = ..., packed_rows: _Optional[bytes] = ..., offer: _Optional[_Union[LoadOffer, _Mapping]] = ..., last: _Optional[bool] = ...) -> None: ...

class LoadOffer(_message.Message):
    __slots__ = ("id", "records", "repeated")
    ID_FIELD_NUMBER: _ClassVar[int]
    RECORDS_FIELD_NUMBER: _ClassVar[int]
    REPEATED_FIELD_NUMBER: _ClassVar[int]
    id: bytes
    records: int
    repeated: bool
    def __init__(self, id: _Optional[bytes] = ..., records: _Optional[int] = ..., repeated: _Optional[bool] = ...) -> None: ...

class ImportEdge(_message.Message):
    __slots__ = ("to", "relation", "weight", "confidence")
    FROM_FIELD_NUMBER: _ClassVar[int]
    TO_FIELD_NUMBER: _ClassVar[int]
    RELATION_FIELD_NUMBER: _ClassVar[int]
    WEIGHT_FIELD_NUMBER: _ClassVar[int]
    CONFIDENCE_FIELD_NUMBER: _ClassVar[int]
    to: str
    relation: str
    weight: float
    confidence: float
    def __init__(self, to: _Optional[str] = ..., relation: _Optional[str] = ..., weight: _Optional[float] = ..., confidence: _Optional[float] = ..., **kwargs) -> None: ...

class ImportAck(_message.Message):
    __slots__ = ("counter", "memories", "edges", "rejected", "present", "token", "truncated", "load")
    COUNTER_FIELD_NUMBER: _ClassVar[int]
    MEMORIES_FIELD_NUMBER: _ClassVar[int]
    EDGES_FIELD_NUMBER: _ClassVar[int]
    REJECTED_FIELD_NUMBER: _ClassVar[int]
    PRESENT_FIELD_NUMBER: _ClassVar[int]
    TOKEN_FIELD_NUMBER: _ClassVar[int]
    TRUNCATED_FIELD_NUMBER: _ClassVar[int]
    LOAD_FIELD_NUMBER: _ClassVar[int]
    counter: int
    memories: int
    edges: int
    rejected: _containers.RepeatedCompositeFieldContainer[ImportReject]
    present: int
    token: SessionToken
    truncated: int
    load: LoadProgress
    def __init__(self, counter: _Optional[int] = ..., memories: _Optional[int] = ..., edges: _Optional[int] = ..., rejected: _Optional[_Iterable[_Union[ImportReject, _Mapping]]] = ..., present: _Optional[int] = ..., token: _Optional[_Union[SessionToken, _Mapping]] = ..., truncated: _Optional[int] = ..., load: _Optional[_Union[LoadProgress, _Mapping]] = ...) -> None: ...

class ImportReject(_message.Message):
    __slots__ = ("edge", "position", "code", "reason")
    EDGE_FIELD_NUMBER: _ClassVar[int]
    POSITION_FIELD_NUMBER: _ClassVar[int]
    CODE_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    edge: bool
    position: int
    code: str
    reason: str
    def __init__(self, edge: _Optional[bool] = ..., position: _Optional[int] = ..., code: _Optional[str] = ..., reason: _Optional[str] = ...) -> None: ...

class LoadProgress(_message.Message):
    __slots__ = ("phase", "done", "total", "partitions")
    class Phase(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        PHASE_UNSPECIFIED: _ClassVar[LoadProgress.Phase]
        PHASE_READING: _ClassVar[LoadProgress.Phase]
        PHASE_WRITING: _ClassVar[LoadProgress.Phase]
        PHASE_COPYING: _ClassVar[LoadProgress.Phase]
        PHASE_COMMITTING: _ClassVar[LoadProgress.Phase]
        PHASE_DONE: _ClassVar[LoadProgress.Phase]
    PHASE_UNSPECIFIED: LoadProgress.Phase
    PHASE_READING: LoadProgress.Phase
    PHASE_WRITING: LoadProgress.Phase
    PHASE_COPYING: LoadProgress.Phase
    PHASE_COMMITTING: LoadProgress.Phase
    PHASE_DONE: LoadProgress.Phase
    PHASE_FIELD_NUMBER: _ClassVar[int]
    DONE_FIELD_NUMBER: _ClassVar[int]
    TOTAL_FIELD_NUMBER: _ClassVar[int]
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    phase: LoadProgress.Phase
    done: int
    total: int
    partitions: _containers.RepeatedCompositeFieldContainer[LoadPartition]
    def __init__(self, phase: _Optional[_Union[LoadProgress.Phase, str]] = ..., done: _Optional[int] = ..., total: _Optional[int] = ..., partitions: _Optional[_Iterable[_Union[LoadPartition, _Mapping]]] = ...) -> None: ...

class LoadPartition(_message.Message):
    __slots__ = ("id", "slot_start", "slot_end", "failure")
    ID_FIELD_NUMBER: _ClassVar[int]
    SLOT_START_FIELD_NUMBER: _ClassVar[int]
    SLOT_END_FIELD_NUMBER: _ClassVar[int]
    FAILURE_FIELD_NUMBER: _ClassVar[int]
    id: int
    slot_start: int
    slot_end: int
    failure: str
    def __init__(self, id: _Optional[int] = ..., slot_start: _Optional[int] = ..., slot_end: _Optional[int] = ..., failure: _Optional[str] = ...) -> None: ...

class ExportRequest(_message.Message):
    __slots__ = ("space", "memories", "embeddings", "edges")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    MEMORIES_FIELD_NUMBER: _ClassVar[int]
    EMBEDDINGS_FIELD_NUMBER: _ClassVar[int]
    EDGES_FIELD_NUMBER: _ClassVar[int]
    space: str
    memories: bool
    embeddings: bool
    edges: bool
    def __init__(self, space: _Optional[str] = ..., memories: _Optional[bool] = ..., embeddings: _Optional[bool] = ..., edges: _Optional[bool] = ...) -> None: ...

class ExportBatch(_message.Message):
    __slots__ = ("memories", "edges")
    MEMORIES_FIELD_NUMBER: _ClassVar[int]
    EDGES_FIELD_NUMBER: _ClassVar[int]
    memories: _containers.RepeatedCompositeFieldContainer[Memory]
    edges: _containers.RepeatedCompositeFieldContainer[Edge]
    def __init__(self, memories: _Optional[_Iterable[_Union[Memory, _Mapping]]] = ..., edges: _Optional[_Iterable[_Union[Edge, _Mapping]]] = ...) -> None: ...

class BackUpRequest(_message.Message):
    __slots__ = ("space", "partition", "known", "snapshot", "take_snapshot")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    KNOWN_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOT_FIELD_NUMBER: _ClassVar[int]
    TAKE_SNAPSHOT_FIELD_NUMBER: _ClassVar[int]
    space: str
    partition: int
    known: bytes
    snapshot: str
    take_snapshot: bool
    def __init__(self, space: _Optional[str] = ..., partition: _Optional[int] = ..., known: _Optional[bytes] = ..., snapshot: _Optional[str] = ..., take_snapshot: _Optional[bool] = ...) -> None: ...

class BackUpEvent(_message.Message):
    __slots__ = ("begun", "chunk", "done", "snapshot")
    BEGUN_FIELD_NUMBER: _ClassVar[int]
    CHUNK_FIELD_NUMBER: _ClassVar[int]
    DONE_FIELD_NUMBER: _ClassVar[int]
    SNAPSHOT_FIELD_NUMBER: _ClassVar[int]
    begun: BackUpBegun
    chunk: BackupChunk
    done: BackUpDone
    snapshot: str
    def __init__(self, begun: _Optional[_Union[BackUpBegun, _Mapping]] = ..., chunk: _Optional[_Union[BackupChunk, _Mapping]] = ..., done: _Optional[_Union[BackUpDone, _Mapping]] = ..., snapshot: _Optional[str] = ...) -> None: ...

class BackUpBegun(_message.Message):
    __slots__ = ("partition", "sequence", "memories", "edges", "local_changes", "node", "embedding_model")
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    MEMORIES_FIELD_NUMBER: _ClassVar[int]
    EDGES_FIELD_NUMBER: _ClassVar[int]
    LOCAL_CHANGES_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    EMBEDDING_MODEL_FIELD_NUMBER: _ClassVar[int]
    partition: int
    sequence: int
    memories: int
    edges: int
    local_changes: int
    node: int
    embedding_model: str
    def __init__(self, partition: _Optional[int] = ..., sequence: _Optional[int] = ..., memories: _Optional[int] = ..., edges: _Optional[int] = ..., local_changes: _Optional[int] = ..., node: _Optional[int] = ..., embedding_model: _Optional[str] = ...) -> None: ...

class BackupChunk(_message.Message):
    __slots__ = ("hash", "bytes", "memories", "edges", "data")
    HASH_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    MEMORIES_FIELD_NUMBER: _ClassVar[int]
    EDGES_FIELD_NUMBER: _ClassVar[int]
    DATA_FIELD_NUMBER: _ClassVar[int]
    hash: bytes
    bytes: int
    memories: int
    edges: int
    data: bytes
    def __init__(self, hash: _Optional[bytes] = ..., bytes: _Optional[int] = ..., memories: _Optional[int] = ..., edges: _Optional[int] = ..., data: _Optional[bytes] = ...) -> None: ...

class BackUpDone(_message.Message):
    __slots__ = ("memories", "edges", "edges_without_source")
    MEMORIES_FIELD_NUMBER: _ClassVar[int]
    EDGES_FIELD_NUMBER: _ClassVar[int]
    EDGES_WITHOUT_SOURCE_FIELD_NUMBER: _ClassVar[int]
    memories: int
    edges: int
    edges_without_source: int
    def __init__(self, memories: _Optional[int] = ..., edges: _Optional[int] = ..., edges_without_source: _Optional[int] = ...) -> None: ...

class Space(_message.Message):
    __slots__ = ("id", "name", "dimension", "metric", "partitions", "replicas", "m", "ef_construction", "embedding_model", "decay", "quantization", "local_fallback", "embedder", "keywords", "history_millis", "refractory_millis", "restores")
    ID_FIELD_NUMBER: _ClassVar[int]
    NAME_FIELD_NUMBER: _ClassVar[int]
    DIMENSION_FIELD_NUMBER: _ClassVar[int]
    METRIC_FIELD_NUMBER: _ClassVar[int]
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    REPLICAS_FIELD_NUMBER: _ClassVar[int]
    M_FIELD_NUMBER: _ClassVar[int]
    EF_CONSTRUCTION_FIELD_NUMBER: _ClassVar[int]
    EMBEDDING_MODEL_FIELD_NUMBER: _ClassVar[int]
    DECAY_FIELD_NUMBER: _ClassVar[int]
    QUANTIZATION_FIELD_NUMBER: _ClassVar[int]
    LOCAL_FALLBACK_FIELD_NUMBER: _ClassVar[int]
    EMBEDDER_FIELD_NUMBER: _ClassVar[int]
    KEYWORDS_FIELD_NUMBER: _ClassVar[int]
    HISTORY_MILLIS_FIELD_NUMBER: _ClassVar[int]
    REFRACTORY_MILLIS_FIELD_NUMBER: _ClassVar[int]
    RESTORES_FIELD_NUMBER: _ClassVar[int]
    id: int
    name: str
    dimension: int
    metric: Metric
    partitions: int
    replicas: int
    m: int
    ef_construction: int
    embedding_model: str
    decay: Decay
    quantization: Quantization
    local_fallback: LocalFallback
    embedder: str
    keywords: bool
    history_millis: int
    refractory_millis: int
    restores: _containers.RepeatedCompositeFieldContainer[Restore]
    def __init__(self, id: _Optional[int] = ..., name: _Optional[str] = ..., dimension: _Optional[int] = ..., metric: _Optional[_Union[Metric, str]] = ..., partitions: _Optional[int] = ..., replicas: _Optional[int] = ..., m: _Optional[int] = ..., ef_construction: _Optional[int] = ..., embedding_model: _Optional[str] = ..., decay: _Optional[_Union[Decay, _Mapping]] = ..., quantization: _Optional[_Union[Quantization, str]] = ..., local_fallback: _Optional[_Union[LocalFallback, str]] = ..., embedder: _Optional[str] = ..., keywords: _Optional[bool] = ..., history_millis: _Optional[int] = ..., refractory_millis: _Optional[int] = ..., restores: _Optional[_Iterable[_Union[Restore, _Mapping]]] = ...) -> None: ...

class Decay(_message.Message):
    __slots__ = ("exponential", "power_law")
    class Exponential(_message.Message):
        __slots__ = ("half_life_millis",)
        HALF_LIFE_MILLIS_FIELD_NUMBER: _ClassVar[int]
        half_life_millis: int
        def __init__(self, half_life_millis: _Optional[int] = ...) -> None: ...
    class PowerLaw(_message.Message):
        __slots__ = ("scale_millis", "exponent")
        SCALE_MILLIS_FIELD_NUMBER: _ClassVar[int]
        EXPONENT_FIELD_NUMBER: _ClassVar[int]
        scale_millis: int
        exponent: float
        def __init__(self, scale_millis: _Optional[int] = ..., exponent: _Optional[float] = ...) -> None: ...
    EXPONENTIAL_FIELD_NUMBER: _ClassVar[int]
    POWER_LAW_FIELD_NUMBER: _ClassVar[int]
    exponential: Decay.Exponential
    power_law: Decay.PowerLaw
    def __init__(self, exponential: _Optional[_Union[Decay.Exponential, _Mapping]] = ..., power_law: _Optional[_Union[Decay.PowerLaw, _Mapping]] = ...) -> None: ...

class CreateSpaceRequest(_message.Message):
    __slots__ = ("name", "dimension", "metric", "partitions", "replicas", "m", "ef_construction", "embedding_model", "decay", "if_not_exists", "quantization", "local_fallback", "embedder", "keywords", "history_millis", "refractory_millis", "restore")
    NAME_FIELD_NUMBER: _ClassVar[int]
    DIMENSION_FIELD_NUMBER: _ClassVar[int]
    METRIC_FIELD_NUMBER: _ClassVar[int]
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    REPLICAS_FIELD_NUMBER: _ClassVar[int]
    M_FIELD_NUMBER: _ClassVar[int]
    EF_CONSTRUCTION_FIELD_NUMBER: _ClassVar[int]
    EMBEDDING_MODEL_FIELD_NUMBER: _ClassVar[int]
    DECAY_FIELD_NUMBER: _ClassVar[int]
    IF_NOT_EXISTS_FIELD_NUMBER: _ClassVar[int]
    QUANTIZATION_FIELD_NUMBER: _ClassVar[int]
    LOCAL_FALLBACK_FIELD_NUMBER: _ClassVar[int]
    EMBEDDER_FIELD_NUMBER: _ClassVar[int]
    KEYWORDS_FIELD_NUMBER: _ClassVar[int]
    HISTORY_MILLIS_FIELD_NUMBER: _ClassVar[int]
    REFRACTORY_MILLIS_FIELD_NUMBER: _ClassVar[int]
    RESTORE_FIELD_NUMBER: _ClassVar[int]
    name: str
    dimension: int
    metric: Metric
    partitions: int
    replicas: int
    m: int
    ef_construction: int
    embedding_model: str
    decay: Decay
    if_not_exists: bool
    quantization: Quantization
    local_fallback: LocalFallback
    embedder: str
    keywords: bool
    history_millis: int
    refractory_millis: int
    restore: Restore
    def __init__(self, name: _Optional[str] = ..., dimension: _Optional[int] = ..., metric: _Optional[_Union[Metric, str]] = ..., partitions: _Optional[int] = ..., replicas: _Optional[int] = ..., m: _Optional[int] = ..., ef_construction: _Optional[int] = ..., embedding_model: _Optional[str] = ..., decay: _Optional[_Union[Decay, _Mapping]] = ..., if_not_exists: _Optional[bool] = ..., quantization: _Optional[_Union[Quantization, str]] = ..., local_fallback: _Optional[_Union[LocalFallback, str]] = ..., embedder: _Optional[str] = ..., keywords: _Optional[bool] = ..., history_millis: _Optional[int] = ..., refractory_millis: _Optional[int] = ..., restore: _Optional[_Union[Restore, _Mapping]] = ...) -> None: ...

class Restore(_message.Message):
    __slots__ = ("scope", "origin", "source", "command", "run")
    SCOPE_FIELD_NUMBER: _ClassVar[int]
    ORIGIN_FIELD_NUMBER: _ClassVar[int]
    SOURCE_FIELD_NUMBER: _ClassVar[int]
    COMMAND_FIELD_NUMBER: _ClassVar[int]
    RUN_FIELD_NUMBER: _ClassVar[int]
    scope: str
    origin: str
    source: str
    command: str
    run: int
    def __init__(self, scope: _Optional[str] = ..., origin: _Optional[str] = ..., source: _Optional[str] = ..., command: _Optional[str] = ..., run: _Optional[int] = ...) -> None: ...

class ListSpacesRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ListSpacesResponse(_message.Message):
    __slots__ = ("spaces",)
    SPACES_FIELD_NUMBER: _ClassVar[int]
    spaces: _containers.RepeatedCompositeFieldContainer[Space]
    def __init__(self, spaces: _Optional[_Iterable[_Union[Space, _Mapping]]] = ...) -> None: ...

class DescribeSpaceRequest(_message.Message):
    __slots__ = ("name",)
    NAME_FIELD_NUMBER: _ClassVar[int]
    name: str
    def __init__(self, name: _Optional[str] = ...) -> None: ...

class SetRefractoryPeriodRequest(_message.Message):
    __slots__ = ("space", "refractory_millis")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    REFRACTORY_MILLIS_FIELD_NUMBER: _ClassVar[int]
    space: str
    refractory_millis: int
    def __init__(self, space: _Optional[str] = ..., refractory_millis: _Optional[int] = ...) -> None: ...

class DescribeSpaceResponse(_message.Message):
    __slots__ = ("space", "partitions", "memories", "edges", "index_bytes", "purging", "confirmed")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    MEMORIES_FIELD_NUMBER: _ClassVar[int]
    EDGES_FIELD_NUMBER: _ClassVar[int]
    INDEX_BYTES_FIELD_NUMBER: _ClassVar[int]
    PURGING_FIELD_NUMBER: _ClassVar[int]
    CONFIRMED_FIELD_NUMBER: _ClassVar[int]
    space: Space
    partitions: _containers.RepeatedCompositeFieldContainer[Partition]
    memories: int
    edges: int
    index_bytes: int
    purging: _containers.RepeatedScalarFieldContainer[int]
    confirmed: bool
    def __init__(self, space: _Optional[_Union[Space, _Mapping]] = ..., partitions: _Optional[_Iterable[_Union[Partition, _Mapping]]] = ..., memories: _Optional[int] = ..., edges: _Optional[int] = ..., index_bytes: _Optional[int] = ..., purging: _Optional[_Iterable[int]] = ..., confirmed: _Optional[bool] = ...) -> None: ...

class DropSpaceRequest(_message.Message):
    __slots__ = ("name",)
    NAME_FIELD_NUMBER: _ClassVar[int]
    name: str
    def __init__(self, name: _Optional[str] = ...) -> None: ...

class DropSpaceResponse(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class AlterSpaceRequest(_message.Message):
    __slots__ = ("name", "replicas", "dry_run")
    NAME_FIELD_NUMBER: _ClassVar[int]
    REPLICAS_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    name: str
    replicas: int
    dry_run: bool
    def __init__(self, name: _Optional[str] = ..., replicas: _Optional[int] = ..., dry_run: _Optional[bool] = ...) -> None: ...

class AlterSpaceResponse(_message.Message):
    __slots__ = ("space", "moves", "blocked")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    MOVES_FIELD_NUMBER: _ClassVar[int]
    BLOCKED_FIELD_NUMBER: _ClassVar[int]
    space: Space
    moves: _containers.RepeatedCompositeFieldContainer[PlannedMove]
    blocked: _containers.RepeatedCompositeFieldContainer[Blocked]
    def __init__(self, space: _Optional[_Union[Space, _Mapping]] = ..., moves: _Optional[_Iterable[_Union[PlannedMove, _Mapping]]] = ..., blocked: _Optional[_Iterable[_Union[Blocked, _Mapping]]] = ...) -> None: ...

class StatusRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class StatusResponse(_message.Message):
    __slots__ = ("cluster_id", "node", "version", "control_leader", "nodes", "nodes_alive", "spaces", "partitions", "partitions_without_primary", "control_index", "release", "verification_events")
    CLUSTER_ID_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    CONTROL_LEADER_FIELD_NUMBER: _ClassVar[int]
    NODES_FIELD_NUMBER: _ClassVar[int]
    NODES_ALIVE_FIELD_NUMBER: _ClassVar[int]
    SPACES_FIELD_NUMBER: _ClassVar[int]
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    PARTITIONS_WITHOUT_PRIMARY_FIELD_NUMBER: _ClassVar[int]
    CONTROL_INDEX_FIELD_NUMBER: _ClassVar[int]
    RELEASE_FIELD_NUMBER: _ClassVar[int]
    VERIFICATION_EVENTS_FIELD_NUMBER: _ClassVar[int]
    cluster_id: str
    node: int
    version: str
    control_leader: int
    nodes: int
    nodes_alive: int
    spaces: int
    partitions: int
    partitions_without_primary: int
    control_index: int
    release: str
    verification_events: _containers.RepeatedCompositeFieldContainer[VerificationEvent]
    def __init__(self, cluster_id: _Optional[str] = ..., node: _Optional[int] = ..., version: _Optional[str] = ..., control_leader: _Optional[int] = ..., nodes: _Optional[int] = ..., nodes_alive: _Optional[int] = ..., spaces: _Optional[int] = ..., partitions: _Optional[int] = ..., partitions_without_primary: _Optional[int] = ..., control_index: _Optional[int] = ..., release: _Optional[str] = ..., verification_events: _Optional[_Iterable[_Union[VerificationEvent, _Mapping]]] = ...) -> None: ...

class VerificationEvent(_message.Message):
    __slots__ = ("kind", "space", "partition", "node", "reason", "at_millis")
    class Kind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        KIND_UNSPECIFIED: _ClassVar[VerificationEvent.Kind]
        KIND_SUSPECT: _ClassVar[VerificationEvent.Kind]
        KIND_ALARM: _ClassVar[VerificationEvent.Kind]
        KIND_REBUILT: _ClassVar[VerificationEvent.Kind]
    KIND_UNSPECIFIED: VerificationEvent.Kind
    KIND_SUSPECT: VerificationEvent.Kind
    KIND_ALARM: VerificationEvent.Kind
    KIND_REBUILT: VerificationEvent.Kind
    KIND_FIELD_NUMBER: _ClassVar[int]
    SPACE_FIELD_NUMBER: _ClassVar[int]
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    NODE_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    AT_MILLIS_FIELD_NUMBER: _ClassVar[int]
    kind: VerificationEvent.Kind
    space: str
    partition: int
    node: int
    reason: str
    at_millis: int
    def __init__(self, kind: _Optional[_Union[VerificationEvent.Kind, str]] = ..., space: _Optional[str] = ..., partition: _Optional[int] = ..., node: _Optional[int] = ..., reason: _Optional[str] = ..., at_millis: _Optional[int] = ...) -> None: ...

class FinishUpgradeRequest(_message.Message):
    __slots__ = ("dry_run",)
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    dry_run: bool
    def __init__(self, dry_run: _Optional[bool] = ...) -> None: ...

class FinishUpgradeResponse(_message.Message):
    __slots__ = ("before", "after")
    BEFORE_FIELD_NUMBER: _ClassVar[int]
    AFTER_FIELD_NUMBER: _ClassVar[int]
    before: str
    after: str
    def __init__(self, before: _Optional[str] = ..., after: _Optional[str] = ...) -> None: ...

class ListNodesRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ListNodesResponse(_message.Message):
    __slots__ = ("nodes",)
    NODES_FIELD_NUMBER: _ClassVar[int]
    nodes: _containers.RepeatedCompositeFieldContainer[Node]
    def __init__(self, nodes: _Optional[_Iterable[_Union[Node, _Mapping]]] = ...) -> None: ...

class Node(_message.Message):
    __slots__ = ("id", "client_address", "peer_address", "http_address", "zone", "liveness", "replicas", "primaries", "version", "state", "votes", "certificate_expires_millis")
    class Liveness(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        LIVENESS_UNSPECIFIED: _ClassVar[Node.Liveness]
        LIVENESS_ALIVE: _ClassVar[Node.Liveness]
        LIVENESS_SUSPECT: _ClassVar[Node.Liveness]
        LIVENESS_DEAD: _ClassVar[Node.Liveness]
    LIVENESS_UNSPECIFIED: Node.Liveness
    LIVENESS_ALIVE: Node.Liveness
    LIVENESS_SUSPECT: Node.Liveness
    LIVENESS_DEAD: Node.Liveness
    ID_FIELD_NUMBER: _ClassVar[int]
    CLIENT_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    PEER_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    HTTP_ADDRESS_FIELD_NUMBER: _ClassVar[int]
    ZONE_FIELD_NUMBER: _ClassVar[int]
    LIVENESS_FIELD_NUMBER: _ClassVar[int]
    REPLICAS_FIELD_NUMBER: _ClassVar[int]
    PRIMARIES_FIELD_NUMBER: _ClassVar[int]
    VERSION_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    VOTES_FIELD_NUMBER: _ClassVar[int]
    CERTIFICATE_EXPIRES_MILLIS_FIELD_NUMBER: _ClassVar[int]
    id: int
    client_address: str
    peer_address: str
    http_address: str
    zone: str
    liveness: Node.Liveness
    replicas: int
    primaries: int
    version: str
    state: NodeState
    votes: bool
    certificate_expires_millis: int
    def __init__(self, id: _Optional[int] = ..., client_address: _Optional[str] = ..., peer_address: _Optional[str] = ..., http_address: _Optional[str] = ..., zone: _Optional[str] = ..., liveness: _Optional[_Union[Node.Liveness, str]] = ..., replicas: _Optional[int] = ..., primaries: _Optional[int] = ..., version: _Optional[str] = ..., state: _Optional[_Union[NodeState, str]] = ..., votes: _Optional[bool] = ..., certificate_expires_millis: _Optional[int] = ...) -> None: ...

class ListPartitionsRequest(_message.Message):
    __slots__ = ("space",)
    SPACE_FIELD_NUMBER: _ClassVar[int]
    space: str
    def __init__(self, space: _Optional[str] = ...) -> None: ...

class ListPartitionsResponse(_message.Message):
    __slots__ = ("partitions",)
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    partitions: _containers.RepeatedCompositeFieldContainer[Partition]
    def __init__(self, partitions: _Optional[_Iterable[_Union[Partition, _Mapping]]] = ...) -> None: ...

class Partition(_message.Message):
    __slots__ = ("id", "group", "space", "slot_start", "slot_end", "primary", "epoch", "replicas")
    ID_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    SPACE_FIELD_NUMBER: _ClassVar[int]
    SLOT_START_FIELD_NUMBER: _ClassVar[int]
    SLOT_END_FIELD_NUMBER: _ClassVar[int]
    PRIMARY_FIELD_NUMBER: _ClassVar[int]
    EPOCH_FIELD_NUMBER: _ClassVar[int]
    REPLICAS_FIELD_NUMBER: _ClassVar[int]
    id: int
    group: int
    space: str
    slot_start: int
    slot_end: int
    primary: int
    epoch: int
    replicas: _containers.RepeatedCompositeFieldContainer[Replica]
    def __init__(self, id: _Optional[int] = ..., group: _Optional[int] = ..., space: _Optional[str] = ..., slot_start: _Optional[int] = ..., slot_end: _Optional[int] = ..., primary: _Optional[int] = ..., epoch: _Optional[int] = ..., replicas: _Optional[_Iterable[_Union[Replica, _Mapping]]] = ...) -> None: ...

class Replica(_message.Message):
    __slots__ = ("node", "reachable", "sequence", "memories", "edges", "index_tail", "overlay_deltas", "stopped", "bytes", "overlay_bytes", "folded_edges", "edge_conflicts", "reused_dots", "index_bytes", "index_generations", "purge_last", "purge_done", "verification")
    NODE_FIELD_NUMBER: _ClassVar[int]
    REACHABLE_FIELD_NUMBER: _ClassVar[int]
    SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    MEMORIES_FIELD_NUMBER: _ClassVar[int]
    EDGES_FIELD_NUMBER: _ClassVar[int]
    INDEX_TAIL_FIELD_NUMBER: _ClassVar[int]
    OVERLAY_DELTAS_FIELD_NUMBER: _ClassVar[int]
    STOPPED_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    OVERLAY_BYTES_FIELD_NUMBER: _ClassVar[int]
    FOLDED_EDGES_FIELD_NUMBER: _ClassVar[int]
    EDGE_CONFLICTS_FIELD_NUMBER: _ClassVar[int]
    REUSED_DOTS_FIELD_NUMBER: _ClassVar[int]
    INDEX_BYTES_FIELD_NUMBER: _ClassVar[int]
    INDEX_GENERATIONS_FIELD_NUMBER: _ClassVar[int]
    PURGE_LAST_FIELD_NUMBER: _ClassVar[int]
    PURGE_DONE_FIELD_NUMBER: _ClassVar[int]
    VERIFICATION_FIELD_NUMBER: _ClassVar[int]
    node: int
    reachable: bool
    sequence: int
    memories: int
    edges: int
    index_tail: int
    overlay_deltas: int
    stopped: str
    bytes: int
    overlay_bytes: int
    folded_edges: int
    edge_conflicts: int
    reused_dots: int
    index_bytes: int
    index_generations: int
    purge_last: int
    purge_done: int
    verification: VerificationEvent
    def __init__(self, node: _Optional[int] = ..., reachable: _Optional[bool] = ..., sequence: _Optional[int] = ..., memories: _Optional[int] = ..., edges: _Optional[int] = ..., index_tail: _Optional[int] = ..., overlay_deltas: _Optional[int] = ..., stopped: _Optional[str] = ..., bytes: _Optional[int] = ..., overlay_bytes: _Optional[int] = ..., folded_edges: _Optional[int] = ..., edge_conflicts: _Optional[int] = ..., reused_dots: _Optional[int] = ..., index_bytes: _Optional[int] = ..., index_generations: _Optional[int] = ..., purge_last: _Optional[int] = ..., purge_done: _Optional[int] = ..., verification: _Optional[_Union[VerificationEvent, _Mapping]] = ...) -> None: ...

class ListConflictsRequest(_message.Message):
    __slots__ = ("space", "limit")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    LIMIT_FIELD_NUMBER: _ClassVar[int]
    space: str
    limit: int
    def __init__(self, space: _Optional[str] = ..., limit: _Optional[int] = ...) -> None: ...

class ListConflictsResponse(_message.Message):
    __slots__ = ("conflicts", "total")
    CONFLICTS_FIELD_NUMBER: _ClassVar[int]
    TOTAL_FIELD_NUMBER: _ClassVar[int]
    conflicts: _containers.RepeatedCompositeFieldContainer[EdgeConflict]
    total: int
    def __init__(self, conflicts: _Optional[_Iterable[_Union[EdgeConflict, _Mapping]]] = ..., total: _Optional[int] = ...) -> None: ...

class EdgeConflict(_message.Message):
    __slots__ = ("partition", "number", "sequence", "to", "relation", "kind", "request", "index")
    class Kind(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        KIND_UNSPECIFIED: _ClassVar[EdgeConflict.Kind]
        KIND_REMOVAL_TOO_LATE: _ClassVar[EdgeConflict.Kind]
        KIND_RETRY_COUNTED: _ClassVar[EdgeConflict.Kind]
        KIND_RETRY_DROPPED: _ClassVar[EdgeConflict.Kind]
        KIND_MARK_REUSED: _ClassVar[EdgeConflict.Kind]
    KIND_UNSPECIFIED: EdgeConflict.Kind
    KIND_REMOVAL_TOO_LATE: EdgeConflict.Kind
    KIND_RETRY_COUNTED: EdgeConflict.Kind
    KIND_RETRY_DROPPED: EdgeConflict.Kind
    KIND_MARK_REUSED: EdgeConflict.Kind
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    NUMBER_FIELD_NUMBER: _ClassVar[int]
    SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    FROM_FIELD_NUMBER: _ClassVar[int]
    TO_FIELD_NUMBER: _ClassVar[int]
    RELATION_FIELD_NUMBER: _ClassVar[int]
    KIND_FIELD_NUMBER: _ClassVar[int]
    REQUEST_FIELD_NUMBER: _ClassVar[int]
    INDEX_FIELD_NUMBER: _ClassVar[int]
    partition: int
    number: int
    sequence: int
    to: str
    relation: str
    kind: EdgeConflict.Kind
    request: RequestId
    index: int
    def __init__(self, partition: _Optional[int] = ..., number: _Optional[int] = ..., sequence: _Optional[int] = ..., to: _Optional[str] = ..., relation: _Optional[str] = ..., kind: _Optional[_Union[EdgeConflict.Kind, str]] = ..., request: _Optional[_Union[RequestId, _Mapping]] = ..., index: _Optional[int] = ..., **kwargs) -> None: ...

class VerifyRequest(_message.Message):
    __slots__ = ("space", "deep")
    SPACE_FIELD_NUMBER: _ClassVar[int]
    DEEP_FIELD_NUMBER: _ClassVar[int]
    space: str
    deep: bool
    def __init__(self, space: _Optional[str] = ..., deep: _Optional[bool] = ...) -> None: ...

class VerifyResponse(_message.Message):
    __slots__ = ("equal", "partitions")
    EQUAL_FIELD_NUMBER: _ClassVar[int]
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    equal: bool
    partitions: _containers.RepeatedCompositeFieldContainer[PartitionVerification]
    def __init__(self, equal: _Optional[bool] = ..., partitions: _Optional[_Iterable[_Union[PartitionVerification, _Mapping]]] = ...) -> None: ...

class PartitionVerification(_message.Message):
    __slots__ = ("partition", "sequence", "equal", "replicas")
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    SEQUENCE_FIELD_NUMBER: _ClassVar[int]
    EQUAL_FIELD_NUMBER: _ClassVar[int]
    REPLICAS_FIELD_NUMBER: _ClassVar[int]
    partition: int
    sequence: int
    equal: bool
    replicas: _containers.RepeatedCompositeFieldContainer[ReplicaDigests]
    def __init__(self, partition: _Optional[int] = ..., sequence: _Optional[int] = ..., equal: _Optional[bool] = ..., replicas: _Optional[_Iterable[_Union[ReplicaDigests, _Mapping]]] = ...) -> None: ...

class ReplicaDigests(_message.Message):
    __slots__ = ("node", "error", "agrees", "log_hash", "memory_digest", "edge_digest", "generation", "index_jobs", "topology_digest")
    NODE_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    AGREES_FIELD_NUMBER: _ClassVar[int]
    LOG_HASH_FIELD_NUMBER: _ClassVar[int]
    MEMORY_DIGEST_FIELD_NUMBER: _ClassVar[int]
    EDGE_DIGEST_FIELD_NUMBER: _ClassVar[int]
    GENERATION_FIELD_NUMBER: _ClassVar[int]
    INDEX_JOBS_FIELD_NUMBER: _ClassVar[int]
    TOPOLOGY_DIGEST_FIELD_NUMBER: _ClassVar[int]
    node: int
    error: str
    agrees: bool
    log_hash: bytes
    memory_digest: bytes
    edge_digest: bytes
    generation: int
    index_jobs: int
    topology_digest: bytes
    def __init__(self, node: _Optional[int] = ..., error: _Optional[str] = ..., agrees: _Optional[bool] = ..., log_hash: _Optional[bytes] = ..., memory_digest: _Optional[bytes] = ..., edge_digest: _Optional[bytes] = ..., generation: _Optional[int] = ..., index_jobs: _Optional[int] = ..., topology_digest: _Optional[bytes] = ...) -> None: ...

class SetNodeStateRequest(_message.Message):
    __slots__ = ("node", "state", "dry_run", "force")
    NODE_FIELD_NUMBER: _ClassVar[int]
    STATE_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    FORCE_FIELD_NUMBER: _ClassVar[int]
    node: int
    state: NodeState
    dry_run: bool
    force: bool
    def __init__(self, node: _Optional[int] = ..., state: _Optional[_Union[NodeState, str]] = ..., dry_run: _Optional[bool] = ..., force: _Optional[bool] = ...) -> None: ...

class SetNodeStateResponse(_message.Message):
    __slots__ = ("done", "blocked", "moves", "primaries")
    DONE_FIELD_NUMBER: _ClassVar[int]
    BLOCKED_FIELD_NUMBER: _ClassVar[int]
    MOVES_FIELD_NUMBER: _ClassVar[int]
    PRIMARIES_FIELD_NUMBER: _ClassVar[int]
    done: bool
    blocked: _containers.RepeatedCompositeFieldContainer[Blocked]
    moves: _containers.RepeatedCompositeFieldContainer[PlannedMove]
    primaries: int
    def __init__(self, done: _Optional[bool] = ..., blocked: _Optional[_Iterable[_Union[Blocked, _Mapping]]] = ..., moves: _Optional[_Iterable[_Union[PlannedMove, _Mapping]]] = ..., primaries: _Optional[int] = ...) -> None: ...

class Blocked(_message.Message):
    __slots__ = ("group", "partitions", "reason")
    GROUP_FIELD_NUMBER: _ClassVar[int]
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    REASON_FIELD_NUMBER: _ClassVar[int]
    group: int
    partitions: _containers.RepeatedCompositeFieldContainer[PartitionName]
    reason: str
    def __init__(self, group: _Optional[int] = ..., partitions: _Optional[_Iterable[_Union[PartitionName, _Mapping]]] = ..., reason: _Optional[str] = ...) -> None: ...

class PartitionName(_message.Message):
    __slots__ = ("partition", "space")
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    SPACE_FIELD_NUMBER: _ClassVar[int]
    partition: int
    space: str
    def __init__(self, partition: _Optional[int] = ..., space: _Optional[str] = ...) -> None: ...

class PlannedMove(_message.Message):
    __slots__ = ("group", "partitions", "to", "bytes")
    GROUP_FIELD_NUMBER: _ClassVar[int]
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    TO_FIELD_NUMBER: _ClassVar[int]
    FROM_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    group: int
    partitions: _containers.RepeatedCompositeFieldContainer[PartitionName]
    to: _containers.RepeatedScalarFieldContainer[int]
    bytes: int
    def __init__(self, group: _Optional[int] = ..., partitions: _Optional[_Iterable[_Union[PartitionName, _Mapping]]] = ..., to: _Optional[_Iterable[int]] = ..., bytes: _Optional[int] = ..., **kwargs) -> None: ...

class RebalanceRequest(_message.Message):
    __slots__ = ("dry_run",)
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    dry_run: bool
    def __init__(self, dry_run: _Optional[bool] = ...) -> None: ...

class RebalanceResponse(_message.Message):
    __slots__ = ("moves", "transfers", "started")
    MOVES_FIELD_NUMBER: _ClassVar[int]
    TRANSFERS_FIELD_NUMBER: _ClassVar[int]
    STARTED_FIELD_NUMBER: _ClassVar[int]
    moves: _containers.RepeatedCompositeFieldContainer[PlannedMove]
    transfers: _containers.RepeatedCompositeFieldContainer[PlannedTransfer]
    started: int
    def __init__(self, moves: _Optional[_Iterable[_Union[PlannedMove, _Mapping]]] = ..., transfers: _Optional[_Iterable[_Union[PlannedTransfer, _Mapping]]] = ..., started: _Optional[int] = ...) -> None: ...

class PlannedTransfer(_message.Message):
    __slots__ = ("group", "partitions", "to")
    GROUP_FIELD_NUMBER: _ClassVar[int]
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    TO_FIELD_NUMBER: _ClassVar[int]
    group: int
    partitions: _containers.RepeatedCompositeFieldContainer[PartitionName]
    to: int
    def __init__(self, group: _Optional[int] = ..., partitions: _Optional[_Iterable[_Union[PartitionName, _Mapping]]] = ..., to: _Optional[int] = ...) -> None: ...

class MoveReplicaRequest(_message.Message):
    __slots__ = ("partition", "to", "dry_run")
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    FROM_FIELD_NUMBER: _ClassVar[int]
    TO_FIELD_NUMBER: _ClassVar[int]
    DRY_RUN_FIELD_NUMBER: _ClassVar[int]
    partition: int
    to: int
    dry_run: bool
    def __init__(self, partition: _Optional[int] = ..., to: _Optional[int] = ..., dry_run: _Optional[bool] = ..., **kwargs) -> None: ...

class MoveReplicaResponse(_message.Message):
    __slots__ = ("move", "planned")
    MOVE_FIELD_NUMBER: _ClassVar[int]
    PLANNED_FIELD_NUMBER: _ClassVar[int]
    move: int
    planned: PlannedMove
    def __init__(self, move: _Optional[int] = ..., planned: _Optional[_Union[PlannedMove, _Mapping]] = ...) -> None: ...

class TransferPrimaryRequest(_message.Message):
    __slots__ = ("partition", "to")
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    TO_FIELD_NUMBER: _ClassVar[int]
    partition: int
    to: int
    def __init__(self, partition: _Optional[int] = ..., to: _Optional[int] = ...) -> None: ...

class TransferPrimaryResponse(_message.Message):
    __slots__ = ()
    FROM_FIELD_NUMBER: _ClassVar[int]
    def __init__(self, **kwargs) -> None: ...

class ListMovesRequest(_message.Message):
    __slots__ = ()
    def __init__(self) -> None: ...

class ListMovesResponse(_message.Message):
    __slots__ = ("moves",)
    MOVES_FIELD_NUMBER: _ClassVar[int]
    moves: _containers.RepeatedCompositeFieldContainer[Move]
    def __init__(self, moves: _Optional[_Iterable[_Union[Move, _Mapping]]] = ...) -> None: ...

class Move(_message.Message):
    __slots__ = ("id", "group", "partitions", "to", "cause", "phase", "cancelled", "started_millis", "bytes", "bytes_sent", "entries_left")
    class Cause(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        CAUSE_UNSPECIFIED: _ClassVar[Move.Cause]
        CAUSE_OPERATOR: _ClassVar[Move.Cause]
        CAUSE_REBALANCE: _ClassVar[Move.Cause]
        CAUSE_LEAVING: _ClassVar[Move.Cause]
        CAUSE_DEAD: _ClassVar[Move.Cause]
        CAUSE_REPLICAS: _ClassVar[Move.Cause]
    CAUSE_UNSPECIFIED: Move.Cause
    CAUSE_OPERATOR: Move.Cause
    CAUSE_REBALANCE: Move.Cause
    CAUSE_LEAVING: Move.Cause
    CAUSE_DEAD: Move.Cause
    CAUSE_REPLICAS: Move.Cause
    class Phase(int, metaclass=_enum_type_wrapper.EnumTypeWrapper):
        __slots__ = ()
        PHASE_UNSPECIFIED: _ClassVar[Move.Phase]
        PHASE_QUEUED: _ClassVar[Move.Phase]
        PHASE_CATCHING_UP: _ClassVar[Move.Phase]
        PHASE_SWITCHING: _ClassVar[Move.Phase]
        PHASE_UNREACHABLE: _ClassVar[Move.Phase]
    PHASE_UNSPECIFIED: Move.Phase
    PHASE_QUEUED: Move.Phase
    PHASE_CATCHING_UP: Move.Phase
    PHASE_SWITCHING: Move.Phase
    PHASE_UNREACHABLE: Move.Phase
    ID_FIELD_NUMBER: _ClassVar[int]
    GROUP_FIELD_NUMBER: _ClassVar[int]
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    FROM_FIELD_NUMBER: _ClassVar[int]
    TO_FIELD_NUMBER: _ClassVar[int]
    CAUSE_FIELD_NUMBER: _ClassVar[int]
    PHASE_FIELD_NUMBER: _ClassVar[int]
    CANCELLED_FIELD_NUMBER: _ClassVar[int]
    STARTED_MILLIS_FIELD_NUMBER: _ClassVar[int]
    BYTES_FIELD_NUMBER: _ClassVar[int]
    BYTES_SENT_FIELD_NUMBER: _ClassVar[int]
    ENTRIES_LEFT_FIELD_NUMBER: _ClassVar[int]
    id: int
    group: int
    partitions: _containers.RepeatedCompositeFieldContainer[PartitionName]
    to: _containers.RepeatedScalarFieldContainer[int]
    cause: Move.Cause
    phase: Move.Phase
    cancelled: bool
    started_millis: int
    bytes: int
    bytes_sent: int
    entries_left: int
    def __init__(self, id: _Optional[int] = ..., group: _Optional[int] = ..., partitions: _Optional[_Iterable[_Union[PartitionName, _Mapping]]] = ..., to: _Optional[_Iterable[int]] = ..., cause: _Optional[_Union[Move.Cause, str]] = ..., phase: _Optional[_Union[Move.Phase, str]] = ..., cancelled: _Optional[bool] = ..., started_millis: _Optional[int] = ..., bytes: _Optional[int] = ..., bytes_sent: _Optional[int] = ..., entries_left: _Optional[int] = ..., **kwargs) -> None: ...

class CancelMovesRequest(_message.Message):
    __slots__ = ("groups",)
    GROUPS_FIELD_NUMBER: _ClassVar[int]
    groups: _containers.RepeatedScalarFieldContainer[int]
    def __init__(self, groups: _Optional[_Iterable[int]] = ...) -> None: ...

class CancelMovesResponse(_message.Message):
    __slots__ = ("cancelled",)
    CANCELLED_FIELD_NUMBER: _ClassVar[int]
    cancelled: int
    def __init__(self, cancelled: _Optional[int] = ...) -> None: ...

class ProbeRequest(_message.Message):
    __slots__ = ("space",)
    SPACE_FIELD_NUMBER: _ClassVar[int]
    space: str
    def __init__(self, space: _Optional[str] = ...) -> None: ...

class ProbeResponse(_message.Message):
    __slots__ = ("partitions",)
    PARTITIONS_FIELD_NUMBER: _ClassVar[int]
    partitions: _containers.RepeatedCompositeFieldContainer[PartitionProbe]
    def __init__(self, partitions: _Optional[_Iterable[_Union[PartitionProbe, _Mapping]]] = ...) -> None: ...

class PartitionProbe(_message.Message):
    __slots__ = ("partition", "space", "error", "write_micros", "read_micros")
    PARTITION_FIELD_NUMBER: _ClassVar[int]
    SPACE_FIELD_NUMBER: _ClassVar[int]
    ERROR_FIELD_NUMBER: _ClassVar[int]
    WRITE_MICROS_FIELD_NUMBER: _ClassVar[int]
    READ_MICROS_FIELD_NUMBER: _ClassVar[int]
    partition: int
    space: str
    error: str
    write_micros: int
    read_micros: int
    def __init__(self, partition: _Optional[int] = ..., space: _Optional[str] = ..., error: _Optional[str] = ..., write_micros: _Optional[int] = ..., read_micros: _Optional[int] = ...) -> None: ...
