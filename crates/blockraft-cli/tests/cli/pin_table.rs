//! The table of pin scenarios. Each scenario begins with its own copy of these blocks, except for `Late`:
//!
//! ```text
//!      Left      Right     Holed
//!      /   \       |       /   \
//!   Leaf    `-- Shared --'     Late
//!                  |
//!                 Deep
//! ```

use blockraft_node::PinExtent::{self, Direct, Recursive};

use self::Holder::{Alice, Bob, Operator};
use self::Name::{Deep, Holed, Identity, Inlined, Late, Leaf, Left, LeftV0, Right, Shared};
use self::Step::{Add, Covering, GcKeeps, Kubo, List, Native, Put, Remove, Rpc};
use crate::pin_fronts::Removal::{self, DirectOnly, Named, Plain};
use crate::pin_fronts::Said::{self, AlreadyPinned, Incomplete, NotPinned, Pinned, PinnedRecursively, Unpinned};

/// A CID; all but `LeftV0` have version 1.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Name {
    Left,
    LeftV0,
    Right,
    Holed,
    Leaf,
    Shared,
    Deep,
    Late,
    /// An identity CID without links.
    Identity,
    /// An identity CID with the bytes of `Right`.
    Inlined,
}

/// A request with its expected response.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Step {
    Put(Name),
    Add(Name, PinExtent, &'static str, Said),
    Remove(Name, Removal, Said),
    /// All pins, the oldest first.
    List(&'static [(Name, PinExtent, &'static str)]),
    /// The roots of the pins that cover a block.
    Covering(Name, &'static [Name]),
    /// GC leaves exactly these blocks.
    GcKeeps(&'static [Name]),
    /// Steps under the native rules only.
    Native(&'static [Self]),
    /// Steps under Kubo's rules only.
    Kubo(&'static [Self]),
    /// Steps through the RPC only.
    Rpc(&'static [Self]),
}

pub(crate) const SCENARIOS: &[(&str, &[Step])] = &[
    (
        "a direct pin keeps one block",
        &[
            Add(Left, Direct, "", Pinned),
            Add(Left, Direct, "", AlreadyPinned),
            List(&[(Left, Direct, "")]),
            Covering(Left, &[Left]),
            Covering(Leaf, &[]),
            GcKeeps(&[Left]),
            Remove(Left, Plain, Unpinned),
            List(&[]),
            GcKeeps(&[]),
        ],
    ),
    (
        "a repeated recursive pin is one pin, and keeps the graph",
        &[
            Add(Left, Recursive, "", Pinned),
            Add(Left, Recursive, "", AlreadyPinned),
            List(&[(Left, Recursive, "")]),
            Covering(Deep, &[Left]),
            Remove(Shared, Plain, NotPinned),
            GcKeeps(LEFT_DAG),
            Remove(Left, Plain, Unpinned),
            Remove(Left, Plain, NotPinned),
            Covering(Deep, &[]),
            GcKeeps(&[]),
        ],
    ),
    (
        "a recursive pin after a direct pin",
        &[
            Add(Left, Direct, "", Pinned),
            Add(Left, Recursive, "", Pinned),
            Native(&[List(&[(Left, Direct, ""), (Left, Recursive, "")])]),
            Kubo(&[List(&[(Left, Recursive, "")])]),
            Remove(Left, Plain, Unpinned),
            Native(&[List(&[(Left, Direct, "")]), GcKeeps(&[Left])]),
            Kubo(&[List(&[]), GcKeeps(&[])]),
        ],
    ),
    (
        "a removal after a named direct pin and a recursive pin",
        &[
            Add(Left, Direct, "top", Pinned),
            Add(Left, Recursive, "", Pinned),
            Remove(Left, Plain, Unpinned),
            Native(&[List(&[(Left, Direct, "top")])]),
            Kubo(&[List(&[])]),
        ],
    ),
    (
        "a direct pin after a recursive pin",
        &[
            Add(Left, Recursive, "", Pinned),
            Native(&[Add(Left, Direct, "", Pinned), Remove(Left, DirectOnly, Unpinned)]),
            Kubo(&[Add(Left, Direct, "", PinnedRecursively), Remove(Left, DirectOnly, PinnedRecursively)]),
            List(&[(Left, Recursive, "")]),
            GcKeeps(LEFT_DAG),
        ],
    ),
    (
        "a removal takes the pins of all names, or of one name",
        &[
            Add(Left, Recursive, "", Pinned),
            Add(Left, Recursive, "old", Pinned),
            Add(Left, Recursive, "new", Pinned),
            Add(Left, Recursive, "new", AlreadyPinned),
            List(&[(Left, Recursive, ""), (Left, Recursive, "old"), (Left, Recursive, "new")]),
            Native(&[
                Remove(Left, Named("other"), NotPinned),
                Remove(Left, Named("new"), Unpinned),
                List(&[(Left, Recursive, ""), (Left, Recursive, "old")]),
            ]),
            GcKeeps(LEFT_DAG),
            Remove(Left, Plain, Unpinned),
            List(&[]),
            GcKeeps(&[]),
        ],
    ),
    (
        "a new name through the RPC ends the sharing",
        &[
            Add(Left, Recursive, "public/report", Pinned),
            Add(Left, Recursive, "report", Pinned),
            Native(&[List(&[(Left, Recursive, "public/report"), (Left, Recursive, "report")])]),
            Rpc(&[List(&[(Left, Recursive, "report")])]),
            GcKeeps(LEFT_DAG),
            Remove(Left, Plain, Unpinned),
            GcKeeps(&[]),
        ],
    ),
    (
        "missing blocks leave no pin",
        &[
            Add(Late, Direct, "", Incomplete),
            Add(Late, Recursive, "", Incomplete),
            Add(Holed, Recursive, "", Incomplete),
            Add(Holed, Recursive, "named", Incomplete),
            List(&[]),
            Covering(Shared, &[]),
            Put(Late),
            GcKeeps(&[]),
            Remove(Holed, Plain, NotPinned),
        ],
    ),
    (
        "a failed recursive pin leaves the direct pin, and succeeds with the last block",
        &[
            Add(Holed, Direct, "", Pinned),
            Add(Holed, Recursive, "", Incomplete),
            List(&[(Holed, Direct, "")]),
            Put(Late),
            Add(Holed, Recursive, "", Pinned),
            GcKeeps(&[Holed, Shared, Deep, Late]),
        ],
    ),
    (
        "a shared subgraph stays until its last pin goes",
        &[
            Add(Left, Recursive, "", Pinned),
            Add(Right, Recursive, "right", Pinned),
            Covering(Deep, &[Left, Right]),
            Remove(Left, Plain, Unpinned),
            Covering(Deep, &[Right]),
            GcKeeps(&[Right, Shared, Deep]),
            Add(Deep, Direct, "", Pinned),
            Remove(Right, Plain, Unpinned),
            GcKeeps(&[Deep]),
            Remove(Deep, DirectOnly, Unpinned),
            GcKeeps(&[]),
        ],
    ),
    (
        "pins under both spellings",
        &[
            Add(LeftV0, Recursive, "", Pinned),
            Native(&[Add(Left, Recursive, "", AlreadyPinned)]),
            Kubo(&[Add(Left, Recursive, "", Pinned)]),
            List(&[(LeftV0, Recursive, ""), (Left, Recursive, "")]),
            Covering(Deep, &[Left, LeftV0]),
            Remove(LeftV0, Plain, Unpinned),
            Native(&[List(&[]), GcKeeps(&[])]),
            Kubo(&[List(&[(Left, Recursive, "")]), GcKeeps(LEFT_DAG)]),
        ],
    ),
    (
        "a removal under the other spelling",
        &[
            Add(LeftV0, Recursive, "named", Pinned),
            List(&[(LeftV0, Recursive, "named")]),
            Covering(Leaf, &[LeftV0]),
            Native(&[Remove(Left, Plain, Unpinned), GcKeeps(&[])]),
            Kubo(&[Remove(Left, Plain, NotPinned), GcKeeps(LEFT_DAG)]),
        ],
    ),
    (
        "a direct pin stands beside a recursive pin of the other spelling",
        &[
            Add(Left, Recursive, "", Pinned),
            Add(LeftV0, Direct, "", Pinned),
            List(&[(Left, Recursive, ""), (LeftV0, Direct, "")]),
            Remove(Left, Plain, Unpinned),
            GcKeeps(&[Left]),
        ],
    ),
    (
        "the pin of an identity CID is listed and removed",
        &[
            Add(Identity, Direct, "", Pinned),
            List(&[(Identity, Direct, "")]),
            Remove(Identity, Plain, Unpinned),
            GcKeeps(&[]),
            Add(Identity, Recursive, "hello", Pinned),
            Add(Identity, Recursive, "hello", AlreadyPinned),
            GcKeeps(&[]),
            List(&[(Identity, Recursive, "hello")]),
            Remove(Identity, Plain, Unpinned),
            Remove(Identity, Plain, NotPinned),
            List(&[]),
        ],
    ),
    (
        "an identity CID keeps the blocks below",
        &[
            Add(Inlined, Recursive, "", Pinned),
            List(&[(Inlined, Recursive, "")]),
            Covering(Deep, &[Inlined]),
            GcKeeps(&[Right, Shared, Deep]),
            Remove(Inlined, Plain, Unpinned),
            GcKeeps(&[]),
            Add(Inlined, Recursive, "", Incomplete),
            List(&[]),
        ],
    ),
    (
        "an identity CID and the hashed CID of its bytes have separate pins",
        &[
            Add(Inlined, Recursive, "", Pinned),
            Remove(Right, Plain, NotPinned),
            Add(Right, Direct, "", Pinned),
            List(&[(Inlined, Recursive, ""), (Right, Direct, "")]),
            Remove(Inlined, Plain, Unpinned),
            List(&[(Right, Direct, "")]),
            GcKeeps(&[Right]),
        ],
    ),
];

/// The sender of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Caller {
    /// Has a token without an owner, or client credentials.
    Operator,
    /// Has a token of the tenant Alice, or passes `--owner alice`.
    Tenant,
    /// Sends no token to a cluster that has tokens.
    WithoutToken,
    /// Sends no token to a cluster that has none.
    Local,
}

/// Whose pin it is. The operator's pins have no owner.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Holder {
    Operator,
    Alice,
    Bob,
}

/// The pin that a removal asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Target {
    /// By its CID, or by its id where the front end needs one.
    PinOf(Holder),
    /// Likewise, and the request names the owner.
    NamedOwner(Holder),
}

/// The pins of one CID before and after a removal.
pub(crate) const REMOVALS: &[(Caller, &[Holder], Target, &[Holder])] = &[
    (Caller::Operator, ALL, Target::PinOf(Operator), TENANTS),
    (Caller::Operator, TENANTS, Target::PinOf(Bob), TENANTS),
    (Caller::Operator, ALL, Target::NamedOwner(Bob), &[Operator, Alice]),
    (Caller::Tenant, ALL, Target::PinOf(Alice), &[Operator, Bob]),
    (Caller::Tenant, &[Operator, Bob], Target::PinOf(Bob), &[Operator, Bob]),
    (Caller::Tenant, &[Operator, Bob], Target::PinOf(Operator), &[Operator, Bob]),
    (Caller::Tenant, ALL, Target::NamedOwner(Bob), ALL),
    (Caller::WithoutToken, ALL, Target::PinOf(Operator), ALL),
    (Caller::WithoutToken, ALL, Target::NamedOwner(Bob), ALL),
    (Caller::Local, ALL, Target::PinOf(Operator), TENANTS),
    (Caller::Local, TENANTS, Target::PinOf(Bob), TENANTS),
    (Caller::Local, ALL, Target::NamedOwner(Bob), &[Operator, Alice]),
];

/// Whether a caller can roll a reference back to an earlier version of Alice. All versions remain hers.
pub(crate) const ROLLBACKS: &[(Caller, bool)] =
    &[(Caller::Operator, true), (Caller::Tenant, true), (Caller::WithoutToken, false)];

const ALL: &[Holder] = &[Operator, Alice, Bob];
const TENANTS: &[Holder] = &[Alice, Bob];

const LEFT_DAG: &[Name] = &[Left, Leaf, Shared, Deep];
