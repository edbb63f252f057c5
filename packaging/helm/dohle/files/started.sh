#!/bin/bash
# The startup probe. It succeeds once the node serves, but not in the last pod of a cluster that was shrunk without a drain.
# Only the nodes can know that after `kubectl apply` on old volumes. The other pods become ready, and serve what they have.
domain=$1
replicas=$(</etc/dohle/cluster/replicas)

nc -z localhost 9092 || exit 1
[ "${POD_NAME##*-}" = $((replicas - 1)) ] || exit 0

# If the tools are locked out of a healthy node, its pod must still start.
brokers=$(timeout 20 dohle cluster list-endpoints --include-fenced-brokers) || exec wget -Y off -qO- http://localhost:9404/health
while read -r id host _; do
    if [[ $id != *[!0-9]* && $id -gt $replicas && $host == "${POD_NAME%-*}-$((id - 1)).$domain" ]] && ! nc -z -w 3 "$host" 9092 2>/dev/null; then
        partitions=$(dohle topics --describe) || exit 1
        if grep -qE "Replicas: ([0-9]+,)*$id\b" <<<"$partitions"; then undrained=$id; fi
    fi
done <<<"$brokers"
if [ -n "${undrained:-}" ]; then
    echo "Broker $undrained has replicas, but no pod: it was removed without a drain. Set replicas=$undrained to bring it back."
    exit 1
fi
