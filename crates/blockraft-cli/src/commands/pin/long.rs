//! A line of `pin ls --long`.

use blockraft_client::PinRow;
use blockraft_input::escape::escaped;
use blockraft_input::size;
use serde_json::json;

use crate::commands::pin::outcome::extent_name;
use crate::exit::CommandError;
use crate::output::{Output, OutputFormat};
use crate::span;

pub(super) fn print_heading(output: &mut Output) -> Result<(), CommandError> {
    if output.format() != OutputFormat::Text {
        return Ok(());
    }
    output.line(columns(["CID", "TYPE", "OWNER", "SIZE", "AGE", "EXPIRES", "STATE", "NAME"]), || json!(null))
}

/// Prints one pin as a line of `pin ls --long`. `now` is the current time in seconds since 1970.
pub(super) fn print(pin: &PinRow, now: u64, output: &mut Output) -> Result<(), CommandError> {
    let cid = pin.cid.to_string();
    let extent = extent_name(pin.extent);
    let [owner, size, age, expires] = [
        pin.owner.as_ref().map(|owner| escaped(owner).to_string()),
        pin.bytes.map(size::human),
        pin.created.map(|created| span::human(now.saturating_sub(created))),
        pin.expires.map(|end| if end <= now { "due".to_owned() } else { format!("in {}", span::human(end - now)) }),
    ]
    .map(|cell| cell.unwrap_or_else(|| "-".to_owned()));
    let obstacle = pin.obstacle.as_ref().map(|obstacle| format!("  ({})", escaped(obstacle))).unwrap_or_default();
    let rest = format!("{}{obstacle}", escaped(&pin.name));
    output.line(columns([&cid, extent, &owner, &size, &age, &expires, pin.state(), &rest]), || {
        json!({
            "cid": cid, "type": extent, "name": Some(&pin.name).filter(|name| !name.is_empty()),
            "complete": pin.is_complete, "id": pin.id, "owner": pin.owner, "bytes": pin.bytes, "created": pin.created,
            "expires": pin.expires, "state": pin.state(), "reason": pin.obstacle, "reference": pin.reference,
        })
    })
}

/// Formats the cells as one table row. Column widths are fixed, because rows are printed before all pins are known.
fn columns([cid, extent, owner, size, age, expires, state, name]: [&str; 8]) -> String {
    let line = format!("{cid:59}  {extent:9}  {owner:10}  {size:>10}  {age:>10}  {expires:>13}  {state:7}  {name}");
    line.trim_end().to_owned()
}
