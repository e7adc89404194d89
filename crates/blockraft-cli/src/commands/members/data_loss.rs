//! The option `--accept-data-loss` of membership changes.

use blockraft_client::{ChangeMembersError, ChangeMembersOutcome, Client};
use blockraft_types::MembershipChange;
use clap::Args;

#[derive(Clone, Copy, Debug, Args)]
pub(super) struct DataLossArguments {
    /// Continue even if the member may have the last copy of a block or an IPNS key
    #[arg(long)]
    accept_data_loss: bool,
}

impl DataLossArguments {
    pub(super) const REFUSE: Self = Self { accept_data_loss: false };

    /// Sends the membership change request once, accepting data loss if the user passed the option.
    pub(super) async fn request(
        self,
        client: &Client,
        change: MembershipChange,
    ) -> Result<ChangeMembersOutcome, ChangeMembersError> {
        if self.accept_data_loss {
            Box::pin(client.change_members_accepting_data_loss(change)).await
        } else {
            client.change_members(change).await
        }
    }
}

pub(super) const LAST_COPY_HINT: &str = "keep the member running until `blockraft status` shows that the others have \
    its data; to give the data up, add --accept-data-loss";
