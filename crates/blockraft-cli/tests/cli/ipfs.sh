# The `ipfs` command of the tutorial's test: Kubo's own if TEST_IPFS names it, or else the same RPC calls with curl.
ipfs() {
    if [ -n "${TEST_IPFS:-}" ]; then
        "$TEST_IPFS" "$@"
        return
    fi
    [[ $1 = --api && $2 = /ip4/127.0.0.1/tcp/* ]] || return
    local rpc="http://127.0.0.1:${2##*/}/api/v0" post=(curl -fsS -X POST)
    shift 2
    if [[ $1 = --api-auth && $2 = bearer:* ]]; then
        post+=(-H "Authorization: Bearer ${2#bearer:}")
        shift 2
    fi
    case "$# $*" in
        "3 add -Q "*) "${post[@]}" -F "file=@$3" "$rpc/add" | sed -E 's/.*"Hash":"([^"]*)".*/\1/' ;;
        "2 cat "*) "${post[@]}" "$rpc/cat?arg=$2" ;;
        "2 pin ls") "${post[@]}" "$rpc/pin/ls?stream=true" | sed -E 's/.*"Cid":"([^"]*)".*"Type":"([^"]*)".*/\1 \2/' ;;
        *) echo "ipfs.sh doesn't know: $*" >&2; return 1 ;;
    esac
}
