//! Finds the blobs that a message of Bazel's Remote Execution API refers to.
//!
//! The types have only the fields that matter for that. Decoding skips all others.

use prost::Message;

/// A reference to the entry `cas/HASH`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Part {
    /// As the client has sent it, so it may be any text.
    pub hash: String,
    /// The size in bytes.
    pub size: u64,
    /// What the blob holds.
    pub format: Format,
}

/// What an entry holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Format {
    /// An action's outputs, stdout and stderr.
    ActionResult,
    /// An output directory, with the listings of all its subdirectories.
    Tree,
    /// The listing of one directory.
    Directory,
    /// Bytes that refer to nothing.
    File,
}

impl Format {
    /// The blobs that `bytes` refer to directly, or `None` if they don't have this format.
    ///
    /// Empty blobs are left out, because clients neither need to upload them nor download them.
    pub fn parts(self, bytes: &[u8]) -> Option<Vec<Part>> {
        let mut parts = Vec::new();
        let mut add = |format, digest: Option<Digest>| {
            let digest = digest.filter(|digest| digest.size != 0);
            parts.extend(digest.map(|Digest { hash, size }| Part { hash, size, format }));
        };
        match self {
            Self::ActionResult => {
                let result = ActionResult::decode(bytes).ok()?;
                result.output_files.into_iter().for_each(|file| add(Self::File, file.digest));
                for directory in result.output_directories {
                    add(Self::Tree, directory.tree_digest);
                    add(Self::Directory, directory.root_directory_digest);
                }
                add(Self::File, result.stdout_digest);
                add(Self::File, result.stderr_digest);
            }
            Self::Tree => {
                let tree = Tree::decode(bytes).ok()?;
                let files = tree.root.into_iter().chain(tree.children).flat_map(|directory| directory.files);
                files.for_each(|file| add(Self::File, file.digest));
            }
            Self::Directory => {
                let directory = Directory::decode(bytes).ok()?;
                directory.files.into_iter().for_each(|file| add(Self::File, file.digest));
                directory.directories.into_iter().for_each(|child| add(Self::Directory, child.digest));
            }
            Self::File => {}
        }
        Some(parts)
    }
}

/// Whether `start` begins with the tag of a field of `ActionResult`. No entry of ccache does.
pub fn may_be_action_result(start: &[u8]) -> bool {
    // A tag is a field number and a wire type. The exit code is a number, and all other fields have a length.
    start.first().is_some_and(|tag| matches!((tag >> 3, tag & 7), (4, 0) | (2..=3 | 5..=12, 2)))
}

#[derive(Message)]
struct ActionResult {
    #[prost(message, repeated, tag = "2")]
    output_files: Vec<Node>,
    #[prost(message, repeated, tag = "3")]
    output_directories: Vec<OutputDirectory>,
    #[prost(message, optional, tag = "6")]
    stdout_digest: Option<Digest>,
    #[prost(message, optional, tag = "8")]
    stderr_digest: Option<Digest>,
}

#[derive(Message)]
struct OutputDirectory {
    #[prost(message, optional, tag = "3")]
    tree_digest: Option<Digest>,
    #[prost(message, optional, tag = "5")]
    root_directory_digest: Option<Digest>,
}

#[derive(Message)]
struct Tree {
    #[prost(message, optional, tag = "1")]
    root: Option<Directory>,
    #[prost(message, repeated, tag = "2")]
    children: Vec<Directory>,
}

#[derive(Message)]
struct Directory {
    #[prost(message, repeated, tag = "1")]
    files: Vec<Node>,
    #[prost(message, repeated, tag = "2")]
    directories: Vec<Node>,
}

/// An `OutputFile`, a `FileNode` or a `DirectoryNode`.
#[derive(Message)]
struct Node {
    #[prost(message, optional, tag = "2")]
    digest: Option<Digest>,
}

#[derive(Message)]
struct Digest {
    #[prost(string, tag = "1")]
    hash: String,
    #[prost(uint64, tag = "2")]
    size: u64,
}
