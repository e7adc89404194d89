//! The choices that shape a tree.

use blockraft_graph::profile::Profile;

/// How paths become a tree. The default gives the CIDs of `ipfs add -r --cid-version=1`.
#[derive(Clone, Copy, Debug, Default)]
pub struct TreeOptions {
    pub(crate) profile: Profile,
    pub(crate) wrap: bool,
    pub(crate) hidden: bool,
    pub(crate) skip_empty: bool,
    pub(crate) folders_last: bool,
}

impl TreeOptions {
    /// The default options with another profile.
    #[must_use]
    pub fn new(profile: Profile) -> Self {
        Self { profile, ..Self::default() }
    }

    /// Puts one folder around all paths. Otherwise each top-level entry is a root.
    #[must_use]
    pub const fn wrap(mut self, wrap: bool) -> Self {
        self.wrap = wrap;
        self
    }

    /// Also adds names with a leading dot from folders on the disk.
    #[must_use]
    pub const fn include_hidden(mut self, hidden: bool) -> Self {
        self.hidden = hidden;
        self
    }

    /// Leaves out empty folders other than roots. As in Kubo, a folder that held only empty folders stays.
    #[must_use]
    pub const fn skip_empty_folders(mut self, skip_empty: bool) -> Self {
        self.skip_empty = skip_empty;
        self
    }

    /// Lists files and links in the order of insertion, and then folders by name. The CIDs stay the same.
    ///
    /// Otherwise top-level entries come in the order of insertion, and the entries of each folder by name.
    #[must_use]
    pub const fn list_folders_last(mut self, folders_last: bool) -> Self {
        self.folders_last = folders_last;
        self
    }
}
