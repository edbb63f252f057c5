#!/bin/bash
# The hook for brokers whose id is above REPLICAS. `drain` runs before Helm removes their pods, and stops the upgrade if it fails.
# `unregister` runs afterwards.
set -euo pipefail
phase=$1
: "${REPLICAS:?}" "${NAME:?}" "${DOMAIN:?}" "${TIMEOUT_S:?}"

fail() {
    echo "$*" >&2
    exit 1
}

if [ -d /etc/dohle/secrets ]; then
    export DOHLE_COMMAND_CONFIG=/dev/shm/admin.properties
    awk 1 /etc/dohle/secrets/*.pem >/dev/shm/trusted.pem
    login="org.apache.kafka.common.security.plain.PlainLoginModule required username=\"admin\""
    printf '%s\n' security.protocol=SASL_SSL sasl.mechanism=PLAIN ssl.truststore.{type=PEM,location=/dev/shm/trusted.pem} \
        "sasl.jaas.config=$login password=\"$(</etc/dohle/secrets/admin.password)\";" >$DOHLE_COMMAND_CONFIG
fi

# Prints the ids of this release's surplus brokers whose state matches $1.
surplus() {
    dohle cluster list-endpoints --include-fenced-brokers |
        awk -v state="$1" '$1 > ENVIRON["REPLICAS"] + 0 && $2 == ENVIRON["NAME"] "-" ($1 - 1) "." ENVIRON["DOMAIN"] && $5 ~ state { print $1 }'
}

if ! brokers=$(surplus .); then
    if [ "${INSTALLED_REPLICAS:-0}" -gt "$REPLICAS" ] || nc -z "$NAME-$REPLICAS.$DOMAIN" 9092 2>/dev/null; then
        fail "Cannot $phase the brokers above $REPLICAS, because the cluster does not respond."
    fi
    # This upgrade may be what repairs the cluster.
    exit 0
fi

if [ "$phase" = unregister ]; then
    while [ -n "$brokers" ] && ! { running=$(surplus unfenced) && [ -z "$running" ]; }; do sleep 1; done
    for id in $brokers; do dohle cluster decommission --id "$id"; done
    exit 0
fi

# The others cannot reach a new pod while DNS still caches its absence, and a drain is refused for that long. CoreDNS caches for up to 30 s.
start_drain() {
    local output
    until output=$(dohle cluster drain --id "$1" 2>&1); do
        if [[ $output != *"gets no work"* ]] || ((SECONDS >= 90 || SECONDS >= TIMEOUT_S)); then
            echo "$output" >&2
            return 1
        fi
        sleep 1
    done
    echo "$output"
}

# All are marked before the wait, so that none receives the replicas of another.
for id in $brokers; do
    if ! start_drain "$id"; then
        for marked in $brokers; do dohle cluster drain --id "$marked" --cancel || true; done
        fail "Refusing to scale down to $REPLICAS: broker $id cannot be drained."
    fi
done
for id in $brokers; do
    dohle cluster drain --id "$id" --wait-ms $((SECONDS < TIMEOUT_S ? (TIMEOUT_S - SECONDS) * 1000 : 1)) ||
        fail "Refusing to scale down to $REPLICAS: broker $id still has replicas. The drain continues, so repeat the upgrade later." \
            "To keep the brokers, run \`dohle cluster drain --cancel --id ID\` for each."
done

# An upgrade that removes no broker does not depend on the Kubernetes API.
if [ -d /etc/dohle/api ]; then
    dohle allow-scale-down --namespace "${NAMESPACE:?}" --statefulset "$NAME" --replicas "$REPLICAS" --credentials /etc/dohle/api ||
        [ -z "$brokers" ]
fi
