//! The table of RPC commands and their options, `options.txt`. A command receives only the options that the table marks
//! as honoured.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use crate::rpc::error::RpcError;
use crate::rpc::query::{RpcQuery, truth};

/// The arguments and options of one command, from `options.txt`.
#[derive(Debug, Default)]
pub(crate) struct CommandSignature {
    pub(crate) arguments_max: Option<usize>,
    pub(crate) options: Vec<OptionRule>,
}

/// One option of a command, and how far it is supported.
#[derive(Clone, Debug)]
pub(crate) struct OptionRule {
    pub(crate) name: &'static str,
    pub(crate) aliases: Vec<&'static str>,
    pub(crate) support: OptionSupportLevel,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OptionSupportLevel {
    Honoured,
    /// The option is refused unless it has one of these harmless values, separated by `|`. With `None`, the harmless
    /// values are false and 0.
    Refused(Option<&'static str>),
    Inert,
    /// The option has no effect, but is accepted because clients send it by default. It is reported like an unknown
    /// option.
    Ignored,
}

impl CommandSignature {
    /// Keeps the arguments, and the honoured options under their long names.
    ///
    /// Unknown names are left out, as in Kubo: clients send their own settings along.
    pub(crate) fn admit(&self, sent: &RpcQuery) -> Result<RpcQuery, RpcError> {
        let mut options = BTreeMap::new();
        for (name, value) in sent.pairs() {
            let Some(OptionRule { name, support, .. }) = self.rule(name) else { continue };
            match support {
                OptionSupportLevel::Honoured => {
                    if options.insert(*name, value).is_some_and(|before| before != value) {
                        return Err(RpcError::bad_request(format!("option {name} has several values; send one")));
                    }
                }
                OptionSupportLevel::Refused(Some(harmless))
                    if harmless.split('|').any(|known| known.as_bytes() == value) => {}
                OptionSupportLevel::Refused(None) if str::from_utf8(value).ok().and_then(truth) == Some(false) => {}
                OptionSupportLevel::Refused(_) => {
                    return Err(RpcError::bad_request(format!(
                        "option {name} is not supported here with this value; leave it out"
                    )));
                }
                OptionSupportLevel::Inert | OptionSupportLevel::Ignored => {}
            }
        }
        Ok(options.into_iter().chain(sent.bytes("arg").map(|argument| ("arg", argument))).collect())
    }

    /// Lists the request's unknown and ignored options, at most `IGNORED_MAX` of them, as the value of a response
    /// header.
    pub(crate) fn ignored(&self, sent: &RpcQuery) -> Option<String> {
        // Report `offline` and `local` as ignored only for `/ipns/` paths, the only reads that use the network.
        let has_name = sent.arguments().any(|path| path.starts_with("/ipns/"));
        let has_no_effect = |rule: &OptionRule| match rule.support {
            OptionSupportLevel::Ignored => true,
            OptionSupportLevel::Inert => has_name && matches!(rule.name, "offline" | "local"),
            OptionSupportLevel::Honoured => self.lacks_parent(rule.name, sent),
            OptionSupportLevel::Refused(_) => false,
        };
        let is_ignored = |name: &&str| *name != "arg" && self.rule(name).is_none_or(has_no_effect);
        ignored_header(sent.pairs().map(|(name, _)| name).filter(is_ignored))
    }

    /// Whether `option` has a value other than its default, but the flag that enables it is off.
    fn lacks_parent(&self, option: &str, sent: &RpcQuery) -> bool {
        let value = |wanted: &str| {
            let pair = sent.pairs().find(|(name, _)| self.rule(name).is_some_and(|rule| rule.name == wanted));
            pair.and_then(|(_, value)| str::from_utf8(value).ok())
        };
        DEPENDENT.into_iter().any(|(name, default, parent)| {
            name == option && value(name) != Some(default) && value(parent).and_then(truth) != Some(true)
        })
    }

    /// Refuses surplus arguments.
    pub(crate) fn count_arguments(&self, query: &RpcQuery) -> Result<(), RpcError> {
        let sent = query.arguments().filter(|argument| !argument.is_empty()).count();
        match self.arguments_max.filter(|most| sent > *most) {
            Some(most) => {
                Err(RpcError::bad_request(format!("too many arguments: the command takes {most}, not {sent}")))
            }
            None => Ok(()),
        }
    }

    fn rule(&self, name: &str) -> Option<&OptionRule> {
        self.options.iter().find(|rule| rule.name == name || rule.aliases.contains(&name))
    }
}

/// The value of the header [`IGNORED`], unless there are no names.
pub(crate) fn ignored_header<'a>(names: impl Iterator<Item = &'a str>) -> Option<String> {
    let shown = |name: &str| name.escape_default().take(NAME_BYTES_MAX).collect::<String>();
    let names = Vec::from_iter(names.take(IGNORED_MAX).map(shown));
    (!names.is_empty()).then(|| names.join(", "))
}

/// Parses `options.txt`; `None` if it is malformed.
fn parse(table: &'static str) -> Option<BTreeMap<&'static str, CommandSignature>> {
    let mut commands = BTreeMap::<_, CommandSignature>::new();
    for line in table.lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let mut words = line.split_whitespace();
        let signature = commands.entry(words.next()?).or_default();
        let kind = words.next()?;
        if kind == "arguments" {
            signature.arguments_max = Some(words.next()?.parse().ok()?);
        }
        for word in words {
            let mut halves = word.trim_start_matches('+').split('=');
            let mut names = halves.next()?.split(',');
            let support = match (kind, halves.next()) {
                ("honoured", None) => OptionSupportLevel::Honoured,
                ("refused", harmless) => OptionSupportLevel::Refused(harmless),
                ("inert", None) => OptionSupportLevel::Inert,
                ("ignored", None) => OptionSupportLevel::Ignored,
                _ => return None,
            };
            signature.options.push(OptionRule { name: names.next()?, aliases: names.collect(), support });
        }
    }
    for rule in commands.remove("*")?.options {
        for signature in commands.values_mut().filter(|signature| signature.rule(rule.name).is_none()) {
            signature.options.push(rule.clone());
        }
    }
    Some(commands)
}

/// All commands by name.
pub(crate) static COMMANDS: LazyLock<BTreeMap<&str, CommandSignature>> =
    LazyLock::new(|| parse(include_str!("options.txt")).expect("options.txt is valid"));

/// An option, the default that clients send unasked, and the flag without which the option has no effect.
const DEPENDENT: [(&str, &str, &str); 3] =
    [("max-depth", "-1", "recursive"), ("compression-level", "-1", "compress"), ("inline-limit", "32", "inline")];

pub(crate) const IGNORED: &str = "blockraft-ignored";

/// The maximum number of ignored options that the response header lists. Proxies limit the size of response headers.
const IGNORED_MAX: usize = 16;
const NAME_BYTES_MAX: usize = 40;
