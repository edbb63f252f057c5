#!/bin/bash
# Waits until writes no longer need this node, or until no ready pod is left that could take them over.
wait_ms=$1 ready_service=$2

dohle cluster can-stop --accept-unavoidable --id $((${POD_NAME##*-} + 1)) --wait-ms "$wait_ms" &
check=$!
while sleep 1 && kill -0 $check 2>/dev/null; do
    # The first seconds let a stop of all pods reach DNS. Any other failure of the lookup proves nothing.
    if [[ $SECONDS -ge 3 && $(nslookup "$ready_service." 2>&1) == *NXDOMAIN* ]]; then
        kill $check
        exit 0
    fi
done
wait $check
