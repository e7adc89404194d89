//! Describes the structure of a type's postcard encoding, and checks which edits keep the meaning of encoded values.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// The structure of a type, field or variant, as postcard encodes it. Types with the same encoding, such as a newtype
/// and its content, have the same shape.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "Vec<ShapeNode>", try_from = "Vec<ShapeNode>")]
pub(crate) struct Shape {
    pub(super) kind: ShapeKind,
    /// The name and the aliases of a field or variant. A tuple field may have the name of its type.
    pub(super) names: Vec<String>,
    /// Whether this is an enum variant that only an earlier build of the application had. The log may still contain it.
    pub(super) is_retired: bool,
    /// Set where a type contains itself: the enclosing shape that recurs here, with 0 for the parent, 1 for the
    /// grandparent and so on. `kind` is then `Unknown`.
    pub(super) ancestor: Option<usize>,
    pub(super) parts: Vec<Self>,
}

/// The kind of a shape. It is part of a stored format, so only append variants.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) enum ShapeKind {
    /// A part that couldn't be traced. It is considered compatible with any shape.
    #[default]
    Unknown,
    Bool,
    U8,
    I8,
    /// An unsigned integer of 16 or more bits. These share one encoding, and a value that is too large for the type
    /// fails to decode.
    Unsigned,
    Signed,
    F32,
    F64,
    /// A length and that many elements: a sequence, a map, a string or bytes.
    List,
    /// A struct, a tuple, an array or a unit.
    Fields,
    /// An enum or an `Option`.
    Enum,
}

impl Shape {
    /// Checks that values encoded with the shape `old` keep their meaning when decoded with this shape. Also copies in
    /// the parts that only `old` describes, such as removed variants.
    ///
    /// The error describes the first incompatible change. `path` is the location of this shape within its type.
    pub(super) fn succeed(&mut self, old: &Self, path: &str) -> Result<(), String> {
        match (old.kind, self.kind) {
            (_, ShapeKind::Unknown) if self.ancestor.is_none() => {
                self.kind = old.kind;
                self.ancestor = old.ancestor;
                self.parts.clone_from(&old.parts);
                if self.names.is_empty() {
                    self.names.extend(old.names.iter().filter(|name| is_type(name)).cloned());
                }
                Ok(())
            }
            (ShapeKind::Unknown, _) | (_, ShapeKind::Unknown) => Ok(()),
            (ShapeKind::Enum, ShapeKind::Enum) => self.succeed_enum(old, path),
            (ShapeKind::Fields, ShapeKind::Fields) if old.parts.len() == self.parts.len() => {
                refuse_moves("field", &old.positions(), &self.positions(), path)?;
                self.succeed_parts(old, path)
            }
            (ShapeKind::Fields, ShapeKind::Fields) if self.extends(old) || old.extends(self) => {
                self.succeed_parts(old, path)
            }
            (ShapeKind::Fields, _) | (_, ShapeKind::Fields) => self.succeed_regrouped(old, path),
            (before, now) if before == now => self.succeed_parts(old, path),
            (before, now) => Err(format!("{} has become {}{}", before.phrase(), now.phrase(), at(path))),
        }
    }

    /// Whether this shape has one more field than `other`, and that last field is named `EXTENSION_FIELD`, which
    /// declares that only new values have it.
    fn extends(&self, other: &Self) -> bool {
        let is_extension = |field: &Self| field.names.iter().any(|name| name == EXTENSION_FIELD);
        self.parts.len() == other.parts.len() + 1 && self.parts.last().is_some_and(is_extension)
    }

    fn succeed_parts(&mut self, old: &Self, path: &str) -> Result<(), String> {
        let kind = self.kind;
        let mut pairs = self.parts.iter_mut().zip(&old.parts).enumerate();
        pairs.try_for_each(|(position, (new, old))| new.succeed(old, &new.path_in(kind, path, position)))
    }

