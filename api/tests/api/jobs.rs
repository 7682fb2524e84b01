//! Golden file tests for the messages between a job's coordinator and the leader.

use api::{
    NodeId, ReplicaId,
    jobs::{
        JobFailure, JobProgress, JobSpan,
        protocol::{Grant, Report, Start, Starter, Ticket, Worker},
    },
};

use crate::golden::matches_golden;

#[test]
fn job_messages_match_their_golden_files() {
    let (id, nodes, watch) = ("5f3a9c01b2d4".to_owned(), Some(2), Some("race".to_owned()));
    let node = NodeId::from_number(1);
    let headers = vec![("authorization".to_owned(), "Bearer otter".to_owned())];
    let start = Start {
        address: None,
        id: id.clone(),
        name: "env".to_owned(),
        caller: None,
        replica: None,
        headers,
        nodes,
        watch: watch.clone(),
    };
    matches_golden("job-start", &start);
    matches_golden(
        "job-start-address",
        &Start {
            address: Some([10, 0, 0, 9].into()),
            ..start.clone()
        },
    );
    assert!(!format!("{start:?}").contains("otter"));
    let ticket = Ticket {
        id,
        function: "env".parse().unwrap(),
        starter: Starter::User("ada".to_owned()),
        replica: None,
        nodes,
        watch,
        time_limit_s: 600,
        source: None,
        hides_errors: false,
        admitted: None,
        basis: None,
    };
    matches_golden("job-ticket", &ticket);
    matches_golden(
        "job-ticket-protected",
        &Ticket {
            admitted: Some("user:ada".to_owned()),
            ..ticket.clone()
        },
    );
    matches_golden(
        "job-ticket-basis",
        &Ticket {
            basis: Some(api::jobs::protocol::Basis {
                token: "01".repeat(16).parse().ok(),
                password: "02".repeat(16).parse().ok(),
                is_portal: true,
                address: Some([10, 0, 0, 9].into()),
            }),
            ..ticket.clone()
        },
    );
    matches_golden(
        "job-ticket-private",
        &Ticket {
            hides_errors: true,
            ..ticket.clone()
        },
    );
    matches_golden(
        "job-ticket-source",
        &Ticket {
            source: Some(7),
            ..ticket.clone()
        },
    );
    let replica = Some(ReplicaId(3));
    matches_golden("job-start-replica", &Start { replica, ..start });
    matches_golden(
        "job-ticket-replica",
        &Ticket {
            replica,
            ..ticket.clone()
        },
    );
    let span = JobSpan {
        index: 3,
        node: "pi-3b-0001".to_owned(),
        lane: 1,
        start_ms: 40,
        ms: 12,
        status: 200,
        result: Some("9".to_owned()),
    };
    let report = Report {
        ticket,
        progress: JobProgress::default(),
        nodes: [node].into(),
        first_span: 2,
        spans: vec![span],
    };
    matches_golden("job-report", &report);
    let grant = Grant {
        workers: vec![Worker {
            node,
            replica: ReplicaId(7),
        }],
        down: [NodeId::from_number(2)].into(),
        spans: 3,
        stop: Some(JobFailure::new(409, "cancelled".into())),
    };
    matches_golden("job-grant", &grant);
}
