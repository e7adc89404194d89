//! The query parameters of a request.

/// The decoded query parameters. If a parameter is repeated, the first value is used.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct GatewayQuery(Vec<(String, String)>);

impl GatewayQuery {
    pub(crate) fn parse(text: &str) -> Self {
        Self(form_urlencoded::parse(text.as_bytes()).into_owned().collect())
    }

    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.0.iter().find(|(known, _)| known == name).map(|(_, value)| value.as_str())
    }

    /// Returns the value of the parameter `name`, unless it is absent or empty.
    pub(crate) fn filled(&self, name: &str) -> Option<&str> {
        self.get(name).filter(|value| !value.is_empty())
    }

    pub(crate) fn remove(&mut self, name: &str) {
        self.0.retain(|(known, _)| known != name);
    }

    /// The query string, sorted by name, with the parameters `set` replacing those of the same names.
    pub(crate) fn with(&self, set: &[(&str, String)]) -> String {
        let kept = self.0.iter().map(|(name, value)| (name.as_str(), value));
        let kept = kept.filter(|(name, _)| set.iter().all(|(other, _)| other != name));
        let mut pairs: Vec<_> = kept.chain(set.iter().map(|(name, value)| (*name, value))).collect();
        pairs.sort_by_key(|(name, _)| *name);
        form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish()
    }
}
