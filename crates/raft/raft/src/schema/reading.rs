//! Determines whether another build of the application can decode a command, using only the shape of that build's
//! command type.

use crate::schema::shape::{Shape, ShapeKind};

impl Shape {
    /// Whether this type has every variant and field that a value of type `own` may contain. Parts that couldn't be
    /// traced are assumed to match.
    pub(super) fn covers(&self, own: &Self) -> bool {
        let covers_parts = || {
            let mut parts = own.parts.iter().enumerate().filter(|(_, part)| !part.is_retired);
            parts.all(|(position, part)| self.variant(position).is_some_and(|other| other.covers(part)))
        };
        match (self.kind, own.kind) {
            _ if self.is_untraced() || own.is_untraced() => true,
            (ShapeKind::Enum, ShapeKind::Enum) => covers_parts(),
            (kind, own_kind) => {
                (kind, self.ancestor, self.parts.len()) == (own_kind, own.ancestor, own.parts.len()) && covers_parts()
            }
        }
    }

    /// Describes the variant or field in `command`, an encoded value of type `own`, that this type lacks. Returns
    /// `None` if none is found.
    pub(super) fn lacks(&self, own: &Self, command: &[u8]) -> Option<String> {
        match read_all(self, command, None) {
            Err(ShapeReadStopReason::NoVariant { rest }) => match read_all(own, command, Some(rest)) {
                Err(ShapeReadStopReason::Wanted(name)) => Some(format!("the variant `{name}`")),
                // The command doesn't match the shape of its own type either, so nothing can be concluded about the
                // other type. That happens if a hand-written `Deserialize` reads other parts than its traced shape
                // shows.
                Err(ShapeReadStopReason::NoVariant { .. }) => None,
                _ => Some("a variant".to_owned()),
            },
            Err(ShapeReadStopReason::BytesLeft) => read_all(own, command, None).is_ok().then(|| "a field".to_owned()),
            Ok(()) | Err(ShapeReadStopReason::Unclear | ShapeReadStopReason::Wanted(_)) => None,
        }
    }

    const fn is_untraced(&self) -> bool {
        matches!((self.kind, self.ancestor), (ShapeKind::Unknown, None))
    }

    fn variant(&self, position: usize) -> Option<&Self> {
        self.parts.get(position).filter(|part| !part.is_retired)
    }
}

enum ShapeReadStopReason<'a> {
    /// The input has an enum variant that the shape lacks. It begins `rest` bytes before the end of the input.
    NoVariant {
        rest: usize,
    },
    BytesLeft,
    /// The reader has reached the enum variant at the position `wanted`, which has this name.
    Wanted(&'a str),
    /// The result is inconclusive: part of the shape couldn't be traced, or the input doesn't follow the shape.
    Unclear,
}

fn read_all<'a>(shape: &'a Shape, bytes: &'a [u8], wanted: Option<usize>) -> Result<(), ShapeReadStopReason<'a>> {
    let mut reader = ShapeReader { bytes, wanted };
    reader.read(shape, None, DEPTH_MAX)?;
    if reader.bytes.is_empty() { Ok(()) } else { Err(ShapeReadStopReason::BytesLeft) }
}

/// Skips over postcard's encoding of a value.
struct ShapeReader<'a> {
    bytes: &'a [u8],
    /// If set, reading stops at the enum variant that begins this many bytes before the end of the input.
    wanted: Option<usize>,
}

/// A shape that is being read, and those that enclose it.
#[derive(Clone, Copy)]
struct ShapeScope<'a, 'b> {
    shape: &'a Shape,
    outer: Option<&'b Self>,
}