    /// As `succeed`, for two enums. Trailing variants may have been removed, as after a rollback: decoding one of them
    /// fails rather than misreads it.
    fn succeed_enum(&mut self, old: &Self, path: &str) -> Result<(), String> {
        refuse_moves("variant", &old.positions(), &self.positions(), path)?;
        let is_reused =
            |(new, old): &(&Self, &Self)| old.is_retired && !new.names.iter().any(|n| old.names.contains(n));
        if let Some((new, old)) = self.parts.iter().zip(&old.parts).find(is_reused) {
            let new = new.names.join("/");
            let old = old.names.join("/");
            return Err(format!("the variant `{new}` has the position of the removed variant `{old}`{}", at(path)));
        }
        self.succeed_parts(old, path)?;
        let missing = old.parts.iter().skip(self.parts.len());
        self.parts.extend(missing.map(|variant| Self { is_retired: true, ..variant.clone() }));
        Ok(())
    }

    /// As `succeed`, for fields that are grouped into structs or tuples differently. The encoding doesn't show the
    /// nesting, so this compares the flattened fields.
    fn succeed_regrouped(&mut self, old: &Self, path: &str) -> Result<(), String> {
        let mut old = old.clone();
        let mut before = FlatFields::default();
        let mut now = FlatFields::default();
        before.add(&mut old, path.to_owned());
        now.add(self, path.to_owned());
        let had = before.values.len();
        let has = now.values.len();
        if had != has {
            let only_in = |one: &FlatFields<'_>, other: &FlatFields<'_>, verb| {
                let name = one.positions.keys().find(|name| !other.positions.contains_key(*name))?;
                Some(format!("the field `{name}` was {verb}{}", at(path)))
            };
            let named = if had < has { only_in(&now, &before, "added") } else { only_in(&before, &now, "removed") };
            return Err(named.unwrap_or_else(|| format!("the number of fields went from {had} to {has}{}", at(path))));
        }
        refuse_moves("field", &before.positions, &now.positions, path)?;
        now.values.into_iter().zip(before.values).try_for_each(|((path, new), (_, old))| new.succeed(old, &path))
    }

    /// Returns this shape with each recursive reference expanded once, so that a comparison sees which type it refers
    /// to.
    pub(super) fn unfolded(&self) -> Self {
        self.unfold(&mut Vec::new(), &mut { UNFOLDED_PARTS_MAX })
    }

    fn unfold<'a>(&'a self, ancestors: &mut Vec<&'a Self>, parts_left: &mut usize) -> Self {
        let own = Self { kind: self.kind, names: self.names.clone(), is_retired: self.is_retired, ..Self::default() };
        let repeated = self.ancestor.and_then(|ancestor| ancestors.iter().rev().nth(ancestor));
        if let Some(repeated) = repeated.filter(|_| *parts_left > 0) {
            *parts_left = parts_left.saturating_sub(repeated.size());
            return Self { kind: repeated.kind, parts: repeated.parts.clone(), ..own };
        }
        ancestors.push(self);
        let parts = self.parts.iter().map(|part| part.unfold(ancestors, parts_left)).collect();
        ancestors.pop();
        Self { parts, ..own }
    }

    fn size(&self) -> usize {
        1 + self.parts.iter().map(Self::size).sum::<usize>()
    }

    /// Returns this shape as release 0.6.0 describes it: without recursive references and type names.
    pub(super) fn plain(&self) -> Self {
        let names = self.names.iter().filter(|name| !is_type(name)).cloned().collect();
        Self { names, ancestor: None, parts: self.parts.iter().map(Self::plain).collect(), ..*self }
    }

    /// The paths of the parts that couldn't be traced.
    pub(super) fn unknown_parts(&self, path: &str) -> Vec<String> {
        if self.kind == ShapeKind::Unknown && self.ancestor.is_none() {
            return vec![path.trim_start_matches('.').to_owned()];
        }
        let parts = self.parts.iter().enumerate();
        parts.flat_map(|(position, part)| part.unknown_parts(&part.path_in(self.kind, path, position))).collect()
    }

    fn positions(&self) -> NamePositions {
        let mut positions = NamePositions::new();
        self.parts.iter().enumerate().for_each(|(position, part)| part.enter(&mut positions, position));
        positions
    }

    fn enter(&self, positions: &mut NamePositions, position: usize) {
        for name in &self.names {
            positions.entry(name.clone()).or_default().insert(position);
        }
    }

    fn path_in(&self, parent: ShapeKind, path: &str, position: usize) -> String {
        match self.names.first().filter(|name| !is_type(name)) {
            _ if parent == ShapeKind::List => format!("{path}[]"),
            Some(name) => format!("{path}.{name}"),
            None => format!("{path}.{position}"),
        }
    }
}

