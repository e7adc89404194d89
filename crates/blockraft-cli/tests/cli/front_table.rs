//! The table of the rules that depend on the front end and the caller, apart from the rules in `pin_table.rs`.
//!
//! Each row runs for every [`Caller`](crate::pin_table::Caller), with content of its own: the directory `$ROOT` holds
//! the file `file`, which is the block `$LEAF`. `$OWNER` is the tenant's `--owner` option. A body follows ` <- `.
//!
//! Not applicable, because the front end has no such operation:
//!
//! - The command line takes client credentials, and neither a token nor a `Host`.
//! - The gateway and `/references` remove nothing. Only the command line and the RPC delete blocks.
//! - Only the RPC and the gateway serve content over HTTP.

use self::Front::{CommandLine, Console, Gateway, Monitoring, PinningService, References, Rpc};
use self::Right::{Admin, Pin, Public, Read, Write};
use self::Tenants::{Admitted, Refused};

/// Where a request goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Front {
    CommandLine,
    Rpc,
    PinningService,
    Gateway,
    References,
    Console,
    Monitoring,
}

/// The scope of a token. Each includes the ones before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Right {
    /// Needs no token, because the response holds no data.
    Public,
    Read,
    Write,
    Pin,
    Admin,
}

/// Whether a route accepts a tenant's token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tenants {
    Admitted,
    Refused,
}

/// A request, and the text by which its response claims something. Without a text, success is the claim.
pub(crate) type Claim = (Front, &'static str, &'static str);