impl<'a> ShapeReader<'a> {
    fn read(
        &mut self,
        shape: &'a Shape,
        outer: Option<&ShapeScope<'a, '_>>,
        depth_left: u16,
    ) -> Result<(), ShapeReadStopReason<'a>> {
        let depth_left = depth_left.checked_sub(1).ok_or(ShapeReadStopReason::Unclear)?;
        let scope = ShapeScope { shape, outer };
        match shape.kind {
            ShapeKind::Unknown => {
                let mut ancestors = core::iter::successors(outer, |scope| scope.outer);
                let repeated =
                    shape.ancestor.and_then(|ancestor| ancestors.nth(ancestor)).ok_or(ShapeReadStopReason::Unclear)?;
                self.read(repeated.shape, repeated.outer, depth_left)
            }
            ShapeKind::Bool | ShapeKind::U8 | ShapeKind::I8 => self.skip(1),
            ShapeKind::F32 => self.skip(4),
            ShapeKind::F64 => self.skip(8),
            ShapeKind::Unsigned | ShapeKind::Signed => {
                self.skip(1 + self.bytes.iter().take_while(|byte| **byte & 0x80 != 0).count())
            }
            ShapeKind::Fields => shape.parts.iter().try_for_each(|field| self.read(field, Some(&scope), depth_left)),
            ShapeKind::List => {
                let count = self.number()?;
                let element = shape.parts.first().ok_or(ShapeReadStopReason::Unclear)?;
                if element.kind == ShapeKind::U8 {
                    return self.skip(count);
                }
                for _ in 0..count {
                    let rest = self.bytes.len();
                    self.read(element, Some(&scope), depth_left)?;
                    // Stop at a zero-sized element: the remaining ones consume no input either, and `count` may be
                    // huge.
                    if self.bytes.len() == rest {
                        break;
                    }
                }
                Ok(())
            }
            ShapeKind::Enum => {
                let rest = self.bytes.len();
                let variant = shape.variant(self.number()?).ok_or(ShapeReadStopReason::NoVariant { rest })?;
                if self.wanted == Some(rest) {
                    return Err(ShapeReadStopReason::Wanted(variant.names.first().map_or("", String::as_str)));
                }
                self.read(variant, Some(&scope), depth_left)
            }
        }
    }

    fn number(&mut self) -> Result<usize, ShapeReadStopReason<'a>> {
        let (number, rest) = postcard::take_from_bytes::<u64>(self.bytes).map_err(|_| ShapeReadStopReason::Unclear)?;
        self.bytes = rest;
        usize::try_from(number).map_err(|_| ShapeReadStopReason::Unclear)
    }

    fn skip(&mut self, count: usize) -> Result<(), ShapeReadStopReason<'a>> {
        self.bytes = self.bytes.get(count..).ok_or(ShapeReadStopReason::Unclear)?;
        Ok(())
    }
}

/// The maximum nesting depth that is read, so that a recursive type can't overflow the stack.
const DEPTH_MAX: u16 = 256;

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use blockraft_test_inputs::check_parser;
    use serde::{Deserialize, Serialize};

    use crate::schema::trace::shape_of;

    #[derive(Serialize, Deserialize)]
    enum Tree<L> {
        Leaf(L),
        Branch {
            weights: (f32, f64, i64, u128, char, bool),
            counts: Vec<u16>,
            children: BTreeMap<String, Option<Self>>,
        },
    }

    #[derive(Serialize, Deserialize)]
    enum Old {
        Red,
    }

    #[derive(Serialize, Deserialize)]
    enum New {
        Red,
        Blue,
    }

    fn tree(last: New) -> Vec<u8> {
        let branch = |last| {
            let children = [("a".into(), Some(Tree::Leaf(New::Red))), ("b".into(), None), ("c".into(), Some(last))];
            Tree::Branch {
                weights: (1.0, 2.0, -300, u128::MAX, 'é', true),
                counts: vec![300; 3],
                children: children.into(),
            }
        };
        postcard::to_vec(&branch(branch(Tree::Leaf(last)))).unwrap()
    }

    #[test]
    fn a_missing_variant_is_found_behind_every_kind_of_value() {
        let old = shape_of::<Tree<Old>>();
        let new = shape_of::<Tree<New>>();
        assert!(new.covers(&old) && new.covers(&new) && !old.covers(&new));
        assert_eq!(old.lacks(&new, &tree(New::Red)), None);
        assert_eq!(old.lacks(&new, &tree(New::Blue)).unwrap(), "the variant `Blue`");
    }

    #[test]
    fn an_added_field_is_found() {
        assert_eq!(shape_of::<(u8, u8)>().lacks(&shape_of::<(u8, u8, u8)>(), &[1, 2, 3]).unwrap(), "a field");
    }

    #[test]
    fn mutated_commands_are_refused_only_if_the_older_type_cannot_decode_them() {
        let old = shape_of::<Tree<Old>>();
        let new = shape_of::<Tree<New>>();
        check_parser(&[tree(New::Red), tree(New::Blue)], |command| {
            let is_lacking = old.lacks(&new, command).is_some();
            let is_command = postcard::from_bytes_exact::<Tree<New>>(command).is_ok();
            assert!(!is_command || is_lacking == postcard::from_bytes_exact::<Tree<Old>>(command).is_err());
            is_command
        });
    }
}
