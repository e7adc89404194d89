//! The commands and options of Kubo 0.40.1 that this program lacks, with advice.
//!
//! In the advice, text in backticks must be a complete command line, because the tests parse it.

/// Pairs of comma-separated `ipfs` commands and the advice for them. An entry also applies to subcommands that have no
/// entry of their own.
pub(super) const COMMANDS: &[(&str, &str)] = &[
    ("block put", "use `blockraft put FILE`, or `blockraft put --codec dag-cbor --hash blake3 FILE`"),
    ("block rm", "use `blockraft rm CID`"),
    ("block stat", "use `blockraft stat CID`"),
    ("cid, multibase", "there is no counterpart; all commands take CIDs of both versions, in any multibase"),
    ("commands", "use `blockraft --help`"),
    ("commands completion", "use `blockraft completions bash`, or name another shell"),
    ("config edit, config profile, config replace", SETTINGS),
    ("daemon", "use `blockraft serve`"),
    ("shutdown", "send SIGTERM to the process of `blockraft serve`, or press Ctrl-C there"),
    ("dag export", "use `blockraft export CID`"),
    ("dag import", "use `blockraft import FILE`"),
    (
        "dag resolve, resolve",
        "`blockraft files CID` shows the CIDs in a directory, and `blockraft dag get CID` any links",
    ),
    (
        "dag stat, files stat, object stat",
        "`blockraft stat CID` measures a block, and `blockraft files CID` lists a directory",
    ),
    (
        "files ls",
        "to list MFS, use the ipfs command with --api set to a node's http_api address; `blockraft files CID` lists a \
         directory by its CID",
    ),
    (
        "files read",
        "to read from MFS, use the ipfs command with --api set to a node's http_api address; `blockraft cat CID/name` \
         prints a file by its CID",
    ),
    (
        "files chcid, files chmod, files cp, files flush, files mkdir, files mv, files rm, files touch, \
         files write, object patch",
        "for MFS, use the ipfs command with --api set to a node's http_api address",
    ),
    ("filestore", NO_FILESTORE),
    ("id, diag, ping, stats, repo stat", "use `blockraft status`"),
    ("key rotate", "a node keeps its peer id; for a new IPNS name, use `blockraft key gen NAME`"),
    ("key sign, key verify", "keys only sign IPNS records; `blockraft key export NAME` gives a key to other programs"),
    ("name get, name inspect", "records aren't shown; `blockraft name resolve NAME` prints the value of a name"),
    ("name put", "members sign their own records: `blockraft name publish --key NAME REFERENCE`"),
    ("name pubsub", "names are distributed through the DHT and routers: `blockraft name publish --key NAME REFERENCE`"),
    ("log", "a node logs to standard error; for more, set RUST_LOG or use `blockraft serve --verbose`"),
    ("mount", "nothing can be mounted; `blockraft get CID` writes a file or directory to the disk"),
    ("object", "use `blockraft dag get CID` or `blockraft dag put FILE`"),
    ("pin remote", "`blockraft pin add CID` pins on all members; to reach another pinning service, use ipfs"),
    (
        "pin update",
        "use `blockraft pin add CID` with the new root, then `blockraft pin rm --nameless CID` with the old",
    ),
    ("pin verify", "`blockraft pin ls` marks incomplete pins, and `blockraft export CID` verifies each block of a DAG"),
    ("refs", "`blockraft dag get CID` shows the links of a block; `blockraft ref ls` lists named references"),
    ("refs local, repo ls", "use `blockraft ls`"),
    ("repo", "use `blockraft status`, `blockraft ls` or `blockraft gc`"),
    ("repo gc", "use `blockraft gc --remove`; `blockraft gc` only counts"),
    ("repo migrate, update", "install the new release, and restart `blockraft serve` on one member after the other"),
    ("repo verify", "use `blockraft scrub`"),
    ("version, repo version", "use `blockraft --version`"),
    ("bootstrap", "set swarm_bootstrap in blockraft.toml; `blockraft members list` shows the members of the cluster"),
    (
        "swarm",
        "set swarm_peers in blockraft.toml, or give a node's http_api to Kubo's own command line, with --api; \
         `blockraft members list` shows the members of the cluster",
    ),
    (
        "bitswap, dht, provide, routing",
        "`blockraft pin add --fetch CID` fetches from the IPFS network; swarm_share and swarm_announce in blockraft.toml offer blocks",
    ),
    ("p2p, pubsub", "there is no counterpart: nodes speak only Bitswap and the DHT with IPFS peers"),
    // These aren't `ipfs` commands, but users often try them.
    ("tenant, tenants", "commands call a tenant an owner: see `blockraft owner --help`"),
    ("unpin", "use `blockraft pin rm CID`"),
    ("token create, token new", "use `blockraft token add NAME --scope read`"),
    ("token revoke, token delete", "use `blockraft token rm NAME`"),
];

