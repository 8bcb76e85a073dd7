#!/usr/bin/env bash
# Usage: roll-out.sh [--namespace NAME] [--token-file FILE] [--wait SECONDS] [--force] STATEFULSET [-- CLIENT_FLAG...]
# Restarts the outdated pods of a release, one at a time and each only while the cluster is healthy.
# --wait limits each step (default 900). Run it again after a failure or an interruption.
# --force waits for no pod and accepts an outage, for a cluster that cannot become healthy without the change.
set -euo pipefail

fail() { echo "roll-out: $1" >&2; exit "${2:-1}"; }
usage() { fail "$(sed -n '2s/^# //p' "$0")" 2; }

kubectl=(kubectl) health=(engram cluster health) token="" wait=900 force=false name=""
while [[ $# -gt 0 ]]; do
  case "$1" in
    --namespace) kubectl+=(--namespace "${2:?needs a name}"); shift ;;
    --token-file) token="$(<"${2:?needs a file}")"; health+=(--token-file /dev/stdin); shift ;;
    --wait) wait="${2:-}"; shift ;;
    --force) force=true ;;
    --) shift; health+=("$@"); break ;;
    -*) usage ;;
    *) [[ -z "$name" ]] || usage; name="$1" ;;
  esac
  shift || usage
done
[[ -n "$name" && "$wait" =~ ^[1-9][0-9]*$ ]] || usage

field() { "${kubectl[@]}" get "$1" --output "jsonpath={$2}"; }
has() { [[ "$(field "$1" "$2")" == "$3" ]]; }

# wait_for WHAT COMMAND...
wait_for() {
  local what="$1" end=$((SECONDS + wait)) output
  shift
  until output="$("$@" 2>&1)"; do
    ((SECONDS < end)) || fail "gave up waiting until $what${output:+: $output}"
    sleep 1
  done
}

# The controller updates the pods from this ordinal up.
partition() {
  "${kubectl[@]}" patch "$set" --type merge \
    --patch "{\"spec\":{\"updateStrategy\":{\"rollingUpdate\":{\"partition\":$1}}}}" >/dev/null
}

is_healthy() {
  has "$set" .status.availableReplicas "$replicas" || { echo "not all pods are available"; return 1; }
  "${kubectl[@]}" exec -i "$name-0" --container engram -- "${health[@]}" <<<"$token"
}

set="statefulset/$name"
generation="$(field "$set" .metadata.generation)"
if has "$set" .spec.updateStrategy.rollingUpdate.partition 0; then
  fail "Kubernetes restarts the pods of $name by itself; upgrade the chart, with autoRollout=false"
fi
wait_for "Kubernetes has seen the change" has "$set" .status.observedGeneration "$generation"
replicas="$(field "$set" .spec.replicas)"
revision="$(field "$set" .status.updateRevision)"

# The value of templates/statefulset.yaml.
trap 'partition 1024' EXIT
for ((ordinal = replicas - 1; ordinal >= 0; ordinal--)); do
  is_updated=(has "pod/$name-$ordinal" .metadata.labels.controller-revision-hash "$revision")
  "${is_updated[@]}" 2>/dev/null && continue
  $force || wait_for "the cluster is healthy enough to restart $name-$ordinal" is_healthy
  has "$set" .status.updateRevision "$revision" || fail "$name has changed again; start over"
  echo "roll-out: restarting $name-$ordinal"
  partition "$ordinal"
  # The controller would wait for the pods above this one.
  if $force; then "${kubectl[@]}" delete "pod/$name-$ordinal" --ignore-not-found --wait=false; fi
  wait_for "$name-$ordinal is replaced" "${is_updated[@]}"
done
wait_for "the cluster is healthy" is_healthy
# Until then, a pod that is deleted would come back in its old form.
wait_for "Kubernetes has finished the update" has "$set" .status.currentRevision "$revision"
echo "roll-out: all pods of $name are up to date"
