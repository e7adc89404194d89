//! Finds an owner by name, so that a mistyped name is noticed.

use blockraft_catalog::Owner;
use blockraft_client::{Client, DagError, ListedOwner};

pub(crate) async fn find_owner(client: &Client, owner: &Owner) -> Result<Option<ListedOwner>, DagError> {
    // The owner listing starts after the name that it is given. Drop the last character of the wanted name, so that the
    // listing starts before that owner.
    let mut after = owner.to_string();
    after.pop();
    loop {
        let page = client.owners(Some(after.as_str()).filter(|name| !name.is_empty())).await?;
        match page.last() {
            Some(last) if last.name.as_str() < owner.as_str() => after.clone_from(&last.name),
            _ => return Ok(page.into_iter().find(|listed| listed.name == owner.as_str())),
        }
    }
}
