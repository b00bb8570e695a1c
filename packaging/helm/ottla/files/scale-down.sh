#!/usr/bin/env bash
# Decommissions the brokers whose IDs are not below REPLICAS, before Helm removes their pods.
# The arguments are the connection options of `ottla cluster`.
#
# A rollback runs the hook that was rendered for the old revision, so the script must find the
# current state itself. The DEPLOYED_ variables describe the revision that is being replaced, and
# are unset before the first installation.
set -euo pipefail

if [ "${DEPLOYED_PROTOCOL:-$PROTOCOL}" != "$PROTOCOL" ]; then
  echo "error: a rolling restart cannot change the security protocol from $DEPLOYED_PROTOCOL to $PROTOCOL" >&2
  echo "  hint: to restart all nodes at once and keep their volumes, first run" \
    "\`kubectl delete statefulset,configmap $NAME --cascade=foreground\`" >&2
  exit 1
fi

if ! endpoints=$(timeout 20 ottla cluster list-endpoints --include-fenced-brokers "$@"); then
  if [ "${DEPLOYED_REPLICAS:-0}" -gt "$REPLICAS" ]; then
    echo "error: cannot list the brokers, so none can be decommissioned" >&2
    echo "  hint: repair the cluster before you lower replicas, and check that this pod may connect" \
      "to it; if the cluster has never formed, uninstall it and delete its volumes" >&2
    exit 1
  fi
  # An upgrade or a rollback may be what repairs the cluster.
  echo "The cluster does not respond, but there is no pod to remove."
  exit 0
fi
ids=$(echo "$endpoints" | tail -n +2 | cut -d ' ' -f 1 | sort -rn)

# An earlier run that was interrupted may have left the highest broker draining.
highest=${ids%%$'\n'*}
if [ -n "$highest" ] && [ "$highest" -lt "$REPLICAS" ]; then
  timeout 20 ottla cluster decommission --id "$highest" --cancel "$@" ||
    echo "warning: node $highest may still be decommissioned; if it exits, delete its pod" >&2
fi

for id in $ids; do
  if [ "$id" -ge "$REPLICAS" ]; then
    ottla cluster decommission --id "$id" "$@"
  fi
done
echo "No broker has an ID of $REPLICAS or higher."
