-- Hot items: the auctions with the most bids in each hopping window.
CREATE MATERIALIZED VIEW "results" AS
WITH counts AS (
  SELECT auction, window_start, window_end, COUNT(*) AS num
  FROM TABLE(HOP(TABLE bid, DESCRIPTOR(date_time), INTERVAL '2' SECOND, INTERVAL '10' SECOND))
  GROUP BY auction, window_start, window_end
), maxima AS (
  SELECT window_start, window_end, MAX(num) AS num FROM counts GROUP BY window_start, window_end
)
SELECT c.auction, c.num AS num
FROM counts c JOIN maxima m
  ON c.window_start = m.window_start AND c.window_end = m.window_end AND c.num >= m.num
EMIT FINAL;
