//! `simulate scale`: a table of what each operation sends, by the size of the cluster.

use engram_simulation::scale::measure;

use super::Scale;

pub fn run(arguments: &Scale) -> bool {
    println!("Messages and bytes per call; idle: per node and second.\n");
    println!("| Nodes | Partitions | Write | Recall | Spread | Idle |");
    println!("| --- | --- | --- | --- | --- | --- |");
    for &nodes in &arguments.nodes {
        for partitions in [1, nodes] {
            let costs = match measure(nodes as usize, partitions, arguments.calls) {
                Ok(costs) => costs,
                Err(reason) => {
                    eprintln!("{nodes} nodes, {partitions} partitions: {reason}");
                    return false;
                }
            };
            print!("| {nodes} | {partitions} |");
            for traffic in costs.calls.iter().chain([&costs.idle]) {
                print!(" {:.1}, {:.0} |", traffic.messages, traffic.bytes);
            }
            println!();
        }
    }
    true
}
