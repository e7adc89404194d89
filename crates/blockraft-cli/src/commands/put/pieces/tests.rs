use super::*;

fn pieces(files: InputFiles, chunk: Option<u64>) -> Vec<Result<FilePiece, FileToBlockError>> {
    let mut pieces = Vec::new();
    let read = read(files, chunk, HashCode::Sha2_256, |piece| {
        pieces.push(piece);
        Ok(())
    });
    assert!(read.is_ok());
    pieces
}

fn cut(bytes: &[u8], chunk: Option<u64>) -> Vec<(u64, Vec<u8>)> {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("file");
    fs::write(&path, bytes).unwrap();
    let pieces = pieces(find(&[path], false).unwrap(), chunk);
    pieces.into_iter().map(Result::unwrap).map(|piece| (piece.offset, piece.block.bytes().to_vec())).collect()
}

#[test]
fn an_empty_file_is_one_empty_block() {
    assert_eq!(cut(b"", None), [(0, vec![])]);
    assert_eq!(cut(b"", Some(4)), [(0, vec![])]);
}

#[test]
fn a_file_is_cut_without_a_rest_of_nothing() {
    assert_eq!(cut(b"abcdefgh", Some(4)), [(0, b"abcd".to_vec()), (4, b"efgh".to_vec())]);
    assert_eq!(cut(b"abcdefghi", Some(4)).last(), Some(&(8, b"i".to_vec())));
}

#[test]
fn a_directory_needs_the_word_and_is_walked_in_order() {
    let dir = tempfile::tempdir().unwrap();
    fs::create_dir(dir.path().join("b")).unwrap();
    for name in ["c", "a", "b/2", "b/1"] {
        fs::write(dir.path().join(name), name).unwrap();
    }
    let path = dir.path().to_owned();
    let refused = find(std::slice::from_ref(&path), false).unwrap_err();
    assert_eq!(refused.exit, crate::exit::CliExitCode::Usage);
    let found = pieces(find(&[path], true).unwrap(), None);
    let names: Vec<_> = found.into_iter().map(|piece| piece.unwrap().block.bytes().to_vec()).collect();
    assert_eq!(names, [b"a".to_vec(), b"c".to_vec(), b"b/1".to_vec(), b"b/2".to_vec()]);
}

#[test]
fn a_missing_file_is_named() {
    let failure = find(&["/no/such/file".into()], false).unwrap_err();
    assert!(failure.message.contains("/no/such/file"), "{}", failure.message);
}

#[test]
fn below_a_directory_links_to_files_are_followed_and_what_is_left_out_is_named() {
    use std::os::unix::fs::symlink;
    let dir = tempfile::tempdir().unwrap();
    let album = dir.path().join("album");
    fs::create_dir(&album).unwrap();
    fs::write(dir.path().join("photo"), b"photo").unwrap();
    symlink("../photo", album.join("a")).unwrap();
    symlink("nowhere", album.join("b")).unwrap();
    symlink(".", album.join("c")).unwrap();
    let found = pieces(find(&[album], true).unwrap(), None);
    let [photo, broken, dir] = found.try_into().unwrap();
    assert_eq!(photo.unwrap().block.bytes().as_ref(), b"photo");
    for (left_out, name) in [(broken, "album/b"), (dir, "album/c")] {
        let Err(error @ FileToBlockError::NoFile { .. }) = left_out else { panic!("{name} was put") };
        assert!(error.source_name().ends_with(name), "{error:?}");
    }
}

/// Fails once, and then reads as an empty file.
struct FailingOnce(Option<io::ErrorKind>);

impl Read for FailingOnce {
    fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
        self.0.take().map_or(Ok(0), |kind| Err(kind.into()))
    }
}

#[test]
fn a_failed_read_at_the_block_limit_does_not_split_an_oversized_file() {
    for kind in [io::ErrorKind::Interrupted, io::ErrorKind::TimedOut] {
        let reader = io::repeat(0).take(BLOCK_BYTES_MAX.into()).chain(FailingOnce(Some(kind))).chain(&b"rest"[..]);
        let mut results = Vec::new();
        let take = |piece: Result<FilePiece, _>| {
            results.push(piece.map(|piece| piece.offset));
            Ok(())
        };
        let mut unhashed = UnhashedPieces { hash: HashCode::Sha2_256, pieces: Vec::new(), bytes: 0, take };
        assert!(read_pieces("file".to_owned(), reader, false, None, &mut unhashed).is_ok());
        assert!(unhashed.name_all().is_ok());
        match (kind, results.as_slice()) {
            (io::ErrorKind::Interrupted, [Err(FileToBlockError::TooLong { .. })]) => {}
            (io::ErrorKind::TimedOut, [Err(FileToBlockError::Io { .. })]) => {}
            other => panic!("{other:?}"),
        }
    }
}
