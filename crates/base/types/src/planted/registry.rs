//! The list of the bugs that can be planted.

use super::Bug;

const fn bug(name: &'static str, breaks: &'static str, expected: &'static str) -> Bug {
    Bug {
        name,
        breaks,
        expected,
    }
}

/// All of them, by name.
pub const REGISTRY: &[Bug] = &[
    bug(
        "abort-not-recorded",
        "the abort of a transaction is not recorded, so its late Prepare takes a lock",
        "transactions: only some parts of a transaction apply",
    ),
    bug(
        "ack-before-fsync",
        "log entries count as durable when they are queued for the disk, not when they are on it",
        "acknowledged writes: a power cut takes entries that a majority was said to have",
    ),
    bug(
        "algorithm-fetch-ignores-round",
        "a node that asks for the messages of a round gets the newest ones, which may be of the next",
        "algorithms: rows that differ from those of one partition",
    ),
    bug(
        "algorithm-turn-reads-old-shares",
        "a node's turn in a sweep of PageRank reads the round before, also from the nodes that have had their turn since",
        "algorithms: rows that differ from those of one partition",
    ),
    bug(
        "applied-index-apart",
        "the applied position is written before the state that belongs to it",
        "equal digests: a crash between the two skips an entry on one replica",
    ),
    bug(
        "arrays-cut-times-short",
        "the arrays that spreads read lose the upper part of the time of evidence",
        "spreads in spaces that fade: less than the oracle has",
    ),
    bug(
        "attribute-index-keeps-old-values",
        "the attribute index skips a write that leaves a memory's labels as they were",
        "edits: a listing or a count by a property that was updated",
    ),
    bug(
        "backup-of-two-views",
        "a backup that loses its view goes on at the same place in a newer one",
        "backups: a partition that is of no one sequence",
    ),
    bug(
        "backup-without-embeddings",
        "backups hold memories without their embeddings",
        "backups: an embedding that was written is not there",
    ),
    bug(
        "barrier-without-wait",
        "a leader that has proved that it leads answers before it has applied what it must show",
        "linearizability: reads right after a change of leader",
    ),
    bug(
        "border-slot-misplaced",
        "activation for the first slot of a partition goes to the one before",
        "spreads: a memory at a border is not there",
    ),
    bug(
        "changes-lack-value-keys",
        "the conflict keys of a change leave out the values that it writes",
        "transactions: two nodes from one MERGE",
    ),
    bug(
        "check-before-prepare",
        "a transaction checks its reads before it has its locks",
        "serializability: write skew across partitions",
    ),
    bug(
        "check-compares-digests",
        "a check passes if the partition's digests are those of the view, whatever came and went",
        "transactions: a reader sees a state that never existed",
    ),
    bug(
        "check-ignores-locks",
        "a check does not test reads against the locks of other transactions",
        "transactions: write skew, or half of a transfer",
    ),
    bug(
        "check-skipped",
        "a commit across partitions does not check its reads",
        "serializability: a lost update",
    ),
    bug(
        "check-trusts-lost-ring",
        "a replica that no longer knows the changes since a view reports none",
        "transactions: a lost update",
    ),
    bug(
        "check-without-barrier",
        "a replica checks reads without catching up with its leader",
        "serializability: a lost update or a stale read through a follower",
    ),
    bug(
        "checkpoint-not-verified",
        "the blocks of a checkpoint file are used whatever their checksums say",
        "equal answers: a replica whose index file was damaged",
    ),
    bug(
        "chunk-known-by-its-beginning",
        "a chunk counts as known when a known one has a hash that begins alike",
        "backups: a node's answer makes no sense, or a backup holds old records",
    ),
    bug(
        "claims-ignore-locks",
        "a plain write that gains a unique value ignores the locks and reservations of others",
        "transactions: two nodes with one unique value",
    ),
    bug(
        "commit-ignores-directory",
        "a commit at the home of a value overlooks that another partition has entered the value",
        "commits: no serial order explains the answers",
    ),
    bug(
        "commit-ignores-locks",
        "a commit within one partition does not test its reads against locks",
        "transactions: write skew, or a stale read",
    ),
    bug(
        "commit-ignores-lookups",
        "a commit does not check that its index lookups still find the same memories",
        "transactions: write skew, or two nodes from one MERGE",
    ),
    bug(
        "commit-ignores-versions",
        "a commit does not check that the memories that it read are unchanged",
        "transactions: a lost update",
    ),
    bug(
        "confirmation-shared-with-later-reads",
        "a read replica answers a read with a confirmation that was asked for before the read began",
        "linearizability",
    ),
    bug(
        "constraint-skips-changes",
        "a new constraint is not checked against what was written during its scan",
        "commits: no serial order explains the answers",
    ),
    bug(
        "copy-keeps-removed-edges",
        "a copy of another node's columns keeps the edges that were removed there",
        "copies: rows differ from those of one partition",
    ),
    bug(
        "copy-lists-ignore-changes",
        "the joint lists of incoming edges serve nodes that have gained or lost one",
        "copies: rows differ from those of one partition",
    ),
    bug(
        "copy-lookup-ignores-changes",
        "a lookup in a copy misses the nodes that have changed since its last one",
        "copies: rows differ from those of one partition",
    ),
    bug(
        "corrupt-tail-taken-for-torn",
        "a last log record that fails its checksum counts as one that was never written whole",
        "one log: damage is an error, and never a shorter log",
    ),
    bug(
        "created-anew",
        "a memory that is written again has a new time of creation",
        "memories keep their birth",
    ),
    bug(
        "creation-not-exclusive",
        "whoever asks for a new space gets one that was there already",
        "spaces: two creators of one space",
    ),
    bug(
        "cut-unconfirmed",
        "a snapshot of several partitions is used without confirming that none has changed",
        "transactions: a tag, backup or export holds half of a transfer",
    ),
    bug(
        "dead-node-keeps-replicas",
        "a node that is gone for good keeps its replicas until an operator removes it",
        "liveness: a lost machine is never replaced",
    ),
    bug(
        "dead-vector-guides-linking",
        "linking still reads dead vectors after a purge has let replicas delete them",
        "equal topology digests: a replica that was restarted has other links",
    ),
    bug(
        "decision-deleted-early",
        "the home deletes a decision although another partition has not confirmed its part",
        "transactions: a part of a commit is aborted",
    ),
    bug(
        "decision-evicted",
        "only the request table, which evicts, remembers that a transaction was committed",
        "transactions: only some parts of a transaction apply",
    ),
    bug(
        "detour-keeps-connections",
        "a node that takes a detour goes on sending its calls over the connections of the cut link",
        "detours: a call fails long after one link was cut",
    ),
    bug(
        "detour-outlasts-cut",
        "a node keeps its detour when the link works again",
        "detours: a call fails long after another link was cut",
    ),
    bug(
        "directory-entry-skipped",
        "a writer does not enter its unique values in the directory",
        "commits: no serial order explains the answers",
    ),
    bug(
        "directory-stays-open",
        "a write that no constraint has checked gains a value that the directory lists",
        "commits: no serial order explains the answers",
    ),
    bug(
        "drained-node-leads",
        "a drained node keeps its leaderships, as it keeps its replicas",
        "liveness: a drained node leads although another one could",
    ),
    bug(
        "dropped-records-stay",
        "the records of a dropped partition stay on the disk",
        "nothing is left over: records that no map places",
    ),
    bug(
        "edges-averaged",
        "a contribution is merged into the newest one held by weighted mean, under that one's dot",
        "edges: the sums and removals of the operation log",
    ),
    bug(
        "embeddings-all-normalised",
        "embeddings lose their lengths, whatever the metric",
        "recall against brute force, backups",
    ),
    bug(
        "empty-replica-votes",
        "a new replica counts as caught up when the log is short, although it waits for its snapshot",
        "moves: a vote for a replica that has nothing",
    ),
    bug(
        "entries-by-own-release",
        "a primary writes entries of its own release although the upgrade is not finished",
        "upgrades: a replica stops at an entry that it does not read",
    ),
    bug(
        "excerpt-ignores-locks",
        "a lookup by a unique key overlooks a prepared transaction that brings the value",
        "commits: no serial order explains the answers",
    ),
    bug(
        "exchange-takes-all-for-equal",
        "a replica that is asked for edge changes says that both have seen the same",
        "liveness: overlays that do not become equal",
    ),
    bug(
        "expected-version-too-lax",
        "compare-and-set passes when the memory is newer than expected, too",
        "linearizability of registers: of two racing writers both win",
    ),
    bug(
        "export-skips-one",
        "an export goes on behind the first memory of the next page",
        "backups, loads: a space lacks memories",
    ),
    bug(
        "failed-sync-acknowledged",
        "the log writer goes on after a failed write and reports it as done",
        "acknowledged writes, log matching: a replica is said to have what its disk never got",
    ),
    bug(
        "fallback-new-request",
        "a change that falls back to one replica's word gets a request id of its own",
        "exactly once: the attempt at a majority is carried out late, and both count",
    ),
    bug(
        "far-ends-unobserved",
        "a read of edges does not depend on the existence of their other ends",
        "transactions: a relationship to a forgotten node is counted",
    ),
    bug(
        "few-voters-stay-few",
        "once a voter of the control group was replaced, there are never more of them",
        "liveness: the control group has too few voters",
    ),
    bug(
        "five-nodes-three-voters",
        "the cluster map of five nodes has three voters",
        "liveness: too few vote on the map",
    ),
    bug(
        "five-replicas-become-three",
        "a space gets the default number of replicas when it asks for more",
        "liveness: a space is not what was asked for",
    ),
    bug(
        "fold-past-the-unheard",
        "evidence is folded that a replica which was not heard of may not have passed",
        "edges: removals that had seen it do not find it any more",
    ),
    bug(
        "folding-forgets-the-time",
        "folded evidence does not count for when an edge was last strengthened",
        "overlays: the time of the newest evidence",
    ),
    bug(
        "follower-reads-early",
        "a follower answers before it has applied what its leader told it to show",
        "linearizability: reads right after a write, at another node",
    ),
    bug(
        "following-without-a-cut",
        "a following backup reads each partition up to its own moment",
        "following: a moment in the middle of a transfer",
    ),
    bug(
        "forget-expects-nothing",
        "forgetting under a version takes whatever version there is",
        "acknowledged writes: a memory that was written since is gone",
    ),
    bug(
        "forgetting-keeps-edges",
        "forgetting a memory leaves its out-edges",
        "edges: evidence that a forgetting took is counted",
    ),
    bug(
        "forgotten-memory-recalled",
        "forgetting a memory leaves its vector alive in the index of the replica",
        "recall against brute force, equal topology digests",
    ),
    bug(
        "forward-without-expiry",
        "a node that does not know another's time yet sends it changes that are good for ever",
        "no alarm; edges converge: a late removal takes what was acknowledged after it",
    ),
    bug(
        "founding-despite-silence",
        "the first initial member takes a node that does not answer for a fresh one",
        "one cluster: a founder that lost its data directory founds another while the rest are down",
    ),
    bug(
        "founding-pledge-not-stored",
        "an initial member keeps its pledge to the founder only in memory",
        "one cluster: after a restart it also pledges to a founder that lost its data directory",
    ),
    bug(
        "gather-forgets-reads",
        "a statement that writes does not record what its fragments read on the partitions",
        "fragments: a statement commits on what another has changed",
    ),
    bug(
        "get-ignores-locks",
        "a plain read does not wait for the locks of prepared transactions",
        "transactions: a get misses an acknowledged commit",
    ),
    bug(
        "get-reads-twice",
        "a get reads each memory from the store twice",
        "counted costs: the store reads of a get",
    ),
    bug(
        "given-up-call-goes-on",
        "a node carries out calls of a stream although their client has given them up",
        "given-up calls end; seldom edges: a removal takes what has come since",
    ),
    bug(
        "hopeless-move-kept",
        "a move to a node that is lost is not called off",
        "liveness: the group waits for a replica that nobody will ever have",
    ),
    bug(
        "id-property-unannounced",
        "a partition stores a property `_id` before the others know that lookups by id must watch it",
        "commits: no serial order explains the answers",
    ),
    bug(
        "import-retried-anew",
        "batches that an importer sends again get request ids of their own",
        "backups: records of a new space that were there already",
    ),
    bug(
        "in-edges-of-one-partition",
        "edges towards a memory are looked for in one partition only",
        "edges: the strongest ones at a memory",
    ),
    bug(
        "incoming-contested-in-one-partition",
        "only the first partition of a device keeps copies of the associations to a contested memory",
        "detaches: an edit that wins lacks incoming associations",
    ),
    bug(
        "installed-too-early",
        "a snapshot counts as installed from the moment that its installation begins",
        "liveness: after a crash in the middle the replica goes on with half of it and stops",
    ),
    bug(
        "journal-replays-last-image",
        "a start removes a memory's last earlier state from the checkpoint's index, not the first",
        "equal answers: a restarted replica finds a memory by a label that it had",
    ),
    bug(
        "late-forward-served",
        "a request that lay in a broken connection is served after its sender has given it up",
        "edges: a removal takes evidence that was acknowledged after it",
    ),
    bug(
        "late-part-not-noted",
        "a partition does not note that it has applied its part of a transaction long after the start",
        "transactions: a read of a past time holds half of a transfer",
    ),
    bug(
        "leaving-replica-forgotten",
        "a node that went down while a replica left it does not know of that replica when it is back",
        "liveness: remains on a node's disk",
    ),
    bug(
        "left-replica-stays",
        "a node keeps its replica after the group has moved away",
        "liveness: a replica that the map does not place",
    ),
    bug(
        "left-vote-forgotten",
        "a replica that leaves its node takes its vote along, and the next one there begins as if there had been none",
        "votes are kept; in the end two primaries of one term",
    ),
    bug(
        "load-forgets-evidence",
        "of several observations of one edge in a bulk load, the first alone is counted",
        "loaded edges against the rows: an edge weighs less than was observed",
    ),
    bug(
        "load-keeps-first-properties",
        "of several observations of one edge in a direct import, only the first sets properties",
        "loaded edges against the rows: an edge has properties that a later row replaced",
    ),
    bug(
        "load-merges-runs-backwards",
        "of equal keys in the spilled runs of a load, those of later runs come first",
        "loaded edges against the rows: an edge has properties that a later row replaced",
    ),
    bug(
        "load-over-writes",
        "a partition that somebody has written to takes a bulk load all the same",
        "acknowledged writes, scrubs: what was written is replaced, or is there and not counted",
    ),
    bug(
        "load-tables-removed-early",
        "a node lets go of a load's tables when it has applied the command, though its log has it still",
        "liveness: a replica that was away is sent the command, and finds nobody who has its tables",
    ),
    bug(
        "load-taken-twice",
        "a bulk load that is proposed again is taken in again, over what was written since",
        "acknowledged writes, scrubs: memories are as they were loaded, edges lose evidence",
    ),
    bug(
        "load-without-tables",
        "a replica takes a bulk load into its log before it has fetched the tables",
        "liveness: a replica that cannot apply the command stops",
    ),
    bug(
        "local-edge-not-synced",
        "a local change of an edge is acknowledged before it is on disk",
        "edges: a crash of the one replica that has it loses an acknowledged observation",
    ),
    bug(
        "log-chain-unchecked",
        "a log record whose checksum does not fit its predecessor is served",
        "equal digests: a flipped bit is applied, or replicated",
    ),
    bug(
        "log-pin-dropped",
        "the log that follows a snapshot is let go of while that one is being sent",
        "logs are pinned: snapshot after snapshot during one transfer",
    ),
    bug(
        "lost-answer-not-applied",
        "a forwarded write whose answer was lost is reported as not applied",
        "linearizability, set: a write that was refused is there",
    ),
    bug(
        "lost-node-waited-for",
        "a node that is lost must say itself that it has nothing left before it is let go",
        "liveness: a node that is gone stays on the map",
    ),
    bug(
        "lost-voter-kept",
        "a node that is lost keeps its vote in the control group although another one could take it",
        "liveness: a node that is gone votes",
    ),
    bug(
        "majority-rebuilt-from-minority",
        "verification rebuilds the healthy replicas that see a damaged one",
        "no damage without a fault: a replica that was never corrupted begins anew",
    ),
    bug(
        "map-goes-back",
        "a replica of the control group that is brought back shows each older map on its way",
        "progress is monotone: the map of a running node",
    ),
    bug(
        "mark-lowered-late",
        "the end of a log is cut before its lowered mark is on disk",
        "one log: after a crash it ends short of its mark",
    ),
    bug(
        "merge-forgets-its-marks",
        "a merge does not look at what earlier merges have taken from the source",
        "history: evidence that is merged twice",
    ),
    bug(
        "mirror-ignores-changes",
        "a fragment reads the old property of another partition's node from a mirror",
        "fragments: rows differ from those of the statement without fragments",
    ),
    bug(
        "move-finished-twice",
        "the last step of a move, when it comes again, ends the group's next move",
        "moves end when they are done: the map has a replica that has no vote",
    ),
    bug(
        "name-free-at-once",
        "a dropped space's name is free as soon as the map has forgotten the space, not when its groups have",
        "spaces: a node with an old map serves the dropped space under the name of the new one",
    ),
    bug(
        "neighbours-token-without-ends",
        "a session does not go on from the partitions in which the ends of edges were seen",
        "sessions: an answer without the position of what it shows",
    ),
    bug(
        "old-owner-serves",
        "who had a group alone goes on to answer for it without asking those to whom it has moved",
        "linearizability: a read that is older than a write at the new primary",
    ),
    bug(
        "one-follower-confirms-five",
        "one follower's vote confirms the leader of a group in which the two are no majority",
        "linearizability: reads at a follower that was cut off together with its leader",
    ),
    bug(
        "one-observation-a-request",
        "several observations of one request count as one",
        "backups: a space that was imported from rows lacks evidence",
    ),
    bug(
        "orphaned-merge-is-abandoned",
        "a merge whose coordinator has died is taken off the map instead of being finished",
        "history: a merge that is applied in part",
    ),
    bug(
        "overlay-dot-reused",
        "the numbers of local edge changes begin anew once the log has adopted the earlier ones",
        "edges: a second change under a used dot is taken for one that is known",
    ),
    bug(
        "overlay-dots-unseen",
        "what a replica says that it has seen leaves out the overlay dots",
        "edges, session reads: removals miss local evidence, and sessions lose sight of it",
    ),
    bug(
        "parent-does-not-link-back",
        "an embedding is linked to its nearest one, and that one not to it",
        "records: embeddings that no search can reach",
    ),
    bug(
        "part-keeps-guessed-counts",
        "a fragment keeps the degrees that a dry run has guessed",
        "fragments: rows differ from those of the statement without fragments",
    ),
    bug(
        "participant-aborts-alone",
        "recovery aborts an old lock without asking the transaction's home",
        "transactions: a part of a commit is aborted",
    ),
    bug(
        "piece-aborted-after-commit",
        "recovery aborts the remaining pieces of a transaction of which one is applied",
        "pieces: a part of a large transaction is lost",
    ),
    bug(
        "piece-not-noted",
        "a space of one partition does not note that it has applied a transaction in pieces",
        "pieces: a read of a past time holds a part of a transaction",
    ),
    bug(
        "piece-reads-unchecked",
        "a reader ignores locks that have too many keys to fetch",
        "pieces: a statement sees a part of a transaction",
    ),
    bug(
        "prepare-applied-twice",
        "a late copy of a Prepare locks a transaction that has ended",
        "transactions: a part applies twice",
    ),
    bug(
        "protection-not-stored",
        "the stored cluster map lacks which spaces are protected",
        "following: a node has forgotten that the space is protected",
    ),
    bug(
        "purge-keeps-embeddings",
        "the embedding of a purged memory stays on the disk",
        "nothing is left over: the bytes of the embedding",
    ),
    bug(
        "purge-leaves-files",
        "a purge counts as done before the store's files were rewritten",
        "the model test, since simulated stores have no files: a marker in a file",
    ),
    bug(
        "purge-leaves-log",
        "a purge counts as done before the log was cut behind it",
        "nothing is left over: the content in a log",
    ),
    bug(
        "purge-needs-memory",
        "forgetting with a purge what was forgotten without one purges nothing",
        "nothing is left over: the content in a log",
    ),
    bug(
        "purge-one-too-many",
        "purging takes the first entry with it that must stay",
        "liveness, log matching: a follower that needs this entry never gets it",
    ),
    bug(
        "query-count-keeps-null-branch",
        "a count multiplies the matches that hang from an optional match, and so counts its row without a match",
        "the query tester: rows differ from those of its evaluator",
    ),
    bug(
        "query-count-subtracts-twice",
        "a count subtracts a match once for each condition that rules it out",
        "the query tester: rows differ from those of its evaluator",
    ),
    bug(
        "query-join-ignores-inputs",
        "a join keeps the neighbors that it has listed when the node that they hang from changes",
        "the query tester: rows differ from those of its evaluator",
    ),
    bug(
        "query-join-reuses-relationships",
        "the two sides of a hash join may match the same relationship",
        "the query tester: rows differ from those of its evaluator",
    ),
    bug(
        "query-key-fills-its-slot",
        "a fragment does not get an outer variable by which its subquery groups",
        "the query tester: rows differ from those of its evaluator",
    ),
    bug(
        "query-part-has-long-ids",
        "a fragment computes `id()` with 63 bits, whatever the space says",
        "the query tester: rows differ from those of its evaluator",
    ),
    bug(
        "query-sort-drops-nulls",
        "a descending sort with a limit drops the nulls of later batches",
        "the query tester: rows differ from those of its evaluator",
    ),
    bug(
        "quota-loan-never-expires",
        "the steward of a quota keeps the room of a node that has died",
        "quotas: room that cannot be used after the faults",
    ),
    bug(
        "quota-loan-not-held",
        "the steward of a quota admits the write of another node without holding its room",
        "quotas: more memories than the limit",
    ),
    bug(
        "rank-without-its-partition",
        "what was on its way to a memory's own partition does not count in its upper bound",
        "spreads: a memory has more than it could have",
    ),
    bug(
        "read-without-barrier",
        "a leader answers linearizable reads without asking whether it still leads",
        "linearizability: reads at a leader that was cut off",
    ),
    bug(
        "reader-ignores-locks",
        "a statement that reads one partition ignores the locks in its view",
        "serializability: a scope lacks a transaction that another read has shown",
    ),
    bug(
        "reader-unchecked",
        "a statement returns rows although it has read an unsettled key",
        "serializability: a read of half a transaction",
    ),
    bug(
        "recall-without-filter",
        "a search finds what its filter excludes",
        "recall against brute force",
    ),
    bug(
        "received-purge-keeps-chunks",
        "a purge that arrives by sync leaves the chunks and names that its sender has not seen",
        "the model of all features: a purged document's text is left after a sync",
    ),
    bug(
        "refused-fallback-taken",
        "one replica's word is taken where the space asks for a majority's",
        "edges: a change of a counter that no majority has",
    ),
    bug(
        "removal-ignores-context",
        "a removal takes all evidence of its edge, also what its issuer had not seen",
        "edges: observations that no removal had seen are gone",
    ),
    bug(
        "removal-keeps-properties",
        "a removed edge leaves its properties behind, and shows them when it is added again",
        "overlays: an edge has properties that the operations do not give it",
    ),
    bug(
        "removal-misses-what-is-beside",
        "a removal names what the log has, and not what is held beside it",
        "overlays: a removal spares evidence that its issuer had seen",
    ),
    bug(
        "removal-without-barrier",
        "a removal takes its context from a leader that may not have applied everything yet",
        "edges: evidence acknowledged before the removal survives it",
    ),
    bug(
        "removed-ends-exist",
        "a fragment follows an edge to a node that another partition has deleted",
        "fragments: rows differ from those of the statement without fragments",
    ),
    bug(
        "repairs-are-not-resumed",
        "a node that starts ignores the repairs of documents that it had stored",
        "documents: a document lacks chunks or links, or leaves some behind",
    ),
    bug(
        "repeated-decide-aborts",
        "a repeated Decide answers that its committed transaction was aborted",
        "transactions: an aborted transaction takes effect",
    ),
    bug(
        "replacement-restores-associations",
        "the replacement of a semantic memory gets an association from every remaining episode",
        "the model of all features: an association that a user removed is back",
    ),
    bug(
        "replica-leaves-early",
        "a node deletes its replica when a move away from it begins, not when it has ended",
        "placement: a voter without its replica",
    ),
    bug(
        "request-floor-stays",
        "what leaves the request table may be applied again",
        "replicas: one request has two outcomes",
    ),
    bug(
        "resolve-with-own-stamp",
        "prepared writes judge expiry by the time of their commit",
        "transactions: only some parts of a transaction apply",
    ),
    bug(
        "rest-of-batch-skipped",
        "of an import that takes several log entries only the first counts, the others pass for its repetition",
        "backups: a restored space lacks records",
    ),
    bug(
        "retried-purge-only-forgets",
        "a purge whose first attempt had no answer only forgets",
        "nothing is left over: the content in a log",
    ),
    bug(
        "retry-applied-twice",
        "a second attempt of a request is applied again",
        "counter: more evidence than requests",
    ),
    bug(
        "revocation-by-old-map",
        "a node that cannot reach the control plane renews its lease on the keys all the same",
        "keys: a node that is cut off accepts a revoked key",
    ),
    bug(
        "run-answers-shifted",
        "writes that are applied in a run get each other's answers",
        "linearizability: a version is another write's",
    ),
    bug(
        "run-reads-the-store",
        "a write that is applied in a run does not see those before it in the run",
        "equal digests: replicas cut their logs into other runs",
    ),
    bug(
        "scope-without-filter",
        "a call in a scope that has no filter of its own reads the whole partition",
        "scopes: a count includes other scopes",
    ),
    bug(
        "scrub-result-ignored",
        "a background scrub takes a mismatch for a clean result",
        "liveness: a corrupted replica is never repaired",
    ),
    bug(
        "seal-ignores-decisions",
        "a partition splits although it holds commit decisions",
        "transactions: only some parts of a transaction apply",
    ),
    bug(
        "seal-ignores-locks",
        "a partition splits although it holds locks",
        "transactions: only some parts of a transaction apply",
    ),
    bug(
        "session-forgets-own-writes",
        "the client library does not take up the position of its own writes",
        "sessions, linearizability: a session read without the session's own write",
    ),
    bug(
        "session-takes-the-last",
        "a session keeps the last position that it saw instead of the greatest",
        "session reads: they go back",
    ),
    bug(
        "session-token-ignored",
        "any replica answers a session read, however far behind it is",
        "session reads: they go back",
    ),
    bug(
        "short-log-believed",
        "a replica that lost the end of its log takes the members that its log names for all there are",
        "one primary, no panic: the founder, brought back to its first entries, elects itself alone",
    ),
    bug(
        "shortest-path-by-first-way",
        "of the shortest paths the first is taken, not the strongest",
        "walks: a stronger way of as many hops",
    ),
    bug(
        "small-lot-left-waiting",
        "few proposals wait for a greater lot that has arrived already, and its sender ends",
        "no panic: the queue asserts that whoever waits has a sender",
    ),
    bug(
        "snapshot-keeps-old-records",
        "a snapshot is installed over the records that it should replace",
        "equal digests from records: what was forgotten meanwhile is still there",
    ),
    bug(
        "snapshot-never-written",
        "a large group writes no snapshot file although another replica needs one",
        "liveness: a replica behind the log never catches up",
    ),
    bug(
        "snapshot-taken-late",
        "a snapshot holds a newer state than it says: entries are applied again over it",
        "equal digests: the receiver has counted commands twice",
    ),
    bug(
        "snapshot-takes-overlay",
        "installing a snapshot deletes the replica's own edge overlay",
        "edges: local observations of a replica that was cut off are gone",
    ),
    bug(
        "snapshot-without-locks",
        "locks are left out of snapshots",
        "equal digests: a replica misses a part of a transaction",
    ),
    bug(
        "snapshot-without-requests",
        "the table of applied request ids is left out of snapshots",
        "liveness: the receiver refuses the snapshot and stops",
    ),
    bug(
        "space-by-hearsay",
        "a description says that a majority confirmed the space, when only the node's map has it",
        "spaces: a name that was dropped and made again is described as the earlier space",
    ),
    bug(
        "split-overlay-left-behind",
        "edge changes that a replica of a split partition holds beside the log are not passed on",
        "edges: an acknowledged change is lost",
    ),
    bug(
        "split-parent-still-read",
        "a split partition answers reads after its children have taken over",
        "registers: a read misses an acknowledged write",
    ),
    bug(
        "split-seal-ignored",
        "a split partition takes writes after its last changes were copied",
        "registers: an acknowledged write is lost",
    ),
    bug(
        "spread-bound-of-one-hop",
        "what is missing counts once in the bound, however far it could have travelled",
        "spread against the oracle: a partial answer lacks more than it says",
    ),
    bug(
        "spread-ends-while-a-node-keeps",
        "the rounds of a spread end when nothing crosses a partition, although activation waits inside one",
        "spreads: an answer lacks its later hops",
    ),
    bug(
        "spread-frame-doubled",
        "a frame of a spread that comes twice is counted twice",
        "spread against the oracle: activation from nowhere",
    ),
    bug(
        "spread-misses-what-is-beside",
        "a spread over the arrays of a replica does not see edges that came beside the log",
        "overlays: a spread over arrays beside one over records",
    ),
    bug(
        "spread-numbered-and-named",
        "activation that a frame carries by vertex number stays in the arrays, and is sent by hash too",
        "spread against the oracle: activation from nowhere",
    ),
    bug(
        "staged-vector-outlives-content",
        "a change of model keeps the vector that it staged for a content that was replaced since",
        "text is indexed and embedded",
    ),
    bug(
        "stale-schema-copy",
        "a change of the schema does not reach its copies in other partitions",
        "transactions: two nodes with one unique value",
    ),
    bug(
        "stamps-begin-anew",
        "a node that starts forgets how late its last stamps were",
        "progress is monotone: stamps that go back with the clock",
    ),
    bug(
        "stopped-leader-believed",
        "who rests is content that the leader's node lives, whatever became of its replicas",
        "who rests has a leader",
    ),
    bug(
        "stream-sends-unchecked-rows",
        "the parts of a streamed result leave before their reads are checked to show one moment",
        "fragments: beside transfers, a streamed sum is not 0",
    ),
    bug(
        "switch-keeps-old-codes",
        "the generation that a switch of codes begins has the former codes until its replica restarts",
        "digests: the replicas link it differently",
    ),
    bug(
        "sync-conflict-overwrites",
        "the hub accepts a version that is concurrent with its own",
        "sync: a write is lost although no rule chose the other side",
    ),
    bug(
        "sync-operation-applied-twice",
        "the hub applies a device's operation again when its push is repeated",
        "sync: evidence is counted twice",
    ),
    bug(
        "sync-removal-takes-unseen-evidence",
        "a device's removal also takes the evidence that it had not pulled",
        "sync: evidence is lost",
    ),
    bug(
        "sync-trusts-restored-hub",
        "a device does not send again the memories that a restored hub has lost",
        "the model of all features: the hub and a device differ after a rollback",
    ),
    bug(
        "text-index-keeps-old-terms",
        "the keyword index skips a write that replaces a memory",
        "text is indexed and embedded",
    ),
    bug(
        "token-one-behind",
        "the token of a write names the state before it",
        "session reads: a session does not see its own write",
    ),
    bug(
        "topology-by-timing",
        "a window is linked by what lives when the job runs, not by what lived when it was sealed",
        "equal topology digests",
    ),
    bug(
        "trim-keeps-floor",
        "a trim deletes changes without raising the oldest readable state",
        "history: a watch with a gap, or a wrong read of the past",
    ),
    bug(
        "truncation-keeps-records",
        "cutting the log's end off leaves its records on disk",
        "log matching: after a crash entries of a deposed leader are back",
    ),
    bug(
        "turn-one-short",
        "the last partition of a turn of the overlay exchange counts as compared, and is not asked about",
        "overlays, liveness: what a failed call or a crash left behind never reaches the others",
    ),
    bug(
        "unread-entry-skipped",
        "a replica passes over an entry of a later release",
        "equal digests",
    ),
    bug(
        "update-drops-other-properties",
        "an update that sets a property removes those that it does not name",
        "linearizability, edits: a memory that lacks a property",
    ),
    bug(
        "upgrade-not-checked-again",
        "an upgrade is finished although a node went back to the older release meanwhile",
        "upgrades: a node that the map has runs an older release than the cluster",
    ),
    bug(
        "vote-before-fsync",
        "a vote is given before it is on disk",
        "votes on disk, one primary per term: a crash lets a node vote twice",
    ),
    bug(
        "wal-damage-taken-for-torn",
        "recovery ignores the sync stamps of the records after a gap in the write-ahead log",
        "one log: damage to a synced record is dropped as a torn tail",
    ),
    bug(
        "wal-replayed-across-gap",
        "recovery replays a write-ahead log file although the file before it lost its last records",
        "one log: a crash keeps a batch without the batches before it",
    ),
    bug(
        "walk-by-any-replica",
        "the rounds of a walk are answered by any replica, whatever was asked for",
        "walks: what was acknowledged is not reached",
    ),
    bug(
        "walk-looks-back-at-home",
        "associations into a memory are looked for where memories of that round live, not everywhere",
        "walks: what must be reached backwards is not",
    ),
    bug(
        "watch-page-skips-a-command",
        "a full page of changes ends behind the command that it stopped in",
        "history: a watch with a gap",
    ),
    bug(
        "window-sealed-late-on-replay",
        "rebuilding the index after a restart seals its windows one command late",
        "equal topology digests",
    ),
    bug(
        "write-ignores-locks",
        "a command changes records that a prepared transaction has locked",
        "transactions: a lost update",
    ),
    bug(
        "write-model-unchecked",
        "a partition that has switched takes the vectors of the model before",
        "text is indexed and embedded",
    ),
];
