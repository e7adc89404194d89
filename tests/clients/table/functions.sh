# What every command line of the table can use.
set -eu -o pipefail
umask 022
export LC_ALL=C TZ=UTC

ipfs() { "$IPFS" --api="$API" "$@"; }

# Prints the error of a command that has to fail.
error() { ! "$@" 2>&1 > /dev/null; }

# Describes all below the current folder: kinds, modes, targets, contents, and times other than the present.
show() {
    find . -mindepth 1 \( -newermt '1 day ago' -printf '%p %y %m %l now\n' -o -printf '%p %y %m %l %T@\n' \) | sort
    find . -type f -exec cksum {} + | sort
}
