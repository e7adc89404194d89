//! Migrates the blocks of a Kubo repository on disk, in the format `flatfs`.
//!
//! The pins of the repository are in a database that only Kubo reads, so one pin protects all imported blocks.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use blockraft_blocks::kubo_layout::entries::{BlockDirectoryEntries, Entry};
use blockraft_blocks::kubo_layout::names::{SHARDING, decode_key};
use blockraft_blocks::kubo_layout::sharding;
use blockraft_blocks::{Block, Cid, Multihash};
use blockraft_client::PinOptions;
use blockraft_input::escape::escaped;
use serde_json::json;

use crate::block_counter::BlockCounter;
use crate::commands::pin::failure;
use crate::exit::{CliExitCode, CommandError, causes};
use crate::migration::block_copier::{BATCH, BlockCopier, MigrationRunMode};
use crate::migration::denylists;
use crate::migration::keep_list::KeepAllBlocksDag;
use crate::migration::not_migrated::{self, KeyMigrationReporting};
use crate::output::{Output, OutputFormat};
use crate::size;

pub(crate) async fn run(
    copier: &BlockCopier<'_>,
    path: &Path,
    keys: KeyMigrationReporting,
    output: &mut Output,
) -> Result<CliExitCode, CommandError> {
    let dir = find(path)?;
    let repository = dir.parent().filter(|_| dir.file_name().is_some());
    let repository = repository.map_or_else(|| dir.join(".."), Path::to_owned);
    let has_filestore = not_migrated::of_repository(&repository, keys, output);
    Box::pin(denylists::migrate(copier.client, copier.effect, &repository, output)).await?;
    let uncounted = if has_filestore { ", not counting the filestore" } else { "" };
    copier.during_import(take_all(copier, &dir, uncounted, output)).await
}

async fn take_all(
    copier: &BlockCopier<'_>,
    dir: &Path,
    uncounted: &str,
    output: &mut Output,
) -> Result<CliExitCode, CommandError> {
    let source = escaped(dir.display()).to_string();
    let mut present = 0_u64;
    let mut skipped = 0_u64;
    let mut list = KeepAllBlocksDag::default();
    let failed = |error: io::Error| CommandError::failed(format_args!("reading {source}"), &error);
    for shard in BlockDirectoryEntries::of_root(dir).and_then(sorted).map_err(failed)? {
        let listed = files_of(shard.path()).unwrap_or_else(|error| {
            skipped += 1;
            let shard = escaped(shard.path().display());
            copier.progress.suspend(|| output.complain(format_args!("{shard} was left out: {error}")));
            Vec::new()
        });
        let mut files = Vec::new();
        for file in listed {
            match file.key().and_then(name_of) {
                Some(name) => files.push((name, file.path().to_owned())),
                None => {
                    skipped += 1;
                    let file = escaped(file.path().display());
                    copier.progress.suspend(|| output.complain(format_args!("{file} is not a valid block file name")));
                }
            }
        }
        for batch in files.chunks(BATCH) {
            present += take_over(copier, batch).await?;
            if copier.effect == MigrationRunMode::Move {
                batch.iter().filter(|(name, _)| !copier.is_left_out(name)).for_each(|(name, _)| list.add(*name));
                list.store(copier.client).await?;
            }
        }
    }
    copier.progress.finish();
    let pin = pin_all(copier, list, output).await?;
    let blockraft_files::WriteProgress { blocks, bytes } = copier.done();
    let effect = copier.effect;
    let left_out = copier.left_out() as u64 + skipped;
    if output.format() == OutputFormat::Json {
        let mut sums =
            json!({ "source": source, "blocks": blocks, "bytes": bytes, "present": present, "left_out": left_out });
        if let Some(root) = &pin {
            sums["pin"] = root.to_string().into();
        }
        output.line("", || effect.marked(sums))?;
    }
    output.remark(format_args!(
        "{} in {blocks} blocks {}, {present} were there already, {left_out} left out{uncounted}",
        size::human(bytes),
        effect.choose("taken over", "would be taken over")
    ));
    if effect == MigrationRunMode::DryRun {
        output.remark(format_args!(
            "All pins and MFS (`ipfs files`) would be skipped: they can only be read from a running Kubo. One pin, \
             {PIN_NAME}, would protect all blocks."
        ));
    } else if let Some(root) = pin {
        output.remark(format_args!(
            "The pin {PIN_NAME} protects all these blocks. Pin each root that you need with `blockraft pin add CID`, \
             then release the rest with `blockraft pin rm --name {PIN_NAME} {root}`."
        ));
    }
    Ok(if skipped == 0 { copier.exit() } else { CliExitCode::Failed })
}

/// Stores the DAG `list`, which links to every imported block, pins it, and returns its root; `None` if it links to no
/// block.
async fn pin_all(
    copier: &BlockCopier<'_>,
    mut list: KeepAllBlocksDag,
    output: &Output,
) -> Result<Option<Cid>, CommandError> {
    let Some(root) = list.finish() else { return Ok(None) };
    list.store(copier.client).await?;
    let pins = copier.client.pin_set();
    let options = PinOptions::default().named(PIN_NAME);
    BlockCounter::new(output.format()).of_pin(copier.client, &root, pins.add(&root, &options)).await.map_err(
        |error| {
            let message = format!("the blocks are stored, but pinning them failed: {}", causes(&error));
            CommandError { message, ..failure(&error) }.hint("run the command again before the next garbage collection")
        },
    )?;
    Ok(Some(root))
}