fn is_type(name: &str) -> bool {
    name.contains("::")
}

/// The positions at which each field or variant name occurs.
type NamePositions = BTreeMap<String, BTreeSet<usize>>;

fn refuse_moves(noun: &str, old: &NamePositions, new: &NamePositions, path: &str) -> Result<(), String> {
    let moved = old.iter().find_map(|(name, before)| {
        let now = new.get(name)?;
        Some((before.difference(now).next()?, now.difference(before).next()?, name))
    });
    moved.map_or(Ok(()), |(from, to, name)| {
        Err(format!("the {noun} `{name}` has moved from position {from} to {to}{}", at(path)))
    })
}

fn at(path: &str) -> String {
    if path.is_empty() { String::new() } else { format!(" in `{}`", path.trim_start_matches('.')) }
}

/// The innermost fields of a shape, with their paths.
#[derive(Default)]
struct FlatFields<'a> {
    values: Vec<(String, &'a mut Shape)>,
    positions: NamePositions,
}

impl<'a> FlatFields<'a> {
    fn add(&mut self, shape: &'a mut Shape, path: String) {
        if shape.kind != ShapeKind::Fields {
            return self.values.push((path, shape));
        }
        for (position, part) in shape.parts.iter_mut().enumerate() {
            part.enter(&mut self.positions, self.values.len());
            let path = part.path_in(ShapeKind::Fields, &path, position);
            self.add(part, path);
        }
    }
}

impl ShapeKind {
    const fn phrase(self) -> &'static str {
        match self {
            Self::Unknown => "an unknown type",
            Self::Bool => "a `bool`",
            Self::U8 => "a `u8`",
            Self::I8 => "an `i8`",
            Self::Unsigned => "an unsigned integer of 16 or more bits",
            Self::Signed => "a signed integer of 16 or more bits",
            Self::F32 => "an `f32`",
            Self::F64 => "an `f64`",
            Self::List => "a string or collection",
            Self::Fields => "a struct or tuple",
            Self::Enum => "an enum or `Option`",
        }
    }
}

/// One node of a serialized shape: its kind, names, `is_retired` flag and number of parts. The parts follow it in a
/// flat list, which lets the decoder limit the nesting.
///
/// `ancestor` is stored as an extra name at the end, such as `^1`. Release 0.6.0 takes that for an alias.
type ShapeNode = (ShapeKind, Vec<String>, bool, usize);

impl From<Shape> for Vec<ShapeNode> {
    fn from(shape: Shape) -> Self {
        let mut nodes = Self::new();
        let mut stack = vec![shape];
        while let Some(Shape { kind, mut names, is_retired, ancestor, parts }) = stack.pop() {
            names.extend(ancestor.map(|ancestor| format!("^{ancestor}")));
            nodes.push((kind, names, is_retired, parts.len()));
            stack.extend(parts.into_iter().rev());
        }
        nodes
    }
}

impl TryFrom<Vec<ShapeNode>> for Shape {
    type Error = &'static str;

    fn try_from(nodes: Vec<ShapeNode>) -> Result<Self, Self::Error> {
        fn take(nodes: &mut impl Iterator<Item = ShapeNode>, depth_left: u8) -> Option<Shape> {
            let (kind, mut names, is_retired, count) = nodes.next()?;
            let depth_left = depth_left.checked_sub(1)?;
            let parts = (0..count).map(|_| take(nodes, depth_left)).collect::<Option<_>>()?;
            let mark = names.pop_if(|name| kind == ShapeKind::Unknown && name.starts_with('^'));
            let ancestor = mark.and_then(|mark| mark.strip_prefix('^')?.parse().ok());
            Some(Shape { kind, names, is_retired, ancestor, parts })
        }
        take(&mut nodes.into_iter(), 128).ok_or("the description of a type is incomplete or too deep")
    }
}

/// The name that marks a trailing field which only newer values have. The commands of `blockraft-raft-blocks` use it,
/// so that an existing group can add application state to its block store.
const EXTENSION_FIELD: &str = "$extension";

/// The maximum number of parts that `Shape::unfolded` adds. Further recursive references aren't expanded.
const UNFOLDED_PARTS_MAX: usize = 1 << 18;
