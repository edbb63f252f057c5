#!/usr/bin/env bash
# Runs a test for nextest, and records its CPU time with that of its children. See src/test/cpu.rs.
"$@"
status=$?
# Unset while nextest lists the tests.
if [ -n "${NEXTEST_BINARY_ID:-}" ]; then
    # cutime and cstime of proc(5), in hundredths of a second.
    read -ra stat </proc/$$/stat
    echo "$((stat[15] + stat[16]))e-2 $NEXTEST_BINARY_ID" >>"$DOHLE_CPU_LOG"
fi
exit $status