/// Finds the directory with the blocks: `path` itself, or `blocks` in a repository.
fn find(path: &Path) -> Result<PathBuf, CommandError> {
    let told = escaped(path.display()).to_string();
    let dirs = [path.to_owned(), path.join("blocks")];
    // A flatfs directory is recognised by its `SHARDING` file. If that file can't be examined, assume that it exists,
    // so that reading it later reports the cause.
    let has_sharding = |dir: &PathBuf| match fs::metadata(dir.join(SHARDING)) {
        Ok(found) => found.is_file(),
        Err(error) => !matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory),
    };
    let Some(dir) = dirs.into_iter().find(has_sharding) else {
        let failure = CommandError::new(
            CliExitCode::Failed,
            format!("{told} is not a Kubo block store: the file SHARDING is missing"),
        );
        return Err(failure.hint(
            "name Kubo's repository, such as ~/.ipfs, or the address of a running Kubo, such as http://127.0.0.1:5001; repositories in another format than flatfs need a running Kubo",
        ));
    };
    let text = sharding::read(&dir)
        .and_then(|bytes| io::read_to_string(bytes.as_slice()))
        .map_err(|error| CommandError::failed(format_args!("reading {told}/SHARDING"), &error))?;
    if !sharding::is_version_1(&text) {
        let message = format!("{told} has blocks in an unknown format: {}", escaped(text.trim()));
        return Err(CommandError::new(CliExitCode::Failed, message)
            .hint("start Kubo with `ipfs daemon`, and import from its address: --from http://127.0.0.1:5001"));
    }
    Ok(dir)
}

/// Lists the block files in a shard directory; empty if `shard` is a plain file. Follows symlinks as Kubo does, which
/// is safe because every block is verified.
fn files_of(shard: &Path) -> io::Result<Vec<Entry>> {
    if fs::metadata(shard)?.is_dir() { sorted(BlockDirectoryEntries::of_shard(shard)?) } else { Ok(Vec::new()) }
}

fn sorted(entries: BlockDirectoryEntries) -> io::Result<Vec<Entry>> {
    let mut entries = entries.collect::<io::Result<Vec<_>>>()?;
    entries.sort_unstable();
    Ok(entries)
}

/// Decodes a flatfs key into the block's multihash. In repositories of old Kubo releases, some keys are CIDs and others
/// are multihashes.
fn name_of(key: &str) -> Option<Multihash> {
    let bytes = decode_key(key)?;
    Multihash::from_bytes(&bytes).ok().or_else(|| Cid::from_bytes(&bytes).ok()?.multihash().copied())
}

/// Puts the blocks that the cluster lacks, and returns how many blocks it already had.
async fn take_over(copier: &BlockCopier<'_>, files: &[(Multihash, PathBuf)]) -> Result<u64, CommandError> {
    let names: Vec<Multihash> = files.iter().map(|(name, _)| *name).collect();
    let mut present = 0;
    let mut blocks = Vec::new();
    for ((name, file), is_present) in files.iter().zip(copier.has(&names).await?) {
        if is_present {
            present += 1;
            continue;
        }
        match read(*name, file, copier.block_max).await {
            Ok(block) => blocks.push(block),
            Err(reason) => copier.leave_out(*name, &escaped(file.display()), reason),
        }
    }
    copier.put(blocks).await?;
    Ok(present)
}

async fn read(name: Multihash, file: &Path, block_max: usize) -> Result<Block, String> {
    let found = tokio::fs::metadata(file).await.map_err(|error| causes(&error))?;
    if !found.is_file() {
        return Err("it is not a regular file".to_owned());
    }
    if found.len() > block_max as u64 {
        return Err(format!("the block has {} bytes, more than --block-max allows", found.len()));
    }
    let bytes = tokio::fs::read(file).await.map_err(|error| causes(&error))?;
    Block::verify(name, bytes).map_err(|error| causes(&error))
}

/// The name of the pin that protects the imported blocks until the operator removes it.
const PIN_NAME: &str = "kubo-repository";

#[cfg(test)]
mod tests {
    use blockraft_blocks::{Block, Codec, HashCode};
    use blockraft_test_inputs::check_parser;
    use multibase::Base;

    use super::name_of;

    #[test]
    fn mutated_block_file_names_end_with_their_multihash() {
        let block = Block::hash(HashCode::Sha2_256, "a");
        let names = [block.multihash().as_bytes().to_vec(), block.cid(Codec::RAW).to_bytes()];
        check_parser(&names.map(|name| Base::Base32Upper.encode(name)), |bytes| {
            let stem = String::from_utf8_lossy(bytes);
            let Some(name) = name_of(&stem) else { return false };
            assert!(Base::Base32Upper.decode(stem).unwrap().ends_with(name.as_bytes()));
            true
        });
    }
}
