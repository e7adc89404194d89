//! The denylist rules and the requests of one seed. Each seed has its own tree or domain, so all share one list.

use anyhow::Result;
use cid::Cid;
use data_encoding::HEXLOWER;
use multihash_codetable::{Code, MultihashDigest};

use crate::cluster::rng::SeededRng;

#[derive(Debug)]
pub(crate) struct DenylistCase {
    pub(crate) rules: Vec<String>,
    pub(crate) requests: Vec<Request>,
}

/// The same request for both gateways, as for `Reply::fetch`.
#[derive(Debug)]
pub(crate) struct Request {
    pub(crate) to_kubo: String,
    pub(crate) to_node: String,
    /// Why the node may block more than Kubo: one of [`LABELS`].
    pub(crate) label: Option<&'static str>,
}

/// The start of a path, in the spellings that rules use.
struct Subject {
    plain: [String; 2],
    hashed: String,
    legacy: String,
    paths: &'static [&'static str],
}

impl DenylistCase {
    /// `root` holds [`FILES`], and `directory` is its entry `d`.
    pub(crate) fn new(seed: u64, root: Cid, directory: Cid) -> Result<Self> {
        let mut rng = SeededRng::new(seed);
        let domain = domain(seed);
        let subjects = match &domain {
            Some(domain) => vec![Subject::of_domain(domain)],
            None => {
                let of_root = || Subject::of_cid(root, &PATHS);
                vec![of_root()?, of_root()?, of_root()?, Subject::of_cid(directory, &["", "e", "e/f", "g"])?]
            }
        };
        let mut rules = Vec::new();
        let mut names_directory = false;
        for index in 0..=rng.below(4) {
            let sign = if index > 0 && rng.below(2) == 0 { "!" } else { "" };
            let subject = pick(&mut rng, &subjects);
            names_directory |= subject.hashed == directory.to_string();
            rules.push(format!("{sign}{}", subject.rule(&mut rng)?));
        }
        let has = |part: &str| rules.iter().any(|rule| rule.contains(part));
        let has_hash = rules.iter().any(|rule| rule.trim_start_matches('!').starts_with("//"));
        let labels = |path: &str| {
            let applies = [
                domain.is_some(),
                path == "d/e/",
                has("+") || has("/./") || has("d//"),
                has_hash && has("!"),
                names_directory && path.starts_with("d/"),
            ];
            LABELS.into_iter().zip(applies).find_map(|(label, applies)| applies.then_some(label))
        };
        let request = |path: &str| {
            let (to_kubo, to_node) = match &domain {
                Some(domain) => (format!("GET /ipns/{domain}/{path}"), format!("GET /{path} | Host: {domain}")),
                None => (format!("GET /ipfs/{root}/{path}"), format!("GET /ipfs/{root}/{path}")),
            };
            Request { to_kubo, to_node, label: labels(path) }
        };
        let mut requests = Vec::from(REQUESTS.map(request));
        if domain.is_none() {
            let text = format!("GET /ipfs/{directory}/e/f");
            requests.push(Request { to_kubo: text.clone(), to_node: text, label: labels("e/f") });
        }
        Ok(Self { rules, requests })
    }
}

/// The domain of a seed whose rules are about a name.
pub(crate) fn domain(seed: u64) -> Option<String> {
    (seed % 4 == 3).then(|| format!("n{seed}.test"))
}

impl Subject {
    fn of_cid(v0: Cid, paths: &'static [&'static str]) -> Result<Self> {
        let v1 = v0.into_v1()?;
        let plain = [v0, v1].map(|cid| format!("/ipfs/{cid}"));
        Ok(Self { plain, hashed: v0.to_string(), legacy: v1.to_string(), paths })
    }

    fn of_domain(domain: &str) -> Self {
        let name = format!("/ipns/{domain}");
        Self { plain: [name.clone(), name.clone()], hashed: name, legacy: domain.to_owned(), paths: &PATHS }
    }

    fn rule(&self, rng: &mut SeededRng) -> Result<String> {
        let path = *pick(rng, self.paths);
        let name = path.replace("%20", " ");
        let slash = if path.is_empty() { "" } else { "/" };
        let hash = |text: String| Code::Sha2_256.digest(text.as_bytes());
        Ok(match rng.below(6) {
            0 => format!("//{}", Cid::new_v0(hash(format!("{}{slash}{name}", self.hashed)))?),
            1 => format!("//{}", HEXLOWER.encode(hash(format!("{}/{name}", self.legacy)).digest())),
            _ => {
                let start = pick(rng, &self.plain);
                let end = if path.is_empty() { pick(rng, &["", "/", "/*"]) } else { pick(rng, &["", "/", "*", "/*"]) };
                format!("{start}{slash}{path}{end}")
            }
        })
    }
}

fn pick<'a, T>(rng: &mut SeededRng, items: &'a [T]) -> &'a T {
    &items[rng.below(items.len() as u64) as usize]
}

/// The kinds of difference, as the compatibility page lists them.
pub(crate) const LABELS: [&str; 5] = ["name-parent", "index-page", "spelling", "rule-order", "inner-block"];

pub(crate) const FILES: [&str; 6] = ["a b", "a+b", "d/e/f", "d/e/index.html", "d/g", "dx"];

/// The paths of rules. Directories occur more often, because rules interact there.
const PATHS: [&str; 15] =
    ["", "a", "a%20b", "a+b", "d", "d", "d", "d/e", "d/e", "d/e/f", "d/e/index.html", "d/g", "dx", "d//g", "d/./e"];

const REQUESTS: [&str; 11] = [
    "?format=raw",
    "a%20b",
    "a+b",
    "d/",
    "d/absent",
    "d/e/",
    "d/e/f",
    "d/e/f?format=car",
    "d/e/index.html",
    "d/g",
    "dx",
];
