#!/usr/bin/env bash
# Decommissions the brokers whose IDs are not below REPLICAS, before Helm removes their pods.
# The arguments are the connection options of `ottla cluster`.
#
# A rollback runs the hook that was rendered for the old revision, so the script must find the
# current brokers itself. NEXT_POD is the DNS name of the first pod that would be removed.
set -euo pipefail

if ! endpoints=$(timeout 20 ottla cluster list-endpoints --include-fenced-brokers "$@"); then
  if getent hosts "$NEXT_POD" >/dev/null; then
    echo "error: cannot list the brokers, so $NEXT_POD cannot be decommissioned" >&2
    echo "  hint: repair the cluster before you lower replicas" >&2
    exit 1
  fi
  # An upgrade or a rollback may be what repairs the cluster.
  echo "The cluster does not respond, but there is no pod to remove."
  exit 0
fi

for id in $(echo "$endpoints" | tail -n +2 | cut -d ' ' -f 1 | sort -rn); do
  if [ "$id" -ge "$REPLICAS" ]; then
    ottla cluster decommission --id "$id" "$@"
  fi
done
echo "No broker has an ID of $REPLICAS or higher."
