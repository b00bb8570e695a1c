//! Finds the ten stocks with the largest price change of the day.
//!
//! No instance sees all trades, so there are two stages. The first stage tracks each stock and
//! scales up to one instance per partition. Its output is small and goes through a single-partition
//! topic to the second stage, which ranks the stocks. Run with `cargo run --example top-movers`.

use std::time::Duration;

use ottla_streams::{
    Json, KStream, Repartitioned, Result, StreamsBuilder, StreamsConfig, TimeWindows, Topology,
};
use serde::{Deserialize, Serialize};

#[cfg(not(test))]
mod cluster;

const INPUT: &str = "trades";
const OUTPUT: &str = "top-movers";
const DAY: Duration = Duration::from_secs(24 * 60 * 60);
const RANKING_SIZE: usize = 10;

/// A stock's first and last price of the day.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
struct Prices {
    first: Option<f64>,
    last: f64,
}

/// A stock and its percentage price change.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Mover {
    symbol: String,
    change: f64,
}

fn topology(config: &StreamsConfig) -> Result<Topology> {
    let builder = StreamsBuilder::new(config);
    let trades: KStream<String, f64> = builder.stream(INPUT);
    let movers = trades
        .group_by_key()
        .windowed_by(TimeWindows::of_size_with_no_grace(DAY)?)
        .aggregate(Json::<Prices>::default, |_, price, Json(prices)| {
            Json(Prices { first: prices.first.or(Some(price)), last: price })
        })
        .to_stream()
        .filter_non_null()
        // The second stage is keyed by the start-of-day timestamp.
        .map(|stock, prices| {
            let first = prices.first.unwrap_or(prices.last);
            let change = (prices.last - first) / first * 100.0;
            (stock.window.start, Json(Mover { symbol: stock.key.to_owned(), change }))
        });
    let one_partition =
        Repartitioned { number_of_partitions: Some(1), ..Repartitioned::named("movers") };
    movers
        .repartition_with(one_partition)
        .group_by_key()
        .aggregate(Json::<Vec<Mover>>::default, |_, mover, Json(mut ranking)| {
            ranking.retain(|ranked| ranked.symbol != mover.symbol);
            ranking.push(mover.clone());
            ranking.sort_by(|left, right| right.change.abs().total_cmp(&left.change.abs()));
            ranking.truncate(RANKING_SIZE);
            Json(ranking)
        })
        .to_stream()
        .to(OUTPUT);
    builder.build()
}

#[cfg(not(test))]
#[tokio::main]
async fn main() -> cluster::ExampleResult {
    let cluster = cluster::Cluster::from_arguments();
    let config = cluster.config("top-movers");
    cluster.create_topics(&[INPUT, OUTPUT]).await?;
    let streams = ottla_streams::KafkaStreams::new(&topology(&config)?, config)?;
    streams.start()?;
    let trades = [("ACME", 20.0), ("INIT", 50.0), ("ACME", 21.0), ("INIT", 44.0)];
    let trades = trades.map(|(symbol, price)| (symbol.to_owned(), price));
    cluster.write(INPUT, trades.into()).await?;
    cluster.print::<i64, Json<Vec<Mover>>>(&[OUTPUT]).await?;
    streams.close(std::time::Duration::from_secs(30)).await;
    Ok(())
}

#[cfg(test)]
mod tests {
    use ottla_streams::TopologyTestDriver;

    use super::*;

    #[test]
    fn ten_greatest_changes_of_a_day_are_ranked() -> Result<()> {
        let config = StreamsConfig::new([("application.id", "test")]);
        let driver = TopologyTestDriver::new(&topology(&config)?, &config, 0)?;
        let trades = driver.create_input_topic::<String, f64>(INPUT);
        let rankings = driver.create_output_topic::<i64, Json<Vec<Mover>>>(OUTPUT);
        for stock in 0..12 {
            let symbol = format!("S{stock}");
            trades.pipe_input_at(&symbol, 100.0, 1000)?;
            let change = f64::from(stock) * if stock % 2 == 0 { 1.0 } else { -1.0 };
            trades.pipe_input_at(&symbol, 100.0 + change, 2000)?;
        }
        let next_day = i64::try_from(DAY.as_millis()).expect("a day fits in an i64");
        trades.pipe_input_at("S1", 50.0, next_day)?;
        let rankings = rankings.read_key_values_to_map()?;
        let Json(ranking) = &rankings[&0];
        let symbols: Vec<_> = ranking.iter().map(|mover| &mover.symbol[..]).collect();
        assert_eq!(symbols, ["S11", "S10", "S9", "S8", "S7", "S6", "S5", "S4", "S3", "S2"]);
        assert_eq!(ranking[0].change, -11.0);
        assert_eq!(rankings[&next_day].0.len(), 1);
        Ok(())
    }
}
