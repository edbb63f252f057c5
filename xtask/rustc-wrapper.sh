#!/usr/bin/env bash
# Compiles the workspace's crates for `cargo xtask test`. Cargo passes the path of rustc as the first argument.
# Not sh: dash drops variables with a hyphen in their name, such as CARGO_BIN_EXE_dohle-load.
#
# Test programs, examples, build scripts and fuzz targets go through clippy, which saves a second pass over all code and its dependencies:
# a crate's unit tests contain the whole crate. They are not optimised even where the crate is, which would take longer than running them.
#
# The programs are started thousands of times. At a fixed address they need no relocation, which is half the cost of a start.
fixed_address=-Crelocation-model=static
case " $* " in
*" --test "* | *"/examples/"* | *" build_script_build "* | *" fuzz_replay "*) exec clippy-driver "$@" -Copt-level=0 "$fixed_address" ;;
*" --crate-type bin "*) exec "$@" "$fixed_address" ;;
*) exec "$@" ;;
esac
