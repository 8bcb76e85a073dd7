// For each method: whether an attempt may be repeated, and how long it may take.

import { WITH_CONSISTENCY, WITH_REQUEST_ID } from "../api.js";

/**
 * - `read` changes nothing.
 * - `repeatable` has a request id, or is idempotent.
 * - `once` is repeated only if the attempt is known to have changed nothing.
 */
export type Safety = "read" | "repeatable" | "once";

export interface Rule {
  safety: Safety;
  /** The share of the remaining time that one attempt may take, if that exceeds ATTEMPT_MILLIS. */
  patience: number;
  /** Whether the default timeout is LONG_TIMEOUT_MILLIS. */
  isLong: boolean;
}

const names = (text: string): ReadonlySet<string> => new Set(text.trim().split(/\s+/));

/** Besides those that take a consistency, and those whose names begin with Get, List or Describe. */
const READS = names(`
  Cluster/Probe Cluster/Status Cluster/Verify Cypher/Rollback Following/ReadChanges History/Diff History/Watch
  Memories/BackUp Memories/Export Packs/ReadForPack Recovery/ExportTenancy`);
/** At worst, a second Begin leaves an empty transaction to expire. */
const IDEMPOTENT = names(`
  Consolidation/SetRefractoryPeriod Consolidation/SetSchedule Cypher/Begin Edits/ForgetWhere History/SetRetention
  Indexes/SetCodes Protection/SetProtection Retrieval/Supersede Scaling/SetScaling Spaces/AlterSpace
  Splits/SplitSpace Sync/RetireDevice Tenancy/RevokeKey Tenancy/SetQuota Text/Add Text/IndexKeywords Text/Reembed`);
/** Another node may answer these sooner than one that has taken long. */
const SHORT = names(`
  Cluster/ListNodes Cypher/Begin Edits/PutEdge Edits/Update History/Watch Lookup/Missing Memories/Associate
  Memories/Dissociate Memories/Get Memories/Neighbors Memories/Remember Memories/Strengthen`);
const LONG = names(`
  Cluster/Verify Consolidation/Consolidate Conversations/AddMessages Cypher/Commit Cypher/Query
  CypherStreams/StreamQuery Edits/UpdateMany Memories/Import Text/Add Text/Reembed`);

function safetyOf(method: string, request: Record<string, unknown>): Safety {
  switch (method) {
    case "Cypher/Query":
    case "CypherStreams/StreamQuery":
      return request.read_only === true && !request.transaction ? "read" : "once";
    case "Memories/Spread":
      return request.reinforcement ? "repeatable" : "read";
    case "Spaces/CreateSpace":
      return request.if_not_exists === true ? "repeatable" : "once";
    case "Tenancy/CreateKey":
      return request.secret ? "repeatable" : "once";
    default:
      if (READS.has(method) || WITH_CONSISTENCY.has(method) || /\/(Get|List|Describe)/.test(method))
        return "read";
      return IDEMPOTENT.has(method) || WITH_REQUEST_ID.has(method) ? "repeatable" : "once";
  }
}

export function ruleOf(method: string, request: Record<string, unknown>): Rule {
  const [safety, isLong] = [safetyOf(method, request), LONG.has(method)];
  const patience = safety === "once" || isLong ? 1 : SHORT.has(method) ? 0 : 0.5;
  return { safety, patience, isLong };
}
