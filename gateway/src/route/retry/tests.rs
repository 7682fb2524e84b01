use super::{Failure::*, Verdict::GiveUp, *};
use Step::*;

/// One step of a test scenario, with the expected decision.
#[derive(Clone, Copy, Debug)]
enum Step {
    /// Changes the route to list this many replicas, numbered from 1.
    Replicas(usize),
    /// Sets whether the function's concurrency limit lets the call run from now on.
    HasTurn(bool),
    /// The call waits for this event, then reloads the routes.
    Waits(Wait),
    /// The call is sent to this replica and fails.
    Fails(u64, Failure, Verdict),
    /// The call is sent to this replica and succeeds.
    Succeeds(u64),
}

/// Whether a request is short, and whether it is repeatable.
type Request = (bool, bool);

const GET: Request = (true, true);
const POST: Request = (true, false);
const UPLOAD: Request = (false, false);

const RETRY: Verdict = Verdict::Retry;
const SUBSCRIBES: Step = Waits(Wait::Subscribe { was_refused: false });
const SUBSCRIBES_REFUSED: Step = Waits(Wait::Subscribe { was_refused: true });

/// Runs the steps of one call, always choosing the lowest replica that is not skipped.
fn run_scenario(name: &str, (is_short, is_repeatable): Request, steps: &[Step]) {
    let mut retry = Retry::default();
    let (mut replicas, mut has_turn) = (0, true);
    for (index, step) in steps.iter().enumerate() {
        let context = format!("{name}: step {index}, {step:?}");
        let choose = move |skip| (1..).map(ReplicaId).take(replicas).find(|id| Some(*id) != skip);
        match *step {
            Replicas(count) => replicas = count,
            HasTurn(value) => has_turn = value,
            Waits(wait) => {
                assert_eq!(retry.next(has_turn, choose), Next::Wait(wait), "{context}");
                // If the next step changes the replicas, treat that change as happening during this wait.
                if let Some(Replicas(count)) = steps.get(index + 1) {
                    replicas = *count;
                }
                retry.routes_loaded(replicas);
            }
            Succeeds(replica) | Fails(replica, ..) => {
                let replica = ReplicaId(replica);
                assert_eq!(retry.next(has_turn, choose), Next::Attempt(replica), "{context}");
                if let Fails(_, failure, verdict) = *step {
                    let attempt = Attempt {
                        replica,
                        replicas,
                        is_short,
                        is_repeatable,
                    };
                    assert_eq!(retry.failed(failure, attempt), verdict, "{context}");
                }
            }
        }
    }
}

#[test]
fn calls_are_retried_according_to_the_policy() {
    let start = Instant::now();
    let busy_at = |seconds| Busy {
        now: start + Duration::from_secs(seconds),
        limit: Duration::from_secs(30),
    };
    #[rustfmt::skip]
    let cases: &[(&str, Request, &[Step])] = &[
        ("a ready replica is used immediately", GET, &[Replicas(1), Succeeds(1)]),
        ("a call subscribes before it waits for a replica", GET, &[
            SUBSCRIBES, Waits(Wait::Replica), Waits(Wait::Replica), Replicas(1), Succeeds(1),
        ]),
        ("a call waits for its turn first", GET, &[
            Replicas(1), HasTurn(false), Waits(Wait::Turn), HasTurn(true), Succeeds(1),
        ]),
        ("any refused request goes to another replica", UPLOAD, &[
            Replicas(2), Fails(1, Refused, RETRY), Succeeds(2),
        ]),
        ("after two refusals, each attempt follows a pause", GET, &[
            Replicas(3), Fails(1, Refused, RETRY), Fails(2, Refused, RETRY), SUBSCRIBES_REFUSED,
            Waits(Wait::AfterRefusal), Fails(1, Refused, RETRY), Waits(Wait::AfterRefusal), Succeeds(1),
        ]),
        ("the only replica is tried again after a pause", GET, &[
            Replicas(1), Fails(1, Refused, RETRY), SUBSCRIBES_REFUSED, Waits(Wait::AfterRefusal), Succeeds(1),
        ]),
        ("refusals are forgotten once the leader removes the replicas", GET, &[
            Replicas(1), Fails(1, Refused, RETRY), SUBSCRIBES_REFUSED, Waits(Wait::AfterRefusal), Replicas(0),
            SUBSCRIBES, Waits(Wait::Replica), Replicas(1), Fails(1, Broken, RETRY),
        ]),
        ("a repeatable request survives one broken connection", GET, &[
            Replicas(2), Fails(1, Broken, RETRY), Fails(2, Broken, GiveUp),
        ]),
        ("other requests are never processed twice", POST, &[Replicas(2), Fails(1, Broken, GiveUp)]),
        ("a broken connection after a refusal is final", GET, &[
            Replicas(2), Fails(1, Refused, RETRY), Fails(2, Broken, GiveUp),
        ]),
        ("a throttled request goes to one other replica", POST, &[
            Replicas(3), Fails(1, Throttled, RETRY), Fails(2, Throttled, GiveUp),
        ]),
        ("the only replica's 429 reaches the client", GET, &[Replicas(1), Fails(1, Throttled, GiveUp)]),
        ("a throttled upload is not sent again", UPLOAD, &[Replicas(2), Fails(1, Throttled, GiveUp)]),
        ("busy replicas alternate until the time limit", POST, &[
            Replicas(2), Fails(1, busy_at(0), RETRY), Waits(Wait::Nothing), Fails(2, busy_at(10), RETRY),
            Waits(Wait::Nothing), Fails(1, busy_at(29), RETRY), Waits(Wait::Nothing), Fails(2, busy_at(30), GiveUp),
        ]),
        ("the only replica is not skipped for being busy", POST, &[
            Replicas(1), Fails(1, busy_at(0), RETRY), Waits(Wait::Nothing), Succeeds(1),
        ]),
        ("a busy replica is used again when the others disappear", POST, &[
            Replicas(2), Fails(1, busy_at(0), RETRY), Waits(Wait::Nothing), Replicas(1), Succeeds(1),
        ]),
        ("an upload to a busy replica is not sent again", UPLOAD, &[Replicas(2), Fails(1, busy_at(0), GiveUp)]),
    ];
    for (name, request, steps) in cases {
        run_scenario(name, *request, steps);
    }
}
