//! Makes a documentation module of each page in `guides`.

fn main() -> std::io::Result<()> {
    blockraft_guides::write_manual()
}
