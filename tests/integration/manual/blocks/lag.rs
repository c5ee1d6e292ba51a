use kafka_zk_consumer::monitoring::StatsSnapshot;

fn print_positions(stats: &StatsSnapshot) {
    for it in &stats.partitions {
        println!("{}: consumed {:?}, fetched {:?}", it.topic_partition, it.consumed, it.fetched);
        println!("{} chunks in its stream's queue", it.queued_chunks);
    }
}

fn total_lag(stats: &StatsSnapshot) -> Option<u64> {
    // In a rebalance or after a lost session, the list lacks partitions, and its sum would be too low.
    if !stats.is_consuming || stats.partitions.is_empty() {
        return None;
    }
    stats.partitions.iter().map(|it| it.current_lag()).sum::<Option<u64>>()
}
