mod bounds;
mod invariants;
mod known_bugs;
mod member;
mod model;
mod owner;
mod repair;
mod search;
mod steps;
mod store;
mod work;

use bounds::*;
use store::*;
#[test]
fn probe() {
    for spec in std::env::var("SPECS").unwrap().split(';') {
        let mut b = Bounds::QUIET;
        #[cfg(mutations)]
        crate::mutations::choose(None);
        for w in spec.split_whitespace() {
            let (k, v) = w.split_once('=').unwrap_or((w, "1"));
            #[cfg(mutations)]
            if k == "m" { crate::mutations::choose(Some(v)); continue; }
            let n: u8 = v.parse().unwrap();
            let set = BlockSet::matching(|i| n >> i & 1 == 1);
            let g = &mut b.budget;
            match k {
                "two" => b.blocks = BlockSet::BOTH, "shared" => {b.blocks = BlockSet::BOTH; b.shares_file = true}, "mem" => b.has_table = false,
                "stored" => b.stored = set, "brought" => b.brought = set, "joining" => b.is_joining = true, "adopting" => b.is_adopting = true,
                "peer" => b.has_recognised_peer = true, "keep" => b.rewrites_files = false, "lie" => b.ignores_flushes = true,
                "puts" => g.puts = n, "deletes" => g.deletes = n, "adoptions" => g.adoptions = n, "saves" => g.saves = n, "refusals" => g.refusals = n,
                "failures" => g.failures = n, "damages" => g.damages = n, "reads" => g.reads = n, "read_errors" => g.read_errors = n, "denials" => g.denials = n,
                "inquiries" => g.inquiries = n, "installs" => g.installs = n, "full_snapshots" => g.full_snapshots = n, "untracked_calls" => g.untracked_calls = n,
                "restarts" => g.restarts = n, "remounts" => g.remounts = n, _ => panic!("{k}"),
            }
        }
        let t = std::time::Instant::now();
        match search::explore(b) {
            Ok(c) => println!("OK {spec}: {} states {:?}", c.states, t.elapsed()),
            Err(e) => println!("BAD {spec}: {e}"),
        }
    }
}
