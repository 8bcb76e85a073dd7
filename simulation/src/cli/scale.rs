//! `simulate scale`: a table of what each operation sends, by the size of the cluster.

use engram_simulation::scale::{measure, spreads, statements};

use super::Scale;

pub fn run(arguments: &Scale) -> bool {
    if arguments.statements_only {
        // Shrunken pages would add rounds.
        engram_core::planted::disable();
        return are_statements_bounded(arguments);
    }
    are_spreads_bounded(arguments) && (arguments.spreads_only || print_costs(arguments))
}

fn are_statements_bounded(arguments: &Scale) -> bool {
    println!("Bytes of a count in 2 and in 8 groups, and rounds of a pattern of 1 to 4 hops.\n");
    println!("| Nodes | Bytes | Bytes with four times the rows | Rounds |");
    println!("| --- | --- | --- | --- |");
    for &nodes in &arguments.nodes {
        let measured = statements::measure(nodes as usize);
        if let Ok(costs) = &measured {
            let ([small, large], rounds) = (costs.bytes, costs.rounds);
            println!("| {nodes} | {small:.0?} | {large:.0?} | {rounds:?} |");
        }
        if !measured
            .as_ref()
            .is_ok_and(statements::Costs::are_within_bounds)
        {
            eprintln!("{nodes} nodes are not within the bounds: {measured:?}");
            return false;
        }
    }
    println!();
    true
}

fn are_spreads_bounded(arguments: &Scale) -> bool {
    println!("Messages per spread along a chain of four memories.\n");
    println!("| Nodes | In one partition | Crossing, exact | Crossing, async |");
    println!("| --- | --- | --- | --- |");
    for &nodes in &arguments.nodes {
        let measured = spreads::measure(nodes as usize, arguments.calls);
        if let Ok(messages) = &measured {
            let (inside, [exact, pushed]) = (messages.in_one_partition, messages.crossing);
            println!("| {nodes} | {inside:.1} | {exact:.1} | {pushed:.1} |");
        }
        if !measured
            .as_ref()
            .is_ok_and(spreads::Messages::are_within_bounds)
        {
            eprintln!("{nodes} nodes are not within the bounds: {measured:?}");
            return false;
        }
    }
    println!();
    true
}

fn print_costs(arguments: &Scale) -> bool {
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
