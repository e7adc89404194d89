//! Requests for the members' health reports, and the responses, sent on the control lane.

use blockraft_protocol::client::MemberReport;
use blockraft_types::NodeId;
use blockraft_types::frames::FrameKind;
use blockraft_types::frames::frame::{self, DecodeError, EncodeError};
use bytes::Bytes;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;

use crate::data_plane::exchange_frame::{REPORT_MARK, has_mark, without_bodies};

/// Routes incoming health report requests to the task that serves them, and incoming reports to the health check that
/// waits for them.
#[derive(Debug)]
pub(crate) struct HealthReportRouter {
    requests: mpsc::Sender<ReportRequest>,
    /// The number of the latest round of report requests, and the channel for its responses.
    round: Mutex<(u64, Option<ResponseSender>)>,
}

type ResponseSender = mpsc::Sender<(NodeId, MemberReport)>;

/// A request for a health report: the requesting member, and the round number to echo in the response.
pub(crate) type ReportRequest = (NodeId, u64);

/// A request for a health report, or the response if it contains a report.
#[derive(Serialize, Deserialize)]
struct HealthReportFrame<R> {
    mark: u8,
    round: u64,
    report: Option<R>,
}

impl HealthReportRouter {
    pub(crate) fn new() -> (Self, mpsc::Receiver<ReportRequest>) {
        let (requests, received) = mpsc::channel(REQUESTS_MAX);
        (Self { requests, round: Mutex::default() }, received)
    }

    /// Starts a new round of report requests to `peers` peers, and returns its number and the receiver of its
    /// responses. Responses to earlier rounds are dropped from now on.
    pub(crate) fn begin_round(&self, peers: usize) -> (u64, mpsc::Receiver<(NodeId, MemberReport)>) {
        let (sender, responses) = mpsc::channel(peers.max(1));
        let mut round = self.round.lock();
        *round = (round.0 + 1, Some(sender));
        (round.0, responses)
    }

    pub(crate) fn is_report_frame(frame: &[u8]) -> bool {
        has_mark(frame, REPORT_MARK)
    }

    /// Handles an incoming report request or response without blocking. If the queue is full, the frame is dropped, and
    /// the requester times out.
    pub(crate) fn receive(&self, from: NodeId, bytes: Bytes) -> Result<(), DecodeError> {
        let HealthReportFrame::<MemberReport> { round, report, .. } =
            without_bodies(frame::decode(FrameKind::Exchange, bytes)?)?;
        match (report, &*self.round.lock()) {
            (None, _) => drop(self.requests.try_send((from, round))),
            (Some(report), (latest, Some(responses))) if *latest == round => drop(responses.try_send((from, report))),
            (Some(_), _) => {}
        }
        Ok(())
    }
}

/// Encodes a request, or a response if `report` is given.
pub(crate) fn encode(round: u64, report: Option<&MemberReport>) -> Result<Bytes, EncodeError> {
    let header = HealthReportFrame { mark: REPORT_MARK, round, report };
    frame::encode(FrameKind::Exchange, &header, Vec::new()).map(frame::Frame::into_contiguous)
}

/// The maximum number of queued requests for this node's health report. Each member collects only one set of reports at
/// a time.
pub(crate) const REQUESTS_MAX: usize = 64;

#[cfg(test)]
mod tests {
    use blockraft_protocol::client::{MemberReport, NodeStatus};
    use blockraft_types::{ClusterId, Incarnation, NodeId};

    use super::{HealthReportRouter, encode};

    #[test]
    fn a_request_has_golden_bytes_and_only_responses_to_the_latest_round_arrive() {
        let (mail, mut requests) = HealthReportRouter::new();
        let request = encode(7, None).unwrap();
        assert!(request.ends_with(&[0xfc, 7, 0]) && HealthReportRouter::is_report_frame(&request), "{request:?}");
        mail.receive(NodeId(2), request).unwrap();
        assert_eq!(requests.try_recv(), Ok((NodeId(2), 7)));

        let cluster = ClusterId::from_bytes([1; 16]);
        let incarnation = Incarnation::from_bytes([2; 16]);
        let node = NodeId(2);
        let release = String::new();
        let groups = Vec::new();
        let report = MemberReport::new(NodeStatus { cluster, node, incarnation, release, uptime_ms: 0, groups });
        let ((earlier, _), (latest, mut responses)) = (mail.begin_round(1), mail.begin_round(1));
        mail.receive(node, encode(earlier, Some(&report)).unwrap()).unwrap();
        assert!(responses.is_empty());
        mail.receive(node, encode(latest, Some(&report)).unwrap()).unwrap();
        assert_eq!(responses.try_recv(), Ok((node, report)));
    }
}
