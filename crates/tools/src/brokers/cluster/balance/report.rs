//! Formats the balancer's status and the planned moves. Performs no I/O.

use ottla_cluster_view::format::{bytes, count, pluralize};
use ottla_cluster_view::moves::balance::Preview;
use ottla_cluster_view::moves::format_names;
use ottla_cluster_view::moves::status::{BalancerStatus, Obstacle};
use serde_json::{Value, json};

/// The number of obstacles in text output.
const OBSTACLES_MAX: usize = 20;

pub(super) fn status(status: &BalancerStatus) -> String {
    let mut lines =
        vec![format!("State: {}", status.state.name()), format!("Mode: {}", status.mode.name())];
    if status.moves() > 0 {
        lines.push(progress(status));
    }
    if !status.leaving_brokers.is_empty() {
        lines.push(format!("Dead or leaving brokers: {}", format_names(&status.leaving_brokers)));
    }
    lines.extend(status.notices.iter().map(|notice| format!("Note: {notice}")));
    if !status.obstacles.is_empty() {
        lines.push(format!("Obstacles:\n{}", obstacles(status)));
    }
    lines.join("\n")
}

pub(super) fn progress(status: &BalancerStatus) -> String {
    format!(
        "{} running, {} waiting, {} to copy.",
        pluralize(status.running_moves, "move"),
        count(status.remaining_moves),
        bytes(status.bytes_left)
    )
}

/// Lists the first obstacles. Consecutive obstacles share their hint.
pub(super) fn obstacles(status: &BalancerStatus) -> String {
    let shown = &status.obstacles[..status.obstacles.len().min(OBSTACLES_MAX)];
    let mut lines = Vec::new();
    for group in shown.chunk_by(|left, right| left.hint == right.hint) {
        lines.extend(group.iter().map(|obstacle| format!("  {obstacle}")));
        lines.push(format!("  hint: {}", group[0].hint));
    }
    if status.obstacle_count > shown.len() {
        lines.push(format!("  and {} more", count(status.obstacle_count - shown.len())));
    }
    lines.join("\n")
}

pub(super) fn json(status: &BalancerStatus) -> Value {
    let obstacle = |obstacle: &Obstacle| {
        json!({
            "partition": obstacle.partition.as_ref().map(ToString::to_string),
            "broker": obstacle.broker,
            "cause": obstacle.cause,
            "hint": obstacle.hint,
        })
    };
    json!({
        "state": status.state.name(),
        "moves": status.moves(),
        "obstacles": status.obstacles.iter().map(obstacle).collect::<Vec<_>>(),
        "obstacle_count": status.obstacle_count,
        "mode": status.mode.name(),
        "running_moves": status.running_moves,
        "bytes_left": status.bytes_left,
        "leaving_brokers": status.leaving_brokers,
        "notices": status.notices,
    })
}

pub(super) fn preview(preview: &Preview) -> String {
    let mut lines = Vec::new();
    let mut total_bytes = 0;
    for item in &preview.moves {
        let [from, to] =
            [&item.from, &item.to].map(|ids| ids.iter().map(|id| id.0).collect::<Vec<_>>());
        let size = bytes(item.bytes);
        let goal = item.goal.description();
        lines.push(format!("{}: {from:?} -> {to:?}, {size}, to {goal}", item.partition));
        total_bytes += item.bytes;
    }
    for item in &preview.directory_moves {
        lines.push(format!(
            "{}: broker {} -> {}, {}, to relieve a full disk",
            item.partition,
            item.broker,
            item.directory,
            bytes(item.bytes)
        ));
        total_bytes += item.bytes;
    }
    lines.push(match lines.len() {
        0 => "There are no moves to make.".to_owned(),
        moves => {
            format!("Would make {} and copy {}.", pluralize(moves, "move"), bytes(total_bytes))
        }
    });
    lines.join("\n")
}
