//! The benchmark `calls`: whether the cost per item of any call grows with the amount of data.

use std::time::{Duration, Instant};

use anyhow::Result;
use clap::{Args, value_parser};

use crate::group::{Group, MEMBERS, Site};
use crate::inputs::Inputs;
use crate::member::Start;
use crate::request::Request;
use crate::table;

/// Time every call at two sizes, a factor of ten apart
#[derive(Args)]
pub(crate) struct CallsBench {
    /// The smaller number of blocks and of keys. The blocks have 32 bytes to 32 KiB
    #[arg(long, default_value_t = 10_000, value_parser = value_parser!(u32).range(1..=10_000_000))]
    items: u32,
}

impl CallsBench {
    pub(crate) fn run(self, site: &Site) -> Result<()> {
        let sizes = [self.items, 10 * self.items];
        let few = measure(site, sizes[0])?;
        let many = measure(site, sizes[1])?;
        let inputs = Inputs { seed: site.seed };
        let [few_title, many_title] = sizes.map(|items| {
            let bytes: usize = (0..items.into()).map(|number| inputs.mixed_block(number).len()).sum();
            format!("{items} items, {} MiB (s)", bytes >> 20)
        });
        table::head(&["Call", &few_title, "Per item (µs)", &many_title, "Per item (µs)", "Ratio per item"]);
        for ((call, few), (_, many)) in few.0.into_iter().zip(many.0) {
            let few_each = few.as_secs_f64() * 1e6 / f64::from(sizes[0]);
            let many_each = many.as_secs_f64() * 1e6 / f64::from(sizes[1]);
            table::row(&[
                call.to_owned(),
                format!("{:.3}", few.as_secs_f64()),
                format!("{few_each:.1}"),
                format!("{:.3}", many.as_secs_f64()),
                format!("{many_each:.1}"),
                format!("{:.2}", many_each / few_each),
            ]);
        }
        Ok(())
    }
}

struct Times(Vec<(&'static str, Duration)>);

impl Times {
    #[expect(clippy::print_stderr, reason = "a later failure must not cost the earlier figures")]
    fn add(&mut self, call: &'static str, time: Duration) {
        eprintln!("{call}: {time:.2?}");
        self.0.push((call, time));
    }
}

fn measure(site: &Site, items: u32) -> Result<Times> {
    let blocks = u64::from(items);
    let keys = blocks;
    let backup = site.directory.path().join(format!("backup-{items}"));
    let mut times = Times(Vec::new());

    let mut group = Group::create(site)?;
    for (call, request) in [
        ("`put_many`", Request::PutMany { blocks }),
        ("`get_many`, in a random order", Request::GetMany { blocks }),
        ("list the blocks", Request::ListBlocks { blocks }),
        ("insert keys with large commands", Request::FillKeys { keys }),
        ("commands from 64 clients", Request::UpdateKeys { keys, commands: items }),
        ("scan the keys", Request::ScanKeys { keys }),
        ("`compare_replicas`", Request::CompareReplicas),
        ("`backup`", Request::Backup { path: backup.clone() }),
    ] {
        times.add(call, group.measure(&request)?.time);
    }

    group.stop()?;
    let begun = Instant::now();
    group.start(MEMBERS, &Start::Open)?;
    group.ask_all(&Request::Read)?;
    times.add("restart all members, until they serve reads", begun.elapsed());
    group.ask_all(&Request::Settle)?;
    times.add("the same, until they have checked their stores", begun.elapsed());
    group.choose_leader()?;

    times.add("catch-up of a new member", group.add_member()?);
    verify(&mut group, MEMBERS + 1, blocks, keys)?;
    times.add("`delete_many`, with four members", group.measure(&Request::DeleteMany { blocks })?.time);
    group.ask_all(&Request::ListBlocks { blocks: 0 })?;
    drop(group);

    let mut group = Group::without_members(site)?;
    let begun = Instant::now();
    group.start(1, &Start::Restore { backup })?;
    group.ask_all(&Request::Settle)?;
    times.add("restore on one member, without its fixed wait of 5 s", begun.elapsed().saturating_sub(BOOTSTRAP_WAIT));
    verify(&mut group, 1, blocks, keys)?;
    drop(group);

    let mut group = Group::without_members(site)?;
    group.start(1, &Start::CreateWithBlocks { blocks })?;
    group.start(MEMBERS, &Start::Create)?;
    group.choose_leader()?;
    times.add("`adopt` from one member's store", group.measure(&Request::Adopt { blocks })?.time);
    verify(&mut group, MEMBERS, blocks, 0)?;
    Ok(times)
}

fn verify(group: &mut Group, id: usize, blocks: u64, keys: u64) -> Result<()> {
    let requests = [Request::Settle, Request::GetMany { blocks }, Request::ScanKeys { keys }];
    requests.iter().try_for_each(|request| group.ask(id, request).map(drop))
}

/// A single member on disk waits so long for former peers before it bootstraps.
const BOOTSTRAP_WAIT: Duration = Duration::from_secs(5);
