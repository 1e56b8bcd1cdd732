# shellcheck shell=bash
# What .ci/interface and .ci/mixed share. They source it in the top directory, with their argument: a commit to take
# instead of the last one in .ci/releases. It sets `release`, `target`, and `scratch`, a directory that is removed at
# the end.

# shellcheck disable=SC2034 # the scripts use it
release=${1:-$(tail -n 1 .ci/releases)}

target=$(cargo metadata --locked --no-deps --format-version 1 | sed 's/.*"target_directory":"\([^"]*\)".*/\1/')
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT

# `cargo_of COMMIT ARGUMENTS` runs cargo on the files of a commit, and shares the built dependencies with this tree.
#
# Cargo takes the packages of both trees for the same, and judges by the times of files whether they are built. So the
# library of a release has a profile of its own, and its files have the time of now. Its dependencies get the profile
# of this tree.
cargo_of() {
    local commit=$1 tree
    shift
    if ! git cat-file -e "$commit^{commit}"; then
        echo "this clone lacks the commit $commit; get it with: git fetch --unshallow" >&2
        return 1
    fi
    tree=$(mktemp -d "$scratch/tree.XXXXXX")
    git archive "$commit" | tar -x -m -C "$tree"
    cargo_in "$tree" "$@"
}

# `cargo_in DIRECTORY ARGUMENTS` does the same for files that are there already.
cargo_in() {
    local tree=$1
    shift
    local profile=(debug=false build-override.debug-assertions=false package.unisono.codegen-units=15)
    (cd "$tree" && cargo "${profile[@]/#/--config=profile.dev.}" "$@" --target-dir "$target")
}