/// Each entry has a command that exists in both programs (empty for any command), space-separated `ipfs` options that
/// this program lacks, and the advice for them.
pub(super) const OPTIONS: &[(&str, &str, &str)] = &[
    ("add", "--pin", "pinning is the default; for --pin=false, use `blockraft add --no-pin FILE`"),
    ("add", "--to-files", "point Kubo's own command line at a node's http_api, or use `blockraft add --ref NAME FILE`"),
    (
        "add",
        "--ignore --ignore-rules-path",
        "there are no ignore rules; name the wanted paths: `blockraft add --wrap-with-directory FILE DIR`",
    ),
    ("add", "--dereference-args --dereference-symlinks", "there is no counterpart; add a copy made with cp -RL"),
    ("add", "--empty-dirs -E", "empty directories are always added; leave the option out"),
    ("add", "--nocopy --fscache", NO_FILESTORE),
    (
        "add",
        "--fast-provide-root --fast-provide-wait",
        "with swarm_announce, nodes announce shared pins; leave the option out",
    ),
    ("add", "--silent", "`blockraft add --quiet FILE` prints only the last CID"),
    ("add", "--stdin-name", "save the input under that name, then use `blockraft add --wrap-with-directory FILE`"),
    ("add", "--progress -p", PROGRESS),
    ("cat", "-l", "use `blockraft cat --length 100 CID`"),
    ("cat", "-o", "use `blockraft cat --offset 100 CID`; `blockraft get CID --output FILE` writes to a file"),
    ("cat", "--progress -p", "leave the option out; `blockraft get CID/` shows progress on a terminal"),
    ("cat", SURPLUS, "run `blockraft cat CID` once for each file"),
    ("dag get", "--output-codec", "the output is always dag-json; `blockraft block get CID` gives the stored bytes"),
    ("dag put", "--pin", "put first, then use `blockraft pin add CID`"),
    (
        "dag put",
        "--hash",
        "for another hash, put the encoded block: `blockraft put --codec dag-cbor --hash blake3 FILE`",
    ),
    ("dag put", "--allow-big-block", "the nodes set the limit: `blockraft serve --block-max 4MiB`"),
    ("dag put", SURPLUS, "run `blockraft dag put FILE` once for each file"),
    ("files", "--flush -f", "leave the option out; `blockraft files CID` lists a directory"),
    (
        "get",
        "--archive -a --compress -C --compression-level -l",
        "there is no tar; `blockraft export CID` writes a CAR file",
    ),
    ("config", "--bool --expand-auto", SETTINGS),
    ("get", "--progress -p", PROGRESS),
    ("init", "--algorithm -a --bits -b", "the kind of key is fixed; leave the option out"),
    ("init", "--empty-repo -e", "a new cluster is always empty; leave the option out"),
    (
        "init",
        "--profile -p",
        "there are no profiles; edit blockraft.toml in each data directory after `blockraft init`",
    ),
    ("key export", "--format -f", KEY_FORMAT),
    ("key gen", "--size -s --type -t", "new keys are Ed25519; for RSA, use `blockraft key import NAME FILE`"),
    ("key import", "--allow-any-key-type --format -f", KEY_FORMAT),
    ("key list", "-l", KEY_LIST),
    ("key ls", "-l", KEY_LIST),
    ("key rename", "--force -f", "no command overwrites a key; first run `blockraft key rm NAME`"),
    ("key rm", "-l", KEY_LIST),
    ("ls", SURPLUS, DIRECTORY),
    ("ls", "--headers --long -l --resolve-type --size --stream -s", DIRECTORY),
    (
        "name publish",
        "--allow-delegated --resolve --v1compat",
        "the members make and renew the records; leave the option out",
    ),
    ("name publish", "--quieter -Q", "for scripts, use `blockraft name publish --json --key NAME REFERENCE`"),
    (
        "name resolve",
        "--dht-record-count --dhtrc --dht-timeout --dhtt --recursive -r --stream -s",
        "`blockraft name resolve NAME` follows a name to its end; leave the option out",
    ),
    ("pin add", "--recursive -r", "`blockraft pin add CID` is recursive; `blockraft pin add --direct CID` is not"),
    ("pin add", "-n", "use `blockraft pin add --name NAME CID`"),
    ("pin add", "--progress", "leave the option out: `blockraft pin add CID`"),
    ("pin ls", "-n", "use `blockraft pin ls --name NAME`"),
    ("pin ls", "--names --stream -s", "leave the option out: `blockraft pin ls` lists the pins with their names"),
    (
        "pin ls",
        "--type -t",
        "leave the option out: `blockraft pin ls` lists the recursive and direct pins, each with its type; \
         `blockraft pin ls CID` shows whether a block is pinned indirectly",
    ),
    ("pin rm", "--recursive -r", "use `blockraft pin rm CID`; for --recursive=false, `blockraft pin rm --direct CID`"),
    (
        "",
        "--api --api-auth --repo-dir",
        "select the cluster with a client directory, as in `blockraft status --client DIR`; for a node, use \
         `blockraft serve --data DIR`",
    ),
    ("", "--config-file", "only a node has a settings file: `blockraft serve --config FILE`"),
    ("", "--encoding --enc", "for JSON, use --json, as in `blockraft status --json`"),
    ("", "--debug -D", "use --verbose, as in `blockraft status --verbose`"),
    ("", "--offline --local -L", "reads never ask the IPFS network; leave the option out"),
    ("", "--cid-base --upgrade-cidv0-in-output", "a CIDv1 is always printed in base32, and a CIDv0 in base58btc"),
    ("", "--ipns-base", "IPNS names are always printed in base36"),
    (
        "",
        "--timeout",
        "put --timeout after the name of a command that contacts the cluster: `blockraft status --timeout 30`",
    ),
];

/// The placeholder in [`OPTIONS`] for a positional argument that the `ipfs` command takes but this program's command
/// doesn't.
pub(super) const SURPLUS: &str = "ARGUMENT";

const DIRECTORY: &str = "`blockraft files CID` lists a directory; `blockraft ls` lists all blocks";
const NO_FILESTORE: &str = "there is no filestore: `blockraft add FILE` copies the bytes to every member";
const KEY_FORMAT: &str =
    "an import detects format and type, and an export has the default format; leave the option out";
const KEY_LIST: &str = "the IPNS names are always printed; leave the option out";
const PROGRESS: &str = "a terminal shows the progress of files and directories by default; leave the option out";
const SETTINGS: &str = "edit the node's blockraft.toml; `blockraft config show` lists the settings";
