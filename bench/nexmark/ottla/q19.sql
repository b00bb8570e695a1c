-- The ten highest bids in each auction.
CREATE TABLE highest AS
SELECT auction, TOPK(price, bidder, channel, url, date_time, extra, 10) AS bids
FROM bid
GROUP BY auction;

-- EXPLODE requires a stream. A list never shrinks, so each update overwrites all earlier ranks.
CREATE STREAM updates (
  auction BIGINT KEY,
  bids ARRAY<STRUCT<sort_col BIGINT, col0 BIGINT, col1 STRING, col2 STRING, col3 BIGINT, col4 STRING>>
) WITH (KAFKA_TOPIC='$run.HIGHEST', FORMAT='JSON');

CREATE STREAM ranked AS
SELECT auction, EXPLODE(bids) AS entry, EXPLODE(GENERATE_SERIES(1, ARRAY_LENGTH(bids))) AS rank_number
FROM updates;

CREATE STREAM results AS
SELECT auction AS auction_key, rank_number AS rank_key, AS_VALUE(auction) AS auction,
  entry->col0 AS bidder, entry->sort_col AS price, entry->col1 AS channel, entry->col2 AS url,
  entry->col3 AS date_time, entry->col4 AS extra, AS_VALUE(rank_number) AS rank_number
FROM ranked
PARTITION BY auction, rank_number;
