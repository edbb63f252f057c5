#!/bin/sh
# Finds the binary for the other scripts here, and runs it with their arguments.
here=$(dirname "$(readlink -f "$0")")
top=$(dirname "$here")

# Where -daemon writes: beside bin/ and config/, as in Kafka. A package has no such place, and leaves it at ./logs.
if [ -z "${LOG_DIR:-}" ] && [ -d "$top/config" ] && { [ -w "$top" ] || [ -w "$top/logs" ]; }; then
    export LOG_DIR="$top/logs"
fi

if [ -n "${DOHLE_BINARY:-}" ]; then
    dohle=$(command -v "$DOHLE_BINARY") && [ -f "$dohle" ] && [ -x "$dohle" ] && exec "$dohle" "$@"
    echo "DOHLE_BINARY is $DOHLE_BINARY, which is not an executable file. Set it to the path of dohle, or unset it." >&2
    exit 127
fi

target=${CARGO_TARGET_DIR:-$top/target}
for dohle in "$here/dohle" "$target/release/dohle" "$target/quick/dohle" "$(command -v dohle)" "$target/debug/dohle"; do
    [ -f "$dohle" ] && [ -x "$dohle" ] && exec "$dohle" "$@"
done

if [ -f "$top/Cargo.toml" ]; then
    echo "Dohle is not built yet. Run this in $top, then try again:" >&2
    echo "    cargo build --release" >&2
else
    echo "There is no dohle in $here or on the PATH. Put it there, or set DOHLE_BINARY to its path." >&2
fi
exit 127
