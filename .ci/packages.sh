# shellcheck shell=bash
# Installs the programs that a step needs.

# `debian_packages NAME...` installs those packages of Debian that are missing.
debian_packages() {
    if (($(dpkg --status "$@" 2>/dev/null | grep -c '^Status: install ok installed') == $#)); then return; fi
    apt-get update -q
    DEBIAN_FRONTEND=noninteractive apt-get install -q -y --no-install-recommends "$@"
}

# `conda_packages NAME ARGUMENT...` installs programs from conda-forge, once, and sets `programs` to where they are.
conda_packages() {
    local prefix=$PWD/target/$1
    shift
    # shellcheck disable=SC2034 # the caller uses it
    programs=$prefix/bin
    [[ $(cat "$prefix/packages" 2>/dev/null) != "$*" ]] || return 0
    command -v micromamba >/dev/null || { echo "this step needs micromamba, to install $*" >&2 && false; }
    rm -rf "$prefix"
    micromamba create --quiet --yes --prefix "$prefix" --override-channels --channel conda-forge "$@"
    echo "$*" >"$prefix/packages"
}