/// Requests that remove an ordinary pin of a reference's content. Each is repeated for the reference's own pin.
pub(crate) const UNPINS: &[(Front, &str)] = &[
    (CommandLine, "pin rm $ROOT $OWNER"),
    (Rpc, "pin/rm?arg=$ROOT"),
    (Rpc, "pin/update?arg=$ROOT&arg=$OTHER"),
    (PinningService, "DELETE /pins/$ID"),
    (PinningService, r#"POST /pins/$ID <- {"cid":"$OTHER"}"#),
    (Console, "DELETE /page/pins/$ID"),
];

/// Requests against content that only its reference holds.
pub(crate) const DELETIONS: &[(Front, &str)] = &[
    (CommandLine, "pin rm --name blockraft/ref/www $ROOT $OWNER"),
    (CommandLine, "rm $ROOT $LEAF"),
    (Rpc, "block/rm?arg=$ROOT&arg=$LEAF&force=true"),
];

/// Claims that `$LEAF` is stored or that `$ROOT` is pinned. They must end when the block is known to be lost.
pub(crate) const PRESENCE_CLAIMS: &[Claim] = &[
    (CommandLine, "has $LEAF", ""),
    (CommandLine, "stat $LEAF", ""),
    (CommandLine, "ls --quiet", "$LEAF"),
    (CommandLine, "pin ls --json $OWNER", r#""cid":"$ROOT","complete":true"#),
    (CommandLine, "pin ls --json $ROOT", r#""complete":true"#),
    (CommandLine, "pin ls --json --long --search $ROOT $OWNER", r#""state":"pinned""#),
    (CommandLine, "pin add $ROOT $OWNER", ""),
    (CommandLine, "ref set www $ROOT", ""),
    (Rpc, "block/stat?arg=$LEAF", ""),
    (Rpc, "dag/stat?arg=$ROOT&progress=false", ""),
    (Rpc, "files/stat?arg=/ipfs/$ROOT&with-local=true", r#""Local":true"#),
    (Rpc, "refs/local", "$LEAF"),
    (Rpc, "pin/verify?verbose=true", r#""Cid":"$ROOT","Ok":true"#),
    (Rpc, "pin/add?arg=$ROOT", ""),
    (PinningService, "GET /pins?cid=$ROOT", r#""status":"pinned""#),
    (PinningService, "GET /pins/$ID", r#""status":"pinned""#),
    (PinningService, r#"POST /pins <- {"cid":"$ROOT","name":"again"}"#, r#""status":"pinned""#),
    // Without `format=raw` the gateway reads the block, which waits ten seconds for a good copy.
    (Gateway, "HEAD /ipfs/$LEAF?format=raw", ""),
    (Gateway, "HEAD /ipfs/$LEAF?format=raw | Cache-Control: only-if-cached", ""),
    (Gateway, "GET /routing/v1/providers/$LEAF", "transport-ipfs-gateway-http"),
    (References, "GET /references/www", r#""cid":"$ROOT","pinned":true"#),
    (References, "PUT /references/www?cid=$ROOT", ""),
    (Console, "GET /page/pins?search=$ROOT", r#""state":"pinned""#),
];

/// Reads that give the file's `$TEXT`, or offer it. They must end when `$LEAF` is on the denylist.
pub(crate) const READS: &[Claim] = &[
    (Rpc, "cat?arg=$LEAF", "$TEXT"),
    (Rpc, "cat?arg=$ROOT/file", "$TEXT"),
    (Rpc, "get?arg=$LEAF", "$TEXT"),
    (Rpc, "get?arg=$ROOT", "$TEXT"),
    (Rpc, "block/get?arg=$LEAF", "$TEXT"),
    (Rpc, "dag/get?arg=$LEAF", ""),
    (Rpc, "dag/export?arg=$LEAF", "$TEXT"),
    (Rpc, "dag/export?arg=$ROOT", "$TEXT"),
    (Rpc, "files/read?arg=/$LEAF", "$TEXT"),
    (Gateway, "GET /ipfs/$LEAF", "$TEXT"),
    (Gateway, "HEAD /ipfs/$LEAF", ""),
    (Gateway, "GET /ipfs/$LEAF | Range: bytes=0-", "$TEXT"),
    (Gateway, "GET /ipfs/$LEAF?format=raw", "$TEXT"),
    (Gateway, "GET /ipfs/$LEAF?format=car", "$TEXT"),
    (Gateway, "GET /ipfs/$LEAF?format=tar", "$TEXT"),
    (Gateway, "GET /ipfs/$ROOT/file", "$TEXT"),
    (Gateway, "GET /ipfs/$ROOT?format=car", "$TEXT"),
    (Gateway, "GET /ipfs/$ROOT?format=tar", "$TEXT"),
    (Gateway, "GET / | Host: $LEAF.ipfs.localhost", "$TEXT"),
    (Gateway, "GET /file | Host: site.example", "$TEXT"),
    (Gateway, "GET /routing/v1/providers/$LEAF", "transport-ipfs-gateway-http"),
];

/// The RPC commands in the tables above that a tenant's token may not use.
pub(crate) const OPERATOR_COMMANDS: [&str; 3] = ["block/rm", "files/", "refs/local"];

/// Each route with the scope that it needs, and its status for an admitted caller. No request changes a later status.
pub(crate) const ROUTES: &[(Front, &str, Right, Tenants, u16)] = &[
    (Rpc, "version", Read, Admitted, 200),
    (Rpc, "cat?arg=$LEAF", Read, Admitted, 200),
    (Rpc, "pin/ls", Read, Admitted, 200),
    (Rpc, "refs/local", Read, Refused, 200),
    (Rpc, "files/ls", Read, Refused, 200),
    (Rpc, "add", Write, Admitted, 400),
    (Rpc, "block/put", Write, Admitted, 400),
    (Rpc, "dag/import", Write, Admitted, 400),
    (Rpc, "files/mkdir?arg=/directory&parents=true", Write, Refused, 200),
    (Rpc, "files/rm?arg=/absent&force=true", Pin, Refused, 200),
    (Rpc, "pin/add?arg=$ROOT", Pin, Admitted, 200),
    (Rpc, "pin/rm?arg=$LEAF", Pin, Admitted, 500),
    (Rpc, "block/rm?arg=$LEAF", Admin, Refused, 200),
    (Rpc, "repo/gc", Admin, Admitted, 200),
    (PinningService, "GET /pins", Read, Admitted, 200),
    (PinningService, r#"POST /pins <- {"cid":"$ROOT"}"#, Pin, Admitted, 202),
    (PinningService, "GET /pins/1.0", Read, Admitted, 404),
    (PinningService, r#"POST /pins/1.0 <- {"cid":"$ROOT"}"#, Pin, Admitted, 404),
    (PinningService, "DELETE /pins/1.0", Pin, Admitted, 404),
    (Gateway, "GET /ipfs/$LEAF", Read, Admitted, 200),
    (Gateway, "GET /ipfs/?uri=ipfs://$LEAF", Read, Admitted, 301),
    (Gateway, "GET /ipns/name", Read, Admitted, 501),
    (Gateway, "GET /routing/v1/providers/$LEAF", Read, Admitted, 200),
    (Gateway, "GET /routing/v1/ipns/name", Read, Admitted, 501),
    (Gateway, "GET / | Host: $LEAF.ipfs.localhost", Read, Admitted, 200),
    (Gateway, "GET /file | Host: site.example", Read, Admitted, 200),
    (Gateway, "GET /health", Public, Admitted, 200),
    (References, "GET /references", Read, Admitted, 200),
    (References, "GET /references/site", Read, Admitted, 200),
    (References, "PUT /references/site?cid=$ROOT", Admin, Admitted, 200),
    (References, "PUT /references/other?cid=$ROOT", Admin, Refused, 200),
    (Console, "GET /", Public, Admitted, 200),
    (Console, "GET /page/page.js", Public, Admitted, 200),
    (Console, "GET /overview", Read, Refused, 200),
    (Console, "GET /page/activity", Read, Refused, 200),
    (Console, "GET /page/pins", Read, Admitted, 200),
    (Console, "DELETE /page/pins/1.0", Pin, Admitted, 404),
    (Console, "GET /page/owners", Read, Refused, 200),
    (Console, "PUT /page/quota?owner=alice&quota=none", Admin, Refused, 200),
    (Console, "GET /page/tokens", Admin, Refused, 200),
    (Console, "DELETE /page/tokens?name=absent", Admin, Refused, 404),
    (Monitoring, "GET /health", Public, Admitted, 200),
    (Monitoring, "GET /ready", Public, Admitted, 200),
    (Monitoring, "GET /metrics", Read, Refused, 200),
];
