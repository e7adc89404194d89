//! Compares the pins of Kubo or of a pinset with those of the cluster.

use blockraft_blocks::Cid;
use blockraft_client::{Client, CoveringPin, PinOptions};
use blockraft_input::shown::escaped;
use futures::{StreamExt, TryStreamExt, stream};

use crate::commands::pin::failure;
use crate::exit::Failure;
use crate::migration::foreign_pin::{ForeignPin, Kind};
use crate::migration::pin_list::PinList;
use crate::output::Output;

/// What the cluster has for a requested pin.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counterpart {
    /// A complete pin has the root, the extent, the name and the metadata.
    pub(crate) is_equal: bool,
    /// A pin differs in its metadata alone.
    pub(crate) has_other_meta: bool,
    /// A further pin without a name would keep the blocks after a removal.
    has_nameless: bool,
}

/// Reports the differences, and returns the number of pins that the cluster lacks.
pub(crate) async fn compare(client: &Client, pins: &mut PinList, output: &Output) -> Result<u64, Failure> {
    let look = |pin: Result<ForeignPin, Failure>| async move {
        let pin = pin?;
        let Ok((root, options)) = pin.request() else { return Ok((pin, Counterpart::default())) };
        Counterpart::find(client, &root, &options).await.map(|found| (pin, found))
    };
    let mut looks = stream::iter(pins.read()?).map(look).buffered(LOOKS_MAX);
    let (mut equal, mut lacking) = (0_u64, 0);
    while let Some((pin, found)) = looks.try_next().await? {
        if found.has_nameless && found.is_equal && pin.line.is_some() {
            let direct = if pin.kind == Kind::Direct { " --direct" } else { "" };
            let cure = format!("`blockraft pin rm --nameless{direct}` removes that");
            output.warn(format_args!("{} also has a pin without a name; {cure}", escaped(&pin.cid)));
        }
        if pin.is_needless() {
            continue;
        }
        equal += u64::from(found.is_equal);
        lacking += u64::from(!found.is_equal);
        if !found.is_equal && lacking <= NAMED_MAX {
            output.complain(format_args!("{} has no equal pin in the cluster", escaped(pin.title())));
        }
    }
    let cure = if lacking == 0 { "" } else { "; keep the source, and repeat the command" };
    output.remark(format_args!("Compared both sides: the cluster has {equal} of {} pins{cure}", equal + lacking));
    Ok(lacking)
}

impl Counterpart {
    pub(crate) async fn find(client: &Client, root: &Cid, options: &PinOptions) -> Result<Self, Failure> {
        let (mut found, mut after) = (Self::default(), None);
        loop {
            let page = client.pin_set().covering(root, after).await.map_err(|error| failure(&error))?;
            for CoveringPin { pin, meta, .. } in page.pins {
                if (pin.root.target(), pin.root.codec(), pin.extent) != (root.target(), root.codec(), options.extent) {
                    continue;
                }
                if pin.name != options.name {
                    found.has_nameless |= pin.name.is_empty();
                } else if options.meta.iter().all(|note| meta.get(&note.key) == Some(&note.value)) {
                    found.is_equal |= pin.is_complete;
                } else {
                    found.has_other_meta = true;
                }
            }
            after = page.next;
            if after.is_none() {
                return Ok(found);
            }
        }
    }
}

const LOOKS_MAX: usize = 64;

/// The lacking pins that are named. The move has named those that failed.
const NAMED_MAX: u64 = 10;
