-- The number of bids in each user session.
CREATE MATERIALIZED VIEW "results" AS
SELECT bidder, COUNT(*) AS bid_count,
  UNIX_TIMESTAMP(window_start) AS start_time, UNIX_TIMESTAMP(window_end) AS end_time
FROM TABLE(SESSION(TABLE bid PARTITION BY bidder, DESCRIPTOR(date_time), INTERVAL '10' SECOND))
GROUP BY bidder, window_start, window_end
-- Whether a later session closes depends on the last bid in each partition.
HAVING UNIX_TIMESTAMP(window_end) < $end_ms - 5000
EMIT FINAL;
