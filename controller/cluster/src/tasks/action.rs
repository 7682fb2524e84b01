//! The actions that hand out and withdraw tasks.

use std::fmt;

use api::FunctionName;
use serde::{Deserialize, Serialize};

use crate::{
    roles::{Permission, Requirement},
    state::{State, action::FeatureAction, apply::Change, outcome::Refusal},
};

/// A task, and the pupils who have enough storage left for a copy. `apply` skips any pupil who can no longer receive
/// the copy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Delivery {
    /// The teacher's function.
    pub task: FunctionName,
    /// The pupils' namespaces.
    pub pupils: Vec<String>,
}

/// A change to the tasks of a class.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum TaskAction {
    /// Add a task to a class, or hand it out again. Pupils who are not in `delivery` get their copies later.
    HandOutTask {
        /// The code of the class.
        code: String,
        /// The task, and the pupils who get it at once.
        delivery: Delivery,
        /// A higher function quota to set for the class and its pupils before the task is copied.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        quota: Option<u32>,
    },
    /// Give pupils copies of the tasks that they have not received yet.
    DeliverTasks {
        /// The tasks to copy, each with its recipients.
        deliveries: Vec<Delivery>,
    },
    /// Take a task off a class's list. The pupils keep their copies.
    WithdrawTask {
        /// The code of the class.
        code: String,
        /// The teacher's function.
        task: FunctionName,
    },
    /// From now on, leave handouts out of the quota of functions, and create them and tasks without replicas.
    ExemptHandouts {},
    /// Treat the copies of an ordinary function as handouts. They are deployed afterwards.
    MarkHandouts {
        /// The names of the copies.
        copies: Vec<FunctionName>,
    },
    /// Give pupils a task again after they have deleted their copies.
    RedeliverTask {
        /// The task and its recipients.
        delivery: Delivery,
    },
    /// Rename the programs of pupils that have a task's name, and then deliver the tasks.
    RenameAndDeliver {
        /// The old and new name of each program.
        renames: Vec<(FunctionName, FunctionName)>,
        /// The tasks to copy, each with its recipients.
        deliveries: Vec<Delivery>,
    },
}

impl TaskAction {
    /// Whether the action may replace the files of a copy. Those of a renamed program move with it instead.
    pub(crate) fn may_replace_files(&self) -> bool {
        !matches!(self, Self::RenameAndDeliver { .. })
    }
}

impl FeatureAction for TaskAction {
    fn apply(self, change: &mut Change<'_>) -> Result<(), Refusal> {
        match self {
            Self::HandOutTask {
                code,
                delivery,
                quota,
            } => change.hand_out_task(&code, &delivery, quota),
            Self::DeliverTasks { deliveries } => {
                for delivery in &deliveries {
                    change.deliver_task(delivery, false);
                }
                Ok(())
            }
            Self::WithdrawTask { code, task } => change.withdraw_task(&code, &task),
            Self::ExemptHandouts {} => {
                change.state.exempts_handouts = true;
                Ok(())
            }
            Self::MarkHandouts { copies } => {
                for copy in &copies {
                    change.mark_handout(copy.namespace(), copy.name());
                }
                Ok(())
            }
            Self::RedeliverTask { delivery } => {
                change.deliver_task(&delivery, true);
                Ok(())
            }
            Self::RenameAndDeliver { renames, deliveries } => {
                for (old, new) in &renames {
                    change.rename_program(old, new);
                }
                Self::DeliverTasks { deliveries }.apply(change)
            }
        }
    }

    fn requirement<'a>(&'a self, _: &'a State) -> Requirement<'a> {
        Requirement::global(Permission::Teach)
    }

    fn takes_space(&self) -> bool {
        !matches!(self, Self::WithdrawTask { .. })
    }
}

impl fmt::Display for TaskAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::HandOutTask { delivery, .. } => write!(f, "hand out the task {}", delivery.task),
            Self::DeliverTasks { deliveries } => write!(f, "deliver {} tasks", deliveries.len()),
            Self::WithdrawTask { task, .. } => write!(f, "withdraw the task {task}"),
            Self::ExemptHandouts {} => f.write_str("exempt handouts from quotas"),
            Self::MarkHandouts { copies } => write!(f, "mark {} handouts", copies.len()),
            Self::RedeliverTask { delivery } => write!(f, "deliver the task {} again", delivery.task),
            Self::RenameAndDeliver { renames, .. } => {
                write!(f, "rename {} programs for tasks", renames.len())
            }
        }
    }
}
