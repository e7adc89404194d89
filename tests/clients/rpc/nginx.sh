#!/bin/sh
# Uses a node through nginx with curl and Kubo ($IPFS): sh nginx.sh TOKEN API GATEWAY API GATEWAY API GATEWAY
#
# The pairs of ports have the configuration of the manual, HTTP/1.0, and HTTP/1.1 without a forwarding header.
# Files go into the current folder.
set -eu

[ $# = 7 ] || { echo "usage: sh nginx.sh TOKEN API GATEWAY API GATEWAY API GATEWAY" >&2; exit 2; }
token=$1

node() { "$IPFS" --api "/ip4/127.0.0.1/tcp/$api" --api-auth "bearer:$token" "$@"; }
ask() { curl --silent --show-error --noproxy '*' --max-time 120 "$@"; }
fetch() { ask --fail --header "Authorization: Bearer $token" "$@"; }
rpc() { fetch --request POST "http://127.0.0.1:$api/api/v0/$1"; }
fail() { echo "FAILED  $proxy: $*" >&2; exit 1; }
works() { "$@" > out 2> err || fail "$*: $(cat err)"; }
breaks() { if "$@" > out 2> err; then fail "$*: success with $(wc -c < out) bytes"; fi; }
gives() { expected=$1; shift; works "$@"; cmp out "$expected" || fail "$*: other bytes"; }
needs_token() { [ "$(ask --output out --write-out '%{http_code}' "$@")" = 401 ] || fail "$*: no token is needed"; }

# Each download with its right result.
downloads() {
    "$1" file node cat "$root"
    "$1" file rpc "cat?arg=$root"
    "$1" file fetch "http://127.0.0.1:$gateway/ipfs/$root"
    "$1" file.tar rpc "get?arg=$root"
    "$1" file.car node dag export "$root"
    "$1" file.car fetch "http://127.0.0.1:$gateway/ipfs/$root?format=car"
}
gives_no() { shift; breaks "$@"; }

scenario() {
    proxy=$1 api=$2 gateway=$3
    needs_token --request POST "http://127.0.0.1:$api/api/v0/repo/gc"
    needs_token "http://127.0.0.1:$gateway/ipfs/bafkqaaa"

    # More than the buffers of the sockets hold, so progress is due before the end of the upload.
    works node add --progress --only-hash long
    works node add --progress --pin=false file
    grep -q "$root" out || fail "add: another CID"
    rpc "get?arg=$root" > file.tar
    tar -xOf file.tar | cmp - file
    downloads gives

    works node block rm "$("$IPFS" --offline refs "$root" | tail -n 1)"
    downloads gives_no
    breaks node pin ls --stream "$pinned" "$root"
    echo "ok      $proxy"
}

head -c 60000000 /dev/zero > long
head -c 6000000 /dev/urandom > file
root=$("$IPFS" --offline add --quieter file)
"$IPFS" --offline dag export "$root" > file.car

# The command line sends the default of every option.
proxy="default options" api=$2
echo 1 > one
pinned=$(node add --quieter --wrap-with-directory one)
for command in "block put one" "dag put one" "dag import --pin-roots=false file.car" id "pin verify" "refs local" \
    "repo stat" "repo verify" "repo version" "repo gc" "pin update $pinned $pinned"; do
    # shellcheck disable=SC2086
    works node $command
done
for command in "block get" "block stat" "dag get" "dag resolve" "dag stat" get "ls --long" "pin rm" "pin add" \
    "pin ls --enc=text" "refs --edges" resolve; do
    # shellcheck disable=SC2086
    works node $command "$pinned"
done

scenario "the manual's nginx" "$2" "$3"
scenario "nginx with HTTP/1.0" "$4" "$5"
proxy="nginx without a forwarding header" api=$6
works node add --progress --only-hash long
echo "ok      $proxy"
